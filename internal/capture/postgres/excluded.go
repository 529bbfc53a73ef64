package postgres

import (
	"fmt"

	"sluice.io/sluice/internal/capture"
)

var _ capture.ExclusionLister = (*database)(nil)

// Excluded implements capture.ExclusionLister.
func (d *database) Excluded() []capture.Excluded { return d.excluded }

func (n name) id() capture.TableID { return capture.TableID{Schema: n.Schema, Name: n.Name} }

// excluded returns the tables that the exclude lists leave out. A partition counts if its rows would be sent as those of such a table.
func (c *catalogue) excluded() (all []capture.Excluded) {
	viaRoot := c.options.ViaPartitionRoot || c.publication.ViaRoot
	for _, n := range c.names {
		root := n
		for viaRoot && c.names[root.Parent].OID != 0 {
			root = c.names[root.Parent]
		}
		if c.options.Excludes(root.id()) {
			all = append(all, capture.Excluded{ID: n.id(), As: root.id(), Identity: fmt.Sprint(n.OID)})
		}
	}
	return all
}
