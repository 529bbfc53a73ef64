package rebuild

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/lifecycle"
	"sluice.io/sluice/worker/silver/lifecycle/rebuildlog"
	silvertable "sluice.io/sluice/worker/silver/table"
	"sluice.io/sluice/worker/sink/rebuild/restorepoint"
)

// An undo begins here. The request decides what each table returns to, and leaves that for the tables' task, so that it survives a crash.

// undoPlan is the plan of an undo.
type undoPlan struct {
	*scope
	// named has the configuration with the patch, which reverts the properties.
	named  *plan
	patch  apitypes.ConfigPatch
	tables []*restoration
	// all has every table of the scope, since the others get the reverted properties too.
	all []*plan
	// isOfTopics is false if one table returns to its origin with the present properties. isOfRebuild is that of restorepoint.Undo.
	isOfTopics, isOfRebuild bool
	// rebuiltMs is when the rebuild that is taken back was requested, or 0.
	rebuiltMs int64
	// keepsRebuild is that of rebuildapi.Answer.
	keepsRebuild bool
	// requestedMs identifies the undo once it is being stored.
	requestedMs int64
	// late is that of restorepoint.Undo.
	late *restorepoint.Latecomers
}

// restoration is one table of an undoPlan.
type restoration struct {
	*plan
	to rebuildlog.Target
	// old is the version that returns. It is nil until the table is checked, and for a table that is emptied.
	old *delta.Snapshot
}

// newUndoPlan returns an undoPlan that restores no table yet.
func (sc *scope) newUndoPlan(ctx context.Context, named *plan, patch apitypes.ConfigPatch) (*undoPlan, error) {
	s := named.connector
	cfg, err := config.Parse(apitypes.Patched(s.Agreed.Config, patch), s.Defaults)
	if err != nil {
		return nil, refusef("the former properties do not fit the connector's others: %v", err)
	}

	u := &undoPlan{scope: sc, named: named.forSibling(named.table, named.topics), patch: s.effectOf(patch)}
	u.named.cfg = cfg
	u.named.patch = u.patch
	u.all, err = sc.plans(ctx, u.named)
	return u, err
}

// Undo takes back the last rebuild of a table, or else the open change of its topic's properties.
func (s *Sink) Undo(ctx context.Context, n class.Node, table *delta.Snapshot, r apitypes.RebuildRequest) (apitypes.RebuildAnswer, error) {
	u, err := s.planUndo(ctx, n, table)
	if done, ok := errors.AsType[*needlessUndo](err); ok {
		return done.RebuildAnswer, nil
	}
	if IsRefusal(err) {
		return apitypes.RebuildAnswer{}, class.Invalidf("the last change of %s cannot be undone, because %w", table.Table().Path(), err)
	}
	if err != nil {
		return apitypes.RebuildAnswer{}, err
	}

	if err := u.checkIsMeant(r.Rebuild); err != nil {
		return apitypes.RebuildAnswer{}, err
	}
	if s.isFromFile() && len(u.patch) > 0 {
		return apitypes.RebuildAnswer{}, class.Invalidf("%s", u.fileAdvice())
	}
	if r.DryRun {
		return u.describe(), nil
	}
	return u.describe(), u.submit(ctx, n, r.Config)
}

// checkIsMeant refuses a second undo that reveals columns, unless the request names its rebuild. The command may only have been repeated.
func (u *undoPlan) checkIsMeant(requested string) error {
	name := time.UnixMilli(u.rebuiltMs).UTC().Format(time.RFC3339Nano)
	isAfterRebuild := func(t *restorepoint.Status) bool {
		return t.Undo.HasBegun && t.Undo.Table != "" && t.Undo.RequestedMs > u.rebuiltMs
	}
	isSecond := u.rebuiltMs > 0 && (wasRestored(u.named.table) || slices.ContainsFunc(u.topics, isAfterRebuild))

	switch reveals := u.reveals(); {
	case requested != "" && requested != name:
		return class.Invalidf("the last change of %s is not the rebuild of %s. `%s --dry-run` shows what an undo would take back", u.named.path,
			requested, undoCommand(u.named.path))
	case requested == "" && isSecond && len(reveals) > 0:
		return class.Invalidf("the last change of %s was already undone. Another undo would take back the rebuild before it, which reveals %s. "+
			"If you want that, run `%s --rebuild %s`", u.named.path, strings.Join(reveals, ", "), u.command(), name)
	}
	return nil
}

