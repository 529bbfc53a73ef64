package silver_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/testkit/cdctest"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/table"
)

// A collision is in the commit that loses the rows, so the next owner tells of it, unless it gets the delete that explains it.
func TestCollisionOutlastsItsRun(t *testing.T) {
	t.Parallel()
	for _, moved := range []bool{false, true} {
		x := newWatched(t)
		x.merge(x.from("a.x", "c", 10, 1)...)
		x.merge(x.from("a.y", "c", 21, 1)...)
		x.m = nil // killed
		x.open("silver/t")

		if moved {
			x.merge(x.from("a.x", "d", 20, 1)...)
			x.expect("moved", 1)
			continue
		}

		x.expect("colliding", 1, "keys-collide")
		x.set("commit.interval.ms=900")
		x.open("silver/t")
		x.merge(x.from("a.x", "c", 30, 2)...)
		x.expect("another setting", 2, "keys-collide")
		if x.reporter.All()[0].Count != 1 {
			t.Errorf("counted again: %v", x.reporter.All())
		}
	}
}

func TestLostMaskStaysUntilItIsApplied(t *testing.T) {
	t.Parallel()
	x := newWatched(t, "silver.columns.mask=mail", "silver.columns.mask.salt=s")
	events := func() []connectors.Change {
		return all(x.w.pg("c", 1, 1, 1, `{"id":1,"mail":"a"}`), x.w.pg("c", 3, 3, 3, `{"id":3,"address":"c"}`))
	}
	inOrder := events()
	x.merge(inOrder[1])
	x.merge(inOrder[0])
	x.expect("the older row arrives last", 2, "mask-lost", "mask=mail,address")
	x.set("silver.columns.mask=mail,address", "silver.columns.mask.salt=s")
	x.open("silver/t")
	x.expect("only configured", 2, "mask-lost")
	if strings.Contains(x.reporter.All()[0].Repair, "--patch") {
		t.Errorf("only the rebuild remains: %v", x.reporter.All())
	}

	x.rebuild(events())
	x.expect("rebuilt", 2, "column-renamed", "silver.columns.renames=mail:address", "A rebuild has hidden address")
	if len(x.reporter.Keys("mask-lost")) > 0 {
		t.Errorf("the mask is applied: %v", x.reporter.All())
	}

	x.set("silver.columns.renames=mail:address", "silver.columns.mask=mail", "silver.columns.mask.salt=s")
	x.rebuild(events())
	x.expect("joined", 2, "A rebuild has hidden address")
	if all := x.reporter.All(); len(all) != 1 {
		t.Errorf("only the notice about old versions remains: %v", all)
	}
	if x.has(`"address":"a"`) || x.has(`"address":"c"`) {
		t.Errorf("the mask does not follow the column: %s", x.rows())
	}
}

func TestNewMaskOnExistingRows(t *testing.T) {
	t.Parallel()
	for _, settings := range []string{"silver.columns.mask=ssn silver.columns.mask.salt=s", "silver.columns.mask=n silver.columns.mask.salt=s",
		"silver.columns.exclude=SSN", "transforms=a transforms.a.type=MaskField$Value transforms.a.fields=ssn,n",
		"transforms=a transforms.a.type=ReplaceField$Value transforms.a.exclude=ssn", "silver.columns.include=id,n"} {
		t.Run(settings, func(t *testing.T) {
			x := newWatched(t)
			row := func(id int) []connectors.Change {
				return x.w.pg("c", id, id, id, fmt.Sprintf(`{"id":%d,"ssn":"12-3","n":7}`, id))
			}
			x.merge(row(1)...)

			for _, set := range []string{settings, "", settings} {
				x.set(strings.Fields(set)...)
				x.open("silver/t")
				if set == "" {
					x.expect("taken back", 1)
				} else {
					x.expect("on a quiet topic", 1, "values-readable", "sluice table rebuild mem://lake/silver/t")
				}
			}

			x.merge(row(2)...)
			x.open("silver/t")
			x.expect("with a newer row", 2, "values-readable")
			if strings.HasPrefix(settings, "silver.columns.exclude") {
				x.expect("perhaps after a mask", 2, "values-readable", "as hashes, where a mask applied")
			}

			var replaced []string
			for info, err := range x.b.List(t.Context(), "silver/t/", "") {
				x.must(err)
				if strings.HasSuffix(info.Key, ".parquet") && !strings.Contains(info.Key, "/_") {
					replaced = append(replaced, info.Key)
				}
			}

			for range 2 {
				x.rebuild(all(row(1), row(2)))
				x.expect("rebuilt", 2, "values-readable", "A rebuild has hidden", "sluice table erase silver/t --column", "ends time travel")
			}

			for _, key := range replaced {
				x.must(x.b.Delete(t.Context(), key))
			}
			x.expect("vacuumed", 2, "values-readable", "statistics")
			x.expireLog()
			x.expect("without the old commits", 2)
		})
	}
}

