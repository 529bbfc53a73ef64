package sinktask

import (
	"slices"
	"testing"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/delta"
	"sluice.io/sluice/internal/ownership"
	"sluice.io/sluice/worker/internal/source/round"
)

// cuts returns the times at which a node cuts the chunks of a topic whose records never stop, until end. An upload takes 70 ms.
func cuts(cfg *config.Sink, bill *account, w writers, now, end time.Time) (out []time.Time) {
	s := &schedule{
		paces: &paces{writers: map[topicKey]writers{{cfg.Name, "t"}: w}},
		cfg:   cfg,
		topic: "t",
		path:  "bronze/t",
		bill:  bill,
		table: func() *delta.Table { return nil },
		now:   func() time.Time { return now },
	}

	for first := now; ; {
		at := later(s.due(first), now)
		if at.After(end) {
			return out
		}
		out = append(out, at)
		first, now = at.Add(time.Millisecond), at.Add(70*time.Millisecond)
		s.uploaded()
	}
}

var someTime = time.Unix(1_790_000_000, 123)

// TestOneCommitInAnInterval checks that the first chunk is cut after half an interval, and that later ones wait for a whole one on object
// stores only.
func TestOneCommitInAnInterval(t *testing.T) {
	t.Parallel()
	cfg := &config.Sink{Name: "c", CommitInterval: time.Second}
	for bill, want := range map[*account]time.Duration{nil: 501 * time.Millisecond, {part: 1}: 1070 * time.Millisecond} {
		at := cuts(cfg, bill, writers{nodes: 1}, someTime, someTime.Add(time.Minute))
		if got := at[0].Sub(someTime); got != time.Second/2 {
			t.Errorf("object store: %t: the first cut is after %s", bill != nil, got)
		}
		for i := range at[1:] {
			if got := at[i+1].Sub(at[i]); got != want {
				t.Fatalf("object store: %t: %s between two cuts, want %s", bill != nil, got, want)
			}
		}
	}
}

// TestNodesTakeTurns checks that each node of a topic commits once in a period, and never close to another one, whenever they began.
func TestNodesTakeTurns(t *testing.T) {
	t.Parallel()
	cfg := &config.Sink{Name: "c", CommitInterval: time.Second}
	for nodes, period := range map[int]time.Duration{2: time.Second, 3: time.Second, 10: 3 * time.Second} {
		var all []time.Time
		for rank := range nodes {
			begin := someTime.Add(time.Duration(rank*rank) * 17 * time.Millisecond)
			at := cuts(cfg, &account{part: 1}, writers{nodes, rank}, begin, begin.Add(20*period))
			if len(at) != 20 {
				t.Errorf("node %d of %d commits %d times in 20 periods", rank, nodes, len(at))
			}
			all = append(all, at...)
		}

		slices.SortFunc(all, time.Time.Compare)
		for i := range all[1:] {
			if gap := all[i+1].Sub(all[i]); gap < slotTime {
				t.Fatalf("two of %d nodes commit within %s", nodes, gap)
			}
		}
	}
}

// family returns the assignments of a table and of one partition of its topic on each of readers.
func family(topic, merger string, readers ...string) []ownership.Assignment {
	out := []ownership.Assignment{{
		Node: merger,
		Task: ownership.Task{
			Topics: []string{topic},
			ID:     ownership.TaskID{Connector: "c", Kind: ownership.TableTask, Table: "silver/" + topic},
		},
	}}

	for i, node := range readers {
		out = append(out, ownership.Assignment{
			Node: node,
			Task: ownership.Task{
				Partitions: []int32{int32(i)},
				ID:         ownership.TaskID{Connector: "c", Kind: ownership.PartitionTask, Topic: topic, Group: int32(i)},
			},
		})
	}

	return out
}

func TestLayout(t *testing.T) {
	t.Parallel()
	all := slices.Concat(family("spread", "n4", "n3", "n2", "n3"), family("home", "n1", "n1", "n1"), family("apart", "n5", "n6"))
	for node, rank := range map[string]int{"n1": -1, "n2": 0, "n3": 1, "n4": -1, "n5": -1, "n6": -1} {
		l := placementOf(node, all)
		if got := l.writers[topicKey{"c", "spread"}]; got != (writers{2, rank}) || l.split["c"] != (node != "n1") {
			t.Errorf("%s: writers %+v, split: %t", node, got, l.split["c"])
		}
	}
}

// TestLimitHoldsForAllNodes runs a day of a family in several layouts, in which each commit to bronze causes a merge on the node of the
// table. All nodes together must stay within the limit, and none may starve, even if the others do not report their writes.
func TestLimitHoldsForAllNodes(t *testing.T) {
	t.Parallel()
	const limit = 20_000
	cfg := &config.Sink{Name: "c", CommitCostLimit: limit}
	for _, readers := range [][]string{{"n1", "n1"}, {"n2", "n2"}, {"n2", "n3"}, {"n1", "n2", "n2", "n3"}} {
		all := family("t", "n1", readers...)
		bills := map[string]*account{"n1": {}}
		next := map[string]time.Time{}
		part := map[string]float64{}
		split := map[string]bool{}
		for _, node := range readers {
			bills[node] = &account{}
			next[node] = someTime
			split[node] = placementOf(node, all).split["c"]
			part[node] += 1 / float64(len(readers))
		}

		for {
			node := slices.MinFunc(readers, func(a, b string) int { return next[a].Compare(next[b]) })
			now, a := next[node], bills[node]
			if now.Sub(someTime) > day {
				break
			}

			a.here(part[node], split[node])
			a.Observe(map[string]round.Spending{}, false, now)
			a.limited(cfg, nil)
			a.commits.Add(1)
			next[node] = later(takeTurn(a, now), now.Add(time.Second))
			a.charged.Add(2)
			bills["n1"].charged.Add(3)
		}

		writes := int64(0)
		for node, a := range bills {
			writes += a.charged.Load()
			if got, least := float64(a.commits.Load()), part[node]*limit/splitWrites; got < least {
				t.Errorf("partitions on %v: %s commits %.0f times a day, want %.0f", readers, node, got, least)
			}
		}

		if writes > limit*1.02 {
			t.Errorf("partitions on %v: %d writes a day, with a limit of %d", readers, writes, limit)
		}
	}
}
