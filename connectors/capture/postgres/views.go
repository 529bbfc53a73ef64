package postgres

import (
	"context"
	"fmt"

	"sluice.io/sluice/connectors/capture"
)

var _ capture.ViewLister = (*database)(nil)

// viewsQuery relies on the session's search path, which has only pg_catalog: the server prints the schema of everything else.
// The definition is NULL if the view is dropped meanwhile.
const viewsQuery = `SELECT n.nspname AS schema, c.relname AS name, c.relkind = 'm' AS materialized, pg_get_viewdef(c.oid) AS definition,
		(SELECT json_agg(json_build_object('name', attname, 'type', format_type(atttypid, atttypmod)) ORDER BY attnum)
			FROM pg_attribute WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped) AS columns
	FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
	WHERE c.relkind IN ('v', 'm') AND c.relpersistence <> 't' AND n.nspname NOT IN ('pg_catalog', 'information_schema')
		AND NOT EXISTS (SELECT FROM pg_depend WHERE classid = 'pg_class'::regclass AND objid = c.oid AND deptype = 'e')
	ORDER BY 1, 2`

// domainsQuery follows domains over domains to the type at the end.
const domainsQuery = `WITH RECURSIVE d(oid, base, modifier) AS (
		SELECT oid, typbasetype, typtypmod FROM pg_type WHERE typtype = 'd'
		UNION ALL SELECT d.oid, t.typbasetype, t.typtypmod FROM d JOIN pg_type t ON t.oid = d.base AND t.typtype = 'd')
	SELECT format_type(d.oid, NULL) AS name, format_type(d.base, d.modifier) AS base
	FROM d JOIN pg_type t ON t.oid = d.base AND t.typtype <> 'd'`

// parentsQuery finds the tables from which others inherit. A table without pages has no rows.
const parentsQuery = `WITH RECURSIVE i(parent, child) AS (
		SELECT inhparent, inhrelid FROM pg_inherits UNION SELECT parent, inhrelid FROM i JOIN pg_inherits ON inhparent = child)
	SELECT n.nspname AS schema, p.relname AS name, bool_or(c.relkind = 'f' OR pg_relation_size(c.oid) > 0) AS filled
	FROM i JOIN pg_class p ON p.oid = parent AND p.relkind = 'r' JOIN pg_namespace n ON n.oid = p.relnamespace JOIN pg_class c ON c.oid = child
	GROUP BY 1, 2`

// Views implements capture.ViewLister.
func (d *database) Views(ctx context.Context) (views capture.Views, err error) {
	// The constants in definitions are printed in the session's style. The setting ends with the transaction.
	if _, err := d.conn.exec(ctx, "BEGIN READ ONLY; SET LOCAL IntervalStyle = postgres"); err != nil {
		return views, fmt.Errorf("reading PostgreSQL's views: %w", err)
	}

	views.All, err = query[capture.View](ctx, d.conn, viewsQuery)
	if hasCode(err, codeLockNotObtained) {
		return views, fmt.Errorf("another session has locked a view or one of its tables, as REFRESH MATERIALIZED VIEW does: "+
			"try again when it has finished (%w)", err)
	}
	if err != nil {
		return views, err
	}

	domains, err := query[struct{ Name, Base string }](ctx, d.conn, domainsQuery)
	if err != nil {
		return views, err
	}

	views.Domains = map[string]string{}
	for _, domain := range domains {
		views.Domains[domain.Name] = domain.Base
	}

	parents, err := query[struct {
		capture.TableID
		Filled bool
	}](ctx, d.conn, parentsQuery)
	if err != nil {
		return views, err
	}

	views.Parents = map[capture.TableID]bool{}
	for _, parent := range parents {
		views.Parents[parent.TableID] = parent.Filled
	}
	_, err = d.conn.exec(ctx, "COMMIT")
	return views, err
}
