package export

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/consistent"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/iceberg/catalog"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/testkit/expect"
)

// attempt returns an attempt to publish the newest version in an empty entry.
func (f *fixture) attempt() *attempt {
	a := &attempt{Publication: &Publication{}, to: Destination{Lake: f.bucket, Root: "s3://lake"}, entry: &catalog.Entry{}}
	a.base = remote{FormatVersion: 2, UUID: "entry", Properties: map[string]string{}}
	a.exporter = newExporter(f.table, a.to.Root)
	a.exporter.snapshot = f.table.Cached()
	a.exporter.metadata = &metadata{}
	return a
}

func specWith(id int, name, transform string, source int) partitionSpec {
	return partitionSpec{id, []byte(jsonText([]partitionField{{Name: name, Transform: transform, SourceID: source, ID: 1000 + id}}))}
}

func TestStaleSpecsGoUnlessTheOldWritersSnapshotsNeedThem(t *testing.T) {
	t.Parallel()

	parts := []part{{id: 1, path: "d\x00", typ: "date"}, {id: 2, path: "s\x00", typ: "struct"}, {id: 3, path: "at\x00", typ: "timestamp"}}

	for kept, want := range map[string]string{"": "[1 2 3]", "5": "[3]"} {
		a := newFixture(t).attempt()
		a.base.Specs = []partitionSpec{specWith(0, "d_day", "day", 1), specWith(1, "d_hour", "hour", 1), specWith(2, "s", identity, 2)}
		a.base.Properties = map[string]string{keptKey: kept, previousLayoutKey: jsonText(a.base.layout())}
		a.base.Specs = append(a.base.Specs, specWith(3, "d", identity, 9), specWith(4, "at_hour", "hour", 3))

		a.removeStaleSpecs(parts)
		expect.Prints(t, a.updates[len(a.updates)-1]["spec-ids"], want, kept)
	}
}

func TestColumnsYieldTheirNamesToEveryKeptSpec(t *testing.T) {
	t.Parallel()

	a := newFixture(t).attempt()
	a.origin = &lakeformat.Takeover{Entry: "entry"}
	a.base.Specs = []partitionSpec{specWith(0, "a", identity, 1), specWith(1, "b", identity, 2)}
	columns := []field{{ID: 3, Name: "a"}, {ID: 4, Name: "a_"}, {ID: 5, Name: "b"}}
	a.exporter.metadata.Schemas = []tableSchema{{Fields: []byte(jsonText(columns))}}
	a.exporter.partition = []partitionField{{Transform: identity, SourceID: 3}, {Transform: identity, SourceID: 5}}

	expect.NoError(t, a.yieldToKeptSpecs())
	expect.Equal(t, a.exporter.partition[0].Name, "a__")
	expect.Equal(t, a.exporter.partition[1].Name, "b_")
	expect.Contains(t, string(a.exporter.metadata.Schemas[0].Fields), `"id":5,"name":"b_"`)
}

func TestAnotherTransformIsAnotherPartitionField(t *testing.T) {
	t.Parallel()

	for transform, want := range map[string]int{"day": 1000, "hour": 1001} {
		a := newFixture(t).attempt()
		a.base.LastPartitionID = 1000
		a.exporter.partition = []partitionField{{Transform: transform, SourceID: 1}}

		a.chooseSpec([]partitionSpec{specWith(0, "at_day", "day", 1)})
		expect.Equal(t, a.exporter.partition[0].ID, want, transform)
	}
}

func TestEachPeriodIsHiddenUnlessAnotherDeltaWriterHasDerivedIt(t *testing.T) {
	t.Parallel()

	f := newFixture(t)
	date := schema.Of(schema.Date)
	columns := []schema.Field{column("a", schema.Of(schema.Timestamp)), column("b", date), column("a_day", date), column("b_day", date)}
	options := delta.CreateOptions{Schema: schema.Schema{Fields: columns}, PartitionColumns: []string{"a_day", "b_day"}}
	f.table = expect.Must(delta.Create(t.Context(), f.bucket, "periods", options))

	for origin, want := range map[*lakeformat.Takeover]int{nil: 2, {Entry: "entry"}: 2, {}: 0} {
		a := f.attempt()
		a.origin = origin
		a.Periods = []string{"a_day"}
		a.to.PeriodsOf = func(string) []string { return []string{"b_day"} }
		a.exporter.derived = a.derivedColumns(nil)

		expect.NoError(t, a.exporter.describe(nil))
		expect.Equal(t, len(a.exporter.hiddenPeriodNames()), want, origin)
	}
}

