package silver_test

import (
	"context"
	"fmt"
	"iter"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/cdc/formats"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/cluster/activity"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/compact"
	"sluice.io/sluice/worker/silver/table/progress"
)

func newAppended(t *testing.T, settings ...string) *watched {
	t.Helper()
	x := newWatched(t)
	x.appends(settings...)
	return x
}

// appends opens the table with cdc.format=append and further settings.
func (x *watched) appends(settings ...string) {
	x.t.Helper()
	x.set(append(settings, "cdc.format=append")...)
	decoder, err := formats.Default().New(x.conf.Format, cdc.OptionsOf(x.conf))
	x.must(err)
	chain, err := x.conf.Chain()
	x.must(err)
	x.w.dec = smt.Wrap(decoder, chain)
	x.open("silver/t")
}

// eventAt returns the changes of the record at a place, which has the same time whenever it is read.
func (x *watched) eventAt(partition int32, offset int64, value string) []connectors.Change {
	x.t.Helper()
	changes, err := x.w.dec.Decode(nil, &connectors.Record{
		Topic:       "t",
		Partition:   partition,
		Offset:      offset,
		TimestampMs: 1_760_000_000_000 + offset%7*1000,
		Value:       []byte(value),
	})

	x.must(err)
	return changes
}

func (x *watched) newest() *delta.Snapshot {
	x.t.Helper()
	table, err := delta.Open(context.Background(), x.b, "silver/t")
	x.must(err)
	return table.Cached()
}

// wantOnlyAppends checks what Spark requires of a streaming source: no commit that changes data removes a file.
func (x *watched) wantOnlyAppends() (compactions int) {
	x.t.Helper()
	s := x.newest()
	for e, err := range s.Table().Commits(context.Background(), 0, s.Version) {
		x.must(err)
		for _, r := range e.Removes {
			if r.DataChange {
				x.t.Fatalf("a commit removes %s as a change of data", r.Path)
			}
		}
		compactions += min(len(e.Removes), 1)
	}

	return compactions
}

func TestAppendKeepsEqualEventsWithoutAnIndex(t *testing.T) {
	t.Parallel()
	x := newAppended(t)
	emptyIndex := x.m.Stats().IndexBytes

	for range 60 {
		var changes []connectors.Change
		for range 50 {
			changes = append(changes, x.w.record(`"same"`, `{"n":1}`)...)
		}
		x.merge(changes...)
	}

	x.expect("equal events", 3000)
	if x.wantOnlyAppends() == 0 {
		t.Error("the table was never compacted")
	}
	x.must(x.m.Scrub(context.Background(), 100))

	// The next owner reads no data file, so it does not miss them.
	for f := range x.newest().Files() {
		x.must(x.b.Delete(context.Background(), "silver/t/"+f.Path))
	}
	x.open("silver/t")
	x.merge(x.w.record("", `{"n":2}`)...)
	if stats := x.m.Stats(); stats.Rows != 3001 || stats.IndexBytes != emptyIndex {
		t.Errorf("%d rows and an index of %d bytes, want 3001 and %d", stats.Rows, stats.IndexBytes, emptyIndex)
	}
}

// However often and in whatever order bronze delivers records, each of their events is one row (D5, D7).
func TestAppendStoresEachRecordOnce(t *testing.T) {
	t.Parallel()
	for seed := range uint64(8) {
		rng := rand.New(rand.NewPCG(seed, 0))
		x := newAppended(t, "format.append.split=array")
		want := map[string]bool{}
		for range 12 {
			var changes []connectors.Change
			for range rng.IntN(8) {
				partition, offset := rng.Int32N(2), rng.Int64N(15)
				var events []string
				for i := range 1 + offset%3 {
					events = append(events, fmt.Sprintf(`{"id":"%d-%d-%d"}`, partition, offset, i))
					want[events[i]] = true
				}
				changes = append(changes, x.eventAt(partition, offset, "["+strings.Join(events, ",")+"]")...)
			}

			x.merge(changes...)
			if rng.IntN(3) == 0 {
				x.open("silver/t")
			}
		}

		x.want(slices.Sorted(maps.Keys(want))...)
		x.wantOnlyAppends()
	}
}

func TestAppendKnowsRepeatsAfterRebuild(t *testing.T) {
	t.Parallel()
	x := newAppended(t)
	first, second := x.eventAt(0, 0, `{"n":0}`), x.eventAt(0, 1, `{"n":1}`)
	x.merge(first...)
	x.rebuild(slices.Concat(first, second))
	x.merge(second...)
	x.want(`{"n":0}`, `{"n":1}`)

	// A topic that was created again has other records at the same offsets.
	again := x.eventAt(0, 1, `{"n":2}`)
	again[0].Record.TimestampMs++
	x.merge(again...)
	x.want(`{"n":0}`, `{"n":1}`, `{"n":2}`)
}

