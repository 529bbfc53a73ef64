// Package salvage repairs the lake of a mirror before its node starts. A copy that another tool has made of a running lake can be missing
// files and commits, and its tables are from different moments. The repair turns that into a lake from which tasks continue as usual.
// ../backup/DESIGN.md has the rules.
package salvage

import (
	"context"
	"fmt"
	"slices"
	"time"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/worker/backup/lakefiles"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/gold"
	"sluice.io/sluice/worker/source/checkpoint"
)

// quietTime is how long a damaged lake must be unchanged before it is repaired. It exceeds the interval of a source's checkpoints.
const quietTime = 2500 * time.Millisecond

// repair is one repair of a lake.
type repair struct {
	*survey
	report func(string)
}

// Repair repairs the tables, states and positions of some connectors, and calls report with a sentence about each repair and what was
// lost. It leaves the lake alone while another mirror writes it. After an interruption, the next call completes the work.
func Repair(ctx context.Context, lake objstore.Bucket, connectors []string, report func(string)) error {
	first, err := inspect(ctx, lake, connectors)
	if err != nil || first.sound() {
		return err
	}
	if !delay.Sleep(ctx, quietTime) {
		return ctx.Err()
	}

	found, err := inspect(ctx, lake, connectors)
	if err != nil || !found.unchangedSince(first) {
		return err
	}
	return (&repair{found, report}).run(ctx)
}

func (r *repair) say(format string, args ...any) { r.report(fmt.Sprintf(format, args...)) }

// run stores the consequences of the damage before it removes the evidence. Silver precedes bronze, because new versions of bronze would
// hide that silver is ahead of it.
func (r *repair) run(ctx context.Context) error {
	damaged := r.where(r.damaged)
	if err := r.discardObjects(ctx); err != nil {
		return err
	}
	if err := r.orderCopies(ctx, damaged); err != nil {
		return err
	}

	steps := []struct {
		tables []*table
		do     func(context.Context, *table) error
	}{{damaged, r.repairLog}, {damaged, r.repairSilver}, {damaged, r.repairBronze}, {r.where((*table).isGoldTable), r.repairGold}}

	for _, step := range steps {
		for _, t := range step.tables {
			if err := step.do(ctx, t); err != nil {
				return fmt.Errorf("repair %s: %w", t.path, err)
			}
		}
	}

	return nil
}

func (r *repair) discardObjects(ctx context.Context) error {
	for _, states := range r.badStates {
		if err := states.Remove(ctx); err != nil {
			return err
		}
		r.say("The states of %s do not match its tables, and were discarded. It writes new ones.", states.Connector)
	}

	for _, key := range r.badPositions {
		if err := r.lake.Delete(ctx, key); err != nil {
			return err
		}
		r.say("%s was truncated, so its source continues from an earlier position.", key)
	}
	return nil
}

// orderCopies records in the sources' checkpoints that no bronze table has all records of some tables' topics. A source that starts
// copies such a topic's table again.
func (r *repair) orderCopies(ctx context.Context, tables []*table) error {
	var topics []string
	for _, t := range tables {
		for _, bronzeTable := range r.inputs(t) {
			topics = append(topics, bronze.Topics(bronzeTable.Snapshot)...)
		}
	}

	if len(topics) == 0 {
		return nil
	}

	for source := range r.positions {
		_, err := checkpoint.Store{Lake: r.lake, Source: source}.Update(ctx, func(c *checkpoint.Checkpoint) error {
			c.Owner = "" // If a mirror is running after all, it exits.
			for topic := range c.Topics {
				if slices.Contains(topics, topic) {
					c.Topics[topic] = []checkpoint.Bronze{}
				}
			}
			return nil
		})
		if err != nil {
			return err
		}
	}

	return nil
}

// repairLog ends a log at its last readable version.
func (r *repair) repairLog(ctx context.Context, t *table) error {
	if !t.logBroken() {
		return nil
	}
	if t.Snapshot == nil {
		r.say("%s: no version can be read, so the table is created again. Its earlier versions are lost.", t.path)
		return r.discard(ctx, t)
	}
	if err := t.readStranded(ctx); err != nil {
		return err
	}

	r.say("%s: commit %d is missing or damaged, so versions %[2]d to %d are lost.", t.path, t.Version+1, t.logEnd)
	return r.goBack(ctx, t, t.Version)
}

// goBack deletes the log after a version.
func (r *repair) goBack(ctx context.Context, t *table, version int64) error {
	log, err := lakefiles.List(ctx, r.lake, t.path+lakefiles.Log, lakefiles.VersionPrefix(t.path, version+1))
	if err != nil {
		return err
	}

	for _, info := range slices.Backward(log) {
		if _, ok := lakefiles.LogVersion(t.path, info.Key); !ok && info.Key != t.path+lakefiles.Hint {
			continue
		}
		if err := r.lake.Delete(ctx, info.Key); err != nil {
			return err
		}
	}

	opened, err := delta.Open(ctx, r.lake, t.path)
	if err != nil {
		return err
	}
	t.Snapshot = opened.Cached()
	return nil
}

// discard deletes the log of a table, so that its task creates it again. The data files stay until a vacuum.
func (r *repair) discard(ctx context.Context, t *table) error {
	t.Snapshot = nil
	return lakefiles.DeleteAll(ctx, r.lake, t.path+lakefiles.Log, "")
}

// commit makes a commit whose entry in the table's history says what was repaired.
func (r *repair) commit(ctx context.Context, t *table, c *delta.Commit, what string) error {
	c.Info(delta.CommitInfo{Operation: "REPAIR", OperationParameters: map[string]string{"reason": what}})
	out := c.Do(ctx)
	if out.Kind != delta.Committed {
		return out.Err
	}
	t.Snapshot = out.Snapshot
	r.say("%s: %s.", t.path, what)
	return nil
}

// repairGold lets a gold table go back to the versions that its inputs have. Its task computes all rows when it starts, which also
// replaces missing files.
func (r *repair) repairGold(ctx context.Context, t *table) error {
	if len(t.lost) > 0 {
		r.say("%s: %s, so the table is computed again.", t.path, describeFiles(t.lost))
	}
	if !t.own || !r.ahead(t) {
		return nil
	}
	c := t.Table().NewCommit(t.Snapshot)
	c.SetMetadata(gold.WithoutSources(t.Metadata))
	return r.commit(ctx, t, c, "it is newer than its inputs, so it is computed again")
}

func describeFiles(lost []*delta.Add) string {
	rows := int64(0)
	for _, f := range lost {
		n, _ := f.LiveRecords()
		rows += n
	}
	return fmt.Sprintf("%s with %s cannot be read", count(int64(len(lost)), "data file"), count(rows, "row"))
}

func count(n int64, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}
