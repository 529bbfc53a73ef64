package delta

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta/dv"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/testkit/expect"
)

// salesTable is a table that is partitioned by s. Its files a, b and c have 3, 5 and 2 rows, and each has its own partition.
type salesTable struct {
	*Table
	t     *testing.T
	clock time.Time
}

func partitionedAdd(name string, rows int) Add {
	file := testAdd(name, rows)
	file.PartitionValues = NewPartition(PartitionValue{Name: "s", Value: name})
	return file
}

// newSalesTable creates the table at the millisecond 1000, and then sets its clock to 2000. The enabled properties are set to true.
func newSalesTable(t *testing.T, enabled ...string) *salesTable {
	o := CreateOptions{Name: "sales", Description: "All sales", Schema: testSchema(), PartitionColumns: []string{"s"}}
	o.Configuration = map[string]string{PropEnableDVs: "true"}
	for _, property := range enabled {
		o.Configuration[property] = "true"
	}
	o.Files = []*Add{new(partitionedAdd("a", 3)), new(partitionedAdd("b", 5)), new(partitionedAdd("c", 2))}

	sales := &salesTable{t: t, clock: timeOfMs(1000)}
	now := func() time.Time { return sales.clock }
	lake := mem.New("lake")
	lake.SetClock(now)

	sales.Table = expect.Must(Create(t.Context(), lake, "t", o, WithClock(now)))
	sales.clock = timeOfMs(2000)
	return sales
}

func (s *salesTable) begin() *Commit { return s.NewCommit(s.Cached()) }

func (s *salesTable) deleteRows(c *Commit, file string, rows ...uint64) {
	c.SetDV(file1(s.t, c.Base(), file), vector(s.t, s.Bucket(), rows...))
}

// stored makes a commit, and returns what a reader of the log finds.
func (s *salesTable) stored(c *Commit) *Actions {
	s.t.Helper()

	outcome := c.Do(s.t.Context())
	expect.NoError(s.t, outcome.Err)

	actions := expect.Must(s.readCommit(s.t.Context(), new(parser), outcome.Version))
	expect.Equal(s.t, actions.CommitInfo.TxnID, outcome.TxnID)
	expect.Equal(s.t, outcome.Attempts, 1)
	return actions
}

func TestWhatTheFirstVersionStores(t *testing.T) {
	t.Parallel()

	got := expect.Must(newSalesTable(t).readCommit(t.Context(), new(parser), 0))
	expect.Equal(t, []any{got.Metadata.Name, got.Metadata.Description, got.Metadata.CreatedTime}, []any{"sales", "All sales", int64(1000)})
	expect.Equal(t, []int{len(got.Metadata.ID), len(got.CommitInfo.TxnID), len(got.Adds)}, []int{36, 36, 3})
}

func TestWhatACommitStores(t *testing.T) {
	t.Parallel()

	sales := newSalesTable(t, "delta.enableChangeDataFeed")
	changes := AddCDC{Path: "_change_data/1", PartitionValues: partitionedAdd("a", 0).PartitionValues, Size: 7}

	c := sales.begin()
	c.Info(CommitInfo{Operation: "MERGE", OperationMetrics: map[string]string{"rows": "4"}, UserMetadata: "note"})
	sales.deleteRows(c, "c", 0, 1)
	sales.deleteRows(c, "b", 4)
	c.Append(partitionedAdd("d", 4))
	c.AppendCDC(changes)
	c.Progress("first", -1, 10)
	c.Progress("second", -5, 20)
	got := sales.stored(c)

	expect.Equal(t, *got.CommitInfo, CommitInfo{
		Timestamp:           2000,
		Operation:           "MERGE",
		OperationMetrics:    map[string]string{"rows": "4"},
		UserMetadata:        "note",
		EngineInfo:          "Sluice",
		ReadVersion:         new(int64(0)),
		IsolationLevel:      "WriteSerializable",
		IsBlindAppend:       new(false),
		OperationParameters: got.CommitInfo.OperationParameters,
		TxnID:               got.CommitInfo.TxnID,
	})

	expect.Equal(t, got.Protocol, nil)
	expect.Equal(t, got.Txns, []*Txn{{AppID: "first", Version: 10, LastUpdated: 2000}, {AppID: "second", Version: 20, LastUpdated: 2000}})
	expect.Equal(t, got.CDC, []*AddCDC{&changes})
	expect.Equal(t, *got.Removes[0], Remove{
		Path:                 "c",
		DeletionTimestamp:    2000,
		DataChange:           true,
		ExtendedFileMetadata: true,
		Size:                 20,
		PartitionValues:      partitionedAdd("c", 0).PartitionValues,
	})

	expect.Equal(t, []any{got.Adds[0].Path, got.Adds[0].DataChange, got.Adds[1].ModificationTime}, []any{"b", true, int64(2000)})
	expect.Contains(t, got.Adds[0].Stats, `"tightBounds":false`)

	entry := expect.Must(sales.History(t.Context(), 1))[0]
	expect.Equal(t, []any{entry.Adds, entry.Removes, entry.CDC, entry.Txns}, []any{2, 2, 1, got.Txns})

	s := sales.Cached()
	expect.Equal(t, Describe(s), Description{
		URL:              sales.URL(),
		ID:               s.Metadata.ID,
		Name:             "sales",
		Version:          1,
		Committed:        timeOfMs(2000),
		Rows:             11,
		RowsExact:        true,
		Files:            3,
		Bytes:            120,
		DeletionVectors:  1,
		Tombstones:       2,
		MinReader:        3,
		MinWriter:        7,
		ReaderFeatures:   []string{FeatureDeletionVectors},
		WriterFeatures:   s.Protocol.WriterFeatures,
		PartitionColumns: []string{"s"},
		Configuration:    s.Metadata.Configuration,
		Columns:          []Column{{"id", "long", false}, {"s", "string", true}},
	})
}

