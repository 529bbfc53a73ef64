package simulation

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/worker/sink/rebuild/restorepoint"
)

// excursion is a change of the properties of a topic with several tables, and the way back. All rows must then be as they were sent.
type excursion struct {
	// arrival is how the change is made: by "rebuild", "put" or "file".
	arrival string
	// rebuild is "finished", "cancelled" or "none".
	rebuild string
	// faultAt is the step in which a node fails: "change", "rebuild", "switch" (between those of two tables), "return" or "none".
	faultAt string
	// revertsFirst means that the operator takes back the properties before the undo.
	revertsFirst bool
	// addsTable means that a table is created after the change.
	addsTable bool
}

func randomExcursion(r *rand.Rand) excursion {
	e := excursion{
		arrival:   pick(r, "rebuild", "put", "file"),
		rebuild:   pick(r, "finished", "finished", "cancelled"),
		faultAt:   pick(r, "change", "rebuild", "switch", "return", "return", "none"),
		addsTable: r.IntN(2) == 0,
	}
	if e.arrival != "rebuild" && r.IntN(4) == 0 {
		e.rebuild = "none"
	}

	e.revertsFirst = e.arrival == "file" || (e.rebuild != "cancelled" && r.IntN(3) == 0)
	return e
}

func runExcursion(t *testing.T, port int, seed uint64) {
	r := rand.New(rand.NewPCG(seed, 7))
	e := randomExcursion(r)
	options := clusterSetup{
		kinds:             []kind{masked},
		unchecked:         true,
		uploadTime:        pick(r, 0, 300*time.Millisecond),
		founders:          3,
		latency:           pick(r, 0, 2*time.Millisecond, 20*time.Millisecond),
		withoutConnectors: true,
		withFiles:         e.arrival == "file",
	}

	s := &siblings{}
	for _, i := range r.Perm(len(rowChanges))[:1+r.IntN(2)] {
		s.changes = append(s.changes, rowChanges[i])
	}

	inCluster(t, port, seed, options, func(c *simCluster) {
		c.note("%+v", e)
		s.run(c, r, func() {
			s.leave(e)
			if !e.addsTable && seed%2 == 1 { // A table is then created around the request to go back.
				s.lateFrom.Store(s.sent.Load() + laterActions)
				s.wait(time.Duration(r.IntN(8000)) * time.Millisecond)
			}

			s.disturb(e.faultAt == "return", func() { s.goBack(e) })
		})
	})
}

// runDroppedTable cancels a rebuild whose change has dropped all events of a new table, so that there is no table to show their loss.
func runDroppedTable(t *testing.T, port int, seed uint64, change rowChange) {
	s := &siblings{changes: []rowChange{change}, mayBeLate: change.drops}

	s.duringRebuild(t, port, seed, func() {
		id := s.sent.Load() + laterActions
		s.lateFrom.Store(id)
		for s.tableOf(id) != lateSibling {
			id++
		}

		s.await(func() error { return s.checkSibling(firstSiblings[0], id+10*laterActions, nil) })
		s.goBack(excursion{rebuild: "cancelled"})
	})
}

// runOvertakenCancellation marks a table as changed, as a writer does, after the cancellation has found that none needs an undo.
func runOvertakenCancellation(t *testing.T, port int, seed uint64) {
	s := &siblings{changes: rowChanges[:1]}
	mark := func(ctx context.Context, offsets string) {
		log, err := delta.Open(ctx, s.lake, offsets)
		if err == nil {
			err = (&restorepoint.Status{Log: log}).Edit(ctx, func(r *restorepoint.Record) error {
				r.MarkChanged(siblingPath(firstSiblings[0]))
				return nil
			})
		}

		if err != nil {
			s.fail("the table cannot be marked: %v", err)
		}
	}

	s.duringRebuild(t, port, seed, func() {
		s.rival.Store(&rival{text: `\"late\":`, commit: mark})

		var answer apitypes.RebuildAnswer
		s.call("DELETE", s.anyRebuildRoute(), nil, &answer)
		s.releaseCopy()
		if s.rival.Load() != nil || !answer.Undoes {
			s.fatal("no undo follows the cancellation: %s", answer.Message)
		}
	})
}

// duringRebuild calls cancel in a cluster without faults, while the rebuild with the changes has replaced no table.
func (s *siblings) duringRebuild(t *testing.T, port int, seed uint64, cancel func()) {
	options := clusterSetup{kinds: []kind{masked}, unchecked: true, founders: 3, withoutConnectors: true}

	inCluster(t, port, seed, options, func(c *simCluster) {
		s.run(c, rand.New(rand.NewPCG(seed, 7)), func() {
			request := apitypes.RebuildRequest{Settings: propertiesOf(s.changes), DropRows: true}
			s.holdCopyOf(siblingPath(""), func() { s.call("POST", s.anyRebuildRoute(), request, nil) })
			cancel()
		})
	})
}

