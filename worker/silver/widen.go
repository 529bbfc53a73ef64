package silver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/cdf"
	"sluice.io/sluice/internal/lake/delta/vacuum"
	"sluice.io/sluice/worker/silver/checks"
	"sluice.io/sluice/worker/silver/compact"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/index"
	"sluice.io/sluice/worker/silver/table/memo"
)

// A table that is too large to be rewritten between two merges defers the widening of a column (evolve.MetaWiden). Merges continue with the
// old type and rescue what does not fit, while a goroutine copies the files in passes (compact.Widening). When few are left, the Merger
// copies those itself and commits. A column that becomes text takes this way in a table of any size, but a small one does not merge
// meanwhile.

const (
	// passBytes limits the files of one pass, because compactions keep replacing those of the version that it reads.
	passBytes = 1 << 30
	// maxIdlePasses is the number of passes that may fail to gain on the merges. Those then wait, or the rewrite would never end.
	maxIdlePasses = 3
	// widenRetry is the pause after a failure.
	widenRetry = 10 * time.Second
	// maxCopyAge is the age up to which a copy is used. Vacuum spares it for a day longer.
	maxCopyAge = vacuum.DefaultRetention - 24*time.Hour
)

// widening is the progress of a deferred widening.
type widening struct {
	digest string                  // of the compact.Widening
	copies map[string]compact.Copy // by the paths of their originals. While a pass runs, only it uses them.
	pass   *background             // or nil
	// leastLeft is the lowest number of bytes that were left to copy when a pass began, and idlePasses counts the passes since.
	leastLeft  int64
	idlePasses int
	retryAt    time.Time
}

// plannedWidening is a deferred widening of the current version.
type plannedWidening struct {
	compact.Widening
	columns *evolve.Columns // with the wider types
}

// planWidening returns what the deferred widenings would make of the current version, and discards the progress of any other plan.
func (m *Merger) planWidening() *plannedWidening {
	columns := evolve.New(m.Snap.Schema(), m.policy())
	columns.WidenDeferred()
	plan := &plannedWidening{compact.Widening{Files: m.Files(), To: columns.Schema, Grown: columns.Widened}, columns}
	if m.widening == nil || m.widening.digest != plan.Digest() {
		m.dropWidening()
		m.widening = &widening{digest: plan.Digest(), copies: map[string]compact.Copy{}, leastLeft: math.MaxInt64}
		m.Log.Info("column types are widened: rewriting the table's files in the background",
			"columns", slices.Sorted(maps.Keys(plan.Grown)), "bytes", m.Snap.SizeBytes())
	}

	return plan
}

// dropWidening stops the copying of files. Those that are complete stay in the lake, where the next attempt finds them.
func (m *Merger) dropWidening() {
	if m.widening != nil {
		m.widening.pass.stop()
		m.widening = nil
	}
}

// widensLater reports whether the table has a deferred widening that the configuration allows.
func (m *Merger) widensLater() bool {
	return cmp.Or(m.Config.EvolveWiden, evolve.Evolve) == evolve.Evolve && evolve.HasDeferred(m.Snap.Schema())
}

// deferForRescued defers the widening of the columns that have rescued values although the source declares a type that holds them, as
// earlier releases have left them. Otherwise that would wait for the table's next change.
func (m *Merger) deferForRescued(ctx context.Context) error {
	columns := evolve.New(m.Snap.Schema(), m.policy())
	changed := false
	for k, col := range columns.Source {
		if !checks.HasRescued(m.State.Findings, col.Source) {
			continue
		}

		declared, err := schema.ParsePrimitive(m.drift.DeclaredType(m.State.Findings, col.Source))
		losesDigits := declared.Kind != schema.Decimal && memo.Has(m.State.Findings, memo.LargeIntegers, col.Source)
		if err == nil && !losesDigits {
			changed = columns.Defer(k, declared) || changed
		}
	}

	if !changed {
		return nil
	}
	return m.alter(ctx, m.metadataOf(columns), "CHANGE COLUMN")
}

