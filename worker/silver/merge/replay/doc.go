// Package replay applies the changes of a table's rows one by one, as the database did. The result depends only on the arguments, and not
// on the order in which events are passed.
//
// These are all the rules:
//
//   - Events are sorted by stamp (fold.Compare). Repeats count as one event.
//   - An insert gives its key a row. An existing row is shadowed until its delete arrives in the same transaction, because a row may take
//     a key that another row leaves only later.
//   - An update or a snapshot row continues the row of its key.
//   - A delete removes the row that equals its before image or, without a full before image, the older row.
//   - If columns order the events, a delete beats a snapshot's row with equal values, unless that follows it in the log.
//   - An omitted value is carried over from the previous row or, in a key change, from the row that the first half removed.
//   - A truncate removes the rows of its table. A complete snapshot removes those that it does not contain.
//
// The events need not be complete. A stored row stands for the events that produced it, and records which event supplied each value. If
// two events supply the same column of a row, the later one wins. An unknown value never replaces a known one.
package replay
