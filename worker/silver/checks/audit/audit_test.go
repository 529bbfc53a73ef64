package audit

import (
	"context"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver/checks/upstream"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/merge/decide"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/merge/gather"
	"sluice.io/sluice/worker/silver/table/mergestate"
	"sluice.io/sluice/worker/silver/table/record"
)

func TestOnlyEnvelopesOfRelationalDatabasesAreAudited(t *testing.T) {
	t.Parallel()

	orders, envelope := &connectors.Source{Connector: "mysql", Table: "orders"}, connectors.Raw{Source: "{}"}
	for name, c := range map[string]struct {
		change connectors.Change
		want   bool
	}{
		"an envelope":     {connectors.Change{Source: orders, Raw: envelope}, true},
		"a routed row":    {connectors.Change{Source: &connectors.Source{Table: "db.t", Origin: orders}}, true},
		"a flattened row": {connectors.Change{Source: orders}, false},
		"a document":      {connectors.Change{Source: &connectors.Source{Connector: "mongodb", Table: "orders"}, Raw: envelope}, false},
	} {
		expect.Equal(t, fromDebezium(&c.change), c.want, name)
		expect.Equal(t, (&check{w: &decide.Work{}}).sourceOf(&c.change), record.TableKey(orders), name)
	}
}

// askedTopics records what an Auditor asks for.
type askedTopics struct {
	upstream.Topics
	reminders int
	missing   upstream.Missing
}

func (a *askedTopics) Remind() { a.reminders++ }

func (a *askedTopics) Explain(_ context.Context, m upstream.Missing) (upstream.Explanation, error) {
	a.missing = m
	return upstream.Unexplained, nil
}

func TestATableAsksToBeOpenedUntilItsSuspectsAreDecided(t *testing.T) {
	t.Parallel()

	var findings mergestate.Findings
	new(stateCache).store(&findings,
		auditState{Suspects: []suspect{{Symptom: unknownRow, Topic: "t", Partition: 2, Offset: 7, AfterUs: 5000}}})
	m, topics := checkWith(t, "", findings).table, &askedTopics{}
	for range 2 {
		New(m, topics, time.Now).Confirm(t.Context(), nil)
		expect.Equal(t, *topics, askedTopics{reminders: 1, missing: upstream.Missing{Topic: "t", Partition: 2, Offset: 7, SinceMs: 5}})
	}
}

func TestCarriedValuesAndDefaultsAreNotComparedWithBeforeImages(t *testing.T) {
	t.Parallel()

	merge, shape := checkWith(t, "", nil), &connectors.Shape{Names: []string{"a", "b", "c"}}
	merge.table.Columns.Source[1].Backfill = &evolve.Backfill{Always: true}
	for column, want := range []bool{false, false, true} {
		expect.Equal(t, merge.isComparable(&fold.Image{From: map[int]fold.Stamp{0: {}}}, column, shape), want, column)
	}
}

func TestASuspectNamesItsEvent(t *testing.T) {
	t.Parallel()

	merge, orders := checkWith(t, "", nil), &connectors.Source{Connector: "mysql", DB: "shop", Table: "orders"}
	merge.w.NowMs = 9
	e := &gather.Event{Hash: fold.Hash{Lo: 4}, Stamp: fold.Stamp{Epoch: 1, Pos: "5"}}
	e.Change = &connectors.Change{Source: &connectors.Source{Table: "db.t", Origin: orders}, SourceTsNs: 6000}
	e.Change.Record = &connectors.Record{Topic: "t", Partition: 2, Offset: 7}

	expect.Equal(t, merge.suspectOf(collision, e), suspect{
		Symptom:    collision,
		Source:     record.TableKey(orders),
		Collection: "shop.orders",
		Key:        e.Hash,
		At:         positionOf(e.Stamp),
		Us:         6,
		Topic:      "t",
		Partition:  2,
		Offset:     7,
		FoundMs:    9,
	})
}

func TestValuesThatAreOrWereMaskedAreNotComparedWithBeforeImages(t *testing.T) {
	t.Parallel()

	earlier := afterMerges(t, "silver.columns.mask=a", "")
	merge := checkWith(t, "silver.columns.mask=b", earlier.w.State.Findings)
	merge.trackHidden()
	for column, want := range []bool{false, false, true} {
		expect.Equal(t, merge.isComparable(&fold.Image{}, column, &connectors.Shape{Names: []string{"a", "b", "c"}}), want, column)
	}
}
