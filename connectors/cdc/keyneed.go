package cdc

import (
	"slices"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/config/props"
	"sluice.io/sluice/connectors/internal/derived"
	"sluice.io/sluice/connectors/internal/destination"
	"sluice.io/sluice/internal/text/spelling"
)

// unreadKey stands for a key that its converter cannot read. It is neither JSON nor text, so no decoder takes it for the key of a row.
var unreadKey = []byte{0}

// keyNeed decides what becomes of a record whose key its converter cannot read.
type keyNeed struct {
	// always reports whether every record needs its key.
	always  bool
	columns []string // silver.keys
	derived *derived.Columns
}

// keyNeedOf returns the need of a format. Rows have their own key under silver.keys, and a mapping's decoder refuses a record itself if
// it needs the key. The key of an outbox record is data, and so is that of an appended event if it becomes a column.
func keyNeedOf(format string, o Options) keyNeed {
	if format == config.AppendFormat || format == destination.UpsertFormat {
		return keyNeed{always: props.MetadataHasKey(o.Config[config.AppendMetadataKey])}
	}
	columns := o.KeyColumns()
	return keyNeed{columns: columns, derived: derived.Of(o.Config), always: format == "outbox" || (format != "generic" && len(columns) == 0)}
}

// spares reports whether changes that were decoded with unreadKey are all that their record means.
func (n keyNeed) spares(changes []connectors.Change, key []byte) bool {
	return !slices.ContainsFunc(changes, func(c connectors.Change) bool {
		if c.Kind == connectors.Tombstone { // only the table knows whether it follows the delete of its row
			return !c.Key.IsZero() && !props.KeyMayBeInteger(key)
		}

		row := c.After
		if row.IsZero() {
			row = c.Before
		}
		return c.Kind == connectors.RowChange && slices.ContainsFunc(n.columns, func(name string) bool {
			return row.IsZero() || (spelling.Index(row.Shape.Names, name) < 0 && !n.derived.MayAdd(row.Shape.Names, name))
		})
	})
}

// advised returns the error of a key with the key.converter that may read it.
func advised(e *connectors.DecodeError, key []byte) error {
	return &connectors.DecodeError{
		Class:  e.Class,
		Err:    e.Err,
		Reason: "the record's key is needed and cannot be read (" + props.KeyConverterAdvice(key) + "): " + e.Reason,
	}
}