// wasRestored reports whether it was an undo that last replaced the rows of a table.
func wasRestored(table *delta.Snapshot) bool {
	return admin.Rebuilds(table) > 0 && apitypes.RebuildReceiptIn(rebuildlog.Of(table)) == nil
}

// needlessUndo is the error of planning an undo that another request has already started.
type needlessUndo struct{ apitypes.RebuildAnswer }

func (e *needlessUndo) Error() string { return e.Message }

// planUndo returns a plan that has passed all checks, or a *Refusal.
func (s *Sink) planUndo(ctx context.Context, n class.Node, table *delta.Snapshot) (*undoPlan, error) {
	if !table.PropertyIs(silvertable.PropAppend) {
		command := notice.Command("sluice", "table", "rebuild", table.Table().Path(), "--yes", "PROPERTY=VALUE")
		return nil, refusef("the table is not appended (cdc.format=append). Instead, run `%s` with the former value of each property "+
			"that you changed, or with an empty value for one that you added", command)
	}

	named, err := s.planRebuild(ctx, n, table, apitypes.RebuildRequest{})
	if err != nil {
		return nil, err
	}
	sc, err := named.readScope(ctx)
	if err != nil {
		return nil, err
	}

	if undo := rebuildlog.Of(table).Undo(); undo.HasRestored() || sc.confirmation(undo).HasBegun {
		return nil, sc.runningUndo(ctx, named)
	}
	if sc.unfinished() != nil {
		return nil, refusef("a rebuild is still under way, or has failed. End that with --cancel")
	}
	if err := named.checkIdle(ctx); err != nil {
		return nil, err
	}

	u, err := sc.chooseUndoPlan(ctx, named)
	if refusal, ok := errors.AsType[*Refusal](err); ok && refusal.isForLaterChange {
		u, err = sc.toLaterChange(ctx, n, named, refusal)
	}
	if err != nil {
		return nil, err
	}
	if len(u.tables) == 0 {
		return nil, refusef("no row has got the new properties yet. Just set them back")
	}

	if !slices.ContainsFunc(u.tables, func(t *restoration) bool { return t.path == named.path }) {
		other := u.tables[0].path
		return nil, refusef("the last change of its topic concerns only other tables, such as %s. Changes are undone from the newest to the "+
			"oldest, so that would come first: `%s`", other, undoCommand(other))
	}

	return u, u.offerRebuild(ctx, u.check(ctx, n))
}

// runningUndo returns the *needlessUndo that lets a repeated command wait for the tables that are not complete yet.
func (sc *scope) runningUndo(ctx context.Context, named *plan) error {
	all, err := sc.plans(ctx, named)
	if err != nil {
		return err
	}

	answer := apitypes.RebuildAnswer{Message: "The old rows are already back, and the newer records are being fetched.", Undoes: true}
	for _, p := range all {
		if p.path == named.path || rebuildlog.Of(p.table).Undo() != nil {
			answer.Tables = append(answer.Tables, p.describe())
		}
	}
	return &needlessUndo{answer}
}

