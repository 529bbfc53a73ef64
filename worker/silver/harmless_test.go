package silver_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/notice"
)

func (x *watched) wantAttention(when string, want bool) {
	x.t.Helper()
	x.rest()
	if all := x.reporter.All(); slices.ContainsFunc(all, notice.Notice.NeedsAttention) != want {
		x.t.Errorf("%s: attention must be %t, but the notices are %+v", when, want, all)
	}
}

func TestWhichSchemaChangesNeedAttention(t *testing.T) {
	t.Parallel()
	const integer, long = `"type":"int32","optional":true`, `"type":"int64","optional":true`
	for _, c := range []struct {
		name, before, after string // the declarations of a column
		keyless, attention  bool
	}{
		{name: "a nullable column is added", after: integer},
		{name: "its default is NULL", after: integer + `,"default":null`},
		{name: "a required column has a constant default", after: `"type":"int32","default":0`},
		{name: "a column is widened", before: integer, after: long},
		{name: "a column is widened without a key", before: integer, after: long, keyless: true},
		{name: "a column is dropped", before: integer},
		{name: "a nullable column has a default", after: integer + `,"default":7`, attention: true},
		{name: "a required column has no default", after: `"type":"int32"`, attention: true},
		{name: "values are rounded", before: `"type":"double"`, after: integer, attention: true},
		{name: "a column is dropped without a key", before: integer, keyless: true},
		{name: "values are rounded without a key", before: `"type":"double"`, after: integer, keyless: true, attention: true},
	} {
		event := func(op string, lsn, id int, declaration string) pgEvent {
			if c.keyless {
				id = -id
			}
			if declaration == "" {
				return pg(op, lsn, id, "")
			}
			return pg(op, lsn, id, `"v":1`, `{"field":"v",`+declaration+`}`)
		}

		for _, scd := range []string{"silver.scd.type=1", "silver.scd.type=2"} {
			t.Run(c.name+" "+scd, func(t *testing.T) {
				x := newWatched(t, scd)
				snapshot := func(lsn int, declaration string) []connectors.Change {
					rows := x.decode(event("r", lsn, 1, declaration), event("r", lsn, 2, declaration))
					rows[0].Snapshot = connectors.SnapshotFirst
					rows[1].Snapshot = connectors.SnapshotLast
					return rows
				}

				x.merge(all(snapshot(1, c.before), x.decode(event("c", 2, 3, c.after)))...) // an earlier snapshot clears nothing
				x.notice("schema-changed")
				x.wantAttention("after the change", c.attention)
				for _, n := range x.reporter.All() {
					if n.NeedsAttention() && (!strings.Contains(n.Repair, "execute-snapshot") || strings.Contains(n.Repair, "\nsluice")) {
						t.Errorf("the repair must ask for a snapshot, and pasting it must not dismiss the notice:\n%s", n.Repair)
					}
				}

				x.open("silver/t")
				x.merge(snapshot(300, c.after)...)
				x.wantAttention("after a snapshot", false)
			})
		}
	}
}

func TestARenamedDatabaseIsNoShard(t *testing.T) {
	t.Parallel()
	for _, connector := range []string{"postgresql", "mysql"} {
		x := newWatched(t)
		write := func(db, op string, second, id int) {
			key := fmt.Sprintf(`{"id":%d}`, id)
			x.merge(x.w.record(key, fmt.Sprintf(`{"after":%s,"op":%q,"source":{"connector":%q,"name":"s","db":%q,"schema":"p","table":"t",`+
				`"ts_ms":%d,"snapshot":"%t","lsn":%d,"file":"b.000001","pos":%[7]d}}`,
				key, op, connector, db, 1773480413000+1000*second, op == "r", second))...)
		}

		write("old", "c", 1, 1)
		write("old", "u", 2, 1)
		write("old", "u", 3, 1)
		write("old", "c", 4, 2)
		write("new", "u", 2, 1) // the connector repeats its last changes
		write("new", "u", 3, 1)
		write("new", "c", 4, 2)
		write("new", "r", 5, 1)
		write("new", "r", 5, 2)
		x.wantAttention(connector+" under its new name", connector == "mysql")
		write("old", "c", 6, 3)
		x.wantAttention(connector+" under both names", true)
	}
}
