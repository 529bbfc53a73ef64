package audit

import (
	"bytes"
	"slices"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/silver/index"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/merge/gather"
	"sluice.io/sluice/worker/silver/merge/routed"
)

// checksKeys reports whether the table has a key of its own, which a row must leave before another one takes it.
func (x *check) checksKeys() bool {
	return len(x.table.Config.SilverKeys) > 0 && x.table.Config.SilverDeleteMode != "ignore" && !x.filterExplains(collision)
}

// hasFinerKey reports whether the source's key of a change has a column that the table's key lacks.
func (x *check) hasFinerKey(c *connectors.Change) bool {
	return !c.Key.IsZero() && slices.ContainsFunc(c.Key.Shape.Names, func(name string) bool { return !slices.Contains(x.table.Keys, name) }) &&
		cdc.Relational(routed.InDatabase(c.Source))
}

// keysTakenTwice returns keys that an insert finds occupied, or that one snapshot seems to have twice. Both are rare in a sound table.
func (x *check) keysTakenTwice() (keys []fold.Hash) {
	if !x.checksKeys() || (!x.wants(collision) && len(x.w.Marks) == 0) {
		return nil
	}
	for g := 0; g < len(x.w.Groups) && len(keys) < maxKeys; g++ {
		if head, _ := x.w.Groups[g].Head(); x.isTakenTwice(head) {
			keys = append(keys, x.w.Events[head].Hash)
		}
	}
	return keys
}

// isTakenTwice is the test of keysTakenTwice for the list of a key's events that begins at an index.
func (x *check) isTakenTwice(head int32) bool {
	var previous *gather.Event
	for i := head; i >= 0; i = x.w.Events[i].Next {
		e := &x.w.Events[i]
		if (e.Op == connectors.Insert || e.Op == connectors.Read) && x.hasFinerKey(e.Prototype()) && x.findsRow(e, previous) {
			return true
		}
		previous = e
	}
	return false
}

func (x *check) findsRow(e, previous *gather.Event) bool {
	if previous != nil {
		return previous.Op != connectors.Delete && (e.Op == connectors.Insert || e.Stamp.Pos == previous.Stamp.Pos)
	}
	entry, known, _ := x.table.Index.Get(e.Hash)
	return known && !entry.Gone() && (e.Op == connectors.Insert || index.Judge(entry, e.Stamp) != index.Newer)
}

// findCollision reports whether an event replaces a row that has another key in the source, and adds the suspect if both rows still exist.
func (x *check) findCollision(e *gather.Event, row, next *fold.Image) bool {
	c := x.w.Peek(e)
	if !x.hasFinerKey(c) {
		return false
	}

	key := slices.DeleteFunc(slices.Clone(c.Key.Shape.Names), func(name string) bool { return name == lakeformat.ColShard })
	differs := slices.ContainsFunc(key, func(name string) bool {
		col := x.table.Columns.BySource(name)
		return col >= 0 && distinct(row.At(col), next.At(col)) && !distinct(c.Before.Get(name), c.After.Get(name))
	})
	if !differs || !x.checksKeys() {
		return differs
	}

	l, s := &x.auditState, x.suspectAfter(collision, e, row, strings.Join(key, ","))
	switch {
	case e.Op != connectors.Read && x.wants(collision):
		l.add(s)
	case e.Op == connectors.Read && s.At == s.After && !l.Sources[s.Source].covers(s):
		// Two rows of one snapshot need no confirmation. They take the place of the suspects that the end of the snapshot would remove.
		s.Confirmed = true
		if proof := l.proof(collision); proof == nil || proof.After < s.After {
			l.Suspects = append(slices.DeleteFunc(l.Suspects, func(o suspect) bool { return o.Symptom == collision }), s)
		}
	}

	return true
}

// distinct reports whether two values are both present, and are not equal.
func distinct(a, b connectors.Value) bool {
	return a.State == connectors.Present && b.State == connectors.Present &&
		!bytes.Equal(fold.AppendCanonical(nil, &a), fold.AppendCanonical(nil, &b))
}
