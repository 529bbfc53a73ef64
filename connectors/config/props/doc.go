// Package props parses the values of single connector properties: lists, paths of fields, references to secrets, the metadata of records
// and table.properties. It lies below package config, so that decoders and transforms can use it too.
package props
