package source

import (
	"fmt"
	"slices"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/internal/lakeformat/logpos"
)

// The functions of this file check the laws of DESIGN.md in every test with a simulated broker, at the moment when one could be
// broken. So a test need not crash at that moment to find out. They are called with the world's lock.

func (r *rig) broken(format string, args ...any) {
	if r.violation == "" {
		r.violation = fmt.Sprintf(format, args...)
	}
}

// checkConfirmed checks that the database may discard only the log before a position that was stored (law 1).
func (r *rig) checkConfirmed(p capture.Position) {
	if !r.storedPositions[p] {
		r.broken("position %+v is confirmed, but was never stored", p)
	}
}

// checkProgress checks that a new owner could complete the topics from the progress as it is stored now (laws 1 and 4).
func (r *rig) checkProgress() {
	stored, d := &r.kafka.progress, r.db
	at := stored.head.Position
	if at == nil {
		return
	}
	r.storedPositions[*at] = true
	if r.incomplete || at.Resume != d.server || d.oldest == 0 || at.Commit < d.oldest {
		return // the next owner finds a gap or another server
	}

	for id, state := range stored.tables {
		t := d.tables[id.Name]
		if t == nil || !t.published || t.stamp() != state.Stamp || !slices.Equal(t.key, state.Key) || state.Gone || state.Reset {
			continue // the catalog shows the next owner that the table needs a copy
		}
		if state.Stale == "" && state.Suspect.Reason == "" {
			r.checkTable(id.Name, state, at.Commit)
		}
	}
}

// checkTable checks that each row of a table is in its topic, or in the log from a commit on, or in the rest of its copy.
func (r *rig) checkTable(name string, state tableState, from uint64) {
	t, events := r.db.tables[name], r.kafka.eventsOf(state.Topic)
	sent := map[place]bool{}
	for _, e := range events {
		sent[place{commit: e.commit, ordinal: e.ordinal}] = true
	}

	ahead := map[int]bool{} // the ids of rows that the log is going to bring
	altered := false
	for _, c := range r.db.log {
		switch {
		case c.table != name:
		case c.commit >= from:
			ahead[c.new.id] = true
			altered = altered || c.kind >= capture.Altered
		case r.mayWithhold && (len(events) == 0 || c.commit < events[0].commit): // the copy must make up for it, which is checked below
		case c.commit >= r.db.attached && r.sends(c.kind) && !sent[place{commit: c.commit, ordinal: c.ordinal}]:
			r.broken("position %d is stored, but the topic lacks the change %d-%d of table %s", from, c.commit, c.ordinal, name)
		}
	}

	if altered || (state.Copy != "" && state.Cursor == "") {
		return
	}
	rows := consume(events, t.keyed())

	if state.Copy == "" {
		if want := t.rows(); len(ahead) == 0 && !slices.Equal(rows, want) {
			r.broken("at the stored position %d table %s has\n%q, and its topic\n%q", from, name, want, rows)
		}
		return
	}

	next, _ := t.slotAt(state.Cursor)
	for _, row := range t.slots[:min(next, len(t.slots))] {
		if row != nil && !ahead[row.id] && !slices.Contains(rows, row.String()) {
			r.broken("position %d and cursor %s are stored, but the topic of table %s lacks the row %s: %q", from, state.Cursor, name,
				row, rows)
		}
	}
}

// sends reports whether the source is to send changes of a kind.
func (r *rig) sends(kind capture.Kind) bool {
	return kind <= capture.Truncate && !strings.ContainsRune(r.options.Skipped, rune("cudt"[kind-capture.Insert]))
}

// checkOrder checks that a session sends records with keys in the order of their positions (law 3), and that the end of a copy
// cannot overtake its rows.
func (w *simWriter) checkOrder(topic string, r connectors.Record) {
	at, _ := placeOf(r)
	if r.Key != nil {
		if at.compare(w.newest[topic]) < 0 {
			w.broken("topic %s gets a record at %v after one at %v", topic, at, w.newest[topic])
		}
		w.newest[topic] = at
	}

	_, last := r.Header(logpos.HeaderFrom)
	if last && slices.ContainsFunc(w.waiting, func(b *simBatch) bool { return b.partition.topic == topic }) {
		w.broken("the end of a copy is sent to topic %s before its other rows have arrived", topic)
	}
}

// checkGeneration checks that a generation which follows another one is stored before its first record is sent, and that its copy stays
// ordered until it is complete (law 4). Otherwise the next owner would continue a generation that sinks have left, or leave them waiting.
func (w *simWriter) checkGeneration(topic string, r connectors.Record) {
	sent, ok := r.Header(logpos.HeaderGeneration)
	if !ok || w.ownEpoch != w.epoch {
		return
	}

	for _, state := range w.progress.tables {
		switch {
		case state.Topic != topic || state.Generation == "":
		case state.Generation != string(sent):
			w.broken("topic %s gets a record of the generation %s, but %s is stored", topic, sent, state.Generation)
		case state.Incomplete && state.Copy == "" && !state.Gone:
			w.broken("the generation %s of topic %s is stored without the order to copy it", sent, topic)
		}
	}
}