// The old table has no notice in these cases, because it is not opened with the new settings.
func TestOldVersionsOfATableThatWasRebuiltAtOnce(t *testing.T) {
	t.Parallel()
	const erase, expire = "sluice table erase silver/t --column ssn", "--patch versions.retention.ms="
	for settings, want := range map[string][]string{
		"silver.columns.mask=id":                            {"has hidden id in", expire},
		"silver.columns.mask=id silver.columns.exclude=ssn": {"has hidden id, ssn in", erase, expire},
		"silver.columns.mask=ssn":                           {"has hidden ssn in", erase},
		"silver.columns.exclude=id silver.keys=ssn":         {"has hidden id in", "--column id"},
	} {
		t.Run(settings, func(t *testing.T) {
			x := newWatched(t)
			row := func() []connectors.Change { return x.w.pg("c", 1, 1, 1, `{"id":1,"ssn":"12-3"}`) }
			x.merge(row()...)
			x.set(append(strings.Fields(settings), "silver.columns.mask.salt=s")...)
			x.rebuild(row())
			x.expect("rebuilt", 1, want...)
			if text := x.notice("values-readable").Text; strings.Contains(text, expire) && strings.Contains(text, "--column id") {
				t.Errorf("the advice is to erase the key: %s", text)
			}
		})
	}
}

func TestOldVersionsAreReportedAlthoughTheStoreFails(t *testing.T) {
	t.Parallel()
	for _, part := range []string{".parquet", "_delta_log", "state"} {
		t.Run(part, func(t *testing.T) {
			x := newWatched(t)
			row := func() []connectors.Change { return x.w.pg("c", 1, 1, 1, `{"id":1,"ssn":"12-3"}`) }
			x.merge(row()...)
			x.must(x.m.Close(t.Context()))
			x.m = nil
			x.set("silver.columns.exclude=ssn")
			folder, err := admin.BeginRebuild(t.Context(), x.b, "silver/t", nil)
			x.must(err)
			var failed atomic.Bool
			lake := storetest.Wrap(x.b).Before(storetest.Read, func(_ context.Context, r storetest.Request) error {
				if !strings.Contains(r.Key, "rebuild") && strings.Contains(r.Key, part) && !failed.Swap(true) {
					return errors.New("the store does not answer")
				}
				return nil
			})
			o := silver.Options{Bucket: lake, Path: "silver/t/" + folder, Connector: "c", Config: x.conf}

			x.m, err = silver.Open(t.Context(), o)
			if err != nil {
				x.m, err = silver.Open(t.Context(), o)
			}

			x.must(err)
			x.merge(row()...)
			x.must(x.m.Close(t.Context()))
			if !failed.Load() {
				t.Fatal("no request has failed")
			}

			_, err = admin.TakePlace(t.Context(), x.b, "silver/t", folder, "c", x.m.Log)
			x.must(err)
			x.open("silver/t")
			x.expect("rebuilt", 1, "has hidden ssn in")
		})
	}
}

func TestOldVersionsAreReportedAfterACrash(t *testing.T) {
	t.Parallel()
	x := newWatched(t)
	merge := func() { x.merge(x.w.pg("c", 1, 1, 1, `{"id":1,"ssn":"12-3"}`)...) }
	merge()
	x.set("silver.columns.exclude=ssn")
	x.rebuildAfterACrash(merge)
	x.expect("rebuilt", 1, "has hidden ssn in")
}

