package barriercoordinator

import (
	"maps"
	"math"
	"slices"

	"sluice.io/sluice/internal/lake/consistent"
	"sluice.io/sluice/worker/barrier"
)

// tally keeps track of the tables of a sink from round to round. It has no clock and makes no requests.
type tally struct {
	// tableOf returns the path of the silver table that a topic feeds, or "" if there is none.
	tableOf func(topic string) string

	mark   barrier.Mark
	limits barrier.Ends
	tables map[string]*table
	ahead  []string // the topics that had records beyond the limits
	// empty has the ranges without records that the nodes have last reported. The table of a partition may be on another node.
	empty barrier.Ends
	// doubt reports whether somebody else has written to a topic: it had records beyond one mark, and the next mark has not included them.
	doubt bool
}

// table is a silver table in the current round.
type table struct {
	ends    barrier.Ends // of its topics
	leftOut barrier.Omission
	changed bool // it has new records in this round

	// answer is the last one for these ends, or nil if no node has given one.
	answer *barrier.Answer
	asked  bool
	// missed has the limits that the table did not reach in time. No round waits for it until it has reached them.
	missed barrier.Ends
}

// begin starts the round of a mark, and returns the number of tables that have new records.
func (y *tally) begin(m barrier.Mark) (changed int) {
	y.doubt = slices.ContainsFunc(y.ahead, func(topic string) bool { return maps.Equal(m.Ends[topic], y.mark.Ends[topic]) })
	y.ahead = nil
	sameSession := m.Session == y.mark.Session
	if !sameSession {
		y.empty = nil
	}

	old := y.tables
	y.mark = m
	y.tables = y.tablesOf(m)

	y.limits = barrier.Ends{}
	for path, t := range y.tables {
		if t.leftOut.Reason != "" {
			continue
		}
		maps.Copy(y.limits, t.ends)
		before := old[path]
		if before == nil || before.leftOut.Reason != "" || !sameSession {
			changed++
			continue
		}

		t.missed = before.missed
		t.changed = !t.ends.Equal(before.ends)
		if t.changed {
			changed++
		} else if before.arrived() { // an idle table keeps its version, even if its task is down
			t.answer = before.answer
		}
	}

	return changed
}

// tablesOf returns the tables that the topics of a mark feed.
func (y *tally) tablesOf(m barrier.Mark) map[string]*table {
	tables := map[string]*table{}
	fedBy := func(topic string) *table {
		path := y.tableOf(topic)
		if tables[path] == nil {
			tables[path] = &table{ends: barrier.Ends{}}
		}
		return tables[path]
	}

	for topic, ends := range m.Ends {
		fedBy(topic).ends[topic] = ends
	}
	for _, topic := range slices.Sorted(maps.Keys(m.LeftOut)) {
		fedBy(topic).leftOut = m.LeftOut[topic]
	}
	delete(tables, "")
	return tables
}

// vectorWrites returns what keeping the deletion vectors of this round costs, as a number of writes.
func (y *tally) vectorWrites() int {
	writes := 0.0
	for _, t := range y.tables {
		if t.changed && t.answer != nil {
			writes += t.answer.VectorWrites
		}
	}
	return int(math.Round(writes))
}

func (t *table) arrived() bool { return t.answer != nil && t.answer.Progress == barrier.Arrived }

// awaited returns the paths of the tables that the round waits for. It does not wait for one that no node merges.
func (y *tally) awaited() (paths []string) {
	for path, t := range y.tables {
		behind := (t.answer == nil && !t.asked) || (t.answer != nil && t.answer.Progress == barrier.Behind)
		if y.mark.Whole && behind && t.leftOut.Reason == "" && t.missed == nil {
			paths = append(paths, path)
		}
	}
	return paths
}

// add takes the reports of all nodes that have answered a request with the current limits.
func (y *tally) add(reports []barrier.Report) {
	y.ahead = nil
	y.empty = barrier.Ends{}
	for _, t := range y.tables {
		t.asked = true
		if !t.arrived() {
			t.answer = nil
		}
	}

	for _, r := range reports {
		y.ahead = append(y.ahead, r.Ahead...)
		for topic, partitions := range r.Empty {
			for partition, offsets := range partitions {
				y.empty.Set(topic, partition, offsets)
			}
		}

		for path, a := range r.Tables {
			if t := y.tables[path]; t != nil && t.leftOut.Reason == "" {
				t.add(a)
			}
		}
	}
}

func (t *table) add(a barrier.Answer) {
	if a.Progress == barrier.Arrived || (a.Merged != nil && t.missed != nil && a.Merged.Compare(t.missed) != barrier.Behind) {
		t.missed = nil
	}
	if a.Progress == barrier.Arrived || !t.arrived() { // a version that has had the offsets keeps them
		t.answer = &a
	}
}

// endWait gives up on the tables that are still awaited.
func (y *tally) endWait() {
	for _, path := range y.awaited() {
		y.tables[path].missed = y.tables[path].ends
	}
}

// state returns the versions of the tables that have arrived, and why each other table is missing. The mark must be whole.
func (y *tally) state() (consistent.State, map[string]barrier.Omission) {
	s := consistent.State{Position: y.mark.Position, Time: y.mark.Time, Tables: map[string]consistent.Table{}}
	missing := map[string]barrier.Omission{}
	for path, t := range y.tables {
		if why := t.omission(); why.Reason != "" {
			missing[path] = why
		} else {
			s.Tables[path] = t.answer.Table
		}
	}

	return s, missing
}

// complete reports whether the mark is whole, and no table is still on its way into the state.
func (y *tally) complete() bool {
	for _, t := range y.tables {
		if why := t.omission(); why.Reason != "" && !why.Lasting {
			return false
		}
	}
	return y.mark.Whole && len(y.ahead) == 0
}

// reasonLate is the reason of a table that should be in the state, and has nothing but more records to merge.
const reasonLate = "it has not merged all changes yet"

func (t *table) omission() barrier.Omission {
	switch {
	case t.leftOut.Reason != "":
		return t.leftOut
	case t.answer == nil:
		return barrier.Omission{Reason: barrier.NotRunning}
	case t.answer.Progress == barrier.Behind:
		return barrier.Omission{Reason: reasonLate}
	case t.answer.Progress == barrier.Beyond:
		return barrier.Omission{Reason: "it has already merged later changes"}
	case t.answer.Progress != barrier.Arrived:
		return barrier.Omission{Reason: "it is being rebuilt, or its rows are not final yet"}
	case t.answer.Table.ID == "":
		return barrier.Omission{Reason: "it has no rows yet", Lasting: true}
	}

	return barrier.Omission{}
}
