package source

import (
	"cmp"
	"context"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/internal/lakeformat/logpos"
)

// With schema.follow the source compares the layout of each table, as the log and the cuts show it, with the one that it has sent. Added
// columns need nothing more. Any other difference begins a generation (package logpos), which gets a copy of the table.

const reasonMigrated = "its columns or its key have changed"

// generationState is the part of a table's progress that schema.follow needs.
type generationState struct {
	// Layout is that of the newest records, and LayoutAt the logpos.Place of the first of them.
	Layout   capture.Layout `json:"layout,omitempty"`
	LayoutAt string         `json:"layout_at,omitempty"`
	// Generation is the Place at which the present generation began. It is empty until a table is copied under schema.follow.
	Generation string `json:"generation,omitempty"`
	// Incomplete means that the generation has no complete copy yet.
	Incomplete bool `json:"incomplete,omitempty"`
	// Inspect means that the catalog has changed, so that the next cut must compare the layout even if no copy is ordered.
	Inspect bool `json:"inspect,omitempty"`
}

// layoutCache is what a session remembers about the layout of a table.
type layoutCache struct {
	// logged is the Table of the log that was compared last.
	logged *capture.Table
	// replaced is the layout that logged has replaced.
	replaced capture.Layout
	// toldGone means that the topic says that the generation gets no copy.
	toldGone bool
	// tainted means that the generation has records which a copy cannot correct, so that the next copy must begin another one.
	tainted bool
}

// needsCut reports whether a table belongs in the queue.
func (t *table) needsCut() bool { return t.Copy != "" || t.Inspect }

// outgrows reports whether records with a layout must begin a generation. A table that has none begins one with its next copy, since
// nothing is known about the layout of its earlier records.
func (t *table) outgrows(l capture.Layout) bool {
	awaitsCopy := t.unlisted || (t.Copy != "" && t.Cursor == "")
	missedCopy := t.Gone && t.To == 0 // without a generation, sinks would expect an operator to supply its rows
	return (t.Generation == "" && (awaitsCopy || missedCopy)) || (t.Layout != "" && !l.Extends(t.Layout))
}

// generationAt returns the value of logpos.HeaderGeneration for a change. A repeat from before the generation gets none.
func (t *table) generationAt(at logpos.Place) string {
	if t.Generation == "" || at.Before(logpos.ParsePlace(t.Generation)) {
		return ""
	}
	return t.Generation
}

// followEntry orders an inspection if the catalog may show another layout. It is called before the entry is applied.
func (r *session) followEntry(t *table, e capture.Entry) {
	was := t.generationState
	switch {
	case !r.Options.Follow:
		t.generationState = generationState{}
	case t.Incomplete && (t.Gone || t.layouts.toldGone): // sinks have stopped waiting for this generation
		t.Generation = ""
	case r.db.Dialect().Connector == "mongodb": // the catalog has no fields
	case e.Stamp != t.Stamp || t.Layout == "":
		t.layouts.logged = nil
		if !t.needsCut() {
			r.enqueue(t)
		}
		t.Inspect = true
	}

	if t.generationState != was {
		r.dirty[t.id] = true
	}
}

// followChange compares the layout of a change before it is sent.
func (r *session) followChange(ctx context.Context, t *table, ev *capture.Event, at logpos.Place) error {
	if !r.Options.Follow || ev.Table == t.layouts.logged || at.Before(logpos.ParsePlace(t.LayoutAt)) {
		return nil
	}

	layout := ev.Table.Layout()
	t.layouts.logged = ev.Table
	t.layouts.replaced = ""
	if layout != t.Layout {
		t.layouts.replaced = t.Layout
	}
	return r.follow(ctx, t, layout, at)
}

