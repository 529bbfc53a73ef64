package mysql

import (
	"context"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/capture"
)

var _ capture.InputLister = (*database)(nil)

// Inputs implements capture.InputLister. The server prints an expression with the names of its columns in backticks. Servers differ in how
// they escape strings, which may have backticks too, so every text between two of them counts as a name.
func (d *database) Inputs(ctx context.Context, ids []capture.TableID) (map[capture.TableID]map[string][]string, error) {
	var schemas []string
	for _, id := range ids {
		schemas = append(schemas, quoteText(id.Schema))
	}

	rows, err := d.conn.texts(ctx, "SELECT TABLE_SCHEMA, TABLE_NAME, COLUMN_NAME, GENERATION_EXPRESSION FROM information_schema.COLUMNS "+
		"WHERE TABLE_SCHEMA IN ("+strings.Join(slices.Compact(slices.Sorted(slices.Values(schemas))), ", ")+") AND GENERATION_EXPRESSION <> ''")
	if err != nil {
		return nil, err
	}

	inputs := map[capture.TableID]map[string][]string{}
	for _, row := range rows {
		id := capture.TableID{Schema: row[0], Name: row[1]}
		if inputs[id] == nil {
			inputs[id] = map[string][]string{}
		}
		if parts := strings.Split(row[3], "`"); len(parts) > 2 {
			inputs[id][row[2]] = parts[1 : len(parts)-1]
		}
	}

	return inputs, nil
}
