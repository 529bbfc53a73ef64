package tabletask

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/deadletter"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/checks"
	"sluice.io/sluice/worker/silver/lifecycle"
	"sluice.io/sluice/worker/silver/lifecycle/rebuildlog"
	"sluice.io/sluice/worker/sink/rebuild"
	"sluice.io/sluice/worker/sink/rebuild/correction"
)

// A *correction* is a rebuild that the task requests itself. Package correction decides on it, and this file begins and ends it.

// review is what a run knows about the corrections of one table.
type review struct {
	recipe rebuildlog.Recipe
	// isOpen reports whether the table may need a correction even if it gets no more changes. seenAt is its mergedAt at the last review.
	isOpen bool
	seenAt time.Time
	// hasReleased reports whether released columns wait for a correction.
	hasReleased bool
	// expireBefore is the version before which all others expire early, or 0. The goroutine that vacuums reads it.
	expireBefore atomic.Int64
}

// isCorrectable reports whether the table records a recipe.
func (table *silverTable) isCorrectable() bool {
	return table.run.policy == lifecycle.Supervised && !table.cfg.Appends()
}

func (table *silverTable) ownTopics() []string { return table.run.router.topicsOf(table.bronzePaths) }

// firstRecipe returns the recipe with which the table, or its replacement, is created. It is nil if the table records none.
func (table *silverTable) firstRecipe() *rebuildlog.Recipe {
	switch {
	case !table.isCorrectable():
		return nil
	case table.state.Correction != nil:
		return &table.state.Correction.Recipe
	}
	return &rebuildlog.Recipe{Steps: correction.Steps(table.cfg, table.ownTopics())}
}

// readersTable returns the table that readers see. Its Snapshot is nil if it does not exist, or if its Merger has to load it again.
func (table *silverTable) readersTable(ctx context.Context) (t correction.Table, err error) {
	t = correction.Table{Config: table.cfg, Topics: table.ownTopics(), HasReleased: table.review.hasReleased}
	if m := table.merger; m != nil && !m.rebuilding {
		t.State = m.table.State
		if t.State != nil {
			t.Snapshot = m.table.Snap
		}
		return t, nil
	}

	t.Snapshot, err = layout.In(ctx, table.run.lake)(table.path)
	if t.Snapshot == nil {
		return t, err
	}
	t.State, err = silver.StateAt(ctx, t.Snapshot)
	return t, err
}

// noteAppendedChange raises a notice if the stored rows of an appended table were made with other properties than its next ones.
func (table *silverTable) noteAppendedChange(s *delta.Snapshot) {
	if !table.isAppended() || table.isReplacing() || table.cfg.SilverManualRebuilds || s == nil || s.NumFiles() == 0 {
		return
	}
	c := correction.ForAppended(s, table.mergerConfig())
	if c == nil {
		return
	}

	n, notices := lifecycle.NotCorrected(table.name(), c, correction.IsAppended), table.run.env.Notices
	n.Information = true
	if !slices.Contains(notices.Keys(n.Kind), n.Key) { // That of a failed rebuild says more.
		notices.Raise(n)
	}
}

// recordRecipe stores the present configuration in the table's recipe. It must precede the first merge of a run.
func (table *silverTable) recordRecipe(ctx context.Context) error {
	if !table.isCorrectable() || table.state.Replacing() {
		return nil
	}

	table.review.isOpen = true
	t, err := table.readersTable(ctx)
	if err != nil {
		return err
	}
	if t.Snapshot == nil {
		table.review.recipe = *table.firstRecipe()
		return nil
	}

	recipe, isNew := t.Recipe()
	table.review.recipe = recipe
	if !isNew {
		return nil
	}
	return table.editRecipe(ctx, func(stored *rebuildlog.Recipe) { *stored = recipe })
}

func (table *silverTable) editRecipe(ctx context.Context, edit func(*rebuildlog.Recipe)) error {
	t, err := layout.In(ctx, table.run.lake)(table.path)
	if t == nil {
		return err
	}

	err = rebuildlog.Edit(ctx, t.Table(), func(properties rebuildlog.Properties) {
		recipe, _ := properties.Recipe()
		edit(&recipe)
		properties.SetRecipe(recipe)
	})
	if err == nil && table.merger != nil {
		_, err = table.merger.Refresh(ctx)
	}
	return err
}

// markTried keeps a correction from beginning again, unless it has only ended because the configuration has changed. c may be nil.
func (table *silverTable) markTried(ctx context.Context, c *rebuildlog.Correction) error {
	if c == nil || c.Config != rebuild.ConfigDigest(table.cfg) {
		return nil
	}

	return table.editRecipe(ctx, func(recipe *rebuildlog.Recipe) {
		if !slices.Contains(recipe.Tried, c.Decision) {
			recipe.Tried = append(recipe.Tried, c.Decision)
		}
	})
}

// corrections is the hook that begins the corrections that are due.
type corrections struct{ run *tableRun }