// advanceWidening begins the next pass of a deferred widening, or completes it. It reports whether it has tried to complete it.
func (m *Merger) advanceWidening(ctx context.Context) (completed bool, err error) {
	if !m.widensLater() {
		m.dropWidening()
		return false, nil
	}

	plan := m.planWidening()
	w := m.widening
	defer func() {
		if err != nil {
			w.retryAt = m.now().Add(widenRetry)
			w.leastLeft, w.idlePasses = math.MaxInt64, 0 // the merges were not too fast
		}
	}()

	afterPass := w.pass != nil
	if afterPass {
		if !w.pass.await(ctx, 0) {
			return false, nil
		}
		err, w.pass = w.pass.err, nil
	}

	if err != nil || m.now().Before(w.retryAt) {
		return false, err
	}
	left, bytes := m.filesToCopy()
	w.idlePasses++
	if bytes < w.leastLeft {
		w.leastLeft, w.idlePasses = bytes, 0
	}

	nearlyDone := (afterPass && bytes <= m.options.Maintenance.PieceBytes) || len(plan.Grown) == 0
	if nearlyDone || w.idlePasses >= maxIdlePasses {
		if err := m.completeWideningAlone(ctx); err != nil {
			return true, err
		}
		return true, m.reloadAfterWidening(ctx)
	}

	m.startPass(ctx, plan, left)
	return false, nil
}

// reloadAfterWidening builds the index of the new files at once, so that the next change need not wait for it.
func (m *Merger) reloadAfterWidening(ctx context.Context) error {
	if !m.ready {
		if err := m.load(ctx); err != nil {
			return err
		}
	}
	m.report()
	return nil
}

// filesToCopy returns the files that have no copy, and their size. The largest come first, since compaction soon replaces the small ones.
func (m *Merger) filesToCopy() (left []index.File, bytes int64) {
	copies := m.widening.copies
	maps.DeleteFunc(copies, func(original string, _ compact.Copy) bool {
		_, exists := m.Snap.File(original)
		return !exists
	})

	m.Index.Ordinals(func(_ uint32, f *index.File) {
		if _, copied := copies[f.Path]; !copied {
			left = append(left, *f)
			bytes += f.Size
		}
	})
	slices.SortStableFunc(left, func(a, b index.File) int { return cmp.Compare(b.Size, a.Size) })
	return left, bytes
}

// startPass starts copying the first of some files. Each copy takes half of the node's memory for compactions (D9).
func (m *Merger) startPass(ctx context.Context, plan *plannedWidening, left []index.File) {
	copies, pool, since := m.widening.copies, m.options.Compactions, m.now().Add(-maxCopyAge)
	m.widening.pass = startBackground(ctx, func(ctx context.Context) error {
		stored, err := plan.Stored(ctx, since)
		if err != nil {
			return err
		}

		copyFile := func(f index.File) error {
			memory, err := pool.Reserve(ctx, pool.Size()/2)
			if err != nil {
				return err
			}
			defer memory.Release()

			c, err := plan.Copy(ctx, f, stored, func() {})
			if err == nil {
				copies[f.Path] = c
			}
			return err
		}

		for bytes := int64(0); len(left) > 0 && bytes < passBytes; left = left[1:] {
			if err := copyFile(left[0]); err != nil {
				return err
			}
			bytes += left[0].Size
		}

		return nil
	})
}

// completeWidening copies the files that are left and commits the wider types. If another writer is faster, the next attempt does the rest.
func (m *Merger) completeWidening(ctx context.Context) error {
	if err := m.Flush(ctx); err != nil || !m.ready { // the state is read from the table afterwards
		return err
	}
	plan := m.planWidening()
	if len(plan.Grown) == 0 { // another writer has widened the columns
		m.dropWidening()
		return m.alter(ctx, m.metadataOf(plan.columns), "CHANGE COLUMN")
	}

	w := m.widening
	w.pass.stop()
	w.pass = nil
	m.dropJob()
	if err := m.copyRemaining(ctx, plan); err != nil {
		return err
	}

	c, err := plan.Commit(ctx, m.Index, w.copies)
	if err != nil {
		return err
	}

	c.SetMetadata(m.metadataOf(plan.columns))
	if err := cdf.Complete(ctx, c); err != nil {
		return err
	}
	m.ready, m.Loaded, m.basis = false, false, nil // the state changes now, and the commit replaces every file that the index knows
	if err := m.endRescued(ctx, plan, c); err != nil {
		return err
	}

	outcome := m.commit(ctx, c)
	switch {
	case outcome.Kind == delta.Committed:
		m.dropWidening()
		m.Log.Info("the table has the wider column types", "columns", slices.Sorted(maps.Keys(plan.Grown)), "version", outcome.Version)
		return nil
	case errors.Is(outcome.Err, delta.ErrProgress): // D2
		return fmt.Errorf("%w: %w", ErrFenced, outcome.Err)
	case outcome.Kind != delta.Unknown && errors.Is(outcome.Err, delta.ErrConflict):
		return nil
	}

	return outcome.Err
}

