package clusterstate

import (
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/testkit/expect"
)

func copyOf(t *testing.T, lake objstore.Bucket) objstore.Bucket {
	to := mem.New("copy")
	for info, err := range lake.List(t.Context(), "", "") {
		must(t, err)
		data, err := lake.Get(t.Context(), info.Key)
		must(t, err)
		must(t, to.Put(t.Context(), info.Key, data))
	}
	return to
}

// The lake of a cluster stays the same when another node leads, and when the only node that sees it is down.
func TestUnsharedLakes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lake := mem.New("lake")
		second, third := mem.New("second"), mem.New("third")
		c := startCluster(t, "c", "host", lake, second, third)
		c.run("shop", "orders")
		c.wantAdmitted("n1")

		c.elect("n2")
		pass(time.Minute)
		c.wantAdmitted("n1")

		c.stopAll()
		c.start("n2", second)
		c.start("n3", third)
		c.start("n4", third)
		pass(time.Minute)
		c.wantAdmitted()

		c.start("n3", lake)
		pass(time.Second)
		c.wantAdmitted("n3")
	})
}

func TestCopyIsADifferentLake(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lake := mem.New("lake")
		c := startCluster(t, "c", "host", lake, lake)
		c.run("shop", "orders")
		c.start("n2", copyOf(t, lake))
		pass(time.Millisecond)
		c.wantAdmitted("n1")
	})
}

func TestMoveToACopyWhileConnectorsAreStopped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lake := mem.New("lake")
		c := startCluster(t, "c", "host", lake, lake, lake)
		c.put("shop", "orders", cluster.TargetStopped)
		moved := copyOf(t, lake)
		for _, node := range []string{"n3", "n1", "n2"} {
			c.start(node, moved)
			pass(time.Minute)
			c.wantAdmitted("n1", "n2", "n3")
		}

		c.run("shop", "orders")
		pass(time.Minute)
		c.wantAdmitted("n1", "n2", "n3")
	})
}

func TestAllNodesSwitchToAnEmptyLake(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lake := mem.New("lake")
		empty := mem.New("empty")
		c := startCluster(t, "c", "host", lake, lake)
		c.start("n1", empty)
		pass(time.Minute)
		c.wantAdmitted("n2")
		c.start("n2", empty)
		pass(time.Minute)
		c.wantAdmitted("n1", "n2")
	})
}

func TestDeletedRecordIsWrittenAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lake := mem.New("lake")
		c := startCluster(t, "c", "host", lake, lake, lake)
		c.run("shop", "orders")
		must(t, lake.Delete(t.Context(), heartbeatKey("c")))
		must(t, lake.Delete(t.Context(), recordKey("c")))

		for range 30 {
			pass(time.Second)
			c.wantAdmitted("n1", "n2", "n3")
		}
		_, err := loadRecord(t.Context(), lake, "c")
		must(t, err)
	})
}

func TestWrongLakeDoesNotWinDuringAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lake := storetest.Wrap(mem.New("lake"))
		c := startCluster(t, "c", "host", lake, lake)
		c.run("shop", "orders")
		c.stopAll()
		lake.Fail(storetest.Get, "", errRefused)
		c.start("n2", lake)
		c.start("n1", mem.New("wrong"))
		pass(time.Minute)
		lake.Unhook()
		pass(time.Minute)
		c.wantAdmitted("n2")
	})
}

func TestFollowerSavesIfTheLeaderLosesTheLake(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lake := mem.New("lake")
		ofLeader := storetest.Wrap(lake)
		c := startCluster(t, "c", "host", ofLeader, lake)
		ofLeader.Fail(storetest.Get, "", errRefused)
		pass(time.Minute)
		c.run("shop", "orders")
		if r, err := loadRecord(t.Context(), lake, "c"); err != nil || len(r.Connectors) != 1 {
			t.Fatalf("saved %+v, %v", r, err)
		}
	})
}

func TestFullLakeIsReportedAndStopsNoTask(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lake := storetest.Wrap(mem.New("lake"))
		lake.Fail(storetest.Put, "", errNoSpace)
		c := startCluster(t, "c", "host", lake, lake)
		c.wantAdmitted("n1", "n2")
		pass(time.Minute)
		c.wantProblem("cannot save")
		lake.Unhook()
		pass(time.Minute)
		c.wantProblem("")
	})
}

func TestALakeThatWasRightMayBeBehindForAMoment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rec := recorderOf(t, mem.New("lake"), nil, []string{"bronze/t"})
		rec.round(t.Context())
		same, ahead := rec.report(), rec.report()
		ahead.Heartbeat.UnixMs += time.Hour.Milliseconds()

		rec.peers = map[string]report{"n2": ahead}
		expect.Equal(t, rec.checkMayWrite(same.Heartbeat), errUnsettled)

		for range 2 {
			for _, differs := range []bool{false, false, true} {
				rec.compare(t.Context(), rec.peers)
				expect.Equal(t, rec.loadWitness() != nil, differs)
				time.Sleep(behindGrace / 2)
			}

			expect.Equal(t, rec.compare(t.Context(), map[string]report{"n2": same}), true)
			expect.Equal(t, rec.loadWitness(), nil)
		}
	})
}

func TestOnlyAnotherNodeOfTheSameClusterIsAWitness(t *testing.T) {
	rec := recorderOf(t, mem.New("lake"), nil, nil)
	for w, counts := range map[witness]bool{
		{Cluster: "c", Node: "n2"}:      true,
		{Cluster: "c", Node: "n1"}:      false,
		{Cluster: "former", Node: "n2"}: false,
	} {
		w.Heartbeat.UnixMs = 1
		expect.Equal(t, rec.newestWitness(report{Witness: &w}, nil) == w, counts, w)
	}
}
