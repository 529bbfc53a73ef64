package sinktask

import (
	"hash/crc32"
	"slices"
	"time"

	"sluice.io/sluice/internal/cluster"
)

// slotTime is the time that a node has for a commit to an object store before it is the next node's turn: an upload, a few reads of the
// log and a write to it.
const slotTime = 300 * time.Millisecond

// writers describes the nodes that append to the bronze table of a topic.
type writers struct {
	nodes int
	rank  int // of this node among them, or -1 if it reads none of the partitions
}

// takeTurns reports whether this node is one of several.
func (w writers) takeTurns() bool { return w.nodes > 1 && w.rank >= 0 }

// slot returns the beginning of this node's first slot after a time. The nodes find their slots by the clock, without talking to each
// other. If clocks differ or a commit is slow, two commits race, and the loser tries the next version. The path shifts all slots, so that
// the tables of a node are not due at once.
func (w writers) slot(after time.Time, interval time.Duration, path string) time.Time {
	period := max(interval, time.Duration(w.nodes)*slotTime)
	shift := period/time.Duration(w.nodes)*time.Duration(w.rank) + time.Duration(crc32.ChecksumIEEE([]byte(path)))*time.Millisecond
	return after.Add(period - (time.Duration(after.UnixNano())-shift)%period)
}

// writersByTopic returns the writers of each topic, from the view of one node.
func writersByTopic(node string, all []cluster.Assignment) map[topicKey]writers {
	readers := map[topicKey][]string{}
	for _, a := range all {
		key := topicKey{a.Task.ID.Connector, a.Task.ID.Topic}
		if a.Task.ID.Kind == cluster.PartitionTask && !slices.Contains(readers[key], a.Node) {
			readers[key] = append(readers[key], a.Node)
		}
	}

	byTopic := make(map[topicKey]writers, len(readers))
	for key, nodes := range readers {
		slices.Sort(nodes)
		byTopic[key] = writers{len(nodes), slices.Index(nodes, node)}
	}
	return byTopic
}

// CountWriters returns the number of nodes that append to each of some topics, summed over the topics.
func (p *paces) CountWriters(connector string, topics []string) (count int) {
	for _, topic := range topics {
		count += p.writersOf(connector, topic).nodes
	}
	return count
}