func TestOldVersionsThatWereAlwaysMaskedNeedNoNotice(t *testing.T) {
	t.Parallel()
	x := newWatched(t, "silver.columns.mask=id,ssn", "silver.columns.mask.salt=s")
	row := func() []connectors.Change { return x.w.pg("c", 1, 1, 1, `{"id":1,"ssn":"12-3"}`) }
	x.merge(row()...)
	x.rebuild(row())
	x.expect("rebuilt", 1)
}

// expireLog deletes all commits but the last.
func (x *watched) expireLog() {
	x.t.Helper()
	ctx := x.t.Context()
	table, err := delta.Open(ctx, x.b, "silver/t")
	x.must(err)
	_, err = table.Checkpoint(ctx, table.Cached(), delta.CheckpointOptions{})
	x.must(err)
	plan, err := table.PlanCleanup(ctx, table.Cached(), time.Now().AddDate(1, 0, 0))
	x.must(err)
	_, err = table.Cleanup(ctx, plan)
	x.must(err)
}

func TestASecondSnapshotOfATableWithoutAKeyIsReported(t *testing.T) {
	t.Parallel()
	x := newWatched(t)
	read := func(lsn int) []connectors.Change {
		return x.w.event("postgresql", "r", fmt.Sprintf(`"snapshot":"true","sequence":"[null,\"%d\"]","lsn":%[1]d`, lsn), "", "", `{"n":1}`)
	}
	x.merge(read(10)...)
	x.merge(read(10)...)
	x.expect("one snapshot", 2)
	x.merge(read(20)...)
	x.expect("two snapshots", 3, "contains both its older rows")
	x.rebuild(append(read(10), read(20)...))
	x.expect("rebuilt", 2, "contains both its older rows")
}

func TestAUniqueKeyRepairsADoubledTable(t *testing.T) {
	t.Parallel()
	for key, notices := range map[string][]string{"n": nil, "color": {"is not unique"}} {
		x := newWatched(t)
		var changes []connectors.Change
		for i := range 4 {
			source := fmt.Sprintf(`"snapshot":"true","sequence":"[null,\"%d\"]","lsn":%[1]d`, 10+i/2)
			changes = append(changes, x.w.event("postgresql", "r", source, "", "", fmt.Sprintf(`{"n":%d,"color":"red"}`, i%2))...)
		}

		x.merge(changes...)
		x.expect("doubled", 4, "contains both its older rows")
		x.set("silver.keys=" + key)
		x.rebuild(changes)
		x.expect("rebuilt with "+key, 2-len(notices), notices...)
	}
}

func TestASnapshotAfterTheFirstChangesOfATableWithoutAKeyIsReported(t *testing.T) {
	t.Parallel()
	x := newWatched(t)
	x.merge(x.w.event("postgresql", "c", `"snapshot":"false","sequence":"[\"5\",\"5\"]","lsn":5`, "", "", `{"n":1}`)...)
	x.w.ts = time.Now().Add(time.Hour).UnixMilli()
	x.merge(x.w.event("postgresql", "r", `"snapshot":"true","sequence":"[null,\"9\"]","lsn":9`, "", "", `{"n":1}`)...)
	x.expect("a snapshot", 2, "contains both its older rows")
}

func TestARareValueOfAHiddenColumnIsReported(t *testing.T) {
	t.Parallel()
	x := newWatched(t)
	var changes []connectors.Change
	for id := range 2100 {
		changes = append(changes, x.w.pg("c", id+1, id+1, id, fmt.Sprintf(`{"id":%d,"ssn":null}`, id))...)
	}

	x.merge(append(changes, x.w.pg("c", 3000, 3000, 3000, `{"id":3000,"ssn":"12-3"}`)...)...)
	x.set("silver.columns.exclude=ssn")
	x.open("silver/t")
	x.expect("set late", 2101, "excludes ssn, but")
}