// afterStep implements stepHook.
func (h corrections) afterStep(ctx context.Context, tables []*silverTable) error {
	if slices.ContainsFunc(tables, (*silverTable).isCorrecting) {
		return nil
	}
	h.run.env.Runner.Corrections.Release(h.run.env)

	for _, table := range tables {
		_, hasConflict := table.state.Blocker.(lifecycle.SettingsConflict)
		isLive := table.state.Phase == lifecycle.Live && table.merger != nil
		mayHaveCause := table.review.isOpen || table.mergedAt != table.review.seenAt
		if table.isCorrectable() && (isLive || hasConflict) && mayHaveCause {
			if err := table.reviewCorrections(ctx); err != nil {
				return err
			}
		}
	}

	return nil
}

func (table *silverTable) isCorrecting() bool { return table.state.Correction != nil }

// resumeCorrection goes on with the correction of an earlier run if it may. Otherwise the old table gets the changes until a later one.
func (table *silverTable) resumeCorrection(ctx context.Context) error {
	c, env := table.state.Correction, table.run.env
	if c == nil || (c.Config == rebuild.ConfigDigest(table.cfg) && env.Runner.Corrections.Take(env)) {
		return nil
	}
	return table.handle(ctx, lifecycle.CorrectionPostponed{})
}

// releaseColumns has the open table rebuilt with the columns that an operator has released, unless that may reveal others.
func (table *silverTable) releaseColumns(ctx context.Context) error {
	if table.isReplacing() {
		return table.handle(ctx, lifecycle.ColumnsReleased{})
	}

	t, err := table.readersTable(ctx)
	if err != nil {
		return err
	}
	if c := t.RevealingRelease(table.review.recipe); c != nil {
		table.run.env.Notices.Raise(lifecycle.NotCorrected(table.name(), c, correction.MayReveal))
		return table.handle(ctx, lifecycle.ColumnsReleased{KeepsRows: true})
	}

	isCorrection, hasFailed := t.Releases(table.review.recipe)
	table.review.hasReleased = isCorrection && !hasFailed
	if table.review.hasReleased {
		return nil
	}
	return table.handle(ctx, lifecycle.ColumnsReleased{KeepsRows: hasFailed})
}

// reviewCorrections begins the table's next correction if it may, which ends the run.
func (table *silverTable) reviewCorrections(ctx context.Context) error {
	run, r := table.run, &table.review
	t, err := table.readersTable(ctx)
	if err != nil {
		return err
	}
	if t.Snapshot == nil {
		r.isOpen = table.merger != nil && table.merger.hasTable
		return nil
	}

	due, mayFollow := t.Due(r.recipe, time.Now())
	r.seenAt = table.mergedAt
	r.isOpen = table.noteOldVersions(t) || mayFollow
	if due == nil || len(t.State.Waits) > 0 || len(run.env.RemovedTopics()) > 0 { // The task of a removed topic is about to end.
		return nil
	}
	if !run.env.Runner.MayCorrect(run.env, !due.Key.IsZero()) {
		return nil
	}

	run.env.Watchdog.Doing("checking whether the table can be rebuilt")
	obstacle, err := t.Obstacle(ctx, due, r.recipe, table.restoreOf(t.Snapshot))
	if err != nil {
		return fmt.Errorf("check whether %s can be rebuilt: %w", table.path, err)
	}
	if obstacle != "" {
		return table.leaveToOperator(ctx, due, obstacle)
	}

	if table.merger != nil { // The replacement inherits from the stored state.
		if err := table.merger.Flush(ctx); err != nil {
			return err
		}
	}
	return table.handle(ctx, lifecycle.CorrectionDue{Correction: due})
}

// noteOldVersions tells the vacuum which versions expire early, and reports whether that is yet to be found out.
func (table *silverTable) noteOldVersions(t correction.Table) (isPending bool) {
	expires := table.review.recipe.HasHidden && checks.HasOldVersions(t.State.Findings) && !rebuildlog.KeepsOldVersions(t.Snapshot, t.Config)
	end := int64(0)
	if expires {
		end = checks.OldVersionsEnd(t.State.Findings)
	}

	table.review.expireBefore.Store(end)
	return expires && end == 0
}

func (table *silverTable) leaveToOperator(ctx context.Context, due *rebuildlog.Correction, obstacle string) error {
	env := table.run.env
	env.Runner.Corrections.Release(env)
	env.Log.Info("the table is not rebuilt automatically", "table", table.path, "cause", due.Cause, "reason", obstacle)
	if correction.IsForProperties(due) {
		n := lifecycle.NotCorrected(table.name(), due, obstacle)
		n.Information = obstacle == correction.IsHistory
		env.Notices.Raise(n)
	}

	if err := table.markTried(ctx, due); err != nil {
		return err
	}
	table.review.recipe.Tried = append(table.review.recipe.Tried, due.Decision)
	return nil
}

