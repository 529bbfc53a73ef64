package gold

import (
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/sql"
)

// keepingTypes binds the query of a table, which may be nil. If the table has the columns that release 0.12 gave the query, it keeps their
// types until it is rebuilt or gets another query, since its readers depend on them.
func keepingTypes(table *delta.Snapshot, text string, o sql.Options, bind func(sql.Options) (*sql.Query, error)) (*sql.Query, error) {
	query, err := bind(o)
	if table == nil || awaitsRebuild(table) {
		return query, err
	}
	if stored, _ := table.Property(propQuery); stored != text {
		return query, err
	}
	if err == nil && query.Schema().Equal(table.Schema()) {
		return query, nil
	}
	if err != nil && !sql.AtFault(err) {
		return nil, err
	}

	o.Coarse = true
	if coarse, err := bind(o); err == nil && coarse.Schema().Equal(table.Schema()) {
		return coarse, nil
	}
	return query, err
}

// awaitsRebuild reports whether the rows of a table do not yet reflect its last rebuild.
func awaitsRebuild(table *delta.Snapshot) bool {
	requested, _ := table.Txn(lakeformat.TxnGoldRebuild)
	done, _ := table.Txn(recomputedID)
	return requested > done
}
