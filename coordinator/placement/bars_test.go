package placement

import (
	"testing"

	"sluice.io/sluice/internal/cluster"
)

func TestBarsMoveOnlyTheTasksThatHaveThem(t *testing.T) {
	// The owners are those of two partitions and their table, for three topics. The bars are for the first topic.
	type bars map[string]Bar // by partition and node
	for name, x := range map[string]struct {
		bars bars
		want string
	}{
		"blocked for a moment":             {bars{"0a": Blocked}, "aaabbbccc"},
		"evicted":                          {bars{"0a": Evicted, "0b": Blocked}, "caabbbccc"},
		"a node that recovers comes last":  {bars{"0a": Evicted, "0b": Recovering}, "caabbbccc"},
		"but is better than none":          {bars{"0a": Evicted, "0b": Recovering, "0c": Blocked}, "baabbbccc"},
		"no node can run it":               {bars{"0a": Evicted, "0b": Blocked, "0c": Blocked}, "aaabbbccc"},
		"no node can run the whole family": {bars{"0a": Evicted, "1a": Evicted, "0b": Blocked, "1c": Blocked}, "cbabbbccc"},
	} {
		c := newCluster(cluster.Needs{Together: true}, "t", "u", "v")
		c.in.Bars = map[Seat]Bar{}
		for at, bar := range x.bars {
			c.in.Bars[Seat{c.in.Tasks[at[0]-'0'].ID, at[1:]}] = bar
		}
		if got := c.plan(); got != x.want { // without waiting for a key index
			t.Errorf("%s: the owners are %s, want %s", name, got, x.want)
		}

		settled := c.settle()
		for i, task := range c.in.Tasks {
			if node := settled[i : i+1]; node != x.want[i:i+1] && c.in.Bars[Seat{task.ID, node}] != 0 {
				t.Errorf("%s: balancing moves %s to %s despite its bar", name, task.ID, node)
			}
		}

		if again := c.settle(); again != settled {
			t.Errorf("%s: the owners change from %s to %s", name, settled, again)
		}
	}
}

func TestFamilyOfADeadNodeAvoidsABarredNode(t *testing.T) {
	c := newCluster(cluster.Needs{Together: true}, "t")
	c.has("b", cluster.KeyIndex{Following: true, Ready: true})
	c.in.Bars = map[Seat]Bar{{c.in.Tasks[1].ID, "b"}: Blocked}
	c.kill(0)
	c.want(t, "ccc", "")
}
