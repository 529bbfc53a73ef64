package postgres

import (
	"context"
	"math"
	"slices"
)

// A user may have SELECT on some columns of a table instead of the whole table. That is enough if the column lists leave out all others.
// Such a user can neither run LOCK TABLE nor read ctid, so the table is copied with one query.

// loadColumnGrants sets byColumns in the tables of the catalog.
func (c *catalogue) loadColumnGrants(ctx context.Context, session *conn) error {
	lists := c.options.Columns
	var oids []uint32
	for _, t := range c.tables {
		if !t.Readable {
			oids = append(oids, t.OID)
		}
	}
	if len(oids) == 0 || len(lists.Include)+len(lists.Exclude) == 0 {
		return nil
	}
	type grant struct {
		OID    uint32
		Number int
	}
	grants, err := query[grant](ctx, session, `SELECT attrelid::int8 AS oid, attnum AS number FROM pg_attribute
		WHERE attrelid = ANY(%s) AND attnum > 0 AND NOT attisdropped AND has_column_privilege(attrelid, attnum, 'SELECT')`, oidArray(oids))
	if err != nil {
		return err
	}
	for _, t := range c.tables {
		key, _ := c.keyOf(t) // defects reports the error
		denied := func(a attribute) bool {
			needed := lists.Matches(t.id().String()+"."+a.Name) || slices.Contains(key, a.Name)
			return needed && !slices.Contains(grants, grant{t.OID, a.Number})
		}
		hasGrants := slices.ContainsFunc(grants, func(g grant) bool { return g.OID == t.OID })
		t.byColumns = hasGrants && !slices.ContainsFunc(c.logged(t), denied)
	}
	return nil
}

// wholeTable is the only capture.Range of a table that is read by privileges on its columns.
type wholeTable struct{}

// afterAllLeaves is the leaf of a cursor that has passed a wholeTable.
const afterAllLeaves = math.MaxUint32

// lock returns the statement that keeps a relation of the scan from being rewritten.
func (s *scan) lock(r *relation) string {
	if s.table.byColumns {
		return "SELECT FROM " + only(r) + " LIMIT 0"
	}
	return "LOCK TABLE " + only(r) + " IN ACCESS SHARE MODE"
}
