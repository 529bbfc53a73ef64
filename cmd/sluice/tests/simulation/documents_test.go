package simulation

import (
	"context"
	"fmt"
	"slices"
	"strconv"

	"sluice.io/sluice/connectors/capture"
)

// This file models what the reader of MongoDB shows a source. That reader removes the excluded fields, so the model does too. Which those
// are after a rename or a start without arguments, and whether a collection must wait, is up to the real source.

// documentKey is the field that repeats the id of a row.
const documentKey = "_id"

var jsonType = capture.Named("string", "io.debezium.data.Json")

// relationalSteps cannot happen to a collection. The manual says that a renamed field is not detected.
var relationalSteps = []string{"add a column", "drop a column", "retype a column", "rename a column", "rename the key",
	"rename the masked column", "rename the excluded column", "change the key", "truncate", "drop a partition", "detach a partition",
	"load a partition", "migrate while it is down"}

// documentConnection is a connection to a model that has documents.
type documentConnection struct{ *connection }

func (documentConnection) Dialect() capture.Dialect {
	return capture.Dialect{Connector: "mongodb", Fields: []capture.Field{{Name: "collection", Type: capture.String}}}
}

func (c documentConnection) Tables(ctx context.Context) ([]capture.Entry, error) {
	entries, err := c.connection.Tables(ctx)
	for i := range entries {
		entries[i].Columns = nil
		entries[i].Partitions = nil
	}
	for i := range c.excluded {
		c.excluded[i].Columns = nil
	}
	return entries, err
}

// documentShape has no identity, since the changes of MongoDB do not show that.
func documentShape(t *table) *capture.Table {
	return &capture.Table{
		ID:       idOf(t),
		Document: true,
		Key:      []int{0},
		Columns:  []capture.Column{{Name: "id", Type: capture.String}, {Name: "document", Type: jsonType, Nullable: true}},
	}
}

// encodeDocument returns a row as a document without some fields, which are given as paths.
func encodeDocument(t *table, r row, excluded []string) *capture.Row {
	text := fmt.Appendf(nil, `{%q:%s`, documentKey, r["id"])
	for _, c := range t.columns {
		value := r[stem(c.name)]
		switch {
		case slices.Contains(excluded, c.name):
			continue
		case c.nested && slices.Contains(excluded, c.name+"."+hiddenMember):
			value = "{}"
		case c.nested:
			value = fmt.Sprintf(`{%q:%q}`, hiddenMember, value)
		case c.text:
			value = strconv.Quote(value)
		}

		text = fmt.Appendf(text, `,%q:%s`, c.name, value)
	}

	out := &capture.Row{}
	out.Add(capture.AppendString(out.Buf(), []byte(r["id"])))
	out.Add(capture.AppendString(out.Buf(), append(text, '}')))
	return out
}
