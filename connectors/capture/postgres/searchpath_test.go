package postgres

import (
	"sluice.io/sluice/connectors/capture"
)

// Whoever may create objects in a schema on the search path could otherwise run code with the privileges of the source: PostgreSQL
// prefers a function whose arguments match exactly to a built-in one.
func testSearchPath(f *fixture) {
	f.sql(simple, "INSERT INTO t VALUES (1, 1)",
		`CREATE FUNCTION public.unnest(int2[]) RETURNS SETOF int2 LANGUAGE plpgsql AS $$BEGIN RAISE 'the function in public has run'; END$$`,
		"CREATE ROLE app LOGIN SUPERUSER PASSWORD 'x'; ALTER ROLE app SET search_path = public, pg_catalog")
	f.options.User = "app"
	f.options.Password = "x"
	f.start()
	f.sql("INSERT INTO t VALUES (2, 2)")
	f.expect("insert t (*id=2 v=2)")
	f.equal(f.rows("t"), "[*id=1 v=1 *id=2 v=2]")
	f.log.Close()
	must(f.db.Drop(f.Context()))
}

// The operators of an extension are not on the source's search path, and yet rows must be found by keys of its types.
func testKeysOfExtensions(f *fixture) {
	f.start(`CREATE EXTENSION ltree; CREATE EXTENSION citext; CREATE DOMAIN route AS ltree; CREATE TYPE mood AS ENUM ('sad');
		CREATE TABLE t (r route, c citext, m mood, s varchar(5), n int, large text, PRIMARY KEY (r, c, m, s));
		ALTER TABLE t ALTER large SET STORAGE EXTERNAL;
		INSERT INTO t VALUES ('a.b', 'X', 'sad', 's', 1, repeat('x', 9000)), ('a.c', 'X', 'sad', 's', 2, '');
		CREATE FUNCTION other(route, route) RETURNS bool LANGUAGE plpgsql AS $$BEGIN RAISE 'the operator of the domain has run'; END$$;
		CREATE OPERATOR = (LEFTARG = route, RIGHTARG = route, FUNCTION = other)`)

	f.sql("UPDATE t SET n = 3 WHERE n = 1")
	var refs []string
	f.readTo(f.end(), func(e *capture.Event) { refs = append(refs, string(e.After.Ref)) })
	s, _ := f.read(f.cut("t"), "t", "", 0, nil)
	var found []string
	f.ok(s.ReadRefs(f.Context(), 0, refs, func(r *capture.Row) error {
		found = append(found, string(r.Value(4)))
		return nil
	}))
	f.equal(found, "[3]")
}
