package postgres

import (
	"context"
	"fmt"
	"slices"

	"sluice.io/sluice/connectors/capture"
)

var _ capture.ExclusionLister = (*database)(nil)

// Excluded implements capture.ExclusionLister.
func (d *database) Excluded() []capture.Excluded { return d.excluded }

func (n name) id() capture.TableID { return capture.TableID{Schema: n.Schema, Name: n.Name} }

// excludedIn returns the tables that the exclude lists leave out. A partition counts if its rows would be sent as those of such a table.
// That table has its columns too, since nothing else identifies a copy, or a partition before it is attached.
func (d *database) excludedIn(ctx context.Context, c *catalogue) (all []capture.Excluded, err error) {
	viaRoot := c.options.ViaPartitionRoot || c.publication.ViaRoot
	var roots []uint32
	indexes := map[uint32]int{}
	for _, n := range c.names {
		root := n
		for viaRoot && c.names[root.Parent].OID != 0 {
			root = c.names[root.Parent]
		}

		as, excluded := c.excludedAs(root)
		if !excluded {
			continue
		}
		if n == root {
			roots = append(roots, n.OID)
			indexes[n.OID] = len(all)
		}
		all = append(all, capture.Excluded{ID: n.id(), As: as, Identity: fmt.Sprint(n.OID)})
	}

	if len(roots) == 0 {
		return all, nil
	}
	type columns struct {
		OID   uint32
		Names []string
	}

	slices.Sort(roots)
	found, err := query[columns](ctx, d.conn, `SELECT attrelid::int8 AS oid, json_agg(attname ORDER BY attnum) AS names FROM pg_attribute
		WHERE attrelid = ANY(%s) AND attnum > 0 AND NOT attisdropped GROUP BY attrelid`, oidArray(roots))
	for _, table := range found {
		all[indexes[table.OID]].Columns = table.Names
	}
	return all, err
}
