package silver_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/cdc/flat"
	"sluice.io/sluice/worker/silver"
)

// conflictOf merges changes, and returns the conflict at which the table waits instead, or nil.
func (x *watched) conflictOf(changes []connectors.Change) *silver.Conflict {
	x.t.Helper()
	_, err := x.m.Merge(context.Background(), []silver.Batch{{Feed: "bronze/t", Version: x.version, Changes: changes}})
	conflict, waits := errors.AsType[*silver.Conflict](err)
	if !waits {
		x.must(err)
		x.version++
	}
	return conflict
}

// rowOf returns an insert with the text columns of a list. The column that is marked with * has the value "hidden".
func rowOf(id int, columns string) pgEvent {
	var values, fields []string
	for column := range strings.FieldsSeq(columns) {
		name, secret := strings.CutPrefix(column, "*")
		values = append(values, fmt.Sprintf("%q:%q", name, map[bool]string{true: "hidden", false: "plain"}[secret]))
		fields = append(fields, fmt.Sprintf(`{"field":%q,"type":"string","optional":true}`, name))
	}
	return pg("c", id, id, strings.Join(values, ","), fields...)
}

func TestHiddenColumnsThroughTheMigrationsOfDebezium(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ migration, shapes, list string }{ // list is the advised one, if the table waits
		{"rename", "a *secret b, a *new b", "secret,new"},
		{"swap", "a *secret b, a *b secret", "secret,b"},
		{"drop and add", "a *secret b, a b new", "secret,new"},
		{"the name is used again", "a *secret, a *old secret", "secret,old"},
		{"rename to a dropped name", "a *secret b, a *secret, a *b", "secret,b"},
		{"add", "a *secret, a *secret new", ""},
		{"drop, and add later", "a *secret, a, a new", ""},
		{"another column is renamed", "a *secret, new *secret", ""},
		{"a copy replaces another column", "a *secret, a *secret copy, *secret a", ""},
	} {
		for _, setting := range []string{"silver.columns.mask=", "silver.columns.exclude="} {
			for _, together := range []bool{false, true} {
				t.Run(fmt.Sprint(c.migration, " ", setting, together), func(t *testing.T) {
					const salt = "silver.columns.mask.salt=s"
					x := newWatched(t, setting+"secret", salt)
					var events []pgEvent
					for i, columns := range strings.Split(c.shapes, ",") {
						events = append(events, rowOf(i+1, columns))
					}
					rest := events
					if !together {
						x.play(events[:len(events)-1]...)
						rest = events[len(events)-1:]
					}
					conflict := x.conflictOf(x.decode(rest...))
					if (conflict == nil) != (c.list == "") || conflict != nil && !strings.HasSuffix(conflict.Repair, "--patch "+setting+c.list) {
						t.Fatalf("the conflict is %v, want the list %q", conflict, c.list)
					}
					if conflict != nil {
						x.set(setting+c.list, salt)
						x.open("silver/t")
						x.merge(x.decode(rest...)...)
					}
					if rows := x.rows(); strings.Contains(rows, "hidden") || strings.Count(rows, `"id"`) != len(events) {
						t.Errorf("the rows are %s", rows)
					}
				})
			}
		}
	}
}

func TestOnlyAColumnThatWasHiddenOnceCanBeShown(t *testing.T) {
	t.Parallel()
	events := []pgEvent{rowOf(1, "secret"), rowOf(2, "color")}
	x := newWatched(t, "silver.columns.exclude=secret,color")
	x.play(events...)
	x.set("silver.columns.exclude=secret")
	for range 2 {
		x.rebuild(x.decode(events...))
		x.want(`{"color":"plain","id":2}`, `{"color":null,"id":1}`)
	}

	x = newWatched(t)
	x.play(events...)
	x.set("silver.columns.exclude=secret")
	folder, err := silver.RequestRebuild(t.Context(), x.b, "silver/t")
	x.must(err)
	x.open("silver/t/" + folder)
	if x.conflictOf(x.decode(events...)) == nil {
		t.Error("the rebuild for a new exclusion shows the column under its later name")
	}
}

func TestLateRowsAreNoRenameOfAHiddenColumn(t *testing.T) {
	t.Parallel()
	x := newWatched(t, "silver.columns.exclude=secret")
	x.play(rowOf(1, "a"), rowOf(3, "*secret"), rowOf(2, "a"), rowOf(4, "*secret"))
	x.want(`{"a":"plain","id":1}`, `{"a":"plain","id":2}`, `{"a":null,"id":3}`, `{"a":null,"id":4}`)
}

func TestEventsOfSeveralTypesAreNoRename(t *testing.T) {
	t.Parallel()
	x := newWatched(t, "silver.keys=id")
	var err error
	x.w.dec, err = flat.New(cdc.OptionsOf(x.conf))
	x.must(err)
	x.merge(x.w.record("", `{"id":1,"type":"viewed","page":"/"}`)...)
	x.merge(x.w.record("", `{"id":2,"type":"searched","query":"tea"}`)...)
	x.expect("another type", 2, "query was added")
	if x.board.Keys("column-renamed") != nil {
		t.Error(x.board.All())
	}
}

func TestATableForEachMonthIsNoRename(t *testing.T) {
	t.Parallel()
	x := newWatched(t, "topics=s.p.log_11,s.p.log_12", "silver.path=silver/${table}")
	for i, table := range []string{"log_11", "log_12"} {
		x.w.table, x.w.topic = table, "s.p."+table
		x.w.ts = time.Now().Add(time.Hour).UnixMilli()
		x.open("silver/" + table)
		x.merge(x.decode(rowOf(i+1, "note"))...)
	}
	x.rest()
	if all := x.board.All(); len(all) > 0 {
		t.Error(all)
	}
}

func TestExcludedColumnOfTheKeyIsReported(t *testing.T) {
	t.Parallel()
	x := newWatched(t, "silver.columns.exclude=id", "silver.columns.mask.salt=s")
	x.play(rowOf(1, "a"))
	x.set(append(settingsIn(x.notice("values-readable").Repair), "silver.columns.exclude=id", "silver.columns.mask.salt=s")...)
	x.rebuild(x.decode(rowOf(1, "a")))
	x.expect("masked", 1)
	if x.has(`"id":1`) {
		t.Error(x.rows())
	}
}
