package database

import (
	"cmp"
	"fmt"
	"strings"

	"sluice.io/sluice/internal/capture"
)

// ForDebezium returns the findings about a configuration of Debezium with advice that does not need Sluice's own source.
func ForDebezium(props map[string]string, found []capture.Finding) (advised []capture.Finding) {
	for _, f := range found {
		switch {
		case f.Cascades != "":
			f.Text = fmt.Sprintf("table %s has a foreign key that changes its rows, and this server does not log cascaded changes, so Debezium "+
				"misses them. Take a snapshot of the table after a parent row is deleted or changes its key. On this database, a snapshot can "+
				"block writes, and must not overlap a migration (docs/cdc-formats.md)", f.Table)
			f.Repair = fmt.Sprintf("# Send Debezium an execute-snapshot signal with this data:\n"+
				`# {"type": "blocking", "data-collections": [%q]}`, f.Table.String())
		case f.SlotInUse:
			f.Text = "the replication slot is in use, which is expected if this connector is already running. Otherwise choose another slot.name"
		}

		advised = append(advised, f)
	}

	isPostgres := strings.Contains(props["connector.class"], ".postgresql.")
	if isPostgres {
		advised = append(advised, newTablesWarning(props))
	}
	return advised
}

// newTablesWarning applies to every mode of the publication, because the check recommends filtered instead of all_tables.
func newTablesWarning(props map[string]string) capture.Finding {
	return capture.Finding{
		Warning: true,
		Text: fmt.Sprintf("Unless the publication covers all tables, Debezium does not capture a table that is created later. Give such a "+
			"table a primary key or REPLICA IDENTITY FULL. Then run ALTER PUBLICATION %s ADD TABLE, or restart the connector if it has "+
			"publication.autocreate.mode=filtered. Finally, take a snapshot of the table (docs/schema-changes.md).",
			cmp.Or(props["publication.name"], "dbz_publication")),
	}
}
