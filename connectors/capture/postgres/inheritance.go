package postgres

import (
	"context"
	"fmt"
	"slices"

	"sluice.io/sluice/connectors/capture"
)

// loadAncestors returns the tables from which each table inherits, directly or not, in order. Partitions are left out, since their rows
// can be published as those of their root. The chunks of a TimescaleDB hypertable inherit from it.
func loadAncestors(ctx context.Context, c *conn) (map[capture.TableID][]capture.TableID, error) {
	links, err := query[struct{ Child, Ancestor capture.TableID }](ctx, c, `WITH RECURSIVE up(child, ancestor) AS (
		SELECT inhrelid, inhparent FROM pg_inherits JOIN pg_class ON oid = inhrelid WHERE NOT relispartition AND relpersistence <> 't'
		UNION SELECT child, inhparent FROM up JOIN pg_inherits ON inhrelid = ancestor)
		SELECT json_build_object('schema', cn.nspname, 'name', c.relname) AS child,
		json_build_object('schema', an.nspname, 'name', a.relname) AS ancestor
		FROM up JOIN pg_class c ON c.oid = child JOIN pg_namespace cn ON cn.oid = c.relnamespace
		JOIN pg_class a ON a.oid = ancestor JOIN pg_namespace an ON an.oid = a.relnamespace ORDER BY an.nspname, a.relname`)

	ancestors := map[capture.TableID][]capture.TableID{}
	for _, link := range links {
		ancestors[link.Child] = append(ancestors[link.Child], link.Ancestor)
	}
	return ancestors, err
}

// excludedAs returns the name by which the exclude lists leave a table out: its own, or that of a table from which it inherits.
func (c *catalogue) excludedAs(n name) (as capture.TableID, excluded bool) {
	o, id := c.options, n.id()
	if o.Excludes(id) {
		return id, true
	}

	i := slices.IndexFunc(c.ancestors[id], o.Excludes)
	if i < 0 || o.IsCaptured == nil || o.IsCaptured(id, fmt.Sprint(n.OID)) || o.IncludesByName(id) {
		return as, false
	}
	return c.ancestors[id][i], true
}
