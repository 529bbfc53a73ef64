package silver_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/cdc/debezium"
	"sluice.io/sluice/connectors/cdc/formats"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/sink/checks/upstreamcheck"
)

// twoTopics is a connector whose topics s.p.users and s.p.people feed a table each.
type twoTopics struct {
	*watched
	upstreamcheck.Topics
}

// SilverTables needs no broker, since the test knows all topics.
func (x *twoTopics) SilverTables(_ context.Context, wanted func(string) bool) (map[string][]string, error) {
	if !wanted("s.p.users") {
		return nil, nil
	}
	return map[string][]string{"s.p.users": {"silver/users"}}, nil
}

// switchTo makes the following events those of a table, an hour after the older one was created.
func (x *twoTopics) switchTo(table string, settings []string) {
	x.t.Helper()
	x.set(append([]string{"topics=s.p.users,s.p.people", "silver.path=silver/${table}", "silver.columns.mask.salt=s"}, settings...)...)
	x.w.table, x.w.topic = table, "s.p."+table
	x.w.ts = time.Now().Add(time.Hour).UnixMilli()
	x.conf = x.conf.ForTopics(x.w.topic)
	decoder, err := debezium.New(cdc.OptionsOf(x.conf))
	x.must(err)
	x.decodeWith(decoder)
	x.open("silver/" + table)
	x.Topics = upstreamcheck.Topics{Config: x.conf, Lake: x.b, Formats: formats.Default()}
	x.m.Audit(x)
}

const ofUsers = "topic.override.s.p.users.silver.columns."

// transform returns the settings of a transform for s.p.users alone.
func transform(class, option string) string {
	return "transforms=h transforms.h.type=" + class + "$Value transforms.h." + option + " transforms.h.predicate=p predicates=p " +
		"predicates.p.type=TopicNameMatches predicates.p.pattern=.*users"
}

func TestANewTableHoldsTheColumnsThatAnOlderOneHides(t *testing.T) {
	t.Parallel()
	for _, settings := range []string{
		ofUsers + "mask=ssn",
		ofUsers + "exclude=ssn",
		ofUsers + "include=email,phone",
		ofUsers + "include=email,phone topic.override.s.p.people.silver.columns.exclude=phone",
		ofUsers + "exclude=ssn topic.override.s.p.people.silver.columns.include=email,ssn,code",
		ofUsers + "exclude=ssn.area topic.override.s.p.people.silver.columns.include=email,ssn",
		ofUsers + "exclude=ssn topic.override.s.p.people.silver.columns.include=email,ssn.area",
		ofUsers + "mask=tax " + ofUsers + "renames=tax:ssn",
		transform("MaskField", "fields=ssn"),
		transform("ReplaceField", "exclude=ssn"),
		transform("ReplaceField", "include=id,email,phone"),
	} {
		for name, first := range map[string]func(x *twoTopics) []connectors.Change{
			"insert": func(x *twoTopics) []connectors.Change { return x.decode(rowOf(2, "email phone *ssn")) },
			"delete": func(x *twoTopics) []connectors.Change {
				e := rowOf(1, "email phone *ssn")
				e.op = "d"
				return x.decode(e)
			},
		} {
			t.Run(settings+" "+name, func(t *testing.T) {
				x := &twoTopics{watched: newWatched(t)}
				x.switchTo("users", strings.Fields(settings))
				x.play(rowOf(1, "email phone *ssn"))
				x.switchTo("people", strings.Fields(settings))
				x.merge(first(x)...)
				if held := x.heldAfter(x.decode(rowOf(3, "email phone *ssn"))); !strings.Contains(held, "ssn") {
					t.Fatalf("the table holds %q", held)
				}

				x.switchTo("people", strings.Fields(settings))
				x.play(rowOf(4, "email phone *ssn"))
				rows := strings.Join(canonicalRows(t, x.b, "silver/people"), "")
				if strings.Contains(rows, "hidden") || !strings.Contains(rows, "plain") {
					t.Errorf("the rows are %s", rows)
				}
			})
		}
	}
}

func TestANewTableThatContinuesNoOtherHoldsNothing(t *testing.T) {
	t.Parallel()
	same := func(x *twoTopics) []connectors.Change { return x.decode(rowOf(2, "email phone ssn")) }
	changed := func(edit func(c *connectors.Change)) func(x *twoTopics) []connectors.Change {
		return func(x *twoTopics) []connectors.Change {
			changes := same(x)
			changes[0].Source = new(*changes[0].Source)
			edit(&changes[0])
			return changes
		}
	}

	for name, first := range map[string]func(x *twoTopics) []connectors.Change{
		"other columns":       func(x *twoTopics) []connectors.Change { return x.decode(rowOf(2, "ssn owner expiry")) },
		"no hidden column":    func(x *twoTopics) []connectors.Change { return x.decode(rowOf(2, "email phone")) },
		"an older record":     changed(func(c *connectors.Change) { c.Record.TimestampMs = 1 }),
		"another source":      changed(func(c *connectors.Change) { c.Source.Name = "other" }),
		"Sluice's own source": changed(func(c *connectors.Change) { c.Source.Version = "sluice" }),
	} {
		t.Run(name, func(t *testing.T) {
			settings := []string{ofUsers + "mask=ssn"}
			x := &twoTopics{watched: newWatched(t)}
			x.switchTo("users", settings)
			x.play(rowOf(1, "email phone ssn"))
			x.switchTo("people", settings)
			if held := x.heldAfter(first(x)); held != "" {
				t.Fatalf("the table holds %s", held)
			}

			x.switchTo("people", settings)
			if held := x.heldAfter(x.decode(rowOf(3, "email phone ssn"))); held != "" {
				t.Errorf("after a restart, the table holds %s", held)
			}
		})
	}
}

