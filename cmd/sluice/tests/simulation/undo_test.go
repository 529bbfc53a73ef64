package simulation

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"sluice.io/sluice/cmd/sluice/tests/simulated"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/testkit/ports"
)

// lateCommit makes the next commit of an operation to a table arrive late, even if its sender has given up or died by then.
type lateCommit struct {
	table     string
	operation string
	delay     time.Duration
}

// rival commits to a table just before the next commit that contains a text.
type rival struct {
	text   string
	commit func(ctx context.Context, table string)
}

// putLate stores an object, after the delay of the world's lateCommit if it is that.
func (l processLake) putLate(ctx context.Context, key string, data []byte) error {
	if err := l.awaitCopyRelease(ctx, key); err != nil {
		return err
	}

	if r := l.world.rival.Load(); r != nil && bytes.Contains(data, []byte(r.text)) && l.world.rival.CompareAndSwap(r, nil) {
		table, _, _ := strings.Cut(key, "/_delta_log/")
		r.commit(ctx, table)
	}

	late := l.world.lateCommit.Load()
	isMeant := late != nil && strings.HasPrefix(key, late.table+"/_delta_log/") &&
		bytes.Contains(data, []byte(`"operation":"`+late.operation+`"`))
	if !isMeant || !l.world.lateCommit.CompareAndSwap(late, nil) {
		return l.to(key).PutIfAbsent(ctx, key, data)
	}

	answer, sent := make(chan error, 1), bytes.Clone(data)
	l.world.running.Go(func() {
		time.Sleep(late.delay)
		answer <- l.to(key).PutIfAbsent(context.WithoutCancel(ctx), key, sent)
	})

	select {
	case err := <-answer:
		return err
	case <-ctx.Done():
		return objstore.ErrUnknownOutcome
	}
}

// heldCopy delays the commits to the replacement of a table for as long as the world has it.
type heldCopy struct {
	// table may also be the directory of several.
	table    string
	hasBegun atomic.Bool
}

func (l processLake) awaitCopyRelease(ctx context.Context, key string) error {
	held := l.world.heldCopy.Load()
	if held == nil || !strings.HasPrefix(key, held.table) || !strings.Contains(key, "/"+lakeformat.HiddenRebuild) {
		return nil
	}

	held.hasBegun.Store(true)
	for l.world.heldCopy.Load() == held {
		if err := sleep(ctx, tick); err != nil {
			return err
		}
	}
	return l.beforeWrite(ctx, key) // The process may have failed in the meantime.
}

// holdCopyOf makes a request to rebuild, and returns once the copy of a table is held.
func (a *application) holdCopyOf(table string, request func()) {
	held := &heldCopy{table: table}
	a.heldCopy.Store(held)
	request()
	a.await(func() error {
		if !held.hasBegun.Load() {
			return errors.New("the copy has not begun")
		}
		return nil
	})
}

// holdCopy makes a request to rebuild the views, and holds its copy. All partitions must go on with the old properties meanwhile.
func (a *application) holdCopy(request func()) {
	a.holdCopyOf(eventsPath(viewsTopic), request)

	const filteredEvery = 5
	later := a.sent.Load() + eventsPerSend + max(viewsPartitions, filteredEvery)
	a.await(func() error { return a.hasEvents(viewsTopic, later) })
}

func (a *application) releaseCopy() { a.heldCopy.Store(nil) }

// rebuildViews requests a rebuild that drops every fifth view, and may change the partitions.
func (a *application) rebuildViews(partitionBy string) {
	a.note("REBUILD (%s)", viewsTopic)
	a.promises.filtersViews.Store(true)
	a.promises.setJudged(false, eventsPath(viewsTopic))
	settings := map[string]string{"silver.filter": "int(after.id) % 5 != 0", "silver.partition.by": partitionBy}
	a.call("POST", tableRoute(eventsPath(viewsTopic), "rebuild"), apitypes.RebuildRequest{Settings: settings}, nil)
}

// awaitRebuiltViews waits for the end of rebuildViews, and checks that only the filter has taken rows.
func (a *application) awaitRebuiltViews() {
	sent := a.sent.Load()
	a.await(func() error {
		table, ids, err := a.readEvents(viewsTopic)
		if err != nil {
			return err
		}

		receipt := apitypes.RebuildReceiptIn(table.Metadata.Configuration)
		if receipt == nil || table.Metadata.Configuration["sluice.rebuild1.order"] != "" {
			return errors.New("the views have not been rebuilt")
		}
		if rows := receipt.Rows; rows.Copied+rows.Filtered != rows.Before {
			a.fatal("the account of %d views is: %s", rows.Before, rows)
		}

		for id := range sent {
			if id%5 == 0 && ids[strconv.FormatInt(id, 10)] {
				a.fatal("version %d of the views has event %d, which only the old properties accept", table.Version, id)
			}
			if id%5 != 0 && !ids[strconv.FormatInt(id, 10)] {
				return fmt.Errorf("version %d of the views lacks event %d", table.Version, id)
			}
		}
		return nil
	})
}

// undoViews requests the undo of rebuildViews. The table must then get all events again.
func (a *application) undoViews() {
	a.note("UNDO (%s)", viewsTopic)
	a.await(func() error {
		err := a.try("POST", tableRoute(eventsPath(viewsTopic), "rebuild"), apitypes.RebuildRequest{Undo: true}, nil)
		if err != nil && strings.Contains(err.Error(), "already undone") { // An earlier attempt has lost its answer.
			return nil
		}
		return err
	})
}

