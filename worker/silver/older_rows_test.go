package silver_test

import (
	"context"
	"slices"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver"
)

const requiredField = `{"field":"kind","type":"int32"}`

// wantOpenKinds checks the kinds of the notices that are more than information.
func (w *watched) wantOpenKinds(what string, want ...string) {
	w.t.Helper()
	w.rest()

	var kinds []string
	for _, n := range w.reporter.All() {
		if !n.Information {
			kinds = append(kinds, n.Kind)
		}
	}

	slices.Sort(kinds)
	expect.Equal(w.t, slices.Compact(kinds), want, what)
}

func TestANoticeAboutOlderRowsStandsOnlyWhileOneExists(t *testing.T) {
	t.Parallel()

	old := func(lsn, id int) pgEvent { return pg("c", lsn, id, `"mail":"a"`, mailField) }
	migrated := func(op string, lsn, id int) pgEvent {
		return pg(op, lsn, id, `"email":null,"kind":3`, emailField, requiredField)
	}

	for _, setting := range []string{"silver.scd.type=1", "silver.scd.type=2", "silver.delete.mode=soft"} {
		x := newWatched(t, setting)
		x.merge(x.decode(old(1, 1), old(2, 2), old(3, 3))...)
		x.merge(x.decode(migrated("u", 11, 1))...)
		x.merge(at(x.decode(migrated("u", 10, 2))[0], 1))
		x.wantOpenKinds("one is left", "column-renamed", "schema-changed")

		expect.Equal(t, x.m.Suspend(), true)
		x.wantOpenKinds("suspended", "column-renamed", "schema-changed")

		x.play(migrated("d", 12, 3))
		x.wantOpenKinds("none is left")
		x.merge(at(x.decode(old(4, 4))[0], 2))
		x.wantOpenKinds("a partition has lagged", "column-renamed", "schema-changed")
		x.merge(at(x.decode(migrated("u", 13, 4))[0], 2))
		x.wantOpenKinds("it has caught up")
	}
}

func TestAnUpdateThatOmitsARenamedValueKeepsTheNotice(t *testing.T) {
	t.Parallel()

	x := newWatched(t)
	x.play(pg("c", 1, 1, `"mail":"a"`, mailField), pg("u", 2, 1, `"email":"__debezium_unavailable_value"`, emailField))
	x.expect("the value is in the old column", 1, "column-renamed")
}

func TestARebuildClearsTheNoticeOnlyIfItLeavesNoOlderRow(t *testing.T) {
	t.Parallel()

	before := []string{`{"field":"doc","type":"bytes"}`, countField}
	after := []string{`{"field":"doc","type":"string"}`, `{"field":"n","type":"string"}`}
	events := []pgEvent{pg("r", 1, 1, `"doc":"e30=","n":1`, before...), pg("c", 2, 2, `"doc":"{}","n":"two"`, after...)}

	x := newWatched(t)
	decoded := func() []connectors.Change {
		changes := x.decode(events...)
		changes[0].Snapshot = connectors.SnapshotLast
		return changes
	}

	for _, c := range decoded() {
		x.merge(c)
	}
	x.expect("only the bytes need a rebuild", 2, "also need a snapshot", "silver.columns.types=...,doc:string\n")

	x.set("silver.columns.types=doc:string,n:string")
	x.rebuild(decoded())
	x.wantOpenKinds("the old row is Base64", "schema-changed")

	events = append(events, pg("r", 3, 1, `"doc":"{}","n":"1"`, after...))
	x.rebuild(decoded())
	x.wantOpenKinds("it was sent again")
}

func TestTheFixForANewKeyCoversTheKeysInBetween(t *testing.T) {
	t.Parallel()

	var reason string
	x, w := &bench{t: t, b: mem.New("lake")}, newWire(t)
	keepReason := func(_ context.Context, letters []connectors.DeadLetter) error {
		reason = letters[0].Reason
		return nil
	}
	options := silver.Options{Bucket: x.b, Path: "silver/t", Connector: "c", Config: newWatched(t).conf, DeadLetters: keepReason}
	x.m = expect.Must(silver.Open(t.Context(), options))

	x.merge(w.event("postgresql", "c", `"lsn":1`, `{"id":1}`, "", `{"id":1}`)...)
	x.merge(w.event("postgresql", "c", `"lsn":2`, "", "", `{"id":2}`)...)
	x.merge(w.event("postgresql", "c", `"lsn":3`, `{"code":3}`, "", `{"id":3,"code":3}`)...)
	expect.Contains(t, reason, "silver.keys.former="+config.NoKey+",id")
}