func TestAppendWithKeysKeepsTheFirstEvent(t *testing.T) {
	t.Parallel()
	values := []string{`{"id":1,"n":-1}`, `{"id":1,"n":1}`, `{"id":2,"n":2}`, `{"id":1,"n":3}`, `{"id":2,"n":-4}`, `{"id":3,"n":5}`,
		`{"id":2,"n":6}`}

	for size := 1; size <= len(values); size++ {
		x := newAppended(t, "silver.keys=id", "silver.filter=after.n > 0")
		var all []connectors.Change
		for i, value := range values {
			all = append(all, x.eventAt(int32(i%2), int64(i), value)...)
		}

		for batch := range slices.Chunk(all, size) {
			x.merge(batch...)
			x.open("silver/t")
		}
		x.want(`{"id":1,"n":1}`, `{"id":2,"n":2}`, `{"id":3,"n":5}`)
		x.wantOnlyAppends()
		x.expect("no notice", 3)
	}
}

func TestAppendRefusesEventsWithoutTheirKey(t *testing.T) {
	t.Parallel()
	x := newAppended(t, "silver.keys=id")
	var letters []connectors.DeadLetter
	var err error
	x.m, err = silver.Open(t.Context(), silver.Options{
		Bucket:    x.b,
		Path:      "silver/t",
		Connector: "c",
		Config:    x.conf,
		DeadLetters: func(_ context.Context, more []connectors.DeadLetter) error {
			letters = append(letters, more...)
			return nil
		},
	})

	x.must(err)
	x.merge(slices.Concat(x.w.record("", `{"id":null,"n":1}`), x.w.record("", `{"id":1,"n":2}`), x.w.record("", `{"id":null,"n":3}`),
		x.w.record("", `{"n":4}`))...)
	x.want(`{"id":1,"n":2}`)
	if len(letters) != 3 {
		t.Errorf("%d dead letters, want 3", len(letters))
	}
}

func TestAppendPartitionsEventsThatLackTheirTime(t *testing.T) {
	t.Parallel()
	x := newAppended(t, "silver.partition.by=day(at)")
	x.merge(x.w.record("", `{"n":1}`)...)
	x.merge(slices.Concat(x.w.record("", `{"n":2,"at":"2026-03-14t23:30:00z"}`), x.w.record("", `{"n":3,"at":"2026-03-15T00:00:00.5"}`))...)
	x.want(`{"at":"2026-03-14t23:30:00z","at_day":"2026-03-14","n":2}`, `{"at":"2026-03-15T00:00:00.5","at_day":"2026-03-15","n":3}`,
		`{"at":null,"at_day":null,"n":1}`)
}

func TestAppendFollowsColumns(t *testing.T) {
	t.Parallel()
	x := newAppended(t)
	x.merge(x.w.record("", `{"n":1,"secret":"a"}`)...)
	x.appends("silver.columns.exclude=secret")
	x.merge(slices.Concat(x.w.record("", `{"n":1.5,"secret":"b"}`), x.w.record("", `{"n":"2","more":true}`))...)
	x.want(`{"more":null,"n":1,"secret":"a"}`, `{"more":null,"n":1.5,"secret":null}`, `{"more":true,"n":2,"secret":null}`)
	x.wantOnlyAppends()
}

type activityTexts []string

func (all *activityTexts) Record(_ context.Context, _ string, e activity.Event) {
	*all = append(*all, e.Text)
}

func TestAppendReportsNewAndWidenedColumnsOnce(t *testing.T) {
	t.Parallel()

	for _, role := range []silver.Role{silver.SoleWriter, silver.Contributor} {
		x := newAppended(t)
		m := expect.Must(silver.Open(t.Context(), silver.Options{Bucket: x.b, Path: "silver/t", Connector: "c", Config: x.conf, Role: role}))
		m.Notify(&x.reporter)

		var texts activityTexts
		ctx := activity.WithRecorder(t.Context(), &texts)
		for i, value := range []string{`{"n":1}`, `{"n":1,"a":true}`, `{"n":1.5,"b":true}`, `{"n":2}`} {
			batch := silver.Batch{ProgressKey: "bronze/t", Version: int64(i), Changes: x.eventAt(int32(i%2), int64(i), value)}
			expect.Must(m.Merge(ctx, []silver.Batch{batch}))
		}

		expect.Equal(t, texts, activityTexts{
			"In {tables}, column a was added as boolean",
			"In {tables}, column n was widened from long to double; column b was added as boolean",
		}, role)
	}
}

