package dismissals

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/notice"
)

// fakeCluster has the connector shop, unless its state is empty.
type fakeCluster struct {
	t      *testing.T
	id     string
	status cluster.ConnectorStatus
	syncer Syncer
	saved  map[string][]entry
}

func newCluster(t *testing.T, id string, lake objstore.Bucket) *fakeCluster {
	c := &fakeCluster{t: t, id: id, status: cluster.ConnectorStatus{State: cluster.Running}, saved: map[string][]entry{}}
	c.syncer = Syncer{Cluster: c, Lake: func(context.Context) (objstore.Bucket, error) { return lake, nil }}
	return c
}

func (c *fakeCluster) ClusterID() string               { return c.id }
func (c *fakeCluster) Connectors() []cluster.Connector { return []cluster.Connector{{Name: "shop"}} }

func (c *fakeCluster) Status(string) (cluster.ConnectorStatus, error) {
	if c.status.State == "" {
		return c.status, cluster.ErrNotFound
	}
	return c.status, nil
}

func (c *fakeCluster) Dismiss(_ context.Context, _ string, keys []notice.Key) error {
	for i, n := range c.status.Notices {
		c.status.Notices[i].Dismissed = n.Dismissed || slices.Contains(keys, n.Key)
	}
	return nil
}

// has gives the connector some notices, lets the syncer work, and checks how many are then open.
func (c *fakeCluster) has(open int, notices ...notice.Notice) {
	c.t.Helper()
	c.status.Notices = notices
	if err := c.syncer.updateAll(c.t.Context(), c.saved); err != nil {
		c.t.Fatal(err)
	}
	if got := slices.DeleteFunc(slices.Clone(notices), func(n notice.Notice) bool { return n.Dismissed }); len(got) != open {
		c.t.Errorf("cluster %s has the open notices %+v, want %d", c.id, got, open)
	}
}

var (
	skipped = notice.Notice{Kind: "source-table-skipped", Table: "t", Subject: "s"}
	lost    = notice.Notice{Kind: "rows-lost", Text: "one loss", Count: 1, Reopens: true}
)

// lakeOfLostCluster returns a lake in which both notices are dismissed.
func lakeOfLostCluster(t *testing.T) objstore.Bucket {
	lake := mem.New("lake")
	dismissed := []notice.Notice{skipped, lost}
	for i := range dismissed {
		dismissed[i].Dismissed = true
	}
	newCluster(t, "lost", lake).has(0, dismissed...)
	return lake
}

func TestDismissalsOutlastTheirCluster(t *testing.T) {
	lake := lakeOfLostCluster(t)
	second := newCluster(t, "second", lake)
	second.has(0) // its tasks have not started yet
	second.has(0, skipped)
	third := newCluster(t, "third", lake)
	third.has(0, skipped, lost)
	third.has(0) // the causes end, and come back
	third.has(2, skipped, lost)
	newCluster(t, "fourth", lake).has(2, skipped, lost)
}

func TestAnotherEventIsNotDismissed(t *testing.T) {
	other, more := lost, lost
	other.Text = "another loss"
	more.Count++
	c := newCluster(t, "new", lakeOfLostCluster(t))
	c.has(1, other)
	c.has(1, more)
}

func TestInheritedDismissalsExpireOnceTheConnectorRuns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "new", lakeOfLostCluster(t))
		c.status.State = cluster.Paused
		c.has(0)
		time.Sleep(2 * inheritFor)
		c.status.State = cluster.Running
		c.has(0, lost)
		time.Sleep(inheritFor)
		c.has(1, skipped)
	})
}

func TestObjectHasItsFormatAndEndsWithItsConnector(t *testing.T) {
	const key = lakeformat.Dismissed + "8d9001d32c6a703d95921a77115050f3.json"
	const golden = `{"version":1,"dismissed":[{"cluster":"lost","kind":"source-table-skipped","table":"t","subject":"s"},` +
		`{"cluster":"lost","kind":"rows-lost","digest":"92031c2e394f34d4","count":1}]}`
	lake := lakeOfLostCluster(t)
	if text, err := lake.Get(t.Context(), key); string(text) != golden {
		t.Errorf("the object is %s: %v", text, err)
	}

	c := newCluster(t, "new", lake)
	c.has(0)
	c.status.State = ""
	c.has(0)
	if text, err := lake.Get(t.Context(), key); err == nil {
		t.Errorf("a deleted connector has left %s", text)
	}
}
