package sql

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lake/consistent"
	"sluice.io/sluice/internal/lake/consistent/statetest"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/optimize"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/delta/vacuum"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lake/objstore/storetest"
)

var errStates = errors.New("the store is down")

// statesScene is a lake with a sink that has the tables silver/a and silver/b. Each of them has one row.
type statesScene struct {
	*statetest.Sink
	t       *testing.T
	lake    *storetest.Bucket
	a, b    *delta.Table
	catalog Catalog
	states  *States
}

const countBoth = "SELECT (SELECT count(id) FROM silver.a) AS a, (SELECT count(id) FROM silver.b) AS b"

func newStatesScene(t *testing.T) *statesScene {
	s := &statesScene{t: t, lake: storetest.Wrap(mem.New("lake"))}
	s.Sink = statetest.New(t, s.lake, "shop")
	s.a = makeTable(t, s.lake, "silver/a", "id long", "1")
	s.b = makeTable(t, s.lake, "silver/b", "id long", "1")
	s.catalog = NewTables(func(context.Context) (objstore.Bucket, error) { return s.lake, nil })
	s.states = NewStates(s.Stores)
	return s
}

func (s *statesScene) publishBoth() { s.Publish(s.Capture("silver/a", "silver/b")) }

// expect checks the only row of a query, and the number of its state or "none".
func (s *statesScene) expect(text, row, state string) Choice {
	s.t.Helper()
	o := Options{States: s.states}
	got, err := answer(s.catalog, text, o)
	if err != nil {
		s.t.Fatal(err)
	}

	q, err := Prepare(s.t.Context(), text, s.catalog, o)
	if err != nil {
		s.t.Fatal(err)
	}
	if number, _, _ := strings.Cut(q.Choice().Label(), " "); strings.Join(got, ";") != row || number != state {
		s.t.Fatalf("%s\ngot %q at state %s, want %q at state %s", text, got, number, row, state)
	}
	return q.Choice()
}

func (s *statesScene) must(_ any, err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *statesScene) setProperty(t *delta.Table, key, value string) {
	m := t.Cached().Metadata.Clone()
	m.Configuration = map[string]string{key: value}
	c := t.NewCommit(t.Cached())
	c.SetMetadata(m)
	s.must(nil, c.Do(s.t.Context()).Err)
}

func later() time.Time { return time.Now().AddDate(1, 0, 0) }

// vacuum compacts silver/a, and deletes the files of its earlier versions. Their log stays.
func (s *statesScene) vacuum() {
	s.must(optimize.Run(s.t.Context(), s.a, optimize.Options{}))
	plan, err := vacuum.Make(s.t.Context(), s.a.Cached(), vacuum.Options{Now: later})
	s.must(plan, err)
	s.must(vacuum.Execute(s.t.Context(), s.a, plan, vacuum.Options{Now: later}))
}

func TestQueriesReadTheNewestStateWithTheirTables(t *testing.T) {
	t.Parallel()
	s := newStatesScene(t)
	makeTable(t, s.lake, "gold/g", "id long", "1")
	s.expect(countBoth, "1 1", "none")
	s.publishBoth()
	addRows(t, s.a, "2")
	if c := s.expect(countBoth, "1 1", "1"); c.Warning(time.Now()) != "" || c.BehindSince.IsZero() {
		t.Errorf("during a round: %+v", c)
	}

	s.expect("SELECT count(*) FROM silver.a x, silver.a y, silver.a AS OF 2 z", "2", "1")
	s.expect("SELECT count(*) FROM silver.a AS OF 2", "2", "none")
	s.expect("SELECT count(*) FROM silver.a, gold.g", "1", "none")
	addRows(t, s.b, "2")
	s.publishBoth()
	s.expect(countBoth, "2 2", "2")

	addRows(t, s.a, "3")
	s.Publish(s.Capture("silver/a"), "silver/b", "silver/c")
	s.expect("SELECT count(*) FROM silver.a", "3", "3")
	held := s.expect(countBoth, "2 2", "2")
	warning := held.Warning(held.State.Time.Add(90 * time.Second))
	if !strings.Contains(warning, "1m30s ago") || !strings.Contains(warning, "silver/b is missing from newer states: "+statetest.Reason) {
		t.Errorf("warning: %s", warning)
	}

	addRows(t, s.a, "4")
	makeTable(t, s.lake, "silver/c", "id long", "1")
	s.expect("SELECT count(*) FROM silver.a, silver.c", "4", "none")

	s.lake.Fail(storetest.Stat, "_sluice/", errStates)
	if _, err := answer(s.catalog, countBoth, Options{States: s.states}); !errors.Is(err, errStates) || AtFault(err) {
		t.Errorf("with a store that fails: %v", err)
	}
}

func TestTablesOfEachSinkAreChosenTogether(t *testing.T) {
	t.Parallel()
	s := newStatesScene(t)
	other := statetest.New(t, s.lake, "other")
	stores := []consistent.Store{s.Store, other.Store}
	s.states = NewStates(func(context.Context) ([]consistent.Store, error) { return stores, nil })
	s.Publish(s.Capture("silver/a"))
	other.Publish(other.Capture("silver/b"))
	addRows(t, s.a, "2")
	addRows(t, s.b, "2")
	s.expect(countBoth, "1 1", "none")
	stores = stores[:1]
	s.expect(countBoth, "1 2", "none")
}

