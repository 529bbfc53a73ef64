package clusterstate

import (
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/file"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/testkit/expect"
)

func addTables(t *testing.T, lake objstore.Bucket) objstore.Bucket {
	for _, table := range []string{"bronze/orders", "silver/orders"} {
		must(t, lake.Put(t.Context(), table+"/_delta_log/00000000000000000000.json", []byte("{}")))
	}
	return lake
}

func deleteBelow(t *testing.T, lake objstore.Bucket, prefix string) {
	for info, err := range copyOf(t, lake).List(t.Context(), prefix, "") {
		must(t, err)
		must(t, lake.Delete(t.Context(), info.Key))
	}
}

// startWithTables starts three nodes in an empty lake, of which n1 then creates tables.
func startWithTables(t *testing.T) (*testCluster, *storetest.Bucket) {
	lake := storetest.Wrap(mem.New("lake"))
	c := startCluster(t, "c", "host", lake, lake, lake)
	c.run("shop", "orders")
	addTables(t, lake)
	c.hasCommitted.Store(true)
	pass(time.Minute)
	c.hasCommitted.Store(false)
	return c, lake
}

// restartOn stops all nodes, and starts some of them on a lake.
func (c *testCluster) restartOn(lake objstore.Bucket, nodes ...string) {
	c.stopAll()
	for _, node := range nodes {
		c.start(node, lake)
	}
	pass(time.Minute)
}

// wantWaiting checks whether all running nodes report a missing lake and keep their tasks out of it. They are admitted in either case.
func (c *testCluster) wantWaiting(want bool) {
	c.t.Helper()
	for _, m := range c.Members() {
		if rec := c.node(m.ID); rec != nil {
			expect.Equal(c.t, rec.CheckTasks() != nil, want, m.ID)
			expect.Equal(c.t, len(rec.Problems()) > 0, want, m.ID)
			expect.Equal(c.t, rec.Admitted(), true, m.ID)
		}
	}
	expect.Equal(c.t, len(c.notices.Keys(kindLakeMissing)) > 0, want)
}

func TestAClusterWaitsForItsLake(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, lake := startWithTables(t)
		foreign := addTables(t, mem.New("foreign"))
		startCluster(t, "other", "elsewhere", foreign).stopAll()

		for _, other := range []objstore.Bucket{mem.New("laek"), mem.New("lake"), foreign} {
			wrong := storetest.Wrap(other)
			c.elect("n4") // It is new, and learns of the lake from nodes that have never committed.
			c.restartOn(wrong, "n2", "n3", "n4")
			c.wantWaiting(true)

			c.start("n1", wrong)
			c.run("items", "items")
			c.wantProblem("its tables were in " + lake.URL() + ", but lake.url " + wrong.URL())
			expect.Equal(t, wrong.Count(storetest.Write|storetest.Delete), 0)
		}

		c.restartOn(lake, "n1", "n2", "n3", "n4")
		c.wantWaiting(false)
	})
}

func TestAnOldCopyAtAnotherAddressPasses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, lake := startWithTables(t)
		backup := copyOf(t, lake)
		must(t, backup.Put(t.Context(), recordKey("c"), []byte("damaged")))
		pass(10 * time.Minute)

		c.restartOn(backup, "n1", "n2", "n3")
		c.wantWaiting(false)
		c.restartOn(mem.New("wrong"), "n1")
		c.wantProblem("its tables were in " + backup.URL())
	})
}

func TestTheBackupOfAPredecessorPassesAfterItsRecordHasExpired(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lost, lake := startWithTables(t)
		backup := copyOf(t, lake)
		lost.stopAll()

		c := startCluster(t, "d", "host", lake, lake)
		c.run("shop", "orders")
		deleteBelow(t, lake, directory+"c.")
		pass(time.Minute)

		c.restartOn(mem.New("wrong"), "n1", "n2")
		c.wantWaiting(true)
		c.elect("n2")
		c.restartOn(backup, "n2")
		c.wantWaiting(false)
	})
}

func TestAFailedReadNeitherRefusesNorAcceptsALake(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, lake := startWithTables(t)
		for _, prefix := range []string{"", recordKey("c")} {
			wrong := storetest.Wrap(mem.New("lake")).Fail(storetest.Get, prefix, errRefused)
			c.restartOn(wrong, "n1", "n2")
			c.wantProblem("")
			expect.ErrorIs(t, c.node("n1").CheckTasks(), errRefused)

			wrong.Unhook()
			pass(time.Minute)
			c.wantWaiting(true)
			expect.Equal(t, wrong.Count(storetest.Write), 0)
		}

		c.restartOn(lake.Fail(storetest.Get, directory, objstore.ErrPermission), "n1", "n2")
		c.wantWaiting(false)
	})
}

