package gold

import (
	"cmp"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/sql"
)

// propDialect is the property with the dialect that the rows were computed in. Tables of the default dialect do not have it.
const propDialect = lakeformat.PropGoldDialect

// DialectFor returns the dialect of a gold table: the one that its connector has chosen, else the one in which the table was
// computed, else the default for new tables. table may be nil, and the dialects may be empty.
func DialectFor(table *delta.Snapshot, chosen, forNew sql.Dialect) sql.Dialect {
	return cmp.Or(chosen, computedIn(table), forNew, sql.Sluice)
}

// computedIn returns the dialect of the rows of a table, which is empty if it is nil or has not been computed yet.
func computedIn(table *delta.Snapshot) sql.Dialect {
	if table == nil {
		return ""
	}
	if _, computed := table.Property(propQuery); !computed {
		return ""
	}
	name, _ := table.Property(propDialect)
	return cmp.Or(sql.Dialect(name), sql.Sluice)
}
