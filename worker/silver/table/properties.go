package table

import (
	"encoding/json"
	"fmt"

	"sluice.io/sluice/internal/lakeformat"
)

// Table properties that Sluice sets on a silver table.
const (
	// PropKeys holds the source names of the key columns as a JSON list. It is an empty list for a keyless table, and null
	// until a row has revealed the key.
	PropKeys = lakeformat.PropKeys
	// PropMask records how the identifying columns are masked. A table without this property is accepted as it is.
	PropMask = lakeformat.PropKeyMask
	// PropSalt holds the fingerprint of the salt of the table's masked columns. A table without this property is accepted as it is.
	PropSalt = lakeformat.PropSalt
	// PropSequence names the columns of silver.sequence.by.
	PropSequence = lakeformat.PropSequence
	// PropSequenceTimes is true in a table that orders ISO 8601 text in those columns as times. Older tables order it by its bytes.
	PropSequenceTimes = lakeformat.PropSequenceTimes
	// PropAppend is true in a table whose rows were written with cdc.format=append.
	PropAppend = lakeformat.PropAppend
	// PropBronze is false in a table that has been written with bronze.enabled=false, so that bronze may lack some of its rows.
	PropBronze = lakeformat.PropBronze
	// PropTypeMap holds the entries of silver.columns.types that mapped whole types when the table was created, if there were any.
	PropTypeMap = lakeformat.PropTypeMap
)

// EncodeKeys returns the value of PropKeys for keys.
func EncodeKeys(keys []string) string {
	b, err := json.Marshal(append([]string{}, keys...))
	if err != nil {
		return "[]"
	}
	return string(b)
}

// DecodeKeys is the inverse of EncodeKeys. It returns nil if the key is not known yet.
func DecodeKeys(text string) (keys []string, err error) {
	if err := json.Unmarshal([]byte(text), &keys); err != nil {
		return nil, fmt.Errorf("table property %s: %w", PropKeys, err)
	}
	return keys, nil
}