// follow records the layout of the records from a place on.
func (r *session) follow(ctx context.Context, t *table, layout capture.Layout, at logpos.Place) error {
	begins, first := t.outgrows(layout), t.Layout == ""
	if !begins && layout == t.Layout {
		return nil
	}

	t.Layout = layout
	t.LayoutAt = at.String()
	r.dirty[t.id] = true
	if !begins {
		return nil
	}

	t.Generation = at.String()
	t.Incomplete = true
	t.layouts.toldGone = false
	if t.Copy == "" || t.unlisted { // the catalog may show the same migration, which would otherwise order a second copy
		r.refreshNext()
	}
	if !t.unlisted && !t.Gone { // otherwise the catalog orders the copy, if the table exists
		r.copyAgain(t, cmp.Or(t.Copy, reasonMigrated))
	}
	if first || t.unlisted {
		return nil
	}
	return r.checkpoint(ctx) // law 4: a later session must not continue the former generation
}

// followScan compares the layout of a cut before its rows are sent.
func (c *copier) followScan(ctx context.Context, t *table, scan capture.Scan) error {
	if !c.Options.Follow {
		return nil
	}
	layout := scan.Table().Layout()
	// A cut that restores the layout which the log has just replaced may merely disagree with the log. Comparing the same Table of the log
	// again would then copy the table forever.
	if layout != t.Layout && layout != t.layouts.replaced {
		t.layouts.logged = nil
	}

	// Without a key, the rows of a copy cannot replace earlier ones one by one, so readers would see both until the copy ends.
	if t.Copy != "" && (len(t.Key) == 0 || t.layouts.tainted) {
		t.Generation = ""
		t.layouts.tainted = false
	}
	c.logErr = c.follow(ctx, t, layout, logpos.Place{Log: c.head.Log, Commit: c.commit})
	return c.logErr
}

// inspect describes a table that needs no copy, unless its layout shows that it does.
func (c *copier) inspect(ctx context.Context, t *table) error {
	scan, err := c.scan(ctx, t, "")
	if err != nil {
		return err
	}
	if err := c.followScan(ctx, t, scan); err != nil || t.Copy != "" {
		return err
	}
	if err := c.describe(ctx, t, scan, logpos.Description{}); err != nil {
		return err
	}

	t.Inspect = false
	t.clearFailures()
	c.dirty[t.id] = true
	return nil
}

// describe sends the columns and the key of a table, which sinks cannot learn from rows if it is empty or idle. The end of a copy goes
// to every partition, so that a sink knows when it has all rows.
func (c *copier) describe(ctx context.Context, t *table, scan capture.Scan, d logpos.Description) error {
	if !c.Options.Follow {
		return nil
	}
	s, partitions := c.senders[0], 1
	if w, ok := c.writer.(interface{ Partitions(topic string) int }); ok && d.Copied && w.Partitions(t.Topic) > 1 {
		partitions = w.Partitions(t.Topic)
		d.Parts = partitions
	}

	for part := range partitions {
		d.Part = part
		inPart := func(key []byte) bool { return connectors.PartitionOfKey(key, partitions) == part }
		messages, err := s.encoder.Describe(t.Topic, scan.Table(), scan.Origin(), c.commit, d, inPart)
		if err != nil {
			return err
		}
		if err := s.send(ctx, t.Topic, t.Generation, messages); err != nil {
			return err
		}
	}

	return nil
}

// tellGone lets sinks know that they wait in vain for the copies of tables that are no longer captured.
func (r *session) tellGone(ctx context.Context) error {
	for _, t := range r.tables {
		if r.out == nil || !r.Options.Follow || !t.Incomplete || (!t.Gone && !t.unlisted) || t.layouts.toldGone {
			continue
		}
		if err := r.openTopic(ctx, t); err != nil {
			return err
		}
		if err := r.awaitRelease(ctx, t); err != nil {
			return err
		}

		origin := capture.Origin{Micros: time.Now().UnixMicro(), Members: r.db.Dialect().MembersOf(t.id)}
		messages, err := r.out.encoder.Describe(t.Topic, &capture.Table{ID: t.id}, origin, r.reached, logpos.Description{Gone: true}, nil)
		if err != nil {
			return err
		}
		if err := r.out.send(ctx, t.Topic, t.Generation, messages); err != nil {
			return err
		}

		t.layouts.toldGone = true
		r.unsaved = true
	}

	return nil
}
