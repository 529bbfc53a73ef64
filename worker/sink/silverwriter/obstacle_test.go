package silverwriter

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/merge/gather"
	"sluice.io/sluice/worker/sink/rebuild/deferral"
)

func TestTheWholeTopicWaitsWhileAnyOfItsTablesIsRebuilt(t *testing.T) {
	for kind := range int64(3) {
		path := fmt.Sprint("silver/k", kind)
		n := newNode(t, mem.New("lake"), byKind)
		n.write(firstChunk...)
		n.setProperty(path, admin.PropRebuilding, "1")
		n.wantReseek(n.upload(secondChunk))

		ofAnotherTable := []span{{3, kind + 1, kind + 2}}
		for range 2 {
			n.wantObstacle(0, path+" is rebuilt")
			n.wantReseek(n.upload(ofAnotherTable))
		}

		n.must(admin.ResumeWriters(t.Context(), n.snapshot(path).Table()))
		n.wantObstacle(time.Hour, path+" is rebuilt")
		n.wantObstacle(0, "")
		n.write(secondChunk...)
		n.wantRecords(bothChunks...)
	}
}

func TestRecordsWaitUntilTheLastObstacleHasEnded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		before := newNode(t, mem.New("lake"), "")
		before.write(firstChunk...)
		before.setProperty(onlyTable, admin.PropRebuilding, "1")

		n := newNode(t, before.lake, "silver.partition.by=kind")
		n.wantOffsets("map[0:2 1:5 2:1]")
		n.wantObstacle(0, "is rebuilt")

		n.must(admin.ResumeWriters(t.Context(), n.snapshot(onlyTable).Table()))
		n.wantObstacle(0, "is not partitioned")

		n.drop(onlyTable)
		time.Sleep(time.Minute) // An open table checks only now and then whether it still exists.
		n.wantObstacle(0, "")
		n.wantOffsets("map[]")
	})
}

func TestAConflictLastsUntilItsTableHasOtherMetadata(t *testing.T) {
	for _, causes := range [][]error{
		{&gather.Conflict{}},
		{&gather.Conflict{}, silver.ErrRebuilding},
		{silver.ErrRebuilding, &gather.Conflict{}},
	} {
		other := newNode(t, mem.New("lake"), "")
		other.write(firstChunk...)
		n := newNode(t, other.lake, "")
		for _, cause := range causes {
			n.noteObstacle(onlyTable, cause)
		}

		n.wantObstacle(0, "its notice has the fix")
		other.write(secondChunk...)
		n.wantObstacle(0, "its notice has the fix")
		other.setProperty(onlyTable, "owner", "ann")
		n.wantObstacle(0, "")

		if !slices.Equal(n.reports, []string{"blocked " + onlyTable, "blocked " + onlyTable, "unblocked " + onlyTable}) {
			t.Errorf("the reports are %q", n.reports)
		}
	}
}

func TestAWriterWithFormerPropertiesRefusesAReplacedTable(t *testing.T) {
	n := newNode(t, mem.New("lake"), "")
	n.write(firstChunk...)
	n.wantObstacle(0, "")

	n.opts.Deferred = deferral.Tables{onlyTable: {Config: n.opts.Config}} // It was found in another table than the present one.
	n.wantReseek(n.upload(secondChunk))
	n.wantObstacle(0, "switching to the new properties of "+onlyTable)
	n.wantRecords(firstChunk...)
}

func TestAConflictBeforeTheFirstRowLastsUntilThereIsATable(t *testing.T) {
	n := newNode(t, mem.New("lake"), "")
	n.noteObstacle(onlyTable, &gather.Conflict{})
	n.wantObstacle(0, "its notice has the fix")

	newNode(t, n.lake, "").write(firstChunk...)
	n.wantObstacle(0, "")
}

func TestAConflictFollowsATableThatIsDroppedAndCreatedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, mem.New("lake"), "")
		n.write(firstChunk...)
		o := &obstacle{path: onlyTable}
		expect.Must(n.newest(t.Context(), o))

		n.drop(onlyTable)
		time.Sleep(time.Minute) // An open table checks only now and then whether it still exists.
		expect.Equal(t, expect.Must(n.newest(t.Context(), o)), nil)

		newNode(t, n.lake, "").write(firstChunk...)
		expect.Equal(t, expect.Must(n.newest(t.Context(), o)) != nil, true)
	})
}

func TestTheColumnsOfATableAreForgottenWhenItsObstacleEnds(t *testing.T) {
	n := newNode(t, mem.New("lake"), "")
	n.write(firstChunk...)
	n.noteObstacle(onlyTable, silver.ErrRebuilding)

	n.wantObstacle(0, "")
	expect.Equal(t, n.layout(onlyTable), nil)
}