// chooseUndoPlan decides what an undo takes back.
func (sc *scope) chooseUndoPlan(ctx context.Context, named *plan) (*undoPlan, error) {
	s, now, open := named.connector, time.Now(), sc.openRestorePoints()
	origin := rebuildlog.Of(named.table).Origin()
	rebuilt, last := sc.rebuiltRestorePoints()

	// If the properties are those from before the topic's rebuild, a later rebuild of this table alone goes with it.
	if slices.ContainsFunc(sc.topics, func(topic *restorepoint.Status) bool { return len(topic.SetBack()) > 0 }) {
		origin = nil
	}

	// An open change goes first only if the rebuild before it cannot be meant.
	if len(open) > 0 {
		onlyOpenIsReverted := s.isFromFile() && len(sc.revertingPatch(named, open, nil)) == 0
		if last != nil && (last.HasExpired(now) || last.Ended != "" || onlyOpenIsReverted) {
			last = nil
		}
		if origin != nil && (hasEnded(origin, named.table) || onlyOpenIsReverted) {
			origin = nil
		}
	}

	switch {
	case origin != nil && (last == nil || origin.RequestedMs >= last.Rebuild.RequestedMs):
		return sc.toOrigin(ctx, named)
	case last == nil && len(open) == 0:
		return nil, sc.nothingToUndo(named)
	case last == nil:
		return sc.toRestorePoints(ctx, named, open, nil)
	}

	if err := s.checkLaterChanges(rebuilt); err != nil && last.Ended == "" {
		return nil, err
	}

	u, err := sc.toRestorePoints(ctx, named, rebuilt, last.Rebuild.Changes)
	if err != nil {
		return nil, err
	}
	u.isOfRebuild = true
	u.rebuiltMs = last.Rebuild.RequestedMs
	return u, nil
}

// nothingToUndo returns a *Refusal, unless the user goes through the tables of a topic one by one.
func (sc *scope) nothingToUndo(named *plan) error {
	for _, topic := range sc.topics {
		hasFailed := rebuildlog.Of(named.table)[apitypes.UndoFailureProperty] != ""
		isRestored := !hasFailed && wasRestored(named.table)
		if undo := topic.Undo; undo.HasBegun && undo.Table != "" && undo.Table != named.path && isRestored {
			return &needlessUndo{apitypes.RebuildAnswer{Message: "The change was already undone, together with " + undo.Table + "."}}
		}
	}

	return refusef("the table has no record of one. Its last rebuild or change of properties was already undone, has expired, was " +
		"automatic, or preceded an upgrade")
}

// checkIdle returns a *Refusal if the table is being rebuilt.
func (p *plan) checkIdle(ctx context.Context) error {
	stored, err := lifecycle.Read(ctx, p.lake(), p.path)
	isDone := stored.Pending == lifecycle.None && admin.WasReplacedBy(p.table, stored.Dir) // Only its cleanup remains.
	if stored.Rebuilds() && !isDone {
		return refusef("a rebuild is still under way. End that with --cancel")
	}
	return err
}

// check returns a *Refusal unless all tables can be restored now.
func (u *undoPlan) check(ctx context.Context, n class.Node) error {
	if err := forEach(u.tables, func(t *restoration) error { return u.blame(t, t.checkIdle(ctx)) }); err != nil {
		return err
	}
	return u.checkTables(ctx, n)
}

// checkTables is the part of check that concerns files and records.
func (u *undoPlan) checkTables(ctx context.Context, n class.Node) error {
	connect := func() (*kafka.Client, error) { return n.Kafka(ctx, u.named.connector.ConsumerOverride) }

	return forEach(u.tables, func(t *restoration) (err error) {
		r := Reversal{Table: t.table, To: t.to, Config: t.cfg, Topics: t.topics, Kafka: connect, known: u.topics, recent: &t.connector.progress}
		t.old, _, err = r.Check(ctx)
		if misfit := t.misfit(); misfit != nil && misfit.Key == config.SaltKey {
			return refuseChanged([]string{misfit.Key})
		}
		return u.blame(t, err)
	})
}

// misfit returns the reverted property that the old version contradicts, or nil.
func (t *restoration) misfit() *silver.Misfit {
	if t.old == nil {
		return nil
	}
	return silver.Fits(t.old, t.path, t.nextConfig())
}

// blame adds the name of a sibling to its refusal.
func (u *undoPlan) blame(t *restoration, err error) error {
	if refusal, ok := errors.AsType[*Refusal](err); ok && t.path != u.named.path {
		return &Refusal{text: fmt.Sprintf("%s must be restored too, and there %v", t.path, err), lacksFiles: refusal.lacksFiles}
	}
	return err
}

