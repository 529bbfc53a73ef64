package publisher

import (
	"io"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/iceberg/catalog"
	"sluice.io/sluice/internal/lake/iceberg/export"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestTheClustersStatusHasThatOfEveryNode(t *testing.T) {
	t.Parallel()

	of := func(name string, isComplete bool) Status {
		texts := map[string]string{name: name, "both": name}
		return Status{Complete: isComplete, Failing: []probe{{Catalog: name}}, Findings: []string{name}, Histories: texts, Unvended: texts}
	}

	p := &Peers{own: of("a", true), reported: map[string]report{"n2": {Status: of("b", false)}, "n3": {Status: of("c", true)}}}
	texts := map[string]string{"a": "a", "b": "b", "c": "c", "both": "a"}
	expect.Equal(t, p.ClusterStatus(), Status{
		Failing:   []probe{{Catalog: "a"}, {Catalog: "b"}, {Catalog: "c"}},
		Findings:  []string{"a", "b", "c"},
		Problems:  map[string]Trouble{},
		Histories: texts,
		Unvended:  texts,
	})
}

// leaseless is a leader whose lease has run out.
type leaseless struct{ Cluster }

func (leaseless) NodeID() string                 { return "n1" }
func (leaseless) HoldsLease() bool               { return false }
func (leaseless) LeaderInfo() cluster.LeaderInfo { return cluster.LeaderInfo{ID: "n1", Self: true} }

func TestGrantsFollowTheLeaderAndTheConfiguration(t *testing.T) {
	t.Parallel()

	synctest.Test(t, func(t *testing.T) {
		shared, own, removed := Destination{Lake: "a"}, Destination{Lake: "b"}, Destination{Lake: "c"}
		p := &Peers{
			cluster:   func() Cluster { return leaseless{} },
			catalogs:  Catalogs{"a": shared, "a2": shared, "b": own},
			delegates: map[Destination]string{shared: "n2", removed: "n3"},
			reported:  map[string]report{"n2": {at: time.Now()}, "n3": {at: time.Now()}},
		}

		expect.Prints(t, slices.Sorted(slices.Values(p.grantFor("n2").Catalogs)), "[a a2]")
		expect.Equal(t, p.publishesIn(own), false)
		expect.Equal(t, p.accept(&grant{Leader: "former", Catalogs: []string{"a"}}), nil)

		p.dropLostDelegates(true)
		expect.Equal(t, p.delegates, map[Destination]string{shared: "n2"})
		expect.Equal(t, len(p.reported), 1)
	})
}

func TestTheTableOfARemovedTopicStaysUntilItsChangesArePublished(t *testing.T) {
	t.Parallel()

	for _, c := range []struct {
		changedAt time.Time
		failures  int
		stays     bool
	}{
		{time.Time{}, 0, false},
		{time.Now(), 0, true},
		{time.Now(), 1, false},
	} {
		left := &table{target: Target{OfSink: true}, leftAt: time.Unix(1, 0), changedAt: c.changedAt, failures: c.failures}
		expect.Equal(t, left.nextTarget(Target{}).OfSink, c.stays, c)
	}
}

func TestTheRepairListsOnlyTheAffectedEntriesOfItsCatalog(t *testing.T) {
	t.Parallel()

	problem := func(name, lake string, err error) Problem {
		entry := catalog.Identifier{Namespace: []string{"db"}, Name: name}
		return Problem{Path: name, Err: err, Target: Target{Destination: Destination{Lake: lake}, Name: entry}}
	}
	all := []Problem{
		problem("a", "", catalog.ErrUnreadable), problem("b", "other", catalog.ErrUnreadable), problem("c", "", catalog.ErrTaken),
		problem("d", "", catalog.ErrCopy), problem("e", "", catalog.ErrUnreadable),
	}

	repair := troubleOf(all, all).Repair
	expect.Contains(t, repair, `in [("db.d", "d")]: catalog.load_table`)
	expect.Contains(t, repair, `in ["db.a", "db.e"]: catalog.drop_table`)

	all[0] = problem(strings.Repeat("a", maxListedBytes), "", catalog.ErrCopy)
	expect.Contains(t, troubleOf(all, all).Repair, "the remaining 3 entries")
	expect.Equal(t, len(statusOf(all, Catalogs{"a": {}, "a2": {}, "b": {Lake: "other"}}, nil).Failing), 2)
}

func TestEveryTableOfEveryCatalogIsReported(t *testing.T) {
	t.Parallel()

	p := &Publisher{running: map[Destination]*worker{}}
	for _, lake := range []string{"a", "b"} {
		w := &worker{tables: map[string]*table{}}
		for name, failures := range map[string]int{"1": 0, "2": 0, "3": 1} {
			limited := export.Publication{Reach: export.Reach{Limit: 1}, DataPathErr: io.EOF}
			w.tables[name] = &table{Publication: limited, target: Target{Connector: lake + name}, failures: failures}
		}

		w.report(true)
		p.running[Destination{Lake: lake}] = w
	}

	expect.Equal(t, len(p.observations().short), 6)
	expect.Prints(t, slices.Sorted(maps.Keys(describeUnvended(p.observations().unvended))), "[a1 a2 b1 b2]")
}

func TestALakeIsListedDailyOrSoonAfterADoubt(t *testing.T) {
	t.Parallel()

	synctest.Test(t, func(t *testing.T) {
		for doubted, wait := range map[bool]time.Duration{true: listAfterDoubt, false: listEvery} {
			w := &worker{names: map[string]lakeformat.CatalogName{}, listedAt: time.Now(), doubted: doubted}
			time.Sleep(wait - time.Second)
			expect.Equal(t, w.listingDue(), false, doubted)
			time.Sleep(time.Second)
			expect.Equal(t, w.listingDue(), true, doubted)
		}
	})
}

func TestAStatusIsCompleteFromTheFirstRoundThatLeavesNoDoubt(t *testing.T) {
	t.Parallel()

	w := &worker{}
	for i, step := range []struct {
		failures         int
		afterRound, want bool
	}{{0, false, false}, {1, true, false}, {2, true, true}, {1, false, true}} {
		w.outage.failures = step.failures
		w.report(step.afterRound)
		expect.Equal(t, w.status.complete, step.want, i)
	}
}