func TestANewTableKeepsItsHoldThroughARebuildAndARename(t *testing.T) {
	t.Parallel()
	settings := []string{ofUsers + "mask=ssn"}
	x := &twoTopics{watched: newWatched(t)}
	x.switchTo("users", settings)
	x.play(rowOf(1, "email phone ssn"))
	x.switchTo("people", settings)
	x.play(rowOf(2, "email phone *ssn"))

	folder, err := admin.BeginRebuild(t.Context(), x.b, "silver/people", nil)
	x.must(err)
	x.open("silver/people/" + folder)
	held := x.heldAfter(x.decode(rowOf(2, "email phone *ssn"), rowOf(3, "email phone *tax")))
	if rows := fmt.Sprint(canonicalRows(t, x.b, "silver/people/"+folder)); held != "ssn,tax" || strings.Contains(rows, "hidden") {
		t.Errorf("the table holds %q, and has the rows %s", held, rows)
	}
}

func TestAnIncludeListOfATransformDoesNotHoldBackOtherTables(t *testing.T) {
	t.Parallel()
	settings := strings.Fields(transform("ReplaceField", "include=id,email,phone"))
	x := &twoTopics{watched: newWatched(t)}
	x.switchTo("users", settings)
	x.play(rowOf(1, "email phone ssn"))
	x.switchTo("people", settings)
	if held := x.heldAfter(x.decode(rowOf(2, "total coupon sku qty"))); held != "" {
		t.Errorf("the table holds %s", held)
	}
}

func TestANewTableHoldsAlthoughItsFirstRowOmitsTheHiddenColumn(t *testing.T) {
	t.Parallel()
	settings := []string{ofUsers + "exclude=ssn"}
	x := &twoTopics{watched: newWatched(t)}
	x.switchTo("users", settings)
	x.play(rowOf(1, "email phone city zip *ssn"))
	x.switchTo("people", settings)
	changes := x.decode(rowOf(2, "email phone city zip"))
	changes[0].Omitted = connectors.OmittedNull
	if held := x.heldAfter(changes); held != "ssn" {
		t.Errorf("the table holds %q", held)
	}
}

func TestANewTableHoldsIfTheOlderOneIsDamaged(t *testing.T) {
	t.Parallel()
	settings := []string{ofUsers + "mask=ssn"}
	x := &twoTopics{watched: newWatched(t)}
	x.switchTo("users", settings)
	x.play(rowOf(1, "email phone *ssn"))
	x.switchTo("people", settings)
	x.must(x.b.Put(t.Context(), "silver/users/_delta_log/00000000000000000000.json", []byte("{")))
	if x.heldAfter(x.decode(rowOf(2, "email phone *ssn"))) != "ssn" {
		t.Error("the table does not hold the column")
	}
}

func TestANewTableHoldsOnlyIfItsSnapshotIsLaterThanTheOlderTable(t *testing.T) {
	t.Parallel()
	for lsn, holds := range map[int]bool{10: false, 30: true} {
		settings := []string{ofUsers + "exclude=ssn"}
		x := &twoTopics{watched: newWatched(t)}
		const row = `{"id":1,"email":"e","phone":"p","ssn":"hidden"}`
		read := func(lsn int) []connectors.Change {
			return x.w.event("postgresql", "r", fmt.Sprintf(`"snapshot":"true","sequence":"[null,\"%d\"]","lsn":%[1]d`, lsn), `{"id":1}`, "", row)
		}
		x.switchTo("users", settings)
		x.merge(read(10)...)
		x.merge(x.w.pg("u", 20, 20, 1, row)...)
		x.switchTo("people", settings)
		if held := x.heldAfter(read(lsn)); (held != "") != holds {
			t.Errorf("for a snapshot at %d, the table holds %q", lsn, held)
		}
	}
}

func TestASnapshotWithoutPositionsBelongsToAnOlderTableOnlyForAWhile(t *testing.T) {
	t.Parallel()
	for later, holds := range map[time.Duration]bool{0: false, 24 * time.Hour: true} {
		settings := []string{ofUsers + "exclude=ssn"}
		x := &twoTopics{watched: newWatched(t)}
		x.switchTo("users", settings)
		x.play(rowOf(1, "email phone *ssn"))
		x.switchTo("people", settings)
		x.w.ts += later.Milliseconds()
		changes := x.decode(rowOf(2, "email phone *ssn"))
		c := &changes[0]
		c.Op, c.Snapshot, c.Position, c.PosQuality = connectors.Read, connectors.SnapshotTrue, "", connectors.OffsetOnly
		if held := x.heldAfter(changes); (held != "") != holds {
			t.Errorf("%s later, the table holds %q", later, held)
		}
	}
}