func TestRoundsDoNotReplayTheLog(t *testing.T) {
	t.Parallel()
	s := newStatesScene(t)
	s.publishBoth()
	s.expect(countBoth, "1 1", "1")

	for _, want := range []string{"2", "3", "4"} {
		addRows(t, s.a, "7")
		s.publishBoth()
		addRows(t, s.a, "-")
		s.lake.TakeRequests()
		s.expect(countBoth, want+" 1", want)
		if n := s.lake.Count(storetest.List); n > 0 {
			t.Errorf("state %s has cost %d listings", want, n)
		}
	}

	for table, kept := range s.states.versions.tables {
		if len(kept) != 1 {
			t.Errorf("%d versions of %s are kept", len(kept), table.Path())
		}
	}
}

// A query whose version is gone reads the next state if that comes soon, and otherwise the newest versions.
func TestVersionOfAStateIsGone(t *testing.T) {
	t.Parallel()
	for name, lose := range map[string]func(*statesScene){
		"erased":   func(s *statesScene) { s.setProperty(s.a, delta.PropHistoryDropped, "now") },
		"vacuumed": (*statesScene).vacuum,
		"expired": func(s *statesScene) {
			s.must(s.a.Checkpoint(s.t.Context(), s.a.Cached(), delta.CheckpointOptions{}))
			plan, err := s.a.PlanCleanup(s.t.Context(), s.a.Cached(), later())
			s.must(plan, err)
			s.must(s.a.Cleanup(s.t.Context(), plan))
			s.states = NewStates(s.Stores) // A kept snapshot can still be read.
		},
		"recreated": func(s *statesScene) {
			for info, err := range s.lake.List(s.t.Context(), "silver/a/", "") {
				s.must(info, errors.Join(err, s.lake.Delete(s.t.Context(), info.Key)))
			}
			s.a = makeTable(s.t, s.lake, "silver/a", "id long", "1", "2")
		},
	} {
		for _, follows := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				t.Log(name, follows)
				s := newStatesScene(t)
				s.publishBoth()
				addRows(t, s.a, "2")
				s.expect(countBoth, "1 1", "1")
				time.Sleep(time.Hour)
				lose(s)
				next := s.Capture("silver/a", "silver/b")
				addRows(t, s.b, "2")

				if follows {
					time.AfterFunc(nextStateWait/2, func() { s.Publish(next) })
					s.expect(countBoth, "2 1", "2")
					return
				}

				began := time.Now()
				s.expect(countBoth, "2 2", "none")
				if s.expect(countBoth, "2 2", "none").Warning(time.Now()) == "" {
					t.Error("there is no warning")
				}
				if time.Since(began) >= 2*nextStateWait {
					t.Error("more than one query has waited for the same state")
				}
			})
		}
	}
}

// On object storage the files of a version are not checked for each query, so one query may fail. The next one must not.
func TestVersionThatAScanFoundExpiredIsNotChosenAgain(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newStatesScene(t)
		s.lake.WithURL("s3://lake")
		s.publishBoth()
		addRows(t, s.a, "2")
		time.Sleep(time.Hour)
		s.expect(countBoth, "1 1", "1")
		s.vacuum()
		if _, err := answer(s.catalog, countBoth, Options{States: s.states}); !errors.Is(err, delta.ErrVersionNotFound) {
			t.Errorf("the files were checked again at once: %v", err)
		}
		s.expect(countBoth, "2 1", "none")
	})
}

// The key index knows only the newest version, so the lookup of a key that has changed takes the next state.
func TestLookupOfAChangedKeyWaitsForTheNextState(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newStatesScene(t)
		s.states.smallTable = 0
		s.setProperty(s.a, propKeys, `["id"]`)
		s.publishBoth()
		before := s.a.Cached()
		addRows(t, s.a, "2")
		place := rows.Place{Version: s.a.Cached().Version}
		for f := range s.a.Cached().Files() {
			if _, old := before.File(f.Path); !old {
				place.File = f.Path
			}
		}

		find := func(context.Context, *delta.Snapshot, []connectors.Value) (rows.Place, error) { return place, nil }
		const text = "SELECT id FROM silver.a WHERE id = 2"
		next := s.Capture("silver/a", "silver/b")
		time.AfterFunc(nextStateWait/2, func() { s.Publish(next) })
		q, err := Prepare(t.Context(), text, s.catalog, Options{States: s.states, Find: find})
		if err != nil || q.found == nil || q.Choice().State.Number != 2 {
			t.Fatalf("the row was not found in the next state: %v", err)
		}

		// If no state follows, the query scans the version of its state, in which the row still exists.
		addRows(t, s.a, "3")
		place = rows.Place{Version: s.a.Cached().Version}
		if got, err := answer(s.catalog, text, Options{States: s.states, Find: find}); err != nil || len(got) != 1 {
			t.Errorf("without a next state: %q, %v", got, err)
		}
	})
}

func TestWarningExplainsAStateThatIsNewerThanItsTables(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newStatesScene(t)
		state := s.Capture("silver/a", "silver/b")
		state.Tables["silver/b"] = consistent.Table{ID: state.Tables["silver/b"].ID, Version: 9}
		s.Publish(state)
		warning := s.expect(countBoth, "1 1", "none").Warning(time.Now())
		if !strings.Contains(warning, "silver/b") || !strings.Contains(warning, "restored") || strings.Contains(warning, "erased") {
			t.Errorf("warning: %s", warning)
		}
	})
}