func TestAppendNeedsRebuildOfOtherTables(t *testing.T) {
	t.Parallel()
	merged := newWatched(t)
	merged.reads(appending("")...)
	merged.merge(merged.visits()...)
	merged.set("cdc.format=append")
	if misfit := silver.Fits(merged.newest(), "silver/t", merged.conf); misfit == nil || misfit.Key != "cdc.format" {
		t.Errorf("appending to a merged table: %v", misfit)
	}

	x := newAppended(t, "silver.keys=n")
	x.merge(x.visits()...)
	for setting, key := range map[string]string{"silver.keys=n": "cdc.format", "cdc.format=append": "silver.keys"} {
		x.set(setting)
		if misfit := silver.Fits(x.newest(), "silver/t", x.conf); misfit == nil || misfit.Key != key {
			t.Errorf("with only %s: %v, want a conflict of %s", setting, misfit, key)
		}
	}
}

const day = 24 * time.Hour

// aged returns an event with a number, whose time is some time ago.
func (x *watched) aged(n int, age time.Duration) []connectors.Change {
	at := x.now.Add(-age).In(time.FixedZone("", -5*3600)).Format(time.RFC3339Nano)
	return x.w.record("", fmt.Sprintf(`{"n":%d,"at":%q}`, n, at))
}

func (x *watched) pass(d time.Duration) {
	x.now = x.now.Add(d)
	x.rest()
}

func TestRetentionDropsWholeDays(t *testing.T) {
	t.Parallel()
	x := newAppended(t, "silver.partition.by=day(at)", fmt.Sprint("silver.retention.ms=", (10*day).Milliseconds()))
	x.now = time.Date(2026, 3, 20, 12, 0, 0, 0, time.UTC)
	all := slices.Concat(x.aged(1, 11*day), x.aged(2, 9*day+6*time.Hour), x.aged(3, 9*day-6*time.Hour), x.aged(4, 0))
	x.merge(all...)
	x.expect("an expired event is not stored", 3)
	x.pass(day)
	x.expect("a row waits for the rest of its day", 3)
	x.pass(7 * time.Hour)
	x.expect("the day has expired", 1)

	for f := range x.newest().Files() {
		if f.DeletionVector != nil || x.newest().NumFiles() != 1 {
			t.Errorf("%s is left of %d files, with the vector %v", f.Path, x.newest().NumFiles(), f.DeletionVector)
		}
	}

	x.rebuild(all)
	x.expect("rebuilt", 1)
	x.pass(10 * day)
	x.rebuild(all)
	x.expect("everything has expired", 0)
}

func TestRetentionDeletesRowsOfMixedFiles(t *testing.T) {
	t.Parallel()
	for _, setting := range []string{"silver.columns.types=at:timestamp", "silver.keys=n", "silver.merge.mode=copy-on-write",
		"silver.change.data.feed=true"} {
		x := newAppended(t, setting)
		x.merge(slices.Concat(x.aged(1, 31*day), x.aged(2, 29*day), x.aged(3, 0), x.w.record("", `{"n":4}`))...)
		x.appends(setting, "silver.retention.column=at", fmt.Sprint("silver.retention.ms=", (30*day).Milliseconds()))
		x.expect(setting, 3)
		x.pass(2 * day)
		x.expect(setting, 2)
		x.merge(x.aged(5, 0)...)
		x.must(x.m.Scrub(context.Background(), 100))
		x.pass(100 * day)
		x.want(`{"at":null,"n":4}`)
	}
}

func TestRetentionCountsFromTheRecordByDefault(t *testing.T) {
	t.Parallel()
	x := newAppended(t, "silver.retention.ms=3600000")
	x.w.ts = x.now.UnixMilli()
	timeless := x.w.record("", `{"n":2}`)
	timeless[0].Record.TimestampMs = -1
	x.merge(append(x.w.record("", `{"n":1}`), timeless...)...)
	x.expect("new", 2)
	x.pass(time.Hour)
	x.want(`{"n":2}`)
}

// recordedPast is a bronze table with some changes, all of which are merged.
type recordedPast []connectors.Change

func (p recordedPast) Changes(context.Context, func(connectors.Row) bool) iter.Seq2[silver.PastPiece, error] {
	return func(yield func(silver.PastPiece, error) bool) { yield(silver.PastPiece{Changes: p}, nil) }
}

func (recordedPast) Merged(context.Context, map[string]int64) func(*connectors.Record) bool {
	return func(*connectors.Record) bool { return true }
}

