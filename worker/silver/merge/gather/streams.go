package gather

import (
	"slices"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/worker/silver/index"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/table/mergestate"
	"sluice.io/sluice/worker/silver/table/record"
)

// Offsets of different topics say nothing about the order of their records. So stamps have the number of their topic, which is its index
// in State.Topics, and fold.Compare then uses times. Topics whose changes are ordered by positions need no number, and their stamps stay
// independent of which topic was read first.

// SeveralTopics reports whether more than one topic feeds the table.
func (g *Gatherer) SeveralTopics() bool { return len(g.State.Topics) > 1 }

func (g *Gatherer) topicNumber(name string) int {
	return slices.IndexFunc(g.State.Topics, func(t mergestate.Topic) bool { return t.Name == name })
}

// notePositions records whether a change shows that its topic has positions.
func (g *Gatherer) notePositions(c *connectors.Change, p *Partition) {
	if p.stamped && (p.positioned || !hasPosition(c)) {
		return
	}
	p.stamped, p.positioned = true, hasPosition(c)
	known := g.positionedTopics()
	known[p.Key.Topic] = known[p.Key.Topic] || p.positioned
}

func hasPosition(c *connectors.Change) bool {
	return c.Position != "" && c.PosQuality != connectors.OffsetOnly
}

// positionedTopics returns whether a topic has delivered a change with a position. Topics without any change are missing.
func (g *Gatherer) positionedTopics() map[string]bool {
	if g.positioned == nil {
		g.positioned = map[string]bool{}
		for k, p := range g.Table.State.Lineages.Parts {
			g.positioned[k.Topic] = g.positioned[k.Topic] || p.MaxPos != "" || p.MaxTs != 0
		}
	}
	return g.positioned
}

// stream returns the stream for the stamps of a partition of the n-th topic.
func (g *Gatherer) stream(n int, partition int32) uint32 {
	if n > 0 {
		positioned := g.positionedTopics()
		firstHasPositions, firstHasChanges := positioned[g.State.Topics[0].Name]
		if positioned[g.State.Topics[n].Name] && (firstHasPositions || !firstHasChanges) {
			n = 0
		}
	}
	return fold.Stream(n, partition)
}

// Restamp makes the stamp of a stored row comparable with the changes of all topics. Earlier releases stored no number of a topic.
func (g *Gatherer) Restamp(row *fold.Image) {
	topic, partition, offset, ok := record.ParseEventID(row.Meta.EventID)
	n := g.topicNumber(topic)
	if !ok || n < 0 || !g.SeveralTopics() {
		return
	}
	row.Stamp.Ts = row.Meta.TsUs
	if offset == row.Stamp.Off && partition == row.Stamp.Partition() { // otherwise the stamp is that of a later event
		row.Stamp = row.Stamp.InStream(g.stream(n, partition))
	}
}

// TombstoneStamp returns the stamp of a tombstone for comparison with an event of its key. A tombstone has only its Kafka time. If the
// event has a source time, the delete is assumed to have taken as long as the event to reach Kafka.
func (g *Gatherer) TombstoneStamp(tombstone *index.Tombstone, e *Event) fold.Stamp {
	st := tombstone.TimedStamp()
	if st.Ts != 0 {
		st.Ts -= e.TimestampMs()*1000 - Micros(g.Peek(e))
	}
	return st
}

// AddEarlyTombstones adds the tombstone records that came before the first row told the table its key. They may delete rows of another
// topic, which is read later. Call it after the last Add.
func (g *Gatherer) AddEarlyTombstones() {
	if !g.Table.Decided {
		g.limitEarly()
	}
	if !g.Table.Keyed() {
		return
	}

	for _, c := range slices.Concat(g.Table.Early, g.early) {
		if g.positionedTopics()[c.Record.Topic] {
			continue
		}
		c = g.typed(g.keyed(c))
		if _, why := g.KeyHash(c.Key); why == "" {
			g.keyedTombstone(c)
		}
	}
}

const (
	// maxEarlyBytes limits the tombstone records that may wait for the first row from one merge to the next (D9).
	maxEarlyBytes = 64 << 20
	// earlyOverhead is about what such a record takes besides its key, which it has both as sent and decoded.
	earlyOverhead = 600
)

func earlyBytes(c *connectors.Change) int { return earlyOverhead + 2*len(c.Record.Key) }

// limitEarly turns the tombstone records for which there is no room into dead letters, which can be retried once the table has rows.
func (g *Gatherer) limitEarly() {
	if len(g.early) == 0 {
		return
	}
	room := maxEarlyBytes
	for _, c := range g.Table.Early {
		room -= earlyBytes(c)
	}

	g.early = slices.DeleteFunc(g.early, func(c *connectors.Change) bool {
		if earlyBytes(c) > room {
			g.reject(c, connectors.ClassApply, "too many records without a value have arrived before the table's first row, so this one will "+
				"not delete a row of another topic: retry it when the table has rows")
			return true
		}
		room -= earlyBytes(c)
		return false
	})
}

// KeepEarlyTombstones leaves the tombstone records that still wait for the first row to the next merge.
func (g *Gatherer) KeepEarlyTombstones() {
	m := g.Table
	if m.Decided {
		m.Early = nil
		return
	}
	for _, c := range g.early {
		m.Early = append(m.Early, c.Own()) // the original would keep its whole batch in memory
	}
}
