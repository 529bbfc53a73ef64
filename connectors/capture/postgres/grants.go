package postgres

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/capture"
)

// A user may have SELECT on some columns of a table instead of the whole table. That is enough if the column lists leave out all others.
// Such a user can neither run LOCK TABLE nor read ctid, so the table is copied with one query.

// loadColumnGrants sets byColumns, denied and withheld in the tables of the catalog.
func (c *catalogue) loadColumnGrants(ctx context.Context, session *conn) error {
	var oids []uint32
	for _, t := range c.tables {
		if !t.Readable {
			oids = append(oids, t.OID)
		}
	}

	if len(oids) == 0 {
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
		t.byColumns = slices.ContainsFunc(grants, func(g grant) bool { return g.OID == t.OID })
		if !t.byColumns {
			continue
		}

		key, _ := c.keyOf(t) // defects reports the error
		for _, a := range c.logged(t) {
			switch {
			case slices.Contains(grants, grant{t.OID, a.Number}):
			case slices.Contains(key, a.Name) || !c.leavesOut(t, a):
				t.denied = append(t.denied, a.Name)
			default:
				t.withheld = append(t.withheld, a.Name)
			}
		}
	}

	return nil
}

// leavesOut reports whether the column lists hide a column, by its present name, a former one, or that in an ancestor.
func (c *catalogue) leavesOut(t *table, a attribute) bool {
	o := c.options
	if slices.ContainsFunc(c.ancestors[t.id()], func(id capture.TableID) bool { return o.Columns.Excludes(id.String() + "." + a.Name) }) {
		return true
	}
	return !o.Columns.Matches(t.id().String()+"."+a.Name) || (o.FollowsExclusion != nil && o.FollowsExclusion(fmt.Sprint(t.OID), a.Number))
}

// grantSelect returns the statement that lets a user select some columns of a relation.
func grantSelect(r *relation, columns []string, user string) string {
	var names []string
	for _, name := range columns {
		names = append(names, ident(name))
	}
	return fmt.Sprintf("GRANT SELECT (%s) ON %s TO %s;", strings.Join(names, ", "), qualified(r.id()), ident(user))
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