func TestWhichSnapshotsMayBeRemoved(t *testing.T) {
	t.Parallel()

	for name, c := range map[string]struct{ continues, property, want string }{
		"an own entry":               {"", "", "[a b c]"},
		"during the takeover":        {"entry", "", "[]"},
		"another entry of that name": {"other", "", "[a b c]"},
		"after the takeover":         {"", keptKey, "[c]"},
		"Nessie":                     {"", "nessie.commit.id", "[]"},
	} {
		a := newFixture(t).attempt()
		a.origin = &lakeformat.Takeover{Entry: c.continues}
		a.base.Properties[c.property] = "1"
		a.base.LastSequence = 2
		a.base.Snapshots = []snapshot{{ID: 7, Sequence: 1}, {ID: 8, Sequence: 2}}
		a.base.Refs = map[string]ref{"a": {7}, "b": {7}, "c": {8}, "main": {8}}

		a.removeSnapshot(7)
		a.removeSnapshot(8)
		slices.Sort(a.doomedTags)
		expect.Prints(t, a.doomedTags, c.want, name)
	}
}

func TestTheCopiesAreValidThroughTheSameTimeAsTheOriginals(t *testing.T) {
	t.Parallel()

	a := newFixture(t).attempt()
	a.origin = &lakeformat.Takeover{Entry: "entry", Snapshot: 7}
	a.base.SnapshotID = 7
	a.base.Snapshots = []snapshot{{ID: 7, Summary: map[string]string{validThroughKey: "noon"}}}

	expect.NoError(t, a.checkRowsUnchanged())
	expect.NoError(t, a.replaceWithCopies(t.Context()))
	expect.Contains(t, jsonText(a.updates), validThroughKey+`":"noon"`)

	a.base.FormatVersion = 3
	expect.Error(t, a.checkRowsUnchanged(), "was changed")
}

func TestUnusedManifestsStayWhileTheirCommitMayArrive(t *testing.T) {
	t.Parallel()

	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		a := f.attempt()
		directory := lakeformat.PublishedPrefix(a.entryID())
		expect.NoError(t, f.bucket.Put(t.Context(), a.exporter.key(directory+"unused.avro"), nil))

		a.swept = true
		time.Sleep(keepAtLeast - time.Second)

		for _, want := range []int{1, 0} {
			a.sweepAt = time.Now()
			a.sweep(t.Context())
			expect.Equal(t, len(f.keys(directory)), want)
			expect.Equal(t, a.sweepAt.IsZero(), want == 0)
			time.Sleep(time.Second)
		}
	})
}

func TestStepsNeedTheirFilesAndACatalogThatShowsEach(t *testing.T) {
	t.Parallel()

	for name, c := range map[string]struct {
		nessie string
		age    time.Duration
		want   string
	}{
		"recent commits": {"", 0, "[append replace]"},
		"Nessie":         {"1", 0, "[overwrite]"},
		"vacuumed files": {"", 1000 * time.Hour, "[overwrite]"},
	} {
		synctest.Test(t, func(t *testing.T) {
			f := newFixture(t)
			f.add(1)
			compaction := fmt.Sprintf(`{"commitInfo":{"timestamp":%d}}`+"\n", time.Now().UnixMilli()) +
				`{"remove":{"path":"part-0.parquet","dataChange":false}}`
			expect.NoError(t, f.bucket.Put(t.Context(), "silver/t/_delta_log/00000000000000000002.json", []byte(compaction)))
			expect.Must(f.table.Snapshot(t.Context()))
			time.Sleep(c.age)

			a := f.attempt()
			a.base.Properties["nessie.commit.id"] = c.nessie
			parent := &snapshot{Summary: map[string]string{versionKey: "0"}}

			var got []operation
			for _, s := range expect.Must(a.planSteps(t.Context(), &changes{}, parent, fileSet{}, fileSet{})) {
				got = append(got, s.operation)
			}
			expect.Prints(t, got, c.want, name)
		})
	}
}

func TestADamagedCommitBeforeACheckpointIsPublishedAsAnOverwrite(t *testing.T) {
	t.Parallel()

	ctx, f := t.Context(), newFixture(t)
	f.add(1)
	f.add(1)
	expect.Must(f.table.Checkpoint(ctx, f.table.Cached(), delta.CheckpointOptions{}))
	expect.NoError(t, f.bucket.Put(ctx, "silver/t/_delta_log/00000000000000000001.json", []byte("damaged")))
	f.table = expect.Must(delta.Open(ctx, f.bucket, "silver/t"))

	parent := &snapshot{Summary: map[string]string{versionKey: "0"}}
	steps, err := f.attempt().planSteps(ctx, &changes{}, parent, fileSet{}, fileSet{"a": true})
	expect.NoError(t, err)
	expect.Equal(t, steps, []step{{opOverwrite, fileSet{"a": true}}})
}