// submit stores the undo. Nothing happens until all steps have succeeded, so a request that has failed can be repeated.
func (u *undoPlan) submit(ctx context.Context, n class.Node, to apitypes.Configurer) error {
	s := u.named.connector
	if err := s.checkConsent(ctx, to, u.patch, u.hiddenInRows()); err != nil {
		return err
	}

	var plans []*plan
	for _, t := range u.tables {
		plans = append(plans, t.plan)
		s.reporter(n).Clear(apitypes.RebuildNoticeKey(apitypes.KindRebuildAbandoned, t.path))
	}

	if err := u.store(ctx, to); err != nil {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), withdrawTimeout)
		defer cancel()

		_, withdrawing := u.withdrawUndo(ctx, plans, u.requestedMs)
		return errors.Join(err, withdrawing)
	}
	return restartTasks(ctx, n, s.Name, pathsOf(plans), nil)
}

// store leaves a request in each table, confirms them all with one commit, and reverts the configuration.
func (u *undoPlan) store(ctx context.Context, to apitypes.Configurer) error {
	s := u.named.connector
	u.requestedMs = time.Now().UnixMilli()
	var topics []string
	if u.isOfTopics {
		topics = u.names()
	}

	err := forEach(u.tables, func(t *restoration) error {
		return t.storeRequest(ctx, &rebuildlog.Undo{Config: ConfigDigest(t.nextConfig()), RequestedMs: u.requestedMs, To: &t.to, Topics: topics})
	})
	if err != nil {
		return err
	}

	// Validation follows the requests, because it would otherwise compare the former properties with the rebuilt tables.
	if len(u.patch) > 0 {
		if err := to.Validate(ctx, s.Name, u.patch); err != nil {
			return err
		}
	}

	if len(topics) > 0 {
		err = u.topics[0].Edit(ctx, func(r *restorepoint.Record) error {
			r.Undo = restorepoint.Undo{RequestedMs: u.requestedMs, Table: u.named.path, IsOfRebuild: u.isOfRebuild, Late: u.late}
			return nil
		})
	}

	if err == nil && len(u.patch) > 0 {
		return to.Store(ctx, s.Name, u.patch)
	}
	return err
}

// storeRequest gives the table a request to undo, unless it has changed too much since it was checked.
func (t *restoration) storeRequest(ctx context.Context, request *rebuildlog.Undo) error {
	isOutdated := false
	err := rebuildlog.Edit(ctx, t.table.Table(), func(properties rebuildlog.Properties) {
		isOutdated = properties.Undo().HasRestored() || restorepoint.IdentityOf(t.table.Table().Cached()) != restorepoint.IdentityOf(t.table)
		if !isOutdated {
			properties.EndUndo("")
			properties.SetUndo(request)
		}
	})

	if isOutdated {
		return class.Invalidf("another undo or rebuild of %s is under way: repeat the command when that has ended", t.path)
	}
	return err
}

// withdrawUndo takes back the undo that was requested at some time, and reports false if it is too late for that.
func (sc *scope) withdrawUndo(ctx context.Context, tables []*plan, requestedMs int64) (bool, error) {
	for _, topic := range sc.topics {
		if topic.Log == nil {
			continue
		}

		err := topic.Edit(ctx, func(r *restorepoint.Record) error {
			if r.Undo.RequestedMs == requestedMs && !r.Undo.HasBegun {
				r.Undo = restorepoint.Undo{}
			}
			return nil
		})
		if err != nil {
			return false, err
		}
		if topic.Undo.RequestedMs == requestedMs && topic.Undo.HasBegun {
			return false, nil
		}
	}

	return true, forEach(tables, func(p *plan) error {
		return rebuildlog.Edit(ctx, p.table.Table(), func(properties rebuildlog.Properties) {
			if undo := properties.Undo(); undo != nil && undo.RequestedMs == requestedMs && !undo.HasRestored() {
				properties.EndUndo(withdrawnText(p.path))
			}
		})
	})
}

func withdrawnText(path string) string {
	return "The undo of " + path + " was cancelled, and the table keeps its rows."
}
