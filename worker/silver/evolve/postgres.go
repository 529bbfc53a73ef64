package evolve

import (
	"encoding/json"
	"maps"
	"slices"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lakeformat/pgcolumn"
)

// describe records in the metadata of the columns what a shape says about their types in PostgreSQL. It changes no Plan.
func (c *Columns) describe(sh *connectors.Shape) {
	first := slices.IndexFunc(sh.Names, func(name string) bool {
		_, isDescribed := pgcolumn.Decode(json.RawMessage(sh.Declared[name].Postgres))
		return isDescribed
	})
	if first < 0 {
		return
	}

	table, _ := pgcolumn.Decode(json.RawMessage(sh.Declared[sh.Names[first]].Postgres))
	for _, name := range sh.Names {
		k, ok := c.by[name]
		if !ok {
			continue
		}
		now, ok := pgcolumn.Decode(json.RawMessage(sh.Declared[name].Postgres))
		if !ok { // a transform has made the column, or changed its values
			now = pgcolumn.Column{Zone: table.Zone}
		}

		f := &c.Schema.Fields[c.Source[k].At]
		was, _ := pgcolumn.Decode(f.Metadata[pgcolumn.MetaKey])
		if now.Type == pgcolumn.Enum && pgcolumn.Within(now.Labels, was.Labels) && was.Type == pgcolumn.Enum { // the event may be an older one
			now.Labels = was.Labels
		}
		metadata := map[string]json.RawMessage{}
		maps.Copy(metadata, f.Metadata)
		metadata[pgcolumn.MetaKey] = now.Encode()
		f.Metadata = metadata
	}
}
