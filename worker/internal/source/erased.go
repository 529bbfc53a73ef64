package source

import (
	"context"
	"slices"

	"sluice.io/sluice/worker/bronze"
)

// An erasure keeps a column out of the bronze table of one topic. A copy of the table has another topic, as has the renamed table, so
// only an exclusion in the source keeps the values from returning.

// adviseOnErased adds the exclusion of erased columns to the fixes of the tables that wait because of their exposure.
func (r *session) adviseOnErased(ctx context.Context) {
	if r.OpenLake == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, r.pace.catalogue)
	defer cancel()
	for id, finding := range r.skipped {
		t := r.tables[id]
		if t == nil {
			continue
		}
		if exposure := r.exposure(t); exposure == nil || exposure.Text != finding.Text {
			continue
		}
		erased, err := r.erasedElsewhere(ctx, t)
		if err != nil {
			r.Log.Debug("cannot look for erased columns in the lake; trying again", "table", id.String(), "error", err)
		}
		r.skipped[id] = r.exposure(t, erased...)
	}
}

// erasedElsewhere returns the columns of a table that the source would send, although they were erased under a former name of the table.
func (r *session) erasedElsewhere(ctx context.Context, t *table) (names []string, err error) {
	for _, f := range t.Former {
		for _, sink := range r.sinks {
			if f.Released || f.Topic == t.Topic || !sink.Reads(f.Topic) {
				continue
			}
			lake, err := r.OpenLake(ctx, sink.LakeURL)
			if err != nil {
				return names, err
			}
			bans, err := bronze.LoadBans(ctx, lake, f.Topic)
			if err != nil {
				return names, err
			}
			for _, c := range t.Columns {
				covers := func(ban *bronze.ColumnBan) bool {
					return ban.Covers(c.Name) || slices.ContainsFunc(c.Former, ban.Covers)
				}
				if !c.hidden() && !slices.Contains(names, c.Name) && slices.ContainsFunc(bans.Columns(), covers) {
					names = append(names, c.Name)
				}
			}
		}
	}
	return names, nil
}
