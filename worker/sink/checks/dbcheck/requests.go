package dbcheck

import (
	"context"
	"errors"
	"slices"
	"time"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/silver/checks/upstream"
)

// Verify queues a comparison of some tables, or of all.
func (c *Checker) Verify(ctx context.Context, names []string) (capture.Comparison, error) {
	all, _, err := c.surveyNow(ctx)
	if err != nil {
		return capture.Comparison{}, cluster.Errorf(cluster.ErrConflict, "%w", err)
	}
	if len(all) == 0 {
		return capture.Comparison{}, class.Invalidf("%w", errNoTables)
	}

	for _, name := range names {
		if !slices.ContainsFunc(all, func(t table) bool { return t.name() == name }) {
			return capture.Comparison{}, class.Invalidf("the database has no table %s that Debezium captures and connector %s merges: write "+
				"SCHEMA.TABLE, such as %s", name, c.Sink.Name, all[0].name())
		}
	}

	tables := slices.DeleteFunc(slices.Clone(all), func(t table) bool { return len(names) > 0 && !slices.Contains(names, t.name()) })
	start := time.Now()
	return c.requests.Add(len(tables), func(ctx context.Context, i int) []capture.Verdict {
		verdict, err := c.verify(ctx, tables[i], start)
		if err != nil {
			verdict = capture.Verdict{Table: tables[i].name(), Error: c.public(err)}
		}
		return []capture.Verdict{verdict}
	})
}

// Verified returns what a comparison has found so far.
func (c *Checker) Verified(id string) (capture.Comparison, error) { return c.requests.Result(id) }

// Poll is what the last poll of the catalog has found.
type Poll struct {
	// Age is the time since it began.
	Age time.Duration `json:"age"`
	// Notices may not have reached the cluster's status yet.
	Notices []notice.Notice `json:"notices"`
}

// LastPoll returns what is known about the tables of some topics.
func (c *Checker) LastPoll(topics []string) Poll {
	c.mu.Lock()
	defer c.mu.Unlock()

	poll := Poll{Age: time.Since(c.polledAt)}
	for _, t := range c.tables {
		if slices.Contains(topics, t.silver.Topic) {
			poll.Notices = append(poll.Notices, c.noticesOf(t)...)
		}
	}
	return poll
}

// surveyNow is survey in a session of its own. Its error may be shown to users.
func (c *Checker) surveyNow(ctx context.Context) (tables []table, captured []capture.Observed, err error) {
	db, err := c.connect(ctx)
	if err == nil {
		defer db.Close()
		tables, captured, err = c.survey(ctx, db)
	}
	if err != nil {
		return nil, nil, errors.New(c.public(err))
	}
	return tables, captured, nil
}

// verify compares a table for a user.
func (c *Checker) verify(ctx context.Context, t table, start time.Time) (capture.Verdict, error) {
	if obstacle := t.obstacle(); obstacle != nil {
		return capture.Verdict{}, obstacle
	}
	db, err := c.connect(ctx)
	if err != nil {
		return capture.Verdict{}, err
	}
	defer db.Close()

	verdict, err := (&comparison{Checker: c, table: t, db: db, start: start, isAwaited: true}).runAndRecord(ctx)
	if err != nil {
		return verdict, err
	}

	switch {
	case verdict.Equal():
	case verdict.SharedKeys && len(t.silver.Config().SilverKeys) > 0:
		verdict.Repair = c.Sink.RebuildCommand(c.Lake.URL(), t.silver.Path, "silver.keys", "COLUMNS")
	case t.staysUnfit(verdict):
		verdict.Repair = notice.Command("sluice", "connector", "notices", c.Sink.Name)
	default:
		verdict.SharedKeys = false // The database has another key, so the advice about silver.keys does not apply.
		verdict.Repair = upstream.SnapshotAdvice(c.Sink, t.name())
	}

	return verdict, nil
}
