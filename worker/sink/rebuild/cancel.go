package rebuild

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/silver/lifecycle"
	"sluice.io/sluice/worker/silver/lifecycle/rebuildlog"
	"sluice.io/sluice/worker/silver/merge/historytime"
	"sluice.io/sluice/worker/sink/rebuild/restorepoint"
)

// Cancel ends the rebuild of a table and takes back its properties, or ends an undo that has not begun. It succeeds if there is neither.
func (s *Sink) Cancel(ctx context.Context, n class.Node, table *delta.Snapshot, r apitypes.RebuildRequest) (apitypes.RebuildAnswer, error) {
	named := &plan{connector: s, table: table, path: table.Table().Path(), cfg: s.Sink, existing: s.existingTopics(n, s.Sink, table)}
	named.topics = TopicsOf(s.Sink, table, named.existing)
	sc, err := named.readScope(ctx)
	if err != nil {
		return apitypes.RebuildAnswer{}, err
	}

	stored, err := lifecycle.Read(ctx, named.lake(), named.path)
	if err != nil {
		return apitypes.RebuildAnswer{}, err
	}

	rebuild := sc.unfinished()
	if rebuild != nil && stored.Rebuilds() && rebuildlog.Of(table).Order().Origin != nil { // The table has a rebuild of its own.
		rebuild = nil
	}

	switch {
	case rebuildlog.Of(table).Undo() != nil && !stored.Rebuilds():
		return sc.cancelUndo(ctx, n, named)
	case rebuild != nil:
		return sc.cancelTopics(ctx, n, named, r.Config)
	}
	return sc.cancelTable(ctx, n, named, r.Config)
}

// stop makes sure that no rebuild replaces the table at a path from now on. It returns the state before that, and whether one just has.
func stop(ctx context.Context, lake objstore.Bucket, path string) (before lifecycle.State, hasReplaced bool, err error) {
	before, err = lifecycle.Read(ctx, lake, path)
	if err == nil && before.Rebuilds() {
		err = lifecycle.Submit(ctx, lake, path, lifecycle.Cancel)
	}
	if err != nil {
		return before, false, err
	}
	if before.Dir == "" {
		return before, false, nil
	}

	// If its last commit arrived later, the new table would have the old settings.
	table, err := layout.In(ctx, lake)(path)
	if table == nil {
		return before, false, err
	}
	hasReplaced, err = rebuildlog.Fence(ctx, table.Table(), before.Dir)
	return before, hasReplaced && before.Pending == lifecycle.None, err
}

// cancelTable is Cancel for a rebuild that its topic does not record.
func (sc *scope) cancelTable(ctx context.Context, n class.Node, named *plan, to apitypes.Configurer) (apitypes.RebuildAnswer, error) {
	s, path := named.connector, named.path
	changes, _ := readFormerSettings(ctx, named.table, s.Agreed) // The rebuild must stop even so. revertSettings reports the error.
	if err := s.checkConsent(ctx, to, changes.Revert(), nil); err != nil {
		return apitypes.RebuildAnswer{}, err
	}

	stored, hasReplaced, err := stop(ctx, named.lake(), path)
	if err != nil {
		return apitypes.RebuildAnswer{}, errors.Join(err, restartTasks(ctx, n, s.Name, []string{path}, nil))
	}

	var answer apitypes.RebuildAnswer
	switch {
	case hasReplaced:
		answer = tooLate(path)
	case stored.Rebuilds():
		answer.Message = "The rebuild of " + path + " is cancelled, and the table keeps its rows."
	case slices.Contains(s.reporter(n).Keys(apitypes.KindRebuildAbandoned), apitypes.RebuildNoticeKey(apitypes.KindRebuildAbandoned, path)):
		answer.Message = "The notice about the abandoned rebuild of " + path + " is cleared, and the table keeps its rows."
	default:
		answer = apitypes.RebuildAnswer{Message: "No rebuild of " + path + " is under way.", FoundNone: true}
	}

	if err := historytime.Withdraw(ctx, named.table); err != nil {
		return answer, errors.Join(err, restartTasks(ctx, n, s.Name, []string{path}, nil))
	}

	s.clearNotices(n, path)
	patch, err := revertSettings(ctx, named.table, s.Agreed, to)
	if err != nil {
		err = named.reportUnreverted(n, err)
	} else if len(patch) > 0 {
		err = sc.forgetReversal(ctx, apitypes.Patched(s.Agreed.Config, patch))
	}

	if stored.Rebuilds() {
		err = errors.Join(err, restartTasks(ctx, n, s.Name, []string{path}, nil))
	}

	answer.Message += describeReverted(patch)
	return answer, err
}

