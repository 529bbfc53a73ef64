package source

import (
	"slices"
	"testing"
	"time"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/worker/task/watchdog"
)

// runObserved is like run, with a second table b, and with an observer.
func (r *rig) runObserved() {
	r.observed = watchdog.New(time.Minute)
	r.db.create("b", true, 5)
	r.run()
}

// isCompleteAsOf reports whether the source claims that the topic of a table has all transactions up to a time.
func (r *rig) isCompleteAsOf(table string, at time.Time) bool {
	coverage := r.observed.Progress().Coverage
	return coverage.Current.Before(time.Now()).After(at) && !slices.Contains(coverage.Omitted, r.options.Topic(simID(table)))
}

func (r *rig) awaitCompleteAsOf(table string, at time.Time) {
	r.t.Helper()
	r.await("the time of table "+table, func() bool { return r.isCompleteAsOf(table, at) })
}

func TestTheTimeWaitsForAMigrationThatOnlyTheCatalogShows(t *testing.T) {
	for _, afterPoll := range []time.Duration{0, usualPace.catalogue / 2, usualPace.catalogue - time.Second} {
		simulateCase(t, afterPoll.String(), func(r *rig) {
			r.runObserved()
			r.awaitCalls("Tables", 1)
			r.sleep(afterPoll)
			r.db.addDefault("a")

			r.awaitCompleteAsOf("a", time.Now())
			r.expect("the rows in the topic", consume(r.events("a"), true), locked(r.world, r.db.tables["a"].rows))
		})
	}
}

func TestACopyHoldsBackOnlyTheTimeOfItsTable(t *testing.T) {
	for name, block := range map[string]func(*rig) (release func()){
		"its cut fails": func(r *rig) func() {
			r.refuse("Cut", &capture.BusyError{Text: "a transaction is open"})
			r.db.addDefault("a")
			return func() { r.allow("Cut") }
		},
		"the cut for its inspection fails": func(r *rig) func() {
			r.refuse("Cut", &capture.BusyError{Text: "a transaction is open"})
			r.db.alter("a", func(t *simTable) { t.comments++ })
			return func() { r.allow("Cut") }
		},
		"it has no key": func(r *rig) func() {
			release := r.blockAt("Read", 1)
			r.db.setKey("a")
			return release
		},
	} {
		simulateCase(t, name, func(r *rig) {
			r.options.Follow = true
			r.runObserved()
			release := block(r)
			migrated := time.Now()
			r.sleep(time.Minute)
			r.expect("whether a is complete", r.isCompleteAsOf("a", migrated), false)
			r.expect("whether b keeps up", r.isCompleteAsOf("b", time.Now().Add(-2*usualPace.catalogue)), true)

			release()
			r.awaitCompleteAsOf("a", migrated)
		})
	}
}

func TestTheTimeAllowsForTheDelayOfTheLog(t *testing.T) {
	for name, delay := range map[string]capture.Delay{
		"a replica that lags":        {Lag: time.Hour},
		"a replica that has stopped": {IsUnknown: true},
		"a commit that is not there": {Commit: 1000},
	} {
		simulateCase(t, name, func(r *rig) {
			r.runObserved()
			r.do(func() { r.db.delay = delay })
			delayed := time.Now()
			r.sleep(5 * time.Minute)
			r.expect("whether the time has advanced", r.isCompleteAsOf("a", delayed), false)
			r.expect("whether the replica is blamed", r.observed.Progress().Coverage.ReplicaStopped, delay.IsUnknown)

			r.do(func() { r.db.delay = capture.Delay{} })
			for range delay.Commit {
				r.db.commit(func() {})
			}
			r.awaitCompleteAsOf("a", time.Now())
			r.expect("whether the replica is still blamed", r.observed.Progress().Coverage.ReplicaStopped, false)
		})
	}
}