func TestACommitTellsOtherWritersWhatItDependsOn(t *testing.T) {
	t.Parallel()

	sales := newSalesTable(t)
	a := file1(t, sales.Cached(), "a")
	for name, c := range map[string]struct {
		also func(*Commit)
		want string // whether it is a blind append, and its isolation level
	}{
		"nothing":      {func(*Commit) {}, "true WriteSerializable"},
		"serializable": {func(c *Commit) { c.isolation = Serializable }, "true Serializable"},
		"a vector":     {func(c *Commit) { sales.deleteRows(c, "a", 0) }, "false WriteSerializable"},
		"a compaction": {func(c *Commit) { c.Remove(a); c.Rearrange() }, "false SnapshotIsolation"},
	} {
		commit := sales.begin()
		commit.Append(partitionedAdd("d", 3))
		c.also(commit)

		got, _, err := commit.Preview()
		expect.NoError(t, err)
		expect.Equal(t, fmt.Sprint(*got.CommitInfo.IsBlindAppend, " ", got.CommitInfo.IsolationLevel), c.want, name)
	}

	empty := sales.begin()
	empty.Info(CommitInfo{EngineInfo: "other"})
	got := sales.stored(empty).CommitInfo
	expect.Equal(t, []any{*got.IsBlindAppend, got.EngineInfo}, []any{false, "other"})
}

func TestEachExpectedProgressMustHold(t *testing.T) {
	t.Parallel()

	sales := newSalesTable(t)
	c := sales.begin()
	c.Progress("first", -1, 10)
	c.Expect("second", 5)

	outcome := c.Do(t.Context())
	expect.Error(t, outcome.Err, "second is at -1 in version 0, not at 5")
	expect.Equal(t, outcome.Snapshot == sales.Cached(), true)
	expect.Error(t, sales.NewCommit(newSalesTable(t).Cached()).Do(t.Context()).Err, "no snapshot of this table")

	setProperty(t, sales.Table, PropTxnRetention, "interval 1 day")
	c = sales.begin()
	c.Progress("first", -1, 10)
	expect.Error(t, c.Do(t.Context()).Err, "can't be written")
}

func TestNewMetadataKeepsTheIdentityAndTheTimesOfTheTable(t *testing.T) {
	t.Parallel()

	sales := newSalesTable(t)
	sales.clock = timeOfMs(500) // This writer's clock is behind.
	old := sales.Cached().Metadata
	anonymous := old.Clone()
	anonymous.ID, anonymous.CreatedTime = "", 0

	c := sales.begin()
	c.SetMetadata(anonymous)
	c.SetDomain("own", "{}")
	got := sales.stored(c)

	expect.Equal(t, []any{got.Metadata.ID, got.Metadata.CreatedTime}, []any{old.ID, int64(1000)})
	expect.Equal(t, got.Metadata.Configuration, old.Configuration)
	expect.Equal(t, got.CommitInfo.Timestamp, 1000)
	expect.Equal(t, got.Domains, []*DomainMetadata{{Domain: "own", Configuration: "{}"}})
	expect.Equal(t, got.Protocol.HasWriterFeature(FeatureDomainMetadata), true)

	expect.NoError(t, sales.WriteChecksum(t.Context(), sales.Cached(), ""))
	expect.Equal(t, expect.Must(sales.ReadChecksum(t.Context(), 1)).Domains, got.Domains)

	setProperty(t, sales.Table, PropEnableICT, "true")
	setProperty(t, sales.Table, "owner", "ann")
	expect.Equal(t, sales.Cached().Metadata.Configuration[PropICTEnablementVersion], "2")
}

