package dbcheck

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/sys/delay"
)

const (
	// maxSearched is how many new records of a topic are searched for an event in one poll. More are assumed to contain it.
	maxSearched = 100_000
	// blindInterval is the time between the comparisons of a table that has a parent whose changes the sink does not see.
	blindInterval = time.Hour
)

// poller is the goroutine that reads the catalog and keeps the notices. It reads no rows, so a long comparison never delays it.
type poller struct {
	*Checker
	// ends and lastGTID are those of the last poll. ends is nil before the first.
	ends     map[string]ranges
	lastGTID string
	// activeAt is when one of them was last found changed.
	activeAt time.Time
	// absent has the topics whose tables were not in the last catalog.
	absent map[string]bool
	// sampled has the topics whose records updateRoutes has read.
	sampled map[string]bool
	// watched has the silver tables that wait for a fix, by their paths. Asking an open table for its version costs no listing.
	watched map[string]*delta.Table
}

func (p *poller) run(ctx context.Context) error {
	for hasWorked := false; ctx.Err() == nil; delay.Sleep(ctx, p.interval) {
		began := time.Now()
		err := p.poll(ctx)
		if err != nil && ctx.Err() == nil {
			p.Log.Warn("cannot compare the tables with the database; retrying", "error", p.public(err))
			if !hasWorked { // A single failure may be a restart of the database.
				p.Notices.Raise(p.sinkNotice(err))
			}
		}

		if err == nil || !hasWorked {
			p.update(func() { p.polledAt = began })
		}
		hasWorked = err == nil
	}

	return nil
}

func (p *poller) poll(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	db, err := p.connect(ctx)
	if err != nil {
		return err
	}
	defer db.Close()

	tables, _, err := p.survey(ctx, db)
	if err != nil {
		return err
	}
	if err := p.updateRoutes(ctx, tables); err != nil {
		return err
	}

	ends, err := p.stream.allEnds(ctx)
	if err != nil {
		return err
	}
	now, err := db.Now(ctx)
	if err != nil {
		return err
	}

	if now.LastGTID != p.lastGTID || !maps.EqualFunc(ends, p.ends, maps.Equal) {
		p.activeAt = time.Now()
	}
	p.findCascades(ctx, tables, ends)
	p.watchProgress(ctx, tables, ends)
	p.ends = ends
	p.lastGTID = now.LastGTID

	open, err := p.findGone(ctx, db, tables)
	if err != nil {
		return err
	}
	p.report(open)
	return p.save(ctx)
}

// findCascades requests a comparison of each table that a foreign key may have changed since the last poll.
func (p *poller) findCascades(ctx context.Context, tables []table, ends map[string]ranges) {
	answers := map[capture.TableID]bool{}
	mayCascade := func(parent capture.Parent, comparedAt time.Time) bool {
		i := slices.IndexFunc(tables, func(t table) bool { return t.ID == parent.ID })
		if i < 0 { // Any transaction may have changed this parent.
			return p.activeAt.After(comparedAt) && time.Since(comparedAt) >= blindInterval
		}

		if _, isKnown := answers[parent.ID]; !isKnown {
			answers[parent.ID] = p.mayHaveNew(ctx, tables[i], ends, removesReferenced(tables[i].Key, parent.Referenced))
		}
		return answers[parent.ID]
	}

	for _, t := range tables {
		if t.obstacle() != nil {
			continue
		}

		var comparedAt time.Time
		p.update(func() { comparedAt = time.UnixMilli(t.record.ComparedMs) })
		if i := slices.IndexFunc(t.Parents, func(parent capture.Parent) bool { return mayCascade(parent, comparedAt) }); i >= 0 {
			p.update(func() { t.record.suspect("a change of table " + t.Parents[i].ID.String() + " may have cascaded") })
		}
	}
}

// removesReferenced returns the test whether an event of a parent table may remove a value that other rows refer to.
func removesReferenced(key, referenced []string) func(*connectors.Change) bool {
	// An update of the primary key arrives as a delete and an insert.
	updatesCount := slices.ContainsFunc(referenced, func(name string) bool {
		return !slices.ContainsFunc(key, func(column string) bool { return strings.EqualFold(column, name) })
	})

	return func(c *connectors.Change) bool {
		isHarmless := c != nil && (c.Op == connectors.Insert || c.Op == connectors.Read || (c.Op == connectors.Update && !updatesCount))
		return !isHarmless
	}
}

func isSnapshotRow(c *connectors.Change) bool { return c != nil && c.Op == connectors.Read }

// mayHaveNew reports whether a table has got a matching event since the last poll, or whether that is unknown.
func (p *poller) mayHaveNew(ctx context.Context, t table, ends map[string]ranges, matches func(*connectors.Change) bool) bool {
	topic := t.silver.Topic
	added := ends[topic].since(p.ends[topic].ends())
	if p.ends == nil || added.records() > maxSearched {
		return true
	}

	found := false
	if err := p.stream.changes(ctx, topic, added, func(c *connectors.Change) { found = found || matches(c) }); err != nil {
		return true
	}
	return found
}

// watchProgress notes whether something has happened to the tables that differ or could not be compared, such as a snapshot or a rebuild.
func (p *poller) watchProgress(ctx context.Context, tables []table, ends map[string]ranges) {
	watched := map[string]*delta.Table{}
	for _, t := range tables {
		var waits bool
		p.update(func() { waits = t.record.Difference.Detail != "" || t.record.failure.count > 0 })
		if !waits {
			continue
		}

		if p.mayHaveNew(ctx, t, ends, isSnapshotRow) {
			p.update(func() { t.record.snapshotAt = time.Now() })
		}

		topic := t.silver.Topic
		progress := fmt.Sprint(ends[topic].ends())
		silver, wasWatched := p.watched[t.silver.Path]
		if !wasWatched || (silver == nil && !maps.Equal(ends[topic], p.ends[topic])) {
			silver, _ = delta.Open(ctx, p.Lake, t.silver.Path) // The comparison reports why a table cannot be opened.
		}

		watched[t.silver.Path] = silver
		if silver != nil {
			if version, err := silver.Confirm(ctx); err == nil {
				progress += fmt.Sprint(version.Metadata.ID, version.Version)
			} else {
				delete(watched, t.silver.Path)
			}
		}
		p.update(func() { t.record.progress = progress })
	}

	p.watched = watched
}

// findGone returns the notices about the topics whose tables are not in the catalog. A migration may drop a table and create it again, so
// it must be absent twice.
func (p *poller) findGone(ctx context.Context, db capture.Observer, tables []table) (open []notice.Notice, err error) {
	absent := map[string]bool{}
	for topic := range p.ends {
		id, isTable := p.tableIn(topic)
		isCaptured := isTable && p.source.Wants(id) && p.Sink.Debezium.UnknownTransform() == ""
		if !isCaptured || !p.merges(topic) || hasTopic(tables, topic) {
			continue
		}

		presence, err := db.Find(ctx, id)
		if denial, isDenied := errors.AsType[*capture.Finding](err); isDenied {
			open = append(open, p.uncheckedNotice(topic, id, denial))
			continue
		}
		if err != nil {
			return nil, err
		}

		absent[topic] = presence != capture.PlainTable
		gone := goneNotice(topic, id, presence)
		if absent[topic] && (p.absent[topic] || slices.Contains(p.Notices.Keys(gone.Kind), gone.Key)) {
			open = append(open, gone)
		}
	}

	p.absent = absent
	return open, nil
}