// disturbViews calls request while a commit of the views is late. If withFault is set, one of their writers fails before or after it.
func (a *application) disturbViews(r *rand.Rand, withFault bool, request func()) {
	a.awaitVoters()
	var victim *machine
	if withFault {
		victim = pick(r, pick(r, a.viewOwners(false)...), a.ownerIn(viewsTopic, viewsTopic))
	}
	a.disturbTable(r, eventsPath(viewsTopic), victim, request)
}

// disturbTable calls request while a commit of a table is late. victim, unless it is nil, fails before or after it.
func (a *application) disturbTable(r *rand.Rand, table string, victim *machine, request func()) {
	steps := []func(){request}
	if victim != nil {
		fail := pick(r, (*simCluster).kill, (*simCluster).kill, (*simCluster).freezeAtNextWrite, (*simCluster).cutOffFor)
		steps = append(steps, func() { fail(a.simCluster, victim, time.Duration(2+r.IntN(20))*time.Second) })
	}

	operation := pick(r, "REBUILD", "STREAMING UPDATE", "SET TBLPROPERTIES")
	a.lateCommit.Store(&lateCommit{table, operation, time.Duration(1+r.IntN(15)) * time.Second})
	for _, i := range r.Perm(len(steps)) {
		steps[i]()
		a.chooseNode()
		a.wait(time.Duration(r.IntN(pick(r, 100, 2000, 6000))) * time.Millisecond)
	}
	a.awaitNodes()
}

// TestRebuildSeeds changes tables that are the only copy of their events and takes that back, while several nodes write them.
func TestRebuildSeeds(t *testing.T) {
	port := ports.Consecutive(t, clusterPorts)
	for _, seed := range simulated.Seeds(t, 6) {
		run := runExcursion
		if seed%5 == 3 {
			run = runViewsSeed
		}
		t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) { run(t, port, seed) })
	}

	t.Run("a writer is cut off before the request", func(t *testing.T) { runViewsSeed(t, port, 1008) })
	t.Run("a former owner completes the rebuild", func(t *testing.T) { runViewsSeed(t, port, 133) })
	t.Run("a writer is cut off before a cancellation", func(t *testing.T) { runExcursion(t, port, 14) })
	t.Run("a table is created during the request, and not listed", func(t *testing.T) { runExcursion(t, port, 154) })
	t.Run("a writer marks a table during a cancellation", func(t *testing.T) { runOvertakenCancellation(t, port, 1) })

	for _, change := range rowChanges {
		if change.drops != nil {
			t.Run(change.property+" drops all events of a new table", func(t *testing.T) { runDroppedTable(t, port, 1, change) })
		}
	}
}

// runViewsSeed erases from a topic's only table, rebuilds it and undoes that.
func runViewsSeed(t *testing.T, port int, seed uint64) {
	r := rand.New(rand.NewPCG(seed, 6))
	s := clusterSetup{kinds: []kind{plain}, uploadTime: pick(r, 0, 1100*time.Millisecond), founders: 3}
	s.latency = pick(r, 0, 2*time.Millisecond, 20*time.Millisecond)
	simulateCluster(t, port, seed, s, func(c *simCluster) {
		c.withEvents(seed, func(a *application) { a.rebuildAndUndo(r) })
	})
}

func (a *application) rebuildAndUndo(r *rand.Rand) {
	// A node fails only once, because all partitions may have the same owner afterwards.
	faultAt, partitionBy := pick(r, "rebuild", "rebuild", "undo", "undo", "erasure"), pick(r, "day(at)", "month(at)")
	if faultAt == "erasure" {
		a.eraseVisitor(func(c *simCluster, writer *machine, d time.Duration) {
			held := &heldCopy{table: eventsPath(viewsTopic)} // The erasure may meet a copy with its rows.
			a.heldCopy.Store(held)
			time.AfterFunc(time.Duration(r.IntN(pick(r, 1, 40)))*time.Second, func() { a.heldCopy.CompareAndSwap(held, nil) })
			a.rebuildEvents(viewsTopic)
			delete(a.rebuilding, viewsTopic) // The erasure deletes the log that would show it.
			c.cutOffFor(writer, d)
		})

		a.awaitNodes()
		a.awaitEvents()
	}

	request := func() { a.rebuildViews(partitionBy) }
	if r.IntN(4) == 0 {
		a.holdCopy(request)
		a.call("DELETE", tableRoute(eventsPath(viewsTopic), "rebuild"), nil, nil)
		a.releaseCopy()
		a.awaitEvents()
	}

	if r.IntN(2) == 0 { // The next request meets the last commit of this rebuild, which changes no row.
		a.lateCommit.Store(&lateCommit{eventsPath(viewsTopic), "REBUILD", time.Duration(r.IntN(4000)) * time.Millisecond})
		a.call("POST", tableRoute(eventsPath(viewsTopic), "rebuild"), nil, nil)
		a.await(func() error {
			if a.lateCommit.Load() != nil {
				return errors.New("the rebuild has not sent its last commit")
			}
			return nil
		})
	}

	if r.IntN(4) > 0 { // The disturbances then meet the last rounds and the switch, instead of the request.
		a.holdCopy(request)
		request = a.releaseCopy
	}

	a.disturbViews(r, faultAt == "rebuild", request)
	a.awaitRebuiltViews()
	a.awaitRebuiltViews() // This includes the events that were on their way during the switch.
	a.disturbViews(r, faultAt == "undo", a.undoViews)
	a.awaitEvents()
	a.lateCommit.Store(nil)
}
