package erase

import (
	"context"
	"strings"
	"testing"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/consistent/statetest"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/sql"
	"sluice.io/sluice/worker/gold"
)

// A gold table that stays at an old state of another sink does not hold up an erasure, and loses the erased row.
func TestErasureDoesNotWaitForTheStatesOfOtherTables(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		columns := schema.Schema{Fields: []schema.Field{{Name: "id", Type: schema.Of(schema.Long), Nullable: true}}}
		other, err := delta.Create(t.Context(), w.lake, "silver/other", delta.CreateOptions{Schema: columns})
		if err != nil {
			t.Fatal(err)
		}

		sink := statetest.New(t, w.lake, "other")
		sink.Publish(sink.Capture("silver/other"))
		later := other.NewCommit(other.Cached())
		later.Progress("other", -1, 1)
		if out := later.Do(t.Context()); out.Err != nil {
			t.Fatal(out.Err)
		}

		w.sink("a")
		w.addTask(cluster.TaskID{Connector: "names", Kind: cluster.TableTask, Table: "gold/names"}, func(context.Context) (run, error) {
			k, err := gold.New(gold.Options{
				Connector: "names",
				Lake:      w.lake,
				Path:      "gold/names",
				States:    sql.NewStates(sink.Stores),
				Query:     "SELECT name, (SELECT count(*) FROM silver.other) AS others FROM silver.db",
			})
			return goldRun{k}, err
		})

		w.send(w.insert(7, secret), w.insert(1, "Ann"))
		w.await(w.request("silver/db", "id=7"), Done)
		w.wantNoSecret()
	})
}

// pausedShop has the tables silver/db and silver/other, whose sink writes no more states, and a gold table that reads both.
type pausedShop struct {
	*world
	*statetest.Sink
	other  *delta.Table
	states *sql.States
}

func newPausedShop(w *world) *pausedShop {
	columns := schema.Schema{Fields: []schema.Field{{Name: "id", Type: schema.Of(schema.Long), Nullable: true}}}
	other, err := delta.Create(w.t.Context(), w.lake, "silver/other", delta.CreateOptions{Schema: columns})
	w.must(err)
	s := &pausedShop{world: w, Sink: statetest.New(w.t, w.lake, "a"), other: other}
	s.states = sql.NewStates(s.Stores)
	w.sink("a")
	w.send(w.insert(7, secret), w.insert(8, secret), w.insert(1, "Ann"))
	return s
}

func (s *pausedShop) advanceOther() {
	c := s.other.NewCommit(s.other.Cached())
	c.Progress("other", -1, 1)
	s.must(c.Do(s.t.Context()).Err)
}

func (s *pausedShop) addGold() {
	s.addTask(cluster.TaskID{Connector: "names", Kind: cluster.TableTask, Table: "gold/names"}, func(context.Context) (run, error) {
		k, err := gold.New(gold.Options{
			Connector: "names",
			Lake:      s.lake,
			Path:      "gold/names",
			States:    sql.NewStates(s.Stores),
			Query:     "SELECT name, (SELECT count(*) FROM silver.other) AS others FROM silver.db",
		})
		return goldRun{k}, err
	})
	s.settle()
}

func (s *pausedShop) choose() sql.Choice {
	c, err := s.states.Choose(s.t.Context(), []*delta.Snapshot{s.snapshot("silver/db"), s.snapshot("silver/other")})
	s.must(err)
	return c
}

func TestStateStaysReadableAfterErasures(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		s := newPausedShop(w)
		s.Publish(s.Capture("silver/db", "silver/other"))
		s.advanceOther()
		s.addGold()

		for i, key := range []string{"id=7", "id=8"} {
			w.erase("silver/db", key)
			c := s.choose()
			if c.State == nil || c.Tables[1].Version != 0 || len(w.scan(c.Tables[0])) != 2-i {
				t.Fatalf("after the erasure of %s: %+v", key, c)
			}
		}

		w.wantNoSecret()
		if version := gold.Sources(w.snapshot("gold/names"))["silver/other"]; version != 0 {
			t.Errorf("the gold table has left the state, and reflects version %d", version)
		}
	})
}

func TestStateIsLostIfTheErasedTableHasLaterChanges(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		s := newPausedShop(w)
		s.Publish(s.Capture("silver/db", "silver/other"))
		w.send(w.insert(2, "Bob"))
		w.erase("silver/db", "id=7")
		if c := s.choose(); c.State != nil || !strings.Contains(c.Lost, "silver/db") {
			t.Errorf("the choice is %+v", c)
		}
	})
}

func TestErasureReachesAGoldTableThatIsAheadOfItsState(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		s := newPausedShop(w)
		state := s.Capture("silver/db", "silver/other")
		s.advanceOther()
		s.addGold()
		s.Publish(state)
		w.erase("silver/db", "id=7", "id=8")
		w.wantNoSecret()
	})
}
