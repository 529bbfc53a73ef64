package rebuild

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/sys/guard"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/lifecycle/rebuildlog"
	"sluice.io/sluice/worker/silver/table/progress"
	"sluice.io/sluice/worker/sink/rebuild/deferral"
	"sluice.io/sluice/worker/sink/rebuild/restorepoint"
	"sluice.io/sluice/worker/sink/rebuild/storedrows"
)

// This file decides which tables a rebuild covers, and checks all of them.

// job is a request to rebuild, with all tables that it covers.
type job struct {
	*scope
	named *plan
	// tables begins with the named one.
	tables []*plan
	// rebuild is what the topics record. It is nil if the rebuild changes no properties, or if the table does not stay appended.
	rebuild *restorepoint.Rebuild
}

// cover returns the job for the plan of a request.
func (p *plan) cover(ctx context.Context) (*job, error) {
	sc, err := p.readScope(ctx)
	if err != nil {
		return nil, err
	}

	j := &job{scope: sc, named: p, tables: []*plan{p}}
	isChange := len(p.connector.effectOf(p.patch)) > 0 || j.isAffected(p)
	if !isChange && p.fits(p.nextConfig()) {
		p.deferred = rebuildlog.Of(p.table).Deferred()
		return j, nil
	}

	siblings, err := sc.plans(ctx, p)
	if err != nil {
		return nil, err
	}

	for _, sibling := range siblings {
		isCovered, err := j.covers(ctx, sibling)
		if err != nil {
			return nil, err
		}
		if isCovered {
			j.tables = append(j.tables, sibling)
		}
	}

	if isChange && len(sc.topics) > 0 && storedrows.CanRebuild(p.table, p.nextConfig()) {
		return j, j.planRecord(ctx)
	}
	return j, nil
}

func (p *plan) fits(own *config.Sink) bool { return silver.Fits(p.table, p.path, own) == nil }

// isAffected reports whether the properties that a table will have differ from those of some of its rows.
func (j *job) isAffected(p *plan) bool {
	props := apitypes.Patched(p.connector.Agreed.Config, p.patch)
	open := j.openRestorePoints()

	return slices.ContainsFunc(j.topics, func(topic *restorepoint.Status) bool {
		if !slices.Contains(j.feeders[p.path], topic.Name) {
			return false
		}

		had := []restorepoint.Settings{topic.Wanted}
		if topic.Settings != nil && topic.MayBeOnlyCopy() { // They differ if no writer has started since a change.
			had = append(had, topic.Settings)
		}
		if before := open[topic.Name]; before != nil {
			had = append(had, before.Former)
		}

		_, isWaiting := topic.Awaits(p.path)
		next := restorepoint.SettingsOf(props, topic.Name)
		return isWaiting || slices.ContainsFunc(had, func(s restorepoint.Settings) bool { return topic.Affects(p.path, s, next) })
	})
}

// covers reports whether a sibling is rebuilt too. One that bronze can restore is left to the user, since no change of it is final.
func (j *job) covers(ctx context.Context, p *plan) (bool, error) {
	if p.path == j.named.path || (!j.isAffected(p) && p.fits(p.nextConfig())) {
		return false, nil
	}
	if admin.HasImportedRows(p.table) || !layout.AllHaveRawRecords(p.cfg, p.topics) {
		return true, nil
	}

	restore := p.restore(nil)
	inputs, err := restore.readableInputs(ctx)
	if IsRefusal(err) { // The check of the table reports it.
		return true, nil
	}
	return len(inputs) == 0 || !restore.hasAllRecords(progress.Of(p.table, ""), inputs), err
}

// planRecord sets j.rebuild, and the deferred changes of the tables.
func (j *job) planRecord(ctx context.Context) error {
	changes, err := j.changes(ctx)
	if err != nil {
		return err
	}

	j.rebuild = &restorepoint.Rebuild{Topics: j.names(), Changes: changes, Waiting: map[string]restorepoint.Waiting{}}
	earlier := j.unfinished()
	if earlier != nil {
		maps.Copy(j.rebuild.Waiting, earlier.Waiting)
		j.rebuild.HasReplaced = earlier.HasReplaced
	}

	for _, p := range j.tables {
		// A table that an earlier attempt has replaced already has some of the changes.
		_, wasWaiting := j.rebuild.Waiting[p.path]
		defers := p.mayDefer() && (wasWaiting || !j.rebuild.HasReplaced)

		j.rebuild.Waiting[p.path] = restorepoint.Waiting{Identity: restorepoint.IdentityOf(p.table), Defers: defers}
		p.needsRestorePoint = true
		if defers {
			p.deferred = changes
		}
	}

	return nil
}

// changes returns the properties that the tables should get only with their replacements.
func (j *job) changes(ctx context.Context) (rebuildlog.Changes, error) {
	s := j.named.connector
	changes, err := readFormerSettings(ctx, j.named.table, s.Agreed) // from a rebuild that release 0.8 has not finished
	if err != nil {
		return nil, err
	}
	if earlier := j.unfinished(); earlier != nil {
		maps.Copy(changes, s.inForce(earlier.Changes))
	}

	// A change that has stopped the tables, such as new partitions in a file, has reached no row. They can go on without it.
	if slices.ContainsFunc(j.tables, func(p *plan) bool { return !p.fits(p.presentConfig()) }) {
		for name, before := range j.revertingPatch(j.named, j.expectedRestorePoints(), nil) {
			if _, isKnown := changes[name]; !isKnown && deferral.CanWait(name) {
				changes[name] = rebuildlog.Change{Before: before, After: valueOf(s.Agreed.Config, name)}
			}
		}
	}

	changes.Add(s.Agreed.Config, s.effectOf(j.named.patch))
	for name, change := range changes {
		if isSecret(name, change.Before) {
			delete(changes, name)
		} else if change.After != nil {
			changes[name] = rebuildlog.Change{Before: change.Before, After: new(config.Hide(name, *change.After))}
		}
	}
	return changes, nil
}