func TestTheNoticesOfOneMigrationShareTheirFix(t *testing.T) {
	t.Parallel()

	x := newWatched(t, "schema.evolution.type=ignore")
	events := []pgEvent{
		pg("c", 1, 1, `"mail":"a","n":1`, mailField, countField),
		pg("c", 2, 2, `"email":"b","n":"two"`, emailField, `{"field":"n","type":"string"}`),
	}

	x.play(events...)
	x.wantOpenKinds("after the migration", "column-renamed", "value-rescued")
	for _, n := range x.reporter.All() {
		expect.Contains(t, n.Repair, "--yes silver.columns.renames=mail:email silver.columns.types=...,n:string")
	}

	x.set("silver.columns.renames=mail:email", "silver.columns.types=n:string")
	x.rebuild(x.decode(events...))
	x.wantOpenKinds("after the fix")
}

func TestTheFixForANewKeyCoversChangedColumns(t *testing.T) {
	t.Parallel()

	for row, want := range map[string]string{`{"id":2,"code":2}`: "silver.keys=code", `{"id":2,"code":2,"email":"b"}`: "take a snapshot"} {
		var reason string
		x, w := &bench{t: t, b: mem.New("lake")}, newWire(t)
		keepReason := func(_ context.Context, letters []connectors.DeadLetter) error {
			reason = letters[0].Reason
			return nil
		}
		options := silver.Options{Bucket: x.b, Path: "silver/t", Connector: "c", Config: newWatched(t).conf, DeadLetters: keepReason}
		x.m = expect.Must(silver.Open(t.Context(), options))

		x.merge(w.event("postgresql", "c", `"lsn":1`, `{"id":1}`, "", `{"id":1,"code":1,"mail":"a"}`)...)
		x.merge(w.event("postgresql", "c", `"lsn":2`, `{"code":2}`, "", row)...)
		expect.Contains(t, reason, want)
	}
}

func TestATableThatFollowsDebeziumAsksForASnapshotUntilItIsReplaced(t *testing.T) {
	t.Parallel()

	for name, migrated := range map[string]pgEvent{
		"dropped": pg("u", 2, 1, `"mail":"a"`, mailField),
		"renamed": pg("c", 2, 2, `"email":"a","n":1`, emailField, countField),
		"retyped": pg("u", 2, 1, `"mail":"a","n":"one"`, mailField, `{"field":"n","type":"string"}`),
	} {
		x := newWatched(t)
		first := x.decode(pg("c", 1, 1, `"mail":"a","n":1`, mailField, countField))
		x.set(following(first[0].Source)...)
		x.open("silver/t")
		x.merge(first...)
		x.wantOpenKinds(name)

		x.play(migrated)
		x.wantOpenKinds(name, "schema-changed")
		x.expect(name, migrated.id, "sluice source snapshot c p.t")

		x.rebuild(x.decode(migrated))
		x.wantOpenKinds(name + " and replaced")
	}
}

func TestATableThatFollowsDebeziumAdvisesNoRebuildForAnotherKey(t *testing.T) {
	t.Parallel()

	var reasons []string
	keepReason := func(_ context.Context, letters []connectors.DeadLetter) error {
		reasons = append(reasons, letters[0].Reason)
		return nil
	}

	x, w := &bench{t: t, b: mem.New("lake")}, newWire(t)
	first := w.event("postgresql", "c", `"lsn":1`, `{"id":1}`, "", `{"id":1}`)
	cfg := newWatched(t, following(first[0].Source)...).conf
	x.m = expect.Must(silver.Open(t.Context(), silver.Options{Bucket: x.b, Path: "t", Connector: "c", Config: cfg, DeadLetters: keepReason}))

	x.merge(first...)
	x.merge(w.event("postgresql", "c", `"lsn":2`, "", "", `{"id":2}`)...)
	x.merge(w.event("postgresql", "c", `"lsn":3`, `{"code":3}`, "", `{"id":3,"code":3}`)...)
	expect.Equal(t, len(reasons), 2)
	for _, reason := range reasons {
		expect.Contains(t, reason, "follow only the notice snapshot-due")
	}
}

// following returns the settings of a sink that follows the migrations of a source behind Debezium.
func following(source *connectors.Source) []string {
	return []string{"schema.follow=true", "debezium.connector.class=io.debezium.connector.postgresql.PostgresConnector",
		"debezium.topic.prefix=" + source.Name, "debezium.signal.kafka.topic=s", "debezium.notification.sink.topic.name=n"}
}
