package dbcheck

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/worker/silver/merge/gather"
	"sluice.io/sluice/worker/sink/checks/ddl"
	"sluice.io/sluice/worker/sink/snapshots"
)

// maxHold is how long a snapshot waits for comparisons. A table that is altered all the time must not prevent those of others.
const maxHold = 5 * time.Minute

var _ snapshots.Database = (*Checker)(nil)

// Due returns the tables that a snapshot would make equal to the database.
func (c *Checker) Due() (due []snapshots.Due) {
	c.mu.Lock()
	defer c.mu.Unlock()

	for _, t := range c.tables {
		d := t.record.Difference
		isUseful := d.Obstacle == "" && (!d.OnlyLayout || t.isReplaceable())
		if d.stands() && isUseful && t.Problem == nil {
			due = append(due, snapshots.Due{Table: t.name(), SinceMs: d.SinceMs, MayLackRows: !d.HasAllRows})
		}
	}
	return due
}

// isReplaceable reports whether a snapshot would give the silver table another layout.
func (t table) isReplaceable() bool {
	cfg := t.silver.Sink.For(t.silver.Topic)
	return cfg.Debezium.Follows() && gather.Keeps(cfg) == "" && gather.Evolves(cfg)
}

// staysUnfit reports whether only values differ that would not fit their columns after a snapshot either.
func (t table) staysUnfit(v capture.Verdict) bool {
	return v.OnlyUnfit && (len(v.Outdated) == 0 || !t.isReplaceable())
}

// Catalog reads the tables that Debezium captures.
func (c *Checker) Catalog(ctx context.Context) (entries []capture.Entry, err error) {
	_, captured, err := c.surveyNow(ctx)
	for _, o := range captured {
		entries = append(entries, o.Entry)
	}
	return entries, err
}

// NamesOf returns the names under which surveys have seen a table that Catalog has returned.
func (c *Checker) NamesOf(table capture.Entry) []string {
	c.mu.Lock()
	defer c.mu.Unlock()

	return slices.Clone(c.state.Names[table.Identity])
}

// Unsettled returns why a snapshot should wait, or "".
func (c *Checker) Unsettled(ctx context.Context) (string, error) {
	reason, err := c.unsettled(ctx)
	if err != nil {
		return "", errors.New(c.public(err))
	}
	return reason, nil
}

func (c *Checker) unsettled(ctx context.Context) (string, error) {
	db, err := c.connect(ctx)
	if err != nil {
		return "", err
	}
	defer db.Close()

	hasPassed, err := c.stream.await(ctx, db, time.Time{}, c.stream.silence+c.stream.skew)
	if errors.Is(err, errLagging) {
		return "Debezium is behind the database", nil
	}
	if err != nil {
		return "", err
	}

	tables, _, err := c.survey(ctx, db)
	if err != nil {
		return "", err
	}
	ends, err := c.stream.allEnds(ctx)
	if err != nil {
		return "", err
	}

	unannounced, err := c.unannounced(ctx, tables)
	if err != nil {
		return "", err
	}
	if unannounced != "" && !hasPassed {
		return unannounced, nil
	}

	// Debezium has passed the moment before the survey. So a migration that it does not announce soon is one that the log does not have.
	c.mu.Lock()
	defer c.mu.Unlock()

	reason := cmp.Or(unannounced, c.pendingComparison(tables, ends))
	switch held := time.Since(c.holdingSince); {
	case reason == "":
		c.holdingSince = time.Time{}
	case held > 2*maxHold: // This is another request.
		c.holdingSince = time.Now()
	case held > maxHold:
		return "", nil
	}

	return reason, nil
}

// unannounced returns a clause about a table of MySQL or MariaDB whose columns are not those that Debezium has last announced, or "". A
// snapshot that overtakes a migration breaks Debezium.
func (c *Checker) unannounced(ctx context.Context, tables []table) (string, error) {
	topic := c.Sink.Debezium.SchemaTopic()
	if !c.Sink.Debezium.IsMySQL || !c.Sink.Reads(topic) {
		return "", nil
	}
	history, err := ddl.Read(ctx, c.Lake, c.Formats, c.Sink.For(topic), topic)
	if err != nil {
		return "", err
	}

	isSame := func(a ddl.Column, b capture.EntryColumn) bool { return strings.EqualFold(a.Name, b.Name) }
	for _, t := range tables {
		if known := history.Table(t.name()); known != nil && !slices.EqualFunc(known.Columns, t.Columns, isSame) {
			return "Debezium has not announced the last migration of table " + t.name(), nil
		}
	}
	return "", nil
}

// pendingComparison returns a clause about a comparison that is worth waiting for, or "". That puts all tables of a migration into one
// request, and drops those that differed only while Debezium was stopped. The caller holds c.mu.
func (c *Checker) pendingComparison(tables []table, ends map[string]ranges) string {
	for _, t := range tables {
		r := t.record
		if t.obstacle() != nil || r.failure.count > 0 || c.mustRest(t) {
			continue
		}

		mayHaveCaughtUp := r.Difference.Unconfirmed && !maps.Equal(r.comparedEnds, ends[t.silver.Topic].ends())
		if r.Difference.Tentative || r.Doubt.FirstMs != 0 || mayHaveCaughtUp {
			return "table " + t.name() + " is being compared with the database"
		}
	}

	return ""
}
