package dbcheck

import (
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"slices"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/worker/privacy/bans"
	"sluice.io/sluice/worker/source/rowdiff"
)

const (
	// maxPasses is how often a table is read while rows are undecided.
	maxPasses = 3
	// maxAttempts is how often a comparison starts, if migrations or rebuilds interrupt it.
	maxAttempts = 3
)

var errMoved = errors.New("the table or its silver table changed too much during the comparison: try again later")

// comparison compares one table with silver, while both are written.
type comparison struct {
	*Checker
	table table
	db    capture.Observer
	// start is as for stream.await.
	start time.Time
	// readLimit limits each pass through the table, unless it is 0. busy is how long all passes have used the database.
	readLimit, busy time.Duration
	// isAwaited means that a user waits for the verdict. Commits may be a minute apart, so only the second pass then waits for the next one.
	isAwaited bool
	// doubtsOpaque means that opaque columns are compared too.
	doubtsOpaque bool
	// ignoresNulls means that they are not even compared as NULL or not NULL.
	ignoresNulls bool
	// awaitsNullColumns means that the verdict is one of withNullColumns.
	awaitsNullColumns bool
	// ends are those of the topic when the last pass began.
	ends map[int32]int64
}

// run returns the verdict.
func (c *comparison) run(ctx context.Context) (capture.Verdict, error) {
	for attempt := 1; ; attempt++ {
		verdict, err := c.attempt(ctx)
		wasInterrupted := errors.Is(err, errMoved) || errors.Is(err, capture.ErrVoid)
		if wasInterrupted && attempt < maxAttempts && delay.Sleep(ctx, c.stream.skew) {
			continue
		}

		if err == nil && (verdict.Missing > 0 || verdict.Partial) {
			verdict.MayBeErased, err = bans.HasErasures(ctx, c.Lake, c.table.silver.Topic)
		}
		return verdict, err
	}
}

// attempt finds the keys that differ, and then rules out Debezium's lag as their cause. A key differs if it does in two passes, and has had
// no event since the version of silver in the first, although Debezium has sent all that the first pass has read.
func (c *comparison) attempt(ctx context.Context) (capture.Verdict, error) {
	last, err := c.newPass(ctx, c.isAwaited)
	if err != nil {
		return capture.Verdict{}, err
	}

	hasher := &rowdiff.Hasher{Seed: maphash.MakeSeed(), Key: last.key}
	suspects, err := rowdiff.FindSuspects(ctx, hasher, c.TempDir, last.sides(ctx)...)
	if err != nil {
		return capture.Verdict{}, err
	}

	verdict := last.verdict()
	if suspects.Len() == 0 && isFlawless(verdict) {
		return verdict, nil
	}
	if suspects.Len() == 0 && last.lacksOnlyNulls(verdict) {
		c.awaitsNullColumns = true
		return withNullColumns(verdict), nil
	}

	for passes := 2; ; passes++ {
		hasPassed, err := c.stream.await(ctx, c.db, c.start, c.pace.Timeout)
		if err != nil {
			return capture.Verdict{}, err
		}
		next, err := c.newPass(ctx, c.isAwaited && passes > 2)
		if err != nil {
			return capture.Verdict{}, err
		}

		verdict, err = next.confirm(ctx, last, hasher, suspects)
		if err != nil {
			return capture.Verdict{}, err
		}
		if next.lacksOnlyNulls(verdict) {
			c.awaitsNullColumns = true
			return withNullColumns(verdict), nil
		}

		verdict.Unconfirmed = !hasPassed && !verdict.Equal()
		if verdict.Equal() && verdict.Partial { // Only a sample was examined.
			return capture.Verdict{}, errMoved
		}
		if verdict.Undecided == 0 || passes == maxPasses {
			return verdict, nil
		}
		last = next
	}
}

func isFlawless(v capture.Verdict) bool { return v.Equal() && len(v.Outdated) == 0 }

// confirm reads the suspects of the last pass again, and judges them.
func (p *pass) confirm(ctx context.Context, last *pass, hasher *rowdiff.Hasher, suspects *rowdiff.Suspects) (capture.Verdict, error) {
	if !slices.Equal(p.layout, last.layout) || !slices.Equal(p.key, last.key) {
		return capture.Verdict{}, errMoved
	}
	if err := suspects.Narrow(p.view, p.sides(ctx)...); err != nil {
		return capture.Verdict{}, err
	}
	if p.isRejected != last.isRejected || !slices.Equal(p.columns, last.columns) {
		return capture.Verdict{}, errMoved
	}

	verdict := p.verdict()
	offsets, err := p.stream.offsets(ctx, p.table.silver.Topic)
	if err != nil {
		return verdict, err
	}

	if p.view == nil && p.rows > 0 && offsets.records() > 0 { // The sink is about to create the table.
		if _, _, err := p.table.silver.Await(ctx, offsets.ends()); err != nil {
			return verdict, err
		}
		return verdict, errMoved
	}

	if suspects.Len() == 0 || p.isRejected {
		verdict.Partial = verdict.Partial || suspects.Partial
		return verdict, nil
	}

	changed, err := p.changedKeys(ctx, offsets.since(last.merged), hasher, suspects)
	verdict.Different = 0
	suspects.Judge(p.view, changed, &verdict)
	verdict.OnlyUnfit = verdict.Unfit > 0 && verdict.Equal()
	verdict.Different = max(verdict.Different, verdict.Unfit-verdict.Missing)
	return verdict, err
}

// changedKeys returns the suspects that have an event in a part of the topic. In a table without a key, an event concerns the row before
// it and the row after it. The view learns the columns of these events, so the verdict must be taken before.
func (p *pass) changedKeys(ctx context.Context, part ranges, hasher *rowdiff.Hasher, suspects *rowdiff.Suspects) (map[uint64]bool, error) {
	ctx, cancel := context.WithTimeout(ctx, max(p.pace.Timeout, requestTimeout))
	defer cancel()

	changed := map[uint64]bool{}
	wasTruncated := false
	err := p.stream.changes(ctx, p.table.silver.Topic, part, func(c *connectors.Change) {
		if c == nil || c.Kind == connectors.Control {
			return
		}
		wasTruncated = wasTruncated || c.Kind == connectors.TruncateTable

		for _, image := range []connectors.Row{c.After, c.Before, c.Key} {
			if image.IsZero() {
				continue
			}

			asRead := *c
			asRead.Op = connectors.Read
			asRead.After = image
			row, err := p.view.ExpectedRow(&asRead)
			if err != nil { // Silver would not apply it either.
				continue
			}
			if key, _ := hasher.Hash(p.comparable(rowdiff.Row{ViewRow: row})); suspects.Has(key) {
				changed[key] = true
			}
		}
	})
	if err != nil {
		return nil, fmt.Errorf("look for changes during the comparison: %w", err)
	}

	if wasTruncated {
		return nil, errMoved
	}
	return changed, nil
}