func TestWhyOfAppendedKey(t *testing.T) {
	t.Parallel()
	x := newAppended(t, "silver.keys=id")
	all := slices.Concat(x.eventAt(0, 0, `{"id":1,"n":1}`), x.eventAt(0, 1, `{"id":1,"n":2}`))
	x.merge(all...)
	story, err := silver.Explain(t.Context(), silver.Options{Bucket: x.b, Path: "silver/t", Connector: "c", Config: x.conf},
		recordedPast(all), silver.Question{Key: map[string]string{"id": "1"}})
	x.must(err)
	if len(story.Events) != 2 || story.Events[0].Did != silver.DidApply || story.Events[1].Did != silver.DidRepeat || !*story.Agrees {
		t.Errorf("%+v", story)
	}
}

// Some clocks of producers are wrong, so statistics may rule out no file. A rewind must not read the whole table for each of its merges.
func TestRewindReadsOnlyFilesWithItsOffsets(t *testing.T) {
	t.Parallel()
	x := newAppended(t)
	batch := func(first int64) (changes []connectors.Change) {
		for offset := first; offset < first+7; offset++ {
			changes = append(changes, x.eventAt(0, offset, `{"n":1}`)...)
		}
		return changes
	}

	x.merge(batch(0)...)
	passed := x.newest()
	x.merge(batch(7)...)
	x.merge(batch(0)...)

	for f := range passed.Files() {
		x.must(x.b.Delete(t.Context(), "silver/t/"+f.Path))
	}
	x.merge(batch(7)...)
	if rows := x.m.Stats().Rows; rows != 14 {
		t.Errorf("%d rows, want 14", rows)
	}
}

// Further rows expire while a pass takes its steps. It must end all the same, or it would commit forever and no compaction would start.
func TestRetentionPassEndsWhileRowsKeepExpiring(t *testing.T) {
	t.Parallel()
	x := newAppended(t, "silver.retention.column=at", fmt.Sprint("silver.retention.ms=", (30*day).Milliseconds()))
	for range 2 {
		changes := x.aged(0, 0)
		for minute := range 100 {
			changes = append(changes, x.aged(1, 30*day-time.Duration(minute)*time.Minute)...)
		}
		x.merge(changes...)
	}

	var err error
	x.m, err = silver.Open(t.Context(), silver.Options{
		Bucket:      x.b,
		Path:        "silver/t",
		Connector:   "c",
		Config:      x.conf,
		Now:         func() time.Time { return x.now },
		Maintenance: compact.Options{PieceBytes: 1, Manual: true},
	})

	x.must(err)
	x.merge(x.aged(0, 0)...)

	for range 10 {
		x.now = x.now.Add(time.Minute)
		did, err := x.m.Maintain(t.Context())
		x.must(err)
		if !did {
			break
		}
	}

	if rows := x.m.Stats().Rows; rows != 201 {
		t.Errorf("%d rows, want 201, since one row of each large file had expired when the pass began", rows)
	}
}

func TestWhyLeavesOutEventsThatWereFilteredOrHadExpired(t *testing.T) {
	t.Parallel()

	x := newDaily(t, "silver.keys=id", "silver.filter=after.n>1", retainedForAYear, "silver.retention.column=at")
	all := x.events(`{"id":1,"n":1}`, `{"id":1,"n":2,"at":"2001-01-01"}`, `{"id":1,"n":3}`, `{"id":1,"n":4,"at":"2026-03-14"}`)
	x.merge(all[3])
	x.merge(all[:3]...)

	later := func() time.Time { return x.now.Add(400 * day) }
	options := silver.Options{Bucket: x.b, Path: "silver/t", Connector: "c", Config: x.conf, Now: later}
	story := expect.Must(silver.Explain(t.Context(), options, recordedPast(all), silver.Question{Key: map[string]string{"id": "1"}}))
	effects := map[any]int{}
	for _, e := range story.Events {
		effects[e.Did]++
	}
	expect.Equal(t, []any{effects[silver.DidApply], effects[silver.DidRepeat], *story.Agrees}, []any{1, 1, true}, story)
}

func TestOnlyMergesThatAddALateRecordAreCountedForItsPartition(t *testing.T) {
	t.Parallel()

	x := newAppended(t)
	event := func(partition int32, offset int64) connectors.Change {
		return x.eventAt(partition, offset, `{"n":1}`)[0]
	}
	x.merge(event(0, 5), event(1, 6), event(2, 7))
	x.merge(event(0, 8), event(1, 6), event(2, 1), event(2, 2))
	x.merge(event(2, 3))

	for partition, want := range []int64{-1, -1, 2} {
		expect.Equal(t, x.m.Progress(progress.LateKey("t", int32(partition))), want, partition)
	}
	expect.Equal(t, silver.AppendedOffsets(x.newest()), map[string]map[int32]int64{"t": {0: 9, 1: 7, 2: 8}})
}