func TestWhichLateSettingsLeaveReadableValues(t *testing.T) {
	t.Parallel()
	const drop = "transforms.a.type=ReplaceField$Value transforms.a.exclude=ip "
	const keep = "transforms=a transforms.a.type=ReplaceField$Value transforms.a.include="

	const onlyIn = "transforms=a transforms.a.predicate=p predicates=p predicates.p.type=TopicNameMatches predicates.p.pattern="
	for settings, readable := range map[string]string{
		"silver.columns.include=id,user,ip":                                   "",
		"silver.columns.include=user,ip":                                      "",
		"silver.columns.include=id,ip,user.name,user.pin":                     "",
		"silver.columns.include=id,ip,user.name":                              "some fields of user",
		"silver.columns.include=id,user,host silver.columns.renames=ip:host":  "",
		"silver.columns.include=id,user,host silver.columns.renames=host:ip":  "",
		"silver.columns.include=id,user silver.columns.renames=host:ip":       "ip",
		"silver.columns.include=id,user,host silver.columns.renames=host:ip6": "ip",
		keep + "id,user":    "ip",
		keep + "id,user,ip": "",
		keep + "id,user,host transforms.a.renames=host:ip": "",
		drop + onlyIn + ".*":    "ip",
		drop + onlyIn + "other": "",
		drop + "transforms=a transforms.a.renames=postcode:zip":                                      "ip",
		drop + "transforms=a transforms.a.renames=host:ip":                                           "",
		drop + "transforms=a silver.columns.computed={'zip':1}":                                      "ip",
		drop + "transforms=a silver.columns.computed={'ip':'none'}":                                  "",
		drop + "transforms=a,b transforms.b.type=InsertField$Value transforms.b.topic.field=shipper": "ip",
		drop + "transforms=a,b transforms.b.type=InsertField$Value transforms.b.topic.field=ip":      "",
	} {
		t.Run(settings, func(t *testing.T) {
			x := newWatched(t)
			const row = `{"id":1,"ip":"secret","user":{"name":"Ann","pin":"secret"}}`
			x.merge(x.w.pg("c", 1, 1, 1, row)...)
			x.set(strings.Fields(settings)...)
			x.open("silver/t")

			if readable == "" {
				x.expect("set late", 1)
			} else {
				erased := strings.Replace(readable, "some fields of user", "user.FIELD", 1)
				x.expect("set late", 1, "values-readable", "excludes "+readable+", but", "--column "+erased)
				x.rebuild(x.w.pg("c", 1, 1, 1, row))
				x.expect("rebuilt", 1, "A rebuild has hidden "+readable)
				if all := x.reporter.All(); len(all) != 1 {
					t.Errorf("only the notice about old versions remains: %v", all)
				}
			}
		})
	}
}

func TestLateListOnATableWithoutAKey(t *testing.T) {
	t.Parallel()
	for _, setting := range []string{"silver.columns.exclude=ip", "silver.columns.include=id",
		"silver.columns.include=id silver.columns.renames=host:ip6"} {
		t.Run(setting, func(t *testing.T) {
			x := newWatched(t)
			row := func(id int) []connectors.Change {
				return x.w.record("", cdctest.Event{After: fmt.Sprintf(`{"id":%d,"ip":"secret"}`, id), LSN: id}.String())
			}

			x.merge(row(1)...)
			x.set(strings.Fields(setting)...)
			x.open("silver/t")
			x.expect("set late", 1, "values-readable", "excludes ip,", "old and new rows", "sluice table rebuild mem://lake/silver/t")
			x.rebuild(all(row(1), row(2)))
			x.expect("rebuilt", 2, "A rebuild has hidden ip")
			if x.has("secret") || len(x.reporter.All()) != 1 {
				t.Errorf("after the rebuild: rows %s, notices %v", x.rows(), x.reporter.All())
			}
		})
	}
}