// run sends events while some steps change the properties and take that back. The tables must then have all events.
func (s *siblings) run(c *simCluster, r *rand.Rand, steps func()) {
	s.application = &application{simCluster: c, producer: c.newProducer(), choices: r}
	defer s.producer.Close()

	c.stopWriting()
	c.must(c.broker.CreateTopic(actionsTopic, actionsPartitions, nil))
	c.awaitVoters()

	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	c.running.Go(func() { s.sendActions(ctx) })

	s.configure()
	s.awaitRows()
	steps()

	s.awaitRows()
	s.awaitRows() // This includes the events that were on their way during the undo.
	s.await(func() error { return s.isHealthy(actionsTopic) })
}

// leave makes the changes. A rebuild that is to be cancelled is held afterwards, perhaps after it has switched some of the tables.
func (s *siblings) leave(e excursion) {
	request := apitypes.RebuildRequest{DropRows: propertiesOf(s.changes)["silver.retention.ms"] != ""}
	if e.arrival == "rebuild" {
		request.Settings = map[string]string{}
		for _, change := range s.changes {
			request.Settings[config.OverrideKey(actionsTopic, change.property)] = change.value
		}
	} else {
		for i := range s.changes { // A later change must keep the restore point of the first.
			s.disturb(e.faultAt == "change" && i == 0, func() { s.configure(s.changes[:i+1]...) })
		}
	}

	if e.addsTable {
		s.lateFrom.Store(s.sent.Load() + laterActions)
	}
	s.wait(time.Duration(s.choices.IntN(12_000)) * time.Millisecond)

	start := func() {
		s.note("REBUILD %v", request.Settings)
		s.call("POST", s.anyRebuildRoute(), request, nil)
	}

	switch {
	case e.rebuild == "none":
	case e.rebuild == "cancelled":
		s.holdCopyOf(siblingPath(pick(s.choices, firstSiblings...)), start)
		s.disturb(e.faultAt == "rebuild" || e.faultAt == "switch", func() {})
	case e.faultAt == "switch":
		s.holdCopyOf(siblingPath(pick(s.choices, firstSiblings[1:]...)), start)
		s.kill(s.tablesOwner(), 2*time.Second)
		s.releaseCopy()
		s.awaitNodes()
		s.awaitRebuilt()
	default:
		s.disturb(e.faultAt == "rebuild", start)
		s.awaitRebuilt()
	}
}

// awaitRebuilt waits until every table is replaced, and has the changes in all its rows.
func (s *siblings) awaitRebuilt() {
	for _, name := range firstSiblings {
		s.await(func() error {
			table, err := s.readNewest(siblingPath(name))
			if err == nil && apitypes.RebuildReceiptIn(table.Metadata.Configuration) == nil {
				return fmt.Errorf("%s has not been rebuilt", siblingPath(name))
			}
			return err
		})
	}

	s.awaitRows(s.changes...)
}

// goBack cancels or undoes what leave has done.
func (s *siblings) goBack(e excursion) {
	if e.rebuild == "cancelled" {
		s.note("CANCEL")
		s.callOnce("DELETE", s.anyRebuildRoute()+"?reveal=true", nil)
		s.releaseCopy()
		if e.arrival != "file" { // Only a file needs the operator to revert it.
			return
		}
	}

	if e.revertsFirst {
		s.configure()
		s.wait(time.Duration(s.choices.IntN(8000)) * time.Millisecond)
	}
	s.note("UNDO")
	s.callOnce("POST", s.anyRebuildRoute(), apitypes.RebuildRequest{Undo: true})
}

// callOnce repeats a request until it succeeds, or until it turns out that an attempt whose answer was lost has succeeded.
func (s *siblings) callOnce(method, route string, body any) {
	s.await(func() error {
		var answer apitypes.RebuildAnswer
		err := s.try(method, route, body, &answer)
		s.note("  %s %s (%v)", answer.Message, answer.Warning, err)
		if err != nil && strings.Contains(err.Error(), "already undone") {
			return nil
		}
		return err
	})
}

// anyRebuildRoute names one of the tables, since it must not matter which.
func (s *siblings) anyRebuildRoute() string {
	return tableRoute(siblingPath(pick(s.choices, firstSiblings...)), "rebuild")
}

// disturb is like disturbViews for these tables.
func (s *siblings) disturb(withFault bool, request func()) {
	s.awaitVoters()
	var victim *machine
	if withFault {
		victim = pick(s.choices, s.tablesOwner(), pick(s.choices, s.enabled()...))
	}
	s.disturbTable(s.choices, siblingPath(pick(s.choices, firstSiblings...)), victim, request)
}

// tablesOwner returns the machine that rebuilds the tables.
func (s *siblings) tablesOwner() (m *machine) {
	s.await(func() error {
		tasks, err := s.assignments(actionsTopic)
		i := slices.IndexFunc(tasks, func(t assignment) bool { return t.Table != "" && t.Node != "" })
		if i < 0 {
			return errors.Join(errors.New("the table task has no owner"), err)
		}
		m = s.machine(tasks[i].Node)
		return nil
	})
	return m
}
