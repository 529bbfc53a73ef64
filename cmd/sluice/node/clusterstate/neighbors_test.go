package clusterstate

import (
	"bytes"
	"errors"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/lakejson"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/testkit/expect"
)

// lose leaves the record of a cluster that had a connector for each topic.
func lose(t *testing.T, lake objstore.Bucket, id, hosts string, topics ...string) {
	c := startCluster(t, id, hosts, lake)
	for _, topic := range topics {
		c.run(topic, topic)
	}
	c.stopAll()
}

func (c *testCluster) wantLost(id, want string) {
	c.t.Helper()
	if r, err := c.node("n1").Lost(c.t.Context(), id); err != nil || r.Cluster != want {
		c.t.Fatalf("restores from %q (%v), want %q", r.Cluster, err, want)
	}
}

func (c *testCluster) wantRefusal(id, want string) {
	c.t.Helper()
	if _, err := c.node("n1").Lost(c.t.Context(), id); err == nil || !strings.Contains(err.Error(), want) {
		c.t.Fatalf("got %v, want %q", err, want)
	}
}

func TestLossIsReportedUntilAllConnectorsAreBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lake := mem.New("lake")
		lose(t, lake, "first", "host", "items", "orders")
		c := startCluster(t, "second", "host", lake)
		c.wantProblem("(items, orders)")
		c.run("items", "items")
		c.wantProblem("(orders)")
		c.run("orders", "orders")
		c.wantProblem("")
		c.wantRefusal("", ErrRestored.Error())

		// A connector that is deleted afterwards is not lost, even for the next cluster.
		c.locked(func() { delete(c.connectors, "orders") })
		c.start("n1", lake)
		pass(time.Minute)
		c.wantProblem("")
		c.stopAll()
		c = startCluster(t, "third", "host", lake)
		c.wantLost("", "second")
		c.run("items", "items")
		c.wantProblem("")
	})
}

func TestLossOnNewHosts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lake := mem.New("lake")
		lose(t, lake, "first", "old", "orders")
		c := startCluster(t, "second", "new", lake, lake)
		c.elect("n2")
		c.wantLost("", "first")
		pass(time.Minute)
		c.wantProblem("--from-lake first")
		must(t, lake.Delete(t.Context(), recordKey("first")))
		pass(time.Minute)
		c.wantProblem("")
	})
}

func TestRestoreAsksWhichCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lake := mem.New("lake")
		lose(t, lake, "a", "a", "orders")
		lose(t, lake, "b", "b", "items")
		c := startCluster(t, "c", "c", lake)
		c.wantRefusal("", "several clusters")
		c.wantRefusal("d", "no record")
		c.wantLost("b", "b")
		c.run("items", "items")
		c.wantProblem("")
		c.wantRefusal("", ErrRestored.Error())
	})
}

func TestClustersShareALake(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lake := mem.New("lake")
		a := startCluster(t, "a", "a", lake)
		a.run("shop", "orders")
		b := startCluster(t, "b", "b", lake)
		b.wantProblem("")
		b.wantRefusal("", "still running")
		b.run("shop", "items")
		pass(time.Minute)
		if n := slices.Concat(a.notices.All(), b.notices.All()); len(n) > 0 {
			t.Fatal(n)
		}

		a.stopAll()
		pass(time.Minute)
		b.wantProblem("")
		startCluster(t, "successor", "a", lake).wantProblem("--from-lake a")
	})
}

func TestConflictEndsWithItsCause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lake := mem.New("lake")
		a, b := startCluster(t, "a", "a", lake), startCluster(t, "b", "b", lake)
		want := func(count int, clusters ...*testCluster) {
			t.Helper()
			for _, c := range clusters {
				if got := c.notices.All(); len(got) != count {
					t.Fatalf("cluster %s has the notices %v, want %d", c.id, got, count)
				}
			}
		}

		a.run("shop", "orders")
		b.run("other-name", "orders")
		pass(time.Minute)
		want(1, a, b)
		a.start("n1", lake)
		pass(time.Millisecond)
		want(1, a)
		b.put("other-name", "orders", cluster.TargetStopped)
		pass(time.Minute)
		want(0, a, b)
		b.run("other-name", "orders")
		pass(time.Minute)
		want(1, a, b)
		b.stopAll()
		pass(time.Minute)
		want(0, a)
	})
}

func TestOnlyObsoleteRecordsExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lake := mem.New("lake")
		lose(t, lake, "empty", "a")
		lose(t, lake, "replaced", "b", "orders")
		lose(t, lake, "unrestored", "c", "items")
		pass(keepObsolete)
		startCluster(t, "new", "b", lake).run("orders", "orders")
		if ids, err := clusterIDs(t.Context(), lake); !slices.Equal(ids, []string{"new", "unrestored"}) {
			t.Fatal(ids, err)
		}
	})
}

func TestDamagedRecordIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lake := mem.New("lake")
		must(t, lake.Put(t.Context(), recordKey("old"), []byte("{")))
		c := startCluster(t, "new", "host", lake)
		c.wantAdmitted("n1")
		c.wantProblem("old.json")
		c.wantRefusal("", "old.json")
	})
}

func TestStoredFormats(t *testing.T) {
	lake := mem.New("lake")
	record, err := os.ReadFile("testdata/v1.json")
	must(t, err)
	beat, err := os.ReadFile("testdata/v1.heartbeat")
	must(t, err)
	must(t, lake.Put(t.Context(), "_sluice/clusters/old.json", record))
	must(t, lake.Put(t.Context(), "_sluice/clusters/old.heartbeat", beat))
	if r, err := loadRecord(t.Context(), lake, "old"); err != nil || !bytes.Equal(encode(r), record) {
		t.Errorf("read %s, %v", encode(r), err)
	}
	if h, err := loadHeartbeat(t.Context(), lake, "old"); err != nil || !bytes.Equal(encode(h), beat) {
		t.Errorf("read %s, %v", encode(h), err)
	}

	must(t, lake.Put(t.Context(), recordKey("old"), []byte(`{"version": 2, "cluster": "old"}`)))
	if _, err := loadRecord(t.Context(), lake, "old"); !errors.Is(err, lakejson.Cluster.Err) {
		t.Errorf("a newer format: %v", err)
	}
}

// shopRecord returns the record of a cluster with one node, whose connector shop writes some tables.
func shopRecord(clusterID string, node Node, tables string) Record {
	shop := Connector{Tables: strings.Fields(tables)}
	shop.Name, shop.Target = "shop", cluster.TargetRunning
	return Record{Cluster: clusterID, Nodes: []Node{node}, Connectors: []Connector{shop}}
}

func TestEachClusterThatWritesTheSameTablesHasItsOwnNotice(t *testing.T) {
	rec := recorderOf(t, mem.New("lake"), nil, nil)
	rec.others = neighbors{
		{Record: shopRecord("first", Node{}, "a"), liveness: running},
		{Record: shopRecord("apart", Node{}, "c"), liveness: running},
		{Record: shopRecord("new", Node{}, "a"), liveness: undecided},
		{Record: shopRecord("last", Node{}, "b"), liveness: running},
	}

	reported := func() (clusters []string) {
		rec.reportConflicts(shopRecord("c", Node{}, "a b"))
		for _, key := range rec.Cluster.Reporter("shop", 0).Keys(kindTwoClusters) {
			clusters = append(clusters, key.Subject)
		}
		return slices.Sorted(slices.Values(clusters))
	}
	expect.Prints(t, reported(), "[first last]")

	rec.others[0].liveness = silent
	rec.others[3].liveness = undecided
	expect.Prints(t, reported(), "[last]")
}

func TestWhenAConnectorOfTheSameNameIsASuccessor(t *testing.T) {
	for name, c := range map[string]struct {
		address, dir, own, theirs string
		succeeds                  bool
	}{
		"another node of the machine": {"a:2", "/other", "t", "u", false},
		"a pod of another namespace":  {"b:1", "/data", "t", "u", false},
		"the same directory":          {"a:2", "/data", "t", "u", true},
		"it has no tables yet":        {"b:1", "/data", "", "u", true},
		"the other had no tables":     {"b:1", "/data", "t", "", true},
	} {
		old := neighbor{Record: shopRecord("old", Node{Host: "h", PeerAddress: "a:1", DataDir: "/data"}, c.theirs)}
		missing := old.missing(shopRecord("new", Node{Host: "h", PeerAddress: c.address, DataDir: c.dir}, c.own))
		expect.Equal(t, len(missing) == 0, c.succeeds, name)
	}
}
