package silver_test

import (
	"errors"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/table/progress"
)

// A task may find bronze between its creation and its first commit, or so far ahead that it begins by noting which files it reads.
// Silver's first columns and their order must not depend on that (D7).
func TestNoTableIsCreatedBeforeTheFirstRecords(t *testing.T) {
	lake := mem.New("lake")
	props := map[string]string{"name": "c", "connector.class": config.LakehouseClass, "topics": "t"}
	conf, err := config.Parse(props, config.Defaults{LakeURL: lake.URL()})
	if err != nil {
		t.Fatal(err)
	}

	m, err := silver.Open(t.Context(), silver.Options{Bucket: lake, Path: "silver/t", Connector: "c", Config: conf})
	if err != nil {
		t.Fatal(err)
	}

	for _, batch := range []silver.Batch{{ProgressKey: "bronze/t", Version: 0}, {ProgressKey: "bronze/t#files", Version: 300}} {
		if _, err := m.Merge(t.Context(), []silver.Batch{batch}); err != nil {
			t.Fatal(err)
		}
		if _, err := delta.Open(t.Context(), lake, "silver/t"); !errors.Is(err, delta.ErrNotTable) {
			t.Fatalf("after %s: want no table yet, got the error %v", batch.ProgressKey, err)
		}
	}
}

func TestSignalsCreateNoTableButARowInTheirTopicDoes(t *testing.T) {
	t.Parallel()

	x, signal := newBench(t, nil), rec(cOp, 1, 1)
	signal.Kind, signal.ControlKind = connectors.Control, connectors.Signal
	tombstone := connectors.Change{Kind: connectors.Tombstone, Key: signal.Key, Record: signal.Record}
	batches := []silver.Batch{
		{ProgressKey: "a", Version: 3, Changes: []connectors.Change{signal}},
		{ProgressKey: "b", Version: 5, Changes: []connectors.Change{tombstone}},
	}

	expect.Must(x.m.Merge(t.Context(), batches))
	expect.Must(x.m.Merge(t.Context(), []silver.Batch{{ProgressKey: "b", Version: 4}}))
	expect.Equal(t, []int64{x.m.Progress("a"), x.m.Progress("b")}, []int64{3, 5})
	expect.Equal(t, tableThere(x.b), false)

	withRow := silver.Batch{ProgressKey: "b", Version: 6, Changes: []connectors.Change{signal, rec(cOp, 2, 2)}}
	expect.Must(x.m.Merge(t.Context(), append(batches, withRow)))
	x.want(`{"id":2}`)

	x.openAt("silver/t/" + expect.Must(admin.BeginRebuild(t.Context(), x.b, "silver/t", nil)))
	expect.Equal(t, x.merge(signal).Committed, true, "a rebuild needs its table")
}

func TestColumnsThatTheTableNeedsPassTheLimit(t *testing.T) {
	t.Parallel()

	x := newSink(t, "cdc.format=debezium-flat", "silver.keys=id", "silver.sequence.by=v", "silver.partition.by=p")
	x.conf.SilverColumnsMax = 1
	x.merge(x.values(`{"a":1,"b":2,"id":3,"v":4,"p":5}`)...)
	x.want(`{"a":1,"id":3,"p":5,"v":4}`)
}

func TestAPartitionColumnMayBeNullAtFirstButMustExist(t *testing.T) {
	t.Parallel()

	x := newBench(t, partitionedBy("region"))
	_, err := x.mergeVersion(0, rec(cOp, 1, 1, "a", long(1)))
	expect.Error(t, err, `no column "region"; the rows have id, a`)

	x.merge(rec(cOp, 1, 1), rec(cOp, 2, 2, "Region", connectors.NullValue()))
	expect.Equal(t, x.snapshot().Metadata.PartitionColumns, []string{"Region"})
}

func TestAnEmptyBatchCreatesTheTableOnlyIfItStandsForRecords(t *testing.T) {
	t.Parallel()

	for _, c := range []struct {
		progressKey string
		version     int64
		want        bool
	}{{"bronze/t", 0, false}, {"bronze/t", 1, true}, {progress.OffsetKey("bronze/t", "t", 0), 1, false}} {
		x := newBench(t, nil)
		expect.Must(x.m.Merge(t.Context(), []silver.Batch{{ProgressKey: c.progressKey, Version: c.version}}))
		x.close()
		expect.Equal(t, tableThere(x.b), c.want, c)
	}
}

func TestAPartitionedTableRemembersWhatPrecedesItsFirstRow(t *testing.T) {
	t.Parallel()

	x := newBench(t, partitionedBy("p"))
	x.merge(rec(dOp, 5, 1), rec(dOp, 6, 2))
	x.merge(at(rec(cOp, 2, 2, "p", long(1)), 1), rec(cOp, 7, 3, "p", long(1)))
	x.want(`{"id":3,"p":1}`)

	filtered := newWatched(t, "silver.partition.by=a", "silver.filter=after.id>1")
	filtered.play(rowOf(1, "a"))
	expect.Equal(t, tableThere(filtered.b), true, "it must record that its filter has dropped a row")
}