// badReplacement is the error for a correction that would lose a change of the old table.
type badReplacement struct {
	table  *silverTable
	reason string
	// next is nil unless another attempt can succeed.
	next *rebuildlog.Correction
}

// Error implements error.
func (e *badReplacement) Error() string { return e.reason }

// refuseNewLetters returns a *badReplacement if a correction fails on a record that its table has applied. The record then does not become
// a dead letter. path is empty if the records have no table yet.
func (run *tableRun) refuseNewLetters(ctx context.Context, path string, refused []connectors.DeadLetter) error {
	i := slices.IndexFunc(run.tables.all, (*silverTable).isCorrecting)
	if i < 0 || (path != "" && path != run.tables.all[i].path) {
		return nil
	}

	table := run.tables.all[i]
	old, err := layout.In(ctx, run.lake)(table.path)
	if old == nil {
		return err
	}
	letters, err := run.letterStates.index().Read(ctx, run.cfg.Name, time.Now())
	if err != nil {
		return err
	}

	isApplied := correction.Table{Snapshot: old, Config: table.cfg, Topics: table.ownTopics()}.Applied(letters)
	for _, l := range refused {
		if place := deadletter.PlaceOf(l.Record); isApplied(place) {
			return &badReplacement{table: table, reason: correction.NewDeadLetter(place)}
		}
	}
	return nil
}

// discardIfBad gives up a correction if it is the cause of a step's error. It returns any other error as it is.
func discardIfBad(ctx context.Context, err error) error {
	bad, isBad := errors.AsType[*badReplacement](err)
	switch {
	case !isBad:
		return err
	case bad.next == nil:
		return bad.table.abandon(ctx, bad)
	}

	err = bad.table.handle(ctx, lifecycle.CorrectionDue{Correction: bad.next})
	if errors.Is(err, errRestart) {
		return err
	}
	return fmt.Errorf("%w: %w", errRestart, err) // The table is closed.
}

// checkReplacement returns a *badReplacement unless the closed replacement differs from the table only as its correction intends.
func (table *silverTable) checkReplacement(ctx context.Context) error {
	if !table.isCorrecting() {
		return nil
	}

	run := table.run
	run.env.Watchdog.Doing("comparing the table with its replacement")
	old, err := table.readersTable(ctx)
	if old.State == nil {
		return err
	}

	replacement, err := delta.Open(ctx, run.lake, table.mergePath())
	if errors.Is(err, delta.ErrNotTable) {
		return &badReplacement{table: table, reason: "no record would result in a row"}
	}
	if err != nil {
		return err
	}

	letters, err := run.letterStates.index().Read(ctx, run.cfg.Name, time.Now())
	if err != nil {
		return err
	}

	comparison := correction.Comparison{
		Old:         old,
		Correction:  table.state.Correction,
		Replacement: replacement.Cached(),
		Letters:     letters,
		Decoder:     run.env.Decoder,
		Moved:       run.env.Watchdog.Moved,
	}

	fault, err := comparison.Fault(ctx)
	if fault != "" {
		return &badReplacement{table, fault, comparison.Next}
	}
	return err
}

// A task with many tables does not open the quiet ones. So its table progress has an entry for each configuration with which no table has
// needed a correction, and one without a configuration for the times at which one may. The entry with the highest number applies.

// reviewSuffix returns the suffix of the entry for the present configuration of a bronze table's topics.
func (r *pathRouter) reviewSuffix(bronzePath string) string {
	return lakeformat.ProgressReviewed + rebuild.ConfigDigest(r.run.cfg.ForTopics(r.topicsOf([]string{bronzePath})...))
}

// newestReview returns the suffix and the number of the entry that applies.
func (p *tableProgress) newestReview() (suffix string, number int64) {
	for s, n := range p.at {
		if strings.HasPrefix(s, lakeformat.ProgressReviewed) && n > number {
			suffix, number = s, n
		}
	}
	return suffix, number
}

// needsReview reports whether the tables of a bronze table must be opened to find out whether they need corrections.
func (r *pathRouter) needsReview(bronzePath string) bool {
	suffix, _ := r.progressByPath[bronzePath].newestReview()
	return suffix != r.reviewSuffix(bronzePath)
}

// noteReviews updates the entries of a bronze table.
func (r *pathRouter) noteReviews(bronzePath string) {
	wanted, hasAny := r.reviewSuffix(bronzePath), false
	for _, table := range r.run.tables.all {
		if table.isCorrectable() && slices.Contains(table.bronzePaths, bronzePath) {
			hasAny = true
			if table.review.isOpen && table.review.seenAt.Equal(table.mergedAt) {
				wanted = lakeformat.ProgressReviewed
			}
		}
	}

	p := r.progressByPath[bronzePath]
	if suffix, number := p.newestReview(); hasAny && suffix != wanted {
		p.at[wanted] = number + 1
	}
}
