package publisher

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/iceberg/catalog"
	"sluice.io/sluice/internal/lake/iceberg/copied"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/internal/testkit/icebergrest"
)

// stagedCluster is led by n1. Its members answer from a script.
type stagedCluster struct {
	leaseless
	members []cluster.Member
	answer  func(node string, q request) any
}

func (*stagedCluster) HoldsLease() bool            { return true }
func (c *stagedCluster) Members() []cluster.Member { return slices.Clone(c.members) }

func (c *stagedCluster) Ask(_ context.Context, node string, body []byte) ([]byte, error) {
	var e envelope
	if err := json.Unmarshal(body, &e); err != nil {
		return nil, err
	}
	if answer := c.answer(node, e.Publication); answer != nil {
		return json.Marshal(answer)
	}
	return nil, errors.New("no answer")
}

func (c *stagedCluster) peers(o Options, journal *Journal) *Peers {
	return NewPeers(o, journal, func() Cluster { return c })
}

func TestAnyTableMayHaveChangedIfAMemberIsSilentOrHasLeft(t *testing.T) {
	t.Parallel()

	c := &stagedCluster{members: []cluster.Member{{ID: "n1", Leader: true}, {ID: "n2", Alive: true}, {ID: "dead"}}}
	p, w := c.peers(Options{}, nil), newWorker(Options{}, Destination{}, nil)
	p.running[Destination{}] = w

	for _, step := range []struct {
		members      int
		silent, want string
	}{{3, "", "[n1@0 n2@0] false"}, {3, "n2", "[n1@1] true"}, {3, "", "[n1@2 n2@1] false"}, {1, "", "[n1@3] true"}} {
		c.members = c.members[:step.members]
		c.answer = func(node string, q request) any {
			if node == step.silent {
				return nil
			}
			return Report{Changes: []Change{{Path: fmt.Sprint(node, "@", q.After.Number)}}, Next: Cursor{Number: q.After.Number + 1}}
		}
		p.collectChanges(t.Context(), true)

		var paths []string
		for change := range w.inbox.changes {
			paths = append(paths, change.Path)
		}
		slices.Sort(paths)
		expect.Equal(t, fmt.Sprint(paths, w.inbox.incomplete), step.want)
		w.inbox = newInbox()
	}
}

func TestEachFailingCatalogMovesToALiveNodeUnlessItHasRecovered(t *testing.T) {
	t.Parallel()

	synctest.Test(t, func(t *testing.T) {
		var probesOfC atomic.Int64
		c := &stagedCluster{members: []cluster.Member{{ID: "dead"}, {ID: "leaving", Alive: true, Draining: true}, {ID: "n4", Alive: true}}}
		c.answer = func(node string, q request) any {
			return node != "n1" || (q.Probe.Catalog == "c" && probesOfC.Add(1) > 1)
		}

		p := c.peers(Options{Log: slog.New(slog.DiscardHandler)}, nil)
		p.catalogs = Catalogs{"a": {Lake: "a"}, "b": {Lake: "b"}, "c": {Lake: "c"}}
		p.own.Failing = []probe{{Catalog: "a"}, {Catalog: "b"}, {Catalog: "c"}}
		for range 2 { // The second search is not due yet.
			p.seekDelegates(t.Context())
			p.probing.Wait()
		}

		expect.Equal(t, p.delegates, map[Destination]string{{Lake: "a"}: "n4", {Lake: "b"}: "n4"})
		expect.Equal(t, probesOfC.Load(), 2)

		p.own = Status{Complete: true, Served: []string{"c"}}
		for served, want := range map[string]bool{"a": false, "b": false, "a b": true} {
			p.noteStatus("n4", &Status{Complete: true, Served: strings.Fields(served)})
			expect.Equal(t, p.ClusterStatus().Complete, want, served)
		}

		p.dropLostDelegates(false)
		expect.Equal(t, len(p.delegates), 0)
	})
}

func TestOnlyTheLastNodePublishesWhenItStops(t *testing.T) {
	for otherStopsToo, want := range map[bool]int{false: 0, true: 1} {
		simulate(t, func(w *world) {
			other := cluster.Member{ID: "n2", Alive: true, Draining: otherStopsToo}
			c := &stagedCluster{members: []cluster.Member{{ID: "n1", Alive: true}, {ID: "dead"}, other}}
			p, orders := c.peers(w.o, w.journal), w.create("silver/orders").add(1)
			defer p.Close()

			p.Stop(w.Context(), Catalogs{"": w.target.Destination})
			expect.Equal(t, len(orders.entry().Snapshots), want, otherStopsToo)
		})
	}
}

