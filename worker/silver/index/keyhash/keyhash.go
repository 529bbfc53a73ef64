// Package keyhash defines the column _cdc_key_hash.
//
// Unless silver.keys is set, the key of a record identifies its row. The key columns of a stored row are its *shown key*. The two are
// usually equal, so that the key index can be rebuilt from those columns (D8). But a transform may change only the record's value, and a
// document may have a field with the name of its key. Such a row keeps its values, and stores the hash of its record's key beside them.
//
// The column is NULL in all other rows, so a table gets it with the first row that needs it, and no file is rewritten. Only a table
// with a Salting has it in all rows.
package keyhash

import (
	"encoding/binary"
	"fmt"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/merge/fold"
)

// A value consists of the version, Hash.Hi and Hash.Lo, in big-endian order.
const (
	version = 1
	size    = 1 + 4 + 8
)

// In reports whether a table has the column.
func In(s schema.Schema) bool {
	i := s.Index(lakeformat.ColKeyHash)
	return i >= 0 && evolve.IsOwn(s.Fields[i])
}

// Append appends the column's value for a hash to dst.
func Append(dst []byte, h fold.Hash) []byte {
	dst = append(dst, version)
	dst = binary.BigEndian.AppendUint32(dst, h.Hi)
	return binary.BigEndian.AppendUint64(dst, h.Lo)
}

// Identity returns the hash that identifies a row, given that of its shown key and its value in the column, which is "" for NULL.
func Identity(shown fold.Hash, value string) (fold.Hash, error) {
	if value == "" {
		return shown, nil
	}
	if len(value) != size || value[0] != version {
		return shown, fmt.Errorf("%s has a value that this release has not written: rebuild the table (sluice table rebuild)",
			lakeformat.ColKeyHash)
	}

	b := []byte(value)
	return fold.Hash{Hi: binary.BigEndian.Uint32(b[1:]), Lo: binary.BigEndian.Uint64(b[5:])}, nil
}