// checkConsent returns an error if a patch, or the columns that restored rows show, need a confirmation. It precedes every other step,
// so that nothing has changed for a user who declines.
func (s *Sink) checkConsent(ctx context.Context, to apitypes.Configurer, patch apitypes.ConfigPatch, inRows []string) error {
	awaitsFile := s.isFromFile() && len(patch) > 0 // The file has its own confirmation.
	if awaitsFile || len(patch)+len(inRows) == 0 {
		return nil
	}
	return to.CheckConsent(ctx, s.Name, patch, inRows)
}

// tooLate returns the answer to the cancellation of a rebuild that has just finished.
func tooLate(path string) apitypes.RebuildAnswer {
	return apitypes.RebuildAnswer{Message: "The rebuild of " + path + " has already replaced the table.", FoundNone: true}
}

// forgetReversal keeps the topics from taking the reverted properties for a change, whose undo would set the cancelled ones again.
func (sc *scope) forgetReversal(ctx context.Context, reverted map[string]string) error {
	recorded := scope{topics: slices.DeleteFunc(slices.Clone(sc.topics), func(topic *restorepoint.Status) bool { return topic.Log == nil })}

	return recorded.edit(ctx, func(topic *restorepoint.Status, r *restorepoint.Record) error {
		r.Settings = restorepoint.SettingsOf(reverted, topic.Name)
		if r.Open != nil && r.Rebuild == nil && maps.Equal(r.Open.Former, topic.Wanted) {
			r.Open = nil
		}
		return nil
	})
}

func (s *Sink) clearNotices(n class.Node, paths ...string) {
	for _, path := range paths {
		s.reporter(n).Clear(apitypes.RebuildNoticeKey(apitypes.KindRebuildAbandoned, path))
		s.reporter(n).Clear(apitypes.RebuildNoticeKey(apitypes.KindRebuildRunning, path))
	}
}

// reportUnreverted raises a notice for a cancellation that has left the properties in place, and returns its error. A cluster that has no
// leader gets the notice when it has one again.
func (p *plan) reportUnreverted(n class.Node, cause error) error {
	s := p.connector
	unreverted := lifecycle.BronzeIncomplete{Reason: "the rebuild was cancelled, but its properties could not be reverted"}
	s.reporter(n).Raise(unreverted.Notice(lifecycle.Table{Lake: p.lake().URL(), Path: p.path, Connector: s.Name}))
	return fmt.Errorf("no rebuild of %s is under way any more, but its settings were not reverted: %w", p.path, cause)
}

func describeReverted(patch apitypes.ConfigPatch) string {
	if len(patch) == 0 {
		return ""
	}
	return " These settings were restored to their previous values: " + strings.Join(slices.Sorted(maps.Keys(patch)), ", ") + "."
}

// cancelTopics stops all tables of the unfinished rebuild, and returns their topics to the restore point before it.
func (sc *scope) cancelTopics(ctx context.Context, n class.Node, named *plan, to apitypes.Configurer) (apitypes.RebuildAnswer, error) {
	s, waiting := named.connector, slices.Sorted(maps.Keys(sc.unfinished().Waiting))
	u, err := sc.planCancel(ctx, n, named)
	if err == nil {
		err = s.checkConsent(ctx, to, u.patch, u.hiddenInRows())
	}
	if err != nil && !IsRefusal(err) { // After a refusal, the tables only stop, and keep their properties.
		return apitypes.RebuildAnswer{}, err
	}

	err = forEach(waiting, func(path string) error {
		_, _, err := stop(ctx, named.lake(), path)
		return err
	})
	for _, topic := range sc.topics {
		err = errors.Join(err, topic.Settle(ctx, waiting...))
	}

	answer := tooLate(named.path)
	if err == nil && sc.unfinished() != nil {
		s.clearNotices(n, append(waiting, named.path)...)
		answer, err = sc.takeBack(ctx, n, named, to)
		if err != nil {
			err = named.reportUnreverted(n, err)
		}
	}

	var deferring []string
	if s.isFromFile() { // No new configuration restarts their writers.
		deferring = sc.names()
	}
	return answer, errors.Join(err, restartTasks(ctx, n, s.Name, waiting, deferring))
}

// planCancel returns the plan that takes back the unfinished rebuild. If the tables cannot return to the restore point, it reverts only the
// rebuild's own properties, unless a table has been replaced with them.
func (sc *scope) planCancel(ctx context.Context, n class.Node, named *plan) (*undoPlan, error) {
	rebuild := sc.unfinished()
	u, err := sc.toRestorePoints(ctx, named, sc.openRestorePoints(), rebuild.Changes)
	if err == nil {
		err = u.checkTables(ctx, n)
	}
	if !IsRefusal(err) || rebuild.HasReplaced {
		return u, err
	}

	obstacle := err
	u, err = sc.newUndoPlan(ctx, named, named.connector.inForce(rebuild.Changes).Revert())
	if err == nil {
		u.named.warnf("Any rows that have already got the new properties keep them, because %v.", obstacle)
	}
	return u, err
}

