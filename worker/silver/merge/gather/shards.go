package gather

import (
	"slices"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/text/spelling"
	"sluice.io/sluice/worker/silver/table/known"
	"sluice.io/sluice/worker/silver/table/record"
)

// keyed returns c with its key as the table needs it: spelled like the table's columns, and with the shard if it has shards.
func (g *Gatherer) keyed(c *connectors.Change) *connectors.Change {
	m := g.Table
	c = g.withChosenKey(g.named(c))
	named := len(m.Config.SilverKeys) > 0
	if !named && (!m.Sharded || c.Key.IsZero()) {
		return c
	}
	if !m.Sharded && g.reshape(c.Key.Shape, true) == c.Key.Shape && !c.HasHint() {
		return c
	}

	shard := ""
	if m.Sharded {
		shard = g.shardOf(c)
		if shard == "" {
			return c
		}
	}

	fit := func(r connectors.Row, key bool) connectors.Row {
		r.Shape = g.reshape(r.Shape, key)
		if !r.IsZero() && len(r.Values) < len(r.Shape.Names) {
			r.Values = append(slices.Clip(r.Values), connectors.Text(shard))
		}
		return r
	}

	x := *c
	x.Key = fit(c.Key, true)
	x.After = fit(c.After, false)
	x.Before = fit(c.Before, false)
	x.SetKeyHints(fit(c.OldKey(), true), fit(c.NewKey(), true))
	return &x
}

// reshape returns the shape that keyed gives a row or key. A key that names no columns itself is spelled like silver.keys.
func (g *Gatherer) reshape(s *connectors.Shape, key bool) *connectors.Shape {
	m := g.Table
	if s == nil {
		return nil
	}
	from := known.Reshaped{From: s, Key: key && m.Decided && len(m.Config.SilverKeys) > 0}
	if out := m.Shapes[from]; out != nil {
		return out
	}

	out := &connectors.Shape{Names: s.Names, Types: s.Types, Forms: s.Forms, Declared: s.Declared, Record: s.Record}
	if from.Key {
		out.Names = slices.Clone(s.Names)
		for _, k := range m.Keys {
			if i := spelling.Index(s.Names, k); i >= 0 {
				out.Names[i] = k
			}
		}
	}

	if m.Sharded && s.Index(lakeformat.ColShard) < 0 {
		out.Names = append(slices.Clip(out.Names), lakeformat.ColShard)
		if s.Types != nil {
			out.Types = append(slices.Clip(s.Types), schema.Of(schema.String))
		}
		if s.Forms != nil {
			out.Forms = append(slices.Clip(s.Forms), "")
		}
	}

	if slices.Equal(out.Names, s.Names) {
		out = s
	}
	if m.Shapes == nil || len(m.Shapes) > 4096 {
		m.Shapes = map[known.Reshaped]*connectors.Shape{}
	}
	m.Shapes[from] = out
	return out
}

// shardOf returns the source table of c, or its topic if events name none. It returns "" for a tombstone record in a topic of several
// source tables, which can only accompany a delete.
func (g *Gatherer) shardOf(c *connectors.Change) string {
	table := g.SourceOf(c)
	if table == "" {
		t := record.Topics(g.State.Topics).Of(c.Record.Topic)
		if t.Table == "" {
			return t.Name
		}
		if g.Mixed || g.Table.Columns.Schema.Index(lakeformat.ColSource) >= 0 {
			return ""
		}
		table = t.Table
	}

	if table != g.shard[0] {
		g.shard = [2]string{table, record.SourceText(table)}
	}
	return g.shard[1]
}