func TestACommitThatDoesNotFitTheFilesExplainsNothing(t *testing.T) {
	t.Parallel()

	for _, c := range []change{{added: []string{"a"}}, {removed: []string{"b"}}, {added: []string{"b"}}} {
		_, err := (&changes{commits: []change{c}}).steps(fileSet{"a": true}, fileSet{"a": true})
		expect.Equal(t, err, errUnexplained, c)
	}
}

func TestADeletionVectorIsAFileOfItsOwn(t *testing.T) {
	t.Parallel()

	f := newFixture(t)
	f.add(3)
	f.deleteRows(roaring64.BitmapOf(1))

	read := changes{added: map[string]*delta.Add{}}
	expect.NoError(t, read.add(f.attempt().exporter, opDelete, &delta.Actions{Adds: slices.Collect(f.table.Cached().Files())}))
	expect.Equal(t, len(read.added), 2)

	for i, url := range read.commits[0].added {
		expect.Equal(t, read.added[url].DeletionVector != nil, i == 1, url)
	}
}

func TestASummaryCountsAllManifests(t *testing.T) {
	t.Parallel()

	with := func(c content, s status) *manifest {
		m := &manifest{content: c}
		m.count(s, 5, 1)
		return m
	}

	for want, written := range map[string][]*manifest{
		"append +5 -0 in 0":     {with(data, added), with(deletes, existing)},
		"overwrite +5 -0 in 0":  {with(deletes, added), with(data, added)},
		"overwrite +0 -10 in 2": {with(data, deleted), with(data, deleted)},
	} {
		s := map[string]string{}
		(&stepWriter{inventory: newInventory()}).summarize(s, opOverwrite, written)
		expect.Equal(t, fmt.Sprintf("%s +%s -%s in %s", s["operation"], s["added-records"], s["deleted-records"], s["deleted-data-files"]),
			want)
	}
}

func TestAStateOfAnotherTableIsNotPublished(t *testing.T) {
	t.Parallel()

	f := newFixture(t)
	f.add(1)
	id := f.table.Cached().Metadata.ID

	for named, want := range map[*consistent.Table]int64{{ID: id}: 0, {ID: "other"}: 1, {ID: id, Version: 2}: 1} {
		a := f.attempt()
		a.State = named
		a.to.Open = func(context.Context, string) (*delta.Table, error) { return f.table, nil }

		expect.NoError(t, a.readTable(t.Context()))
		expect.Equal(t, a.exporter.snapshot.Version, want, named)
	}
}

func TestTimesOfALaterVersionAreForgotten(t *testing.T) {
	t.Parallel()

	for known, want := range map[int64]int{0: 1, 1: 0} {
		a := newFixture(t).attempt()
		s := a.exporter.snapshot
		a.times = &timesByTopic{"t": {s.Metadata.ID, known, lastRecords{0: {5, 5}}}}
		expect.Equal(t, len(expect.Must(a.lastTimes(t.Context(), Topic{Name: "t", Partitions: 1}, s, 0))), want, known)
	}
}

func TestOnlyAKnownPartitionFieldKeepsItsIDAndOnlyAHiddenOneItsName(t *testing.T) {
	t.Parallel()

	a := newFixture(t).attempt()
	a.base.LastPartitionID = 1001
	a.exporter.partition = []partitionField{
		{Name: "new_day", Transform: "day", SourceID: 3},
		{Name: "at_day", Transform: "day", SourceID: 1},
		{Name: "renamed", Transform: identity, SourceID: 2},
	}
	a.chooseSpec([]partitionSpec{specWith(0, "theirs", "day", 1), specWith(1, "region", identity, 2)})

	for i, want := range []string{"new_day 1002", "theirs 1000", "renamed 1001"} {
		expect.Equal(t, fmt.Sprint(a.exporter.partition[i].Name, " ", a.exporter.partition[i].ID), want)
	}
}

func TestAnEntryThatHasLostItsLocationGetsNoDataPathYet(t *testing.T) {
	t.Parallel()

	a := newFixture(t).attempt()
	a.Path = "silver/t"
	a.to.Catalog = &published{vends: true}
	a.base.Properties[catalog.LocationProperty] = "s3://lake/silver/t"
	expect.Equal(t, expect.Must(a.dataPathUpdates(t.Context())), nil)
}