// takeBack reverts the properties and the rows of a rebuild whose tables are stopped.
func (sc *scope) takeBack(ctx context.Context, n class.Node, named *plan, to apitypes.Configurer) (apitypes.RebuildAnswer, error) {
	s, rebuild := named.connector, sc.unfinished()
	u, err := sc.planCancel(ctx, n, named)
	if IsRefusal(err) {
		return apitypes.RebuildAnswer{}, class.Invalidf("the tables cannot be restored, because %w. To finish the rebuild instead, repeat it",
			err)
	}
	if err != nil {
		return apitypes.RebuildAnswer{}, err
	}

	cancelled := "The rebuild of " + named.path + " is cancelled"
	answer := apitypes.RebuildAnswer{Message: cancelled + ", and the table keeps its rows.", Warning: strings.Join(u.named.warnings, " ")}
	for _, p := range u.all {
		if _, isWaiting := rebuild.Waiting[p.path]; isWaiting {
			answer.Tables = append(answer.Tables, p.describe())
		}
	}

	switch {
	case s.isFromFile() && len(u.patch) > 0:
		answer.Message = cancelled + ", but its properties remain. " + u.fileAdvice() + "."
	case len(u.tables) > 0:
		answer = u.describe()
		answer.Message = cancelled + ". " + answer.Message
		err = u.submit(ctx, n, to)
	case len(u.patch) > 0:
		answer.Message += describeReverted(u.patch)
		answer.Reveals = u.reveals()
		err = applyPatch(ctx, to, s.Name, u.patch)
	}

	if err != nil {
		return apitypes.RebuildAnswer{}, err
	}

	// No table needs an undo yet, but a latecomer may.
	awaitsLatecomers := len(u.tables) == 0 && u.late != nil && !s.isFromFile()
	undo := restorepoint.Undo{RequestedMs: time.Now().UnixMilli(), HasBegun: true, Late: u.late}

	// This comes last, since a task that starts with the rebuild's properties must still keep them from the tables.
	err = sc.edit(ctx, func(planned *restorepoint.Status, r *restorepoint.Record) error {
		if awaitsLatecomers && r.Rebuild != nil && r.Open.HasChangedTables() && !planned.Open.HasChangedTables() {
			return errPlanOutdated
		}

		r.DropRebuild(rebuild.RequestedMs)
		if awaitsLatecomers {
			r.Undo = undo
		}
		return nil
	})
	if !errors.Is(err, errPlanOutdated) {
		return answer, err
	}

	sc, err = named.readScope(ctx)
	if err != nil {
		return apitypes.RebuildAnswer{}, err
	}
	if sc.unfinished() == nil { // Another request was faster.
		return answer, nil
	}
	return sc.takeBack(ctx, n, named, to)
}

// errPlanOutdated means that a writer has marked the first table as changed while a cancellation was being stored.
var errPlanOutdated = errors.New("a table has changed since the cancellation was planned")

func applyPatch(ctx context.Context, to apitypes.Configurer, connector string, patch apitypes.ConfigPatch) error {
	if err := to.Validate(ctx, connector, patch); err != nil {
		return err
	}
	return to.Store(ctx, connector, patch)
}

// cancelUndo is Cancel for a table that has an undo.
func (sc *scope) cancelUndo(ctx context.Context, n class.Node, named *plan) (apitypes.RebuildAnswer, error) {
	tables, err := sc.plans(ctx, named)
	if err != nil {
		return apitypes.RebuildAnswer{}, err
	}

	isWithdrawn, err := sc.withdrawUndo(ctx, tables, rebuildlog.Of(named.table).Undo().RequestedMs)
	if err != nil {
		return apitypes.RebuildAnswer{}, err
	}
	now, err := named.table.Table().Snapshot(ctx)
	if err != nil {
		return apitypes.RebuildAnswer{}, err
	}

	if !isWithdrawn || rebuildlog.Of(now)[apitypes.UndoFailureProperty] == "" {
		return apitypes.RebuildAnswer{}, class.Invalidf("the undo of %s cannot be cancelled, because the old rows are already back: rebuild the "+
			"table again", named.path)
	}

	text := "The undo is cancelled, and " + named.path + " keeps its rows. If its properties were reverted, set them again."
	return apitypes.RebuildAnswer{Message: text}, restartTasks(ctx, n, named.connector.Name, pathsOf(tables), nil)
}
