package worker

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/lifecycle"
	"sluice.io/sluice/worker/silver/lifecycle/rebuildlog"
	"sluice.io/sluice/worker/sink/rebuild"
)

// gatedCopy is a lake in which each commit of copied rows waits for a permit.
type gatedCopy struct {
	objstore.Bucket
	permits  chan struct{}
	arrivals atomic.Int64
}

func (g *gatedCopy) PutIfAbsent(ctx context.Context, key string, data []byte) error {
	if strings.Contains(key, lakeformat.HiddenRebuild) && strings.Contains(string(data), rebuildlog.CopiedKey) {
		g.arrivals.Add(1)
		select {
		case <-g.permits:
		case <-ctx.Done():
			return ctx.Err()
		}
	}

	return g.Bucket.PutIfAbsent(ctx, key, data)
}

// onlineRebuild is a cluster that rebuilds the first table of its layout.
type onlineRebuild struct {
	*eventCluster
	gate   *gatedCopy
	path   string
	tables []string
}

func withZip(id int, partition int32) string {
	return ofThreeKinds(id, partition) + `,"zip":"007","n":1,"added":null`
}

// startOnlineRebuild fills the tables, requests a rebuild with a property, and waits until its first round is at the gate.
func startOnlineRebuild(t *testing.T, l tableLayout, name, value string) onlineRebuild {
	gate := &gatedCopy{Bucket: mem.New("lake"), permits: make(chan struct{})}
	c := onlineRebuild{eventCluster: startUnevenCluster(t, gate, 2, l.settings...), gate: gate, path: l.tables[0], tables: l.tables}
	c.run()
	c.add(5, withZip)
	c.awaitOffsets(5)
	c.stop()

	requestDeferring(t, c.newest().Table(), c.sink.Named().Config, name, value)
	c.configure(name, value)
	c.run()
	c.awaitArrivals(1)
	return c
}

// requestDeferring stores what a request of release 0.8 to rebuild a table with a property leaves in the lake.
func requestDeferring(t testing.TB, table *delta.Table, props map[string]string, name, value string) {
	changes := rebuildlog.Changes{}
	changes.Add(props, apitypes.ConfigPatch{name: &value})

	offsets := must(delta.Open(t.Context(), table.Bucket(), must(config.Parse(props, config.Defaults{})).OffsetsTable(topic)))
	listing := offsets.NewCommit(offsets.Cached())
	listing.Progress(lakeformat.TxnDeferred+table.Path(), -1, 0)

	for _, err := range []error{
		listing.Do(t.Context()).Err,
		rebuildlog.Edit(t.Context(), table, func(p rebuildlog.Properties) { p.SetDeferred(changes) }),
		lifecycle.Submit(t.Context(), table.Bucket(), table.Path(), lifecycle.Rebuild),
	} {
		if err != nil {
			t.Fatal(err)
		}
	}
}

func (c onlineRebuild) newest() *delta.Snapshot {
	return must(delta.Open(c.Context(), c.lake, c.path)).Cached()
}

func (c onlineRebuild) add(rounds int, members func(int, int32) string) {
	c.Helper()
	c.send(rounds, members)
	c.awaitOnce(c.sent, c.tables...)
}

func (c onlineRebuild) awaitArrivals(n int64) {
	until(c.T, "the copy is at the gate", func() bool { return c.gate.arrivals.Load() >= n })
}

// finish opens the gate, and sends events until the table is replaced, and some more.
func (c onlineRebuild) finish(members func(int, int32) string) {
	close(c.gate.permits)
	until(c.T, "the table is replaced", func() bool {
		c.send(1, members)
		return admin.Rebuilds(c.newest()) > 0
	})
	c.add(3, members)
}

func (c onlineRebuild) wantAll(column string, isRight func(connectors.Value) bool) {
	c.Helper()
	values := c.column(c.path, column)
	if wrong := slices.DeleteFunc(slices.Clone(values), isRight); len(wrong) > 0 || len(values) == 0 {
		c.Fatalf("%d of %d values of %s are wrong", len(wrong), len(values), column)
	}
}