// copyRemaining copies the files that have no copy, or whose copy has been deleted or soon may be.
func (m *Merger) copyRemaining(ctx context.Context, plan *plannedWidening) error {
	stored, err := plan.Stored(ctx, m.now().Add(-maxCopyAge))
	if err != nil {
		return err
	}

	copies := m.widening.copies
	maps.DeleteFunc(copies, func(_ string, c compact.Copy) bool { return stored[c.Add.Path].Size != c.Add.Size })
	progress := m.options.Building
	if progress == nil {
		progress = func() {}
	}

	left, _ := m.filesToCopy()
	for _, f := range left {
		c, err := plan.Copy(ctx, f, stored, progress)
		if err != nil {
			return err
		}
		copies[f.Path] = c
	}

	return nil
}

// endRescued adds a state to the commit of a widening in which the columns whose values are all restored have no notice.
func (m *Merger) endRescued(ctx context.Context, plan *plannedWidening, c *delta.Commit) error {
	remaining := map[string]bool{}
	for _, copied := range m.widening.copies {
		maps.Copy(remaining, copied.Rescued)
	}

	changed := false
	for _, col := range plan.columns.Source {
		if _, grown := plan.Grown[col.Name]; grown && !remaining[col.Name] {
			changed = checks.EndRescued(&m.State.Findings, col.Source) || changed
		}
	}

	if !changed {
		c.Expect(m.progress.StateID(), m.StateNumber) // D2
		return nil
	}
	number, err := m.Store.Save(ctx, m.StateNumber+1, m.State, m.tombstoneFilter(nil), m.TombstoneExpiry())
	if err == nil {
		c.Progress(m.progress.StateID(), m.StateNumber, number)
	}
	return err
}

// needsWiderType reports whether the gathered events must wait for a deferred widening, because they may have a value that cannot be
// rescued. One in the key has made its event a dead letter, and one in a partition column would put its row into the wrong file. They
// also wait for a column whose values have asked for another type, if that takes no longer than a widening between two merges.
func (a *mergeAttempt) needsWiderType() bool {
	m := a.merger
	if !evolve.HasDeferred(m.Columns.Schema) {
		return false
	}

	for k := range m.Columns.Source {
		if _, waits := m.Columns.Deferred(k); !waits {
			continue
		}
		if m.rewritesAtOnce() && m.MayRetype(k) {
			return true
		}
		if (m.IsKeyCol(k) && len(a.Letters) > 0) || (m.PartitionedBy(k) && a.exceeds(&m.Columns.Source[k])) {
			return true
		}
	}

	return false
}

// exceeds reports whether a gathered event has a value that its column cannot hold.
func (a *mergeAttempt) exceeds(col *evolve.Column) bool {
	for i := range a.Events {
		c := a.Peek(&a.Events[i])
		for _, row := range []connectors.Row{c.After, c.Before} {
			if _, fits := evolve.Convert(row.Get(col.Source), col.Type); !fits {
				return true
			}
		}
	}
	return false
}

// widenNow completes a deferred widening while the merge waits. It first commits the deferral if only these events have shown it.
func (m *Merger) widenNow(ctx context.Context) error {
	if !m.sameSchema() {
		return m.alter(ctx, m.metadataWith(m.Columns.Schema), "CHANGE COLUMN")
	}
	m.Log.Info("a value needs the wider column type, so changes wait until the table's files are rewritten")
	return m.completeWidening(ctx)
}
