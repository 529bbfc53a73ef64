package sinktask

import (
	"slices"
	"testing"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/sys/delay"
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
		at := delay.Later(s.due(first).Until, now)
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
	for bill, want := range map[*account]time.Duration{nil: 501 * time.Millisecond, {}: 1070 * time.Millisecond} {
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
			at := cuts(cfg, &account{}, writers{nodes, rank}, begin, begin.Add(20*period))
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
func family(topic, merger string, readers ...string) []cluster.Assignment {
	out := []cluster.Assignment{{
		Node: merger,
		Task: cluster.Task{
			Topics: []string{topic},
			ID:     cluster.TaskID{Connector: "c", Kind: cluster.TableTask, Table: "silver/" + topic},
		},
	}}

	for i, node := range readers {
		out = append(out, cluster.Assignment{
			Node: node,
			Task: cluster.Task{
				Partitions: []int32{int32(i)},
				ID:         cluster.TaskID{Connector: "c", Kind: cluster.PartitionTask, Topic: topic, Group: int32(i)},
			},
		})
	}

	return out
}

func TestLayout(t *testing.T) {
	t.Parallel()
	all := slices.Concat(family("spread", "n4", "n3", "n2", "n3"), family("home", "n1", "n1", "n1"), family("apart", "n5", "n6"))
	for node, rank := range map[string]int{"n1": -1, "n2": 0, "n3": 1, "n4": -1, "n5": -1, "n6": -1} {
		if got := writersByTopic(node, all)[topicKey{"c", "spread"}]; got != (writers{2, rank}) {
			t.Errorf("%s: writers %+v", node, got)
		}
	}
}
