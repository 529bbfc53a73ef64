package erase

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"sluice.io/sluice/connectors/delta"
	"sluice.io/sluice/internal/iceberg/copied"
	"sluice.io/sluice/worker/internal/class"
	"sluice.io/sluice/worker/internal/taskkit/tableprobe"
)

const (
	// purgeTimeout is how long an erasure waits for a publisher that fails or does not answer, such as during a change of the leader.
	purgeTimeout   = 90 * time.Second
	purgePollEvery = time.Second
)

// purgeCopies has the old files deleted that catalogs store of the cleaned tables (catalog.storage=catalog), and reports those that remain.
// The lake no longer has these files, so no new copy of them can begin.
func (j *job) purgeCopies(ctx context.Context) error {
	records, err := copied.All(ctx, j.lake)
	if err != nil {
		return fmt.Errorf("find the copies in catalogs: %w", err)
	}
	if len(records) == 0 {
		return nil
	}

	j.step("deleting the old copies in the catalog's storage")
	firsts, err := j.firstCleanVersions(ctx, records)
	if err != nil {
		return err
	}
	outcomes, err := j.awaitPurges(ctx, firsts)
	if err != nil {
		return err
	}

	for _, r := range records {
		if outcome, isCleaned := outcomes[r.Table]; isCleaned {
			j.reportCopies(r, outcome)
			continue
		}

		exists, err := tableprobe.Finds(ctx, j.lake, r.Table)
		if err != nil {
			return err
		}
		if !exists { // Nothing shows any more from which topics it was made.
			j.cannotReach("%s, which may have copies of the dropped table %s: %s", r.Location, r.Table, abandonedAdvice(r))
		}
	}

	return nil
}

// firstCleanVersions returns the first version without erased values of each cleaned table that has copies. An erasure that repeats an
// incomplete one may find nothing to change in bronze, although its copies remain.
func (j *job) firstCleanVersions(ctx context.Context, records []copied.Record) (map[string]int64, error) {
	earlier, err := Receipts(ctx, j.lake)
	if err != nil {
		return nil, err
	}

	firsts := map[string]int64{}
	for _, t := range slices.Concat(j.scope.bronze, j.scope.silver, j.scope.gold, []*delta.Table{j.letters}) {
		if t == nil || !slices.ContainsFunc(records, func(r copied.Record) bool { return r.Table == t.Path() }) {
			continue
		}

		first := j.receipt.firstVersion(t.Path())
		for _, r := range earlier {
			if r.State == Incomplete {
				first = max(first, min(r.firstVersion(t.Path()), t.Cached().Version))
			}
		}
		if first > 0 {
			firsts[t.Path()] = first
		}
	}

	return firsts, nil
}

// awaitPurges returns the outcome for each table. It waits as long as a publisher works, which may have to copy a whole table again.
func (j *job) awaitPurges(ctx context.Context, firsts map[string]int64) (map[string]copied.Outcome, error) {
	outcomes := map[string]copied.Outcome{}
	workedAt := time.Now()
	for {
		hasEnded := true
		for table, first := range firsts {
			outcome := outcomes[table]
			if outcome.State != copied.Ended && j.Purge != nil {
				outcome = j.Purge(ctx, copied.Purge{Erasure: j.id, Lake: j.lake.URL(), Table: table, First: first})
			}
			if outcome.State == copied.Working {
				workedAt = time.Now()
			}

			outcomes[table] = outcome
			hasEnded = hasEnded && outcome.State == copied.Ended
		}

		if hasEnded || time.Since(workedAt) > purgeTimeout {
			return outcomes, nil
		}
		if !class.Sleep(ctx, purgePollEvery) {
			return nil, ctx.Err()
		}
	}
}

// reportCopies makes the erasure incomplete unless the location of a record is clean.
func (j *job) reportCopies(r copied.Record, outcome copied.Outcome) {
	text := fmt.Sprintf("%s, where the catalog stores copies of %s as %s", r.Location, r.Table, r.Entry)
	switch {
	case outcome.State == copied.Failing:
		text += fmt.Sprintf(" (%s): repeat the erasure when the table is published again", outcome.Problem)
	case outcome.Location != r.Location:
		text += ", which no node publishes at present: publish it again and repeat the erasure, or " + abandonedAdvice(r)
	case outcome.Problem != "":
		text += fmt.Sprintf(" (%s): have the platform remove the table's unreferenced files, or allow Sluice to list and delete them and "+
			"repeat the erasure", outcome.Problem)
	default:
		return
	}

	j.order.Found = cmp.Or(j.order.Found, &found{}) // An order that tidies has searched nothing.
	j.order.Found.Missed = append(j.order.Found.Missed, text)
	j.cannotReach("%s", text)
}

func abandonedAdvice(r copied.Record) string {
	return "delete the files at that location, and then the object " + r.Key() + " in the lake"
}