func TestAStepReportsShortHistoriesAndRefusedDataPaths(t *testing.T) {
	simulate(t, func(w *world) {
		w.catalog.Inject((&icebergrest.Rules{Lakekeeper: true, Warehouses: []string{root}}).Serve)
		w.createAppended(delta.PropVersionsRetention, "3600000").add(1)
		w.create("silver/a").add(1)
		p := (&stagedCluster{}).peers(w.o, w.journal)
		defer p.Close()

		for range 2 {
			p.Step(w.Context(), Catalogs{"": w.target.Destination}, nil)
			synctest.Wait()
		}
		expect.Contains(t, p.ClusterStatus().Histories["shop"], "silver/clicks")
		expect.Contains(t, p.ClusterStatus().Unvended["shop"], "silver.clicks")

		var answer changesAnswer
		w.must(json.Unmarshal(expect.Must(p.Answer(w.Context(), []byte(`{"publication":{"after":{}}}`))), &answer))
		expect.Equal(t, len(answer.Changes), 2)

		q := probe{Table: catalog.Identifier{Namespace: []string{"silver"}, Name: "a"}}
		expect.Equal(t, p.reaches(w.Context(), q), true)
		w.lake = storetest.Wrap(w.lake).Fail(storetest.Stat, "", objstore.ErrPermission)
		expect.Equal(t, p.reaches(w.Context(), q), false, "a node needs the lake too")
	})
}

func TestAFlushReachesEachNodeThatPublishesForTheLeader(t *testing.T) {
	t.Parallel()

	var flushed sync.Map
	c := &stagedCluster{answer: func(node string, q request) any {
		flushed.Store(node, q.Flush.Path)
		return nil
	}}

	p := c.peers(Options{}, nil)
	p.reported = map[string]report{"n2": {}, "n3": {}}
	p.flush(t.Context(), Change{Path: "silver/t"})
	expect.Equal(t, maps.Collect(flushed.Range), map[any]any{"n2": "silver/t", "n3": "silver/t"})
}

func TestAPurgeReachesTheNodeThatPublishesForTheLeader(t *testing.T) {
	t.Parallel()

	want := copied.Outcome{State: copied.Ended, Location: "s3://managed/t"}
	c := &stagedCluster{answer: func(node string, _ request) any { return map[string]copied.Outcome{"n3": want}[node] }}
	p := c.peers(Options{}, nil)
	p.reported = map[string]report{"n2": {}, "n3": {}, "n4": {}}
	expect.Equal(t, p.purge(t.Context(), copied.Purge{Table: "silver/t"}), want)
}

func TestTheLeaderReportsEveryProblemOfEveryNode(t *testing.T) {
	t.Parallel()

	c := &stagedCluster{}
	p := c.peers(Options{}, nil)
	p.own.Findings = []string{"first"}
	p.noteStatus("n2", &Status{Findings: []string{"second", "third"}, Problems: map[string]Trouble{"a": {}, "b": {}}})
	expect.Prints(t, slices.Sorted(maps.Keys(p.ClusterStatus().Problems)), "[a b]")

	c.answer = func(_ string, q request) any {
		return json.RawMessage(expect.Must(p.Answer(t.Context(), expect.Must(json.Marshal(envelope{q})))))
	}
	expect.Prints(t, p.Diagnose(t.Context()), "[first second third]")

	c.answer = func(string, request) any { return []any{finding{Problem: "first"}, "damaged"} }
	expect.Equal(t, p.Diagnose(t.Context()), nil)
}

func TestAWorkerRestsDuringAnOutageAndAfterItHasLostItsCatalog(t *testing.T) {
	simulate(t, func(w *world) {
		for leads, pause := range map[bool]time.Duration{true: time.Second, false: 0} {
			o := w.o
			o.Leads = func(Destination) bool { return leads }
			o.Lake = func(context.Context, string) (objstore.Bucket, string, error) {
				w.Errorf("the lake was opened, with a pause of %s", pause)
				return nil, "", objstore.ErrPermission
			}

			resting := newWorker(o, w.target.Destination, nil)
			resting.outage.retryAt = time.Now().Add(pause)
			resting.round(w.Context())
			expect.Equal(t, resting.status.complete, false)
		}
	})
}