// valueOf returns the value of a property, or nil if it is not set.
func valueOf(props map[string]string, name string) *string {
	if value, isSet := props[name]; isSet {
		return &value
	}
	return nil
}

// checksAtOnce is the number of tables that are checked at the same time. It is low because checks read rows.
const checksAtOnce = 4

// check returns the refusals of all tables, since whoever adds --drop-rows for one must know what else it allows.
func (j *job) check(ctx context.Context, n class.Node, r apitypes.RebuildRequest) error {
	limited, cancel := context.WithTimeout(ctx, checkBronzeTimeout)
	defer cancel()

	for _, p := range j.tables {
		if undo := rebuildlog.Of(p.table).Undo(); !undo.HasRestored() && j.confirmation(undo) != (restorepoint.Undo{}) {
			return class.Invalidf("an undo of %s is under way: wait until it has ended, or end it with --cancel", p.path)
		}
	}

	var refusals []string
	for _, err := range guard.Each(j.tables, checksAtOnce, func(p *plan) error { return p.check(limited, n, r) }) {
		if errors.Is(err, cluster.ErrInvalid) {
			refusals = append(refusals, err.Error())
		} else if err != nil {
			return err
		}
	}

	if len(refusals) > maxSiblings {
		refusals = append(refusals[:maxSiblings], fmt.Sprintf("%d more tables are refused too.", len(refusals)-maxSiblings))
	}
	if len(refusals) > 0 {
		return class.Invalidf("%s", strings.Join(refusals, "\n"))
	}

	if len(j.named.patch) == 0 {
		return j.checkSetBack(ctx, n)
	}
	return r.Config.Validate(ctx, j.named.cfg.Name, j.named.patch)
}

// checkSetBack refuses a rebuild that would take the place of an undo, as after a connector's file was reverted. It would copy the changed
// values, and end the only way to the original ones.
func (j *job) checkSetBack(ctx context.Context, n class.Node) error {
	named := j.named
	var keys []string
	for _, topic := range j.topics {
		keys = append(keys, topic.SetBack()...)
	}

	keys = slices.DeleteFunc(keys, isPartitioning)
	if len(keys) == 0 || !named.usesOwnRows {
		return nil
	}

	u, err := named.connector.planUndo(ctx, n, named.table)
	if IsRefusal(err) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("check whether the last rebuild of %s can be undone: %w", named.path, err)
	}
	return class.Invalidf("%s was rebuilt with another %s, which has been set back since. A rebuild would make the changes to its rows "+
		"final. To restore them, run `%s`.%s", named.path, keys[0], u.command(), u.describeRevealed())
}

// isPartitioning reports whether a property only chooses partitions, which another rebuild can change again without a loss.
func isPartitioning(key string) bool {
	return key == "silver.partition.by" || strings.HasSuffix(key, "partition-by")
}

// warning returns the warnings of the named table, and those in which its siblings differ.
func (j *job) warning() string {
	named, covered := j.named, pathsOf(j.tables)
	all := slices.Clone(named.warnings)
	if len(covered) > 1 {
		all = append(all, "The properties are those of the whole topic, so these tables are rebuilt too: "+listSiblings(covered[1:])+".")
		all = append(all, j.totalLosses()...)
	}

	var differing []string
	for _, p := range j.tables[1:] {
		own := slices.DeleteFunc(p.warnings, func(text string) bool {
			return slices.Contains(named.warnings, text) && !strings.HasPrefix(text, leftOutWarning)
		})
		if len(own) > 0 {
			differing = append(differing, p.path+": "+strings.Join(own, " "))
		}
	}

	if len(differing) > maxSiblings {
		differing = append(differing[:maxSiblings], fmt.Sprintf("%d more tables have such warnings.", len(differing)-maxSiblings))
	}
	all = append(all, differing...)

	if named.hasLoadTime() {
		all = append(all, fullRefreshWarning)
	}

	others := slices.DeleteFunc(named.siblingsIn(named.changedTopics()), func(path string) bool { return slices.Contains(covered, path) })
	if len(others) > 0 && layout.AllHaveRawRecords(named.cfg, named.topics) {
		all = append(all, fmt.Sprintf("The properties are set for the whole topic, so they also apply to %s. Until you rebuild those tables "+
			"too, the properties affect only their new changes and their retention, and a table that contradicts them stops.", listSiblings(others)))
	}
	return strings.Join(all, " ")
}

// totalLosses returns the warnings that sum up the rows which would go, since only some tables get a warning of their own.
func (j *job) totalLosses() (warnings []string) {
	var total int64
	var emptied []string
	for _, p := range j.tables {
		lost := p.leftOut.Filtered + p.leftOut.Expired + p.leftOut.NewRetention
		total += lost
		if rows, _ := p.table.NumRecords(); lost > 0 && lost == rows {
			emptied = append(emptied, p.path)
		}
	}

	if total > 0 {
		warnings = append(warnings, fmt.Sprintf("Together, they would lose at least %d rows.", total))
	}
	if len(emptied) > 0 {
		warnings = append(warnings, "No rows would remain in "+listSiblings(emptied)+".")
	}
	return warnings
}