func TestWritersKeepTheOldPropertiesDuringTheCopy(t *testing.T) {
	t.Parallel()
	for name, l := range layouts(t) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := startOnlineRebuild(t, l, "silver.columns.types", "zip:long")
			dir := must(lifecycle.Read(t.Context(), c.lake, c.path)).Dir
			c.add(4, func(id int, partition int32) string {
				return ofThreeKinds(id, partition) + `,"zip":"007","added":1,"new":1`
			})
			c.wantAll("zip", func(v connectors.Value) bool { return v.Str == "007" })

			c.finish(withZip)
			c.wantAll("zip", func(v connectors.Value) bool { return v.Int == 7 })
			if got := c.present(c.path, "added"); got != 4*perRound/len(l.tables) {
				t.Errorf("%d rows have the column that was added during the copy", got)
			}
			if !admin.WasReplacedBy(c.newest(), dir) {
				t.Error("the copy has started over")
			}
		})
	}
}

func TestNextOwnerContinuesTheRoundsOfACopy(t *testing.T) {
	t.Parallel()
	c := startOnlineRebuild(t, layouts(t)["one table"], "silver.partition.by", "kind")
	dir := must(lifecycle.Read(t.Context(), c.lake, c.path)).Dir

	c.add(5500, withZip) // These are too many for the last round.
	c.gate.permits <- struct{}{}
	c.awaitArrivals(2)
	c.add(2, withZip)

	c.stop()
	c.assign(0, c.partitionsOf(0))
	c.assign(1, c.partitionsOf(1), c.tableTask())
	c.awaitArrivals(3)
	c.add(2, withZip)

	c.finish(withZip)
	if !admin.WasReplacedBy(c.newest(), dir) {
		t.Error("the copy has started over")
	}
}

func TestCopyStartsOverWhenAWriterRewritesTheOldTable(t *testing.T) {
	t.Parallel()
	c := startOnlineRebuild(t, layouts(t)["one table"], "silver.partition.by", "kind")
	dir := must(lifecycle.Read(t.Context(), c.lake, c.path)).Dir
	c.add(1, func(id int, partition int32) string { return ofThreeKinds(id, partition) + `,"n":1.5` })

	c.finish(withZip)
	if admin.WasReplacedBy(c.newest(), dir) || c.present(c.path, "n") != c.sent {
		t.Errorf("the copy has gone on, or only %d of %d rows have the widened column", c.present(c.path, "n"), c.sent)
	}
}

func TestRecordThatNeedsTheNewPropertiesWaitsForTheSwitch(t *testing.T) {
	t.Parallel()
	l := layouts(t)["one table"]
	l.settings = []string{"errors.tolerance", "none", "silver.columns.computed", "{'code': int(after.zip)}"}
	c := startOnlineRebuild(t, l, "silver.columns.computed", "{'code': size(after.zip)}")

	c.b.Put(broker.Rec(topic, 1, "", fmt.Sprintf(`{"id":%d,"zip":"SW1"}`, c.sent)))
	c.sent++
	until(t, "a writer has stopped", func() bool { return strings.Contains(c.traces(), "will try again") })

	c.finish(withZip)
	c.wantAll("code", func(v connectors.Value) bool { return v.Int == 3 })
}

func TestCopyStartsOverWithOtherPropertiesBeforeItsFirstRows(t *testing.T) {
	t.Parallel()
	c := startOnlineRebuild(t, layouts(t)["one table"], "silver.columns.types", "zip:long")
	c.stop()
	c.configure("silver.columns.types", "zip:string")
	c.run()

	c.finish(withZip)
	c.wantAll("zip", func(v connectors.Value) bool { return v.Str == "007" })
}

