package debezium

import (
	"encoding/json"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lakeformat/logpos"
)

// description turns a message into a connectors.Description if it has the header with which Sluice's sources describe a table.
func (d *Decoder) description(c *connectors.Change, embedded *compiledSchema) error {
	text, ok := c.Record.Header(logpos.HeaderTable)
	if !ok {
		return nil
	}
	var table logpos.Description
	if err := json.Unmarshal(text, &table); err != nil {
		return connectors.Poison(connectors.ClassMalformed, "the header %s is not a JSON object: %v", logpos.HeaderTable, err)
	}

	c.ControlKind = connectors.Description
	c.Key = connectors.Row{} // that of the record only selects a partition
	if embedded == nil || embedded.after == nil || len(embedded.after.Shape.Names) == 0 {
		return nil
	}

	columns := embedded.after.Shape
	key := &connectors.Shape{}
	for _, name := range table.Key {
		i := columns.Index(name)
		if i < 0 { // the source's column lists leave it out, so only a row shows its type
			return nil
		}
		key.Names = append(key.Names, name)
		key.Types = append(key.Types, columns.Types[i])
		if columns.Forms != nil {
			key.Forms = append(key.Forms, columns.Forms[i])
		}
	}

	c.After = nullRow(columns)
	if len(key.Names) > 0 {
		c.Key = nullRow(key)
	}
	return nil
}

func nullRow(shape *connectors.Shape) connectors.Row {
	values := make([]connectors.Value, len(shape.Names))
	for i := range values {
		values[i] = connectors.NullValue()
	}
	return connectors.Row{Shape: shape, Values: values}
}
