package storedrows

import (
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/worker/layout"
)

// namedSource returns the source under which entries such as orders/price:long in silver.columns.types apply to the table at a path.
// Its name is empty if no entry is limited to that table.
func namedSource(cfg *config.Sink, topics []string, path string) *connectors.Source {
	for _, entry := range cfg.ColumnTypes() {
		table, _, isLimited := strings.Cut(entry.Column, "/")
		if !isLimited || !layout.SharesTopics(cfg) {
			continue
		}

		named := &connectors.Source{Connector: config.AppendFormat, Table: table}
		for _, topic := range topics {
			if layout.Of(cfg, topic).TableOfSource(named) == path {
				return named
			}
		}
	}

	return source
}

// apply runs a chain on a change. Only the chain sees the name of the table.
func (r *Reader) apply(chain *smt.Stored, c *connectors.Change) (keep bool, err error) {
	c.Source = r.named
	keep, err = chain.Apply(c)
	c.Source = source
	if keep {
		restoreNested(c.After)
	}
	return keep, err
}
