// Package syntax parses SQL queries: one SELECT, or only a condition. It returns a tree, and checks neither names nor
// types.
//
// The grammar is small and has few reserved words, because tables often have columns such as partition, offset, before
// and after. Names are written without quotes, in double quotes or in backticks. Strings are in single quotes, in which
// a backslash has no special meaning. Syntax errors are of the type *Error, with a position in the text.
package syntax
