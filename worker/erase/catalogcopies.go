package erase

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/iceberg/copied"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/worker/tableio"
)

const (
	// purgeTimeout is how long an erasure waits for a publisher that fails or does not answer, such as during a change of the leader.
	purgeTimeout   = 90 * time.Second
	purgePollEvery = time.Second
	// snapshotsTimeout limits the wait for the entries that have no copies.
	snapshotsTimeout = 15 * time.Second

	keptSnapshotsAdvice = "the catalog refuses to remove old snapshots, so allow that or let the platform expire them, and repeat the erasure"
)

// purgeCopies has the old files deleted that catalogs store of the cleaned tables (catalog.storage=catalog), and reports those that remain.
// The lake no longer has these files, so no new copy of them can begin.
func (j *job) purgeCopies(ctx context.Context) error {
	records, err := copied.All(ctx, j.lake)
	if err != nil {
		return fmt.Errorf("find the copies in catalogs: %w", err)
	}

	j.reportKeptSnapshots(ctx, records)
	if len(records) == 0 {
		return ctx.Err()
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

	var left []leftCopies
	for _, r := range records {
		outcome, isCleaned := outcomes[r.Table]
		advice := adviceAfterPurge(r, outcome)
		if !isCleaned {
			advice, err = j.adviceIfDropped(ctx, r)
		}
		if err != nil {
			return err
		}

		if advice != "" {
			left = append(left, leftCopies{r, advice, outcome.Problem})
		}
	}

	j.reportCopies(left)
	return nil
}

// reportKeptSnapshots makes the erasure incomplete if a catalog refuses to remove the old snapshots of a table without copies. It does not
// wait for a catalog that fails, since the files of these snapshots are already deleted.
func (j *job) reportKeptSnapshots(ctx context.Context, records []copied.Record) {
	if j.Purge == nil || j.receipt.tidies() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, snapshotsTimeout)
	defer cancel()

	tables := slices.DeleteFunc(slices.Concat(j.scope.silver, j.scope.gold, j.scope.bronze), func(t *delta.Table) bool {
		return slices.ContainsFunc(records, func(r copied.Record) bool { return r.Table == t.Path() })
	})

	for {
		isWorking := false
		for _, t := range tables {
			outcome := j.Purge(ctx, copied.Purge{Erasure: j.id, Lake: j.lake.URL(), Table: t.Path()})
			isWorking = isWorking || outcome.State == copied.Working
			if outcome.KeepsSnapshots {
				text := fmt.Sprintf("the Iceberg snapshots of %s, although the lake's files are clean: %s", t.Path(), keptSnapshotsAdvice)
				j.order.Found.Missed = append(j.order.Found.Missed, text)
				j.cannotReach("%s", text)
				return
			}
		}

		if !isWorking || !delay.Sleep(ctx, purgePollEvery) {
			return
		}
	}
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
		if !j.receipt.tidies() || j.receipt.finished(t.Path()) { // Copies may have records that have expired in the lake.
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
		if !delay.Sleep(ctx, purgePollEvery) {
			return nil, ctx.Err()
		}
	}
}

// adviceAfterPurge says how to remove the old copies at the location of a record. It returns "" if there are none.
func adviceAfterPurge(r copied.Record, outcome copied.Outcome) string {
	switch {
	case outcome.State == copied.Failing:
		return "repeat the erasure when the table is published again"
	case outcome.Location != r.Location && outcome.Location != "":
		return "the table has another entry now, so " + abandonedAdvice(r)
	case outcome.Location != r.Location:
		return "no node publishes the table there, so publish it again and repeat the erasure, or " + abandonedAdvice(r)
	case outcome.KeepsSnapshots:
		return keptSnapshotsAdvice
	case outcome.Problem != "":
		return "have the platform remove the table's unreferenced files, or allow Sluice to list and delete them and repeat the erasure"
	}

	return ""
}

// adviceIfDropped is like adviceAfterPurge for a table that was not cleaned. The copies of a dropped one concern every erasure, since
// nothing shows any more from which topics it was made.
func (j *job) adviceIfDropped(ctx context.Context, r copied.Record) (string, error) {
	if j.receipt.tidies() {
		return "", nil
	}

	exists, err := tableio.HasTable(ctx, j.lake, r.Table)
	if err != nil {
		return "", err
	}
	if exists {
		return "", nil
	}

	if j.Publish != nil { // If the table has just been dropped, this deletes its copies and their record.
		j.Publish(ctx, j.lake, r.Table)
	}
	_, err = j.lake.Stat(ctx, r.Key())
	if errors.Is(err, objstore.ErrNotFound) {
		return "", nil
	}
	return "that table was dropped, so " + abandonedAdvice(r), err
}

func abandonedAdvice(r copied.Record) string {
	return "delete the files at that location, and then the object " + r.Key() + " in the lake"
}

// leftCopies is a location that may still have erased values.
type leftCopies struct {
	copied.Record
	advice, cause string
}

func (c leftCopies) describe() string {
	return fmt.Sprintf("%s, the catalog's copy of %s: %s", c.Location, c.Table, c.advice)
}

// reportCopies makes the erasure incomplete if copies are left. The receipt lists all of them with their causes. The notice has only one,
// which is that of the requested table if possible.
func (j *job) reportCopies(left []leftCopies) {
	if len(left) == 0 {
		return
	}

	named := left[0]
	for _, c := range left {
		text := c.describe() + ". Its entry is " + c.Entry
		if c.cause != "" {
			text += " (" + c.cause + ")"
		}
		j.cannotReach("%s", text)

		if c.Table == j.receipt.Table {
			named = c
		}
	}

	j.order.Found = cmp.Or(j.order.Found, &found{}) // An order that tidies has searched nothing.
	j.order.Found.Missed = append(j.order.Found.Missed, named.describe())
	if len(left) > 1 {
		j.order.Found.Missed = append(j.order.Found.Missed, "the other copies that the receipt lists")
	}
}
