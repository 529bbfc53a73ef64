package gather

import (
	"sluice.io/sluice/connectors"
	"sluice.io/sluice/worker/packed"
)

// unpacking is the memory into which a Gatherer unpacks changes.
type unpacking struct {
	current *connectors.Change // the change that AddPack is adding
	ref     packed.Ref         // its place in the pack
	peeked  *packed.Slot       // the memory of the result of Peek
	// slots has the memory of current for each operation, since a slot is fastest if its changes are alike. A slot is nil if something has
	// kept its change, so that the next one needs new memory.
	slots [connectors.Message + 1]*packed.Slot
	slot  int // the index of the one in use
}

// AddPack adds an event for each change of a pack, as Add does for unpacked changes.
//
// A packed change takes far less memory than a connectors.Change. So AddPack unpacks one change after another into the same memory, and an
// ordinary event keeps only its place in the pack. Of ten updates of one row, only the newest is unpacked again, when its row is written.
func (g *Gatherer) AddPack(p *packed.Pack) {
	g.timeTruncates()
	formerKeys := g.formerKeys()
	keyIsConfigured := len(g.Table.Config.SilverKeys) > 0

	for ref := range p.Refs() {
		g.slot = int(ref.Template().Op) % len(g.slots)
		if g.slots[g.slot] == nil {
			g.slots[g.slot] = new(packed.Slot)
		}

		g.ref = ref
		g.current = ref.Unpack(g.slots[g.slot])
		if !g.addChange(g.current, formerKeys, keyIsConfigured) {
			return
		}
	}
}

// retain returns c, which is the change that is being added or is derived from it, and keeps it valid. Whatever stores such a change
// must call it.
func (g *Gatherer) retain(c *connectors.Change) *connectors.Change {
	g.slots[g.slot] = nil
	return c
}

// add stores an event. If its change is the one that AddPack has just unpacked, the event refers to the pack instead.
func (g *Gatherer) add(e Event) {
	if len(g.Table.ChosenKey.SkippedRemovals) > 0 && g.isOfDuplicate(&e) {
		g.Counts.Stale++
		return
	}

	if e.Change == g.current {
		e.Change = nil
		e.ref = g.ref
	} else {
		g.retain(e.Change)
	}
	g.Events = append(g.Events, e)
	g.HasNulls = g.HasNulls || !e.NoNull
}

// Peek returns the change of an event. It is valid until the next call of a method of the Gatherer that takes an event, but its values
// may be copied.
func (g *Gatherer) Peek(e *Event) *connectors.Change {
	if g.peeked == nil {
		g.peeked = new(packed.Slot)
	}
	return e.UnpackInto(g.peeked)
}

// Unpack returns the event's change, and keeps it in Change. That takes memory, so loops over all events use Prototype or Gatherer.Peek.
func (e *Event) Unpack() *connectors.Change {
	if e.Change == nil {
		e.Change = e.ref.Unpack(new(packed.Slot))
	}
	return e.Change
}

// UnpackInto returns the event's change, which is valid until s is used again.
func (e *Event) UnpackInto(s *packed.Slot) *connectors.Change {
	if e.Change != nil {
		return e.Change
	}
	return e.ref.Unpack(s)
}

// Prototype is like Template, but never unpacks. If its images have no schema, they may have other fields than the event's.
// See packed.Ref.Template.
func (e *Event) Prototype() *connectors.Change {
	if e.Change != nil {
		return e.Change
	}
	return e.ref.Template()
}

// shapes returns the shapes of the event's images.
func (e *Event) shapes() (after, before *connectors.Shape) {
	if e.Change != nil {
		return e.Change.After.Shape, e.Change.Before.Shape
	}
	return e.ref.Shapes()
}

// TimestampMs returns the Kafka time of the event.
func (e *Event) TimestampMs() int64 {
	if e.Change != nil {
		return e.Change.Record.TimestampMs
	}
	return e.ref.TimestampMs()
}

// SameRecord reports whether two events come from one Kafka record.
func (e *Event) SameRecord(other *Event) bool {
	a, b := e.Prototype().Record, other.Prototype().Record
	return e.offset() == other.offset() && a.Partition == b.Partition && a.Topic == b.Topic
}

func (e *Event) offset() int64 {
	if e.Change != nil {
		return e.Change.Record.Offset
	}
	return e.ref.Offset()
}