// The table's history is dropped during the copy, as by an erasure.
func TestUndoReturnsToTheLastVersionWithTheOldProperties(t *testing.T) {
	t.Parallel()
	for name, l := range layouts(t) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := startOnlineRebuild(t, l, "silver.filter", "after.id >= 0")
			err := rebuildlog.Edit(t.Context(), c.newest().Table(), func(p rebuildlog.Properties) {
				cfg := must(config.Parse(c.sink.Named().Config, config.Defaults{}))
				digest := rebuild.ConfigDigest(rebuild.RestoreFrom(c.newest(), cfg, []string{topic}, nil).Config)
				p.SetOrder(rebuildlog.Order{Origin: &rebuildlog.Origin{Version: 1, Config: digest, Revert: p.Deferred().Revert()}})
				p[delta.PropHistoryDropped] = "2"
			})
			if err != nil {
				t.Fatal(err)
			}

			close(c.gate.permits)
			until(t, "the table is replaced", func() bool { return admin.Rebuilds(c.newest()) > 0 })
			properties, isAlone := rebuildlog.Of(c.newest()), len(l.tables) == 1
			isPromised := !apitypes.RebuildReceiptIn(properties).UndoUntil.IsZero()
			if hasMoved := properties.Origin().Version > 1; hasMoved != isAlone || isPromised != isAlone {
				t.Errorf("the origin is %+v, and an undo is promised: %t", properties.Origin(), isPromised)
			}
		})
	}
}

func maskOf(text string) string { return smt.MaskOf(text, "pepper") }

// Three nodes append without bronze while a table gets a mask, and while a second rebuild is cancelled.
func TestOwnRowsAreCopiedWhileSeveralNodesAppend(t *testing.T) {
	t.Parallel()
	for name, layout := range layouts(t) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := startEventCluster(t, mem.New("lake"), 3, layout.settings...)
			path := layout.tables[0]
			members := func(id int, partition int32) string { return ofThreeKinds(id, partition) + `,"email":"a@b"` }
			open := func() *delta.Table {
				table, err := delta.Open(t.Context(), c.lake, path)
				if err != nil {
					t.Fatal(err)
				}
				return table
			}

			sendUntil := func(what string, holds func(*delta.Snapshot) bool) {
				until(t, what, func() bool {
					c.send(1, members)
					return holds(open().Cached())
				})
			}

			submit := func(request lifecycle.Request) {
				if err := lifecycle.Submit(t.Context(), c.lake, path, request); err != nil {
					t.Fatal(err)
				}
			}

			c.run()
			c.send(30, members)
			c.awaitOnce(c.sent, layout.tables...)

			// The second node goes on with the old properties for a while, and the third has the table from then on.
			submit(lifecycle.Rebuild)
			c.configure("silver.columns.mask", "email", "silver.columns.mask.salt", "pepper")
			c.assign(0, partitionTask(0, 0))
			c.send(30, members)
			c.awaitOnce(c.sent, layout.tables...)
			c.assign(1, partitionTask(1, 1))
			c.assign(2, partitionTask(2, 2), c.tableTask())
			sendUntil("the table is replaced", func(s *delta.Snapshot) bool { return admin.Rebuilds(s) > 0 })
			c.awaitOnce(c.sent, layout.tables...)
			if i := slices.IndexFunc(c.column(path, "email"), func(v connectors.Value) bool { return v.Str != maskOf("a@b") }); i >= 0 {
				t.Errorf("a row has the email %s", c.column(path, "email")[i].Str)
			}

			c.assign(2, partitionTask(2, 2))
			folder := must(admin.BeginRebuild(t.Context(), c.lake, path, nil))
			if err := admin.StopWriters(t.Context(), open(), folder); err != nil {
				t.Fatal(err)
			}
			c.send(30, members)
			submit(lifecycle.Cancel)
			c.assign(0, partitionTask(0, 0), c.tableTask())
			c.awaitOnce(c.sent, layout.tables...)
		})
	}
}