func TestRunningNodesWriteTheRecordAgainOnlyBesideTheirTables(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, lake := startWithTables(t)
		deleteBelow(t, lake, directory)
		for range 30 {
			pass(time.Second)
			c.wantWaiting(false)
		}
		record := expect.Must(lake.Get(t.Context(), recordKey("c")))

		deleteBelow(t, lake, "")
		pass(time.Millisecond)
		addTables(t, lake) // A task has not noticed the loss yet.
		lake.TakeRequests()
		pass(time.Minute)
		c.wantWaiting(true)
		expect.Equal(t, lake.Count(storetest.Write), 0)

		must(t, lake.Put(t.Context(), recordKey("c"), record))
		pass(time.Minute)
		c.wantWaiting(false)
	})
}

func TestOnlyAnEmptiedDirectoryWithoutErasuresIsFilledAgain(t *testing.T) {
	for _, loss := range []struct{ isUnmounted, hasErasure bool }{{}, {isUnmounted: true}, {hasErasure: true}} {
		synctest.Test(t, func(t *testing.T) {
			t.Logf("%+v", loss)
			dir := t.TempDir()
			lake := addTables(t, expect.Must(file.Open(dir)))
			c := startCluster(t, "c", "host", lake, lake)
			c.run("shop", "orders")
			if loss.hasErasure {
				must(t, lake.Put(t.Context(), lakeformat.ErasureReceipts+"e.json", []byte("{}")))
			}
			pass(2 * Interval)

			if loss.isUnmounted {
				must(t, os.Rename(dir, dir+".volume"))
				must(t, os.Mkdir(dir, 0o755))
			}
			for _, entry := range expect.Must(os.ReadDir(dir)) {
				must(t, os.RemoveAll(filepath.Join(dir, entry.Name())))
			}

			pass(time.Minute)
			waits := loss.isUnmounted || loss.hasErasure
			c.wantWaiting(waits)
			expect.Equal(t, len(expect.Must(os.ReadDir(dir))), 0)

			const commit = "bronze/orders/_delta_log/00000000000000000000.json"
			must(t, lake.Put(t.Context(), commit, []byte("{}")))
			must(t, os.Chtimes(filepath.Join(dir, commit), time.Now(), time.Now())) // The file system does not have the simulated time.
			pass(3 * Interval)
			c.restartOn(lake, "n1", "n2")
			c.wantWaiting(waits)
		})
	}
}

func TestAcceptingALake(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := startWithTables(t)
		empty := mem.New("empty")
		for _, node := range []string{"n1", "n2", "n3"} {
			expect.Error(t, c.node("n1").CheckAcceptable(t.Context()), "the same lake.url")
			c.start(node, empty)
			pass(time.Minute)
		}
		c.wantWaiting(true)

		c.stop("n3")
		must(t, c.node("n2").CheckAcceptable(t.Context()))
		must(t, c.node("n2").Accept(t.Context()))
		pass(time.Minute)
		c.wantWaiting(false)
		c.wantNewLake(true)

		c.restartOn(empty, "n3")
		c.wantWaiting(false)
	})
}

func TestTheCheckCanBeTurnedOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := startWithTables(t)
		c.stopAll()
		c.acceptsAnyLake = true
		empty := mem.New("empty")
		c.restartOn(empty, "n1", "n2")
		c.wantWaiting(false)
		expect.Must(loadRecord(t.Context(), empty, "c"))
	})
}

func TestStoredMemory(t *testing.T) {
	const golden = `{"version":1,"address":"mem://lake","clusters":["c"],"defaults":{"version":1,"versions_max":0,"begun_with":14}}` + "\n"
	synctest.Test(t, func(t *testing.T) {
		c, _ := startWithTables(t)
		c.stopAll()
		path := filepath.Join(c.dirs["n1"], "lake.json")
		expect.Equal(t, string(expect.Must(os.ReadFile(path))), golden)

		must(t, os.WriteFile(path, []byte(golden), 0o600))
		c.restartOn(mem.New("wrong"), "n1")
		c.wantWaiting(true)
		c.wantNewLake(true)
	})
}
