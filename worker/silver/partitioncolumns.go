package silver

import (
	"cmp"
	"fmt"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lakeformat/period"
	"sluice.io/sluice/worker/silver/merge/draft"
)

// A Delta table gets its partition columns when it is created, so they must exist by the first commit, even if no row has had a value for
// them yet.

// choosePartition returns the partition columns for a new table. It fails if one is missing or has an unsuitable type.
func (a *mergeAttempt) choosePartition() ([]string, error) {
	m := a.merger
	var names []string
	for k, source := range m.Config.SilverPartitionBy {
		i := m.Columns.Meant(source)
		if i < 0 && (a.Mentions(source) || m.Config.Appends()) { // any appended event may lack it, including the first (D7)
			source = cmp.Or(a.Mentioned(source), source)
			m.Columns.Observe(connectors.Row{
				Shape:  &connectors.Shape{Names: []string{source}, Types: []schema.Type{m.partitionType(k)}},
				Values: []connectors.Value{connectors.NullValue()},
			}, true)
			i = m.Columns.BySource(source)
		}

		if i < 0 {
			var present []string
			for k := range m.Columns.Source {
				present = append(present, m.Columns.Source[k].Source)
			}
			return nil, fmt.Errorf("%w: there is no column %q; the rows have %s", draft.ErrPartition, source, strings.Join(present, ", "))
		}

		switch col := &m.Columns.Source[i]; col.Type.Kind {
		case schema.Binary, schema.Array, schema.Map, schema.Struct, schema.Variant, schema.Void:
			return nil, fmt.Errorf("%w: column %q is %s, which cannot be a partition value", draft.ErrPartition, source, col.Type)
		default:
			names = append(names, col.Name)
		}
	}

	return names, nil
}

// partitionType returns the type for the kth partition column if it has no declared type and has only been NULL so far. Unless it is a
// period, that is a string, which can hold any later value.
func (m *Merger) partitionType(k int) schema.Type {
	if entries := m.Config.PartitionEntries(); k < len(entries) {
		if _, period := period.Source(entries[k]); period.Kind != schema.Void {
			return period
		}
	}
	return schema.Of(schema.String)
}