// When schemas are switched on, the notice stays until a rebuild has decoded the old values.
func TestSchemasSwitchedOn(t *testing.T) {
	t.Parallel()
	x := newWatched(t)
	event := func(id int, typed bool) []connectors.Change {
		value := cdctest.Event{After: fmt.Sprintf(`{"id":%d,"price":"A+g=","due_date":20443,"note":"AQ=="}`, id), LSN: id}.String()
		if typed {
			value = `{"schema":{"type":"struct","fields":[{"type":"struct","optional":true,"field":"after","fields":[` +
				`{"type":"int32","field":"id"},{"type":"bytes","name":"org.apache.kafka.connect.data.Decimal","field":"price",` +
				`"parameters":{"scale":"2","connect.decimal.precision":"10"}},{"type":"int32","name":"io.debezium.time.Date","field":"due_date"},` +
				`{"type":"string","field":"note"}]}]},"payload":` + value + `}`
		}
		return x.w.record(fmt.Sprintf(`{"id":%d}`, id), value)
	}

	old, typed := event(1, false), event(2, true)
	x.merge(old...)
	x.expect("without", 1, "due_date, note, price", "value.converter.schemas.enable=true")
	x.open("silver/t")
	x.merge(typed...)
	x.expect("mixed", 2, "due_date, price", "sluice table rebuild")

	for range 2 {
		x.rebuild(all(old, typed))
		x.expect("rebuilt", 2)
		if rows := fmt.Sprint(x.rows()); strings.Count(rows, `"10.00"`) != 2 || strings.Count(rows, `"2025-12-21"`) != 2 {
			t.Fatal(rows)
		}
	}
}

func TestRepairOfWaitingSweepIsHarmless(t *testing.T) {
	t.Parallel()
	x := newWatched(t)
	x.merge(x.snapshot("mysql", true, 100, 40)...)
	x.merge(x.snapshot("mysql", true, 900, 2)...)

	for range 2 {
		x.expect("waits", 40, "--reject", "--confirm")
		x.open("silver/t")
	}
	if n := x.reporter.All()[0]; n.Count != 1 || strings.Count("\n"+n.Repair, "\n#") != strings.Count(n.Repair, "\n")+1 {
		t.Errorf("%+v", n)
	}
}

func TestSmallSweepIsAWarning(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		setting string
		keyed   bool
	}{{"silver.scd.type=1", true}, {"silver.scd.type=2", true}, {"silver.scd.type=1", false}} {
		x := newWatched(t, c.setting)
		var log strings.Builder
		x.m.Log = slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelWarn}))
		x.merge(x.snapshot("mysql", c.keyed, 100, 18)...)
		x.merge(x.snapshot("mysql", c.keyed, 900, 1)...)
		x.expect("swept", 1)
		if strings.Count(log.String(), "silver.snapshot.sweep=false") != 1 || !strings.Contains(log.String(), "rows=17") {
			t.Errorf("%v: %s", c, &log)
		}
	}
}

// An idle Merger finds out that its table is gone, and the table that is made anew has none of its notices.
func TestIdleTableIsDeleted(t *testing.T) {
	t.Parallel()
	x, ctx := newWatched(t), context.Background()
	x.merge(all(x.from("a.x", "c", 10, 1), x.from("b.y", "c", 20, 1))...)
	x.expect("colliding", 1, "keys-collide")
	for o, err := range x.b.List(ctx, "silver/t/", "") {
		x.must(errors.Join(err, x.b.Delete(ctx, o.Key)))
	}

	x.now = x.now.Add(time.Minute)
	if err := x.m.Idle(ctx); !errors.Is(err, table.ErrReplaced) {
		t.Fatal(err)
	}

	other := notice.Notice{Key: notice.Key{Kind: "keys-collide", Table: "silver/other"}}
	x.reporter.Raise(other)
	x.open("silver/t")
	x.merge(x.from("a.x", "c", 10, 1)...)
	if left := x.reporter.All(); len(left) != 1 || left[0].Key != other.Key {
		t.Errorf("%v", left)
	}
}

func TestHashesAreNotReadableOnceTheirExclusionIsAMaskAgain(t *testing.T) {
	t.Parallel()

	const masks = "silver.columns.mask=a,b"
	for _, rebuilds := range []bool{false, true} {
		x := newWatched(t, anySalt, "silver.columns.mask=a")
		x.merge(x.decode(rowOf(1, "a b"))...)
		x.set("silver.columns.exclude=a,b")
		for range 2 {
			x.open("silver/t")
			x.expect("excluded", 1, "values-readable", "excludes a, b, but")
			x.must(x.m.Flush(t.Context()))
		}

		x.set(anySalt, masks)
		if rebuilds {
			x.rebuild(x.decode(rowOf(1, "a b")))
			x.expect("rebuilt", 1, "values-readable", "has hidden b in")
		} else {
			x.open("silver/t")
			x.expect("masked", 1, "values-readable", "excludes b, but")
		}
	}
}