func TestEachVectorOfACommitIsCheckedAndRebased(t *testing.T) {
	t.Parallel()

	sales := newSalesTable(t)
	wrong := sales.begin()
	sales.deleteRows(wrong, "a", 0)
	wrong.SetDV(file1(t, sales.Cached(), "b"), expect.Must(dv.Inline(roaring64.BitmapOf(5))))
	expect.Error(t, wrong.Do(t.Context()).Err, "deletes row 5 of a file of 5 rows")

	winner, loser := sales.begin(), sales.begin()
	for _, file := range []string{"c", "a", "b"} {
		sales.deleteRows(loser, file, 0)
	}
	sales.deleteRows(winner, "a", 1)
	sales.deleteRows(winner, "b", 1, 2)
	sales.stored(winner)
	sales.stored(loser)

	for file, want := range map[string]int64{"a": 2, "b": 3, "c": 1} {
		expect.Equal(t, file1(t, sales.Cached(), file).DeletionVector.Cardinality, want, file)
	}
}

func TestARearrangementConflictsWithAnAppendOnlyIfItChangesTheColumns(t *testing.T) {
	t.Parallel()

	wider := testSchema()
	wider.Fields = append(wider.Fields, schema.Field{Name: "n", Type: schema.Of(schema.Long), Nullable: true})

	for columns, want := range map[string]error{testSchema().String(): nil, wider.String(): ErrConcurrentAppend} {
		sales := newSalesTable(t)
		metadata := sales.Cached().Metadata.Clone()
		metadata.SchemaString = columns

		winner, loser := sales.begin(), sales.begin()
		winner.Append(partitionedAdd("d", 1))
		sales.stored(winner)

		loser.SetMetadata(metadata)
		loser.Rearrange()
		err := loser.Do(t.Context()).Err
		expect.Equal(t, errors.Is(err, want), true, err)
	}
}

func TestACommitSaysWhetherRowsKeepTheirIDs(t *testing.T) {
	t.Parallel()

	for enabled, want := range map[string][]string{"false": {"", ""}, "true": {"true", "false"}} {
		table := expect.Must(Create(t.Context(), mem.New("lake"), "t", CreateOptions{
			Schema:        testSchema(),
			Features:      []string{FeatureRowTracking},
			Configuration: map[string]string{PropEnableRowTracking: enabled},
		}))

		c := table.NewCommit(appendOne(t, table, "a"))
		c.Remove(file1(t, c.Base(), "a"))
		c.Append(testAdd("b", 10))
		expect.Error(t, c.Do(t.Context()).Err, "")

		var tags []string
		for commit, err := range table.Commits(t.Context(), 1, -1) {
			expect.Error(t, err, "")
			tags = append(tags, commit.CommitInfo.Tags["delta.rowTracking.preserved"])
		}
		expect.Equal(t, tags, want)
	}
}

func TestAFileKeepsItsVectorButGetsNoNewOneOnceTheyAreDisabled(t *testing.T) {
	t.Parallel()

	sales := newSalesTable(t)
	c := sales.begin()
	sales.deleteRows(c, "b", 0)
	sales.stored(c)
	setProperty(t, sales.Table, PropEnableDVs, "false")

	c = sales.begin()
	sales.deleteRows(c, "b", 0, 1)
	expect.Error(t, c.Do(t.Context()).Err, PropEnableDVs+" is not true")

	tagged := *file1(t, sales.Cached(), "b")
	tagged.Tags = map[string]string{"checked": "true"}
	c = sales.begin()
	c.Rearrange()
	c.Append(tagged)
	expect.Equal(t, *sales.stored(c).CommitInfo.IsBlindAppend, false)
}
