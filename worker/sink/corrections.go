package sink

import (
	"context"
	"fmt"
	"slices"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/lifecycle/rebuildlog"
	"sluice.io/sluice/worker/sink/rebuild"
	"sluice.io/sluice/worker/sink/rebuild/correction"
)

// This file foresees which tables their tasks will rebuild for a new configuration.

// checkCorrection sets isRebuilt, or warns of what keeps the table from being rebuilt.
func (c *tableCheck) checkCorrection(ctx context.Context, table *delta.Snapshot) error {
	restore := rebuild.RestoreFrom(table, c.Sink, rebuild.TopicsOf(c.Sink, table, c.byPath[c.SilverTable(c.topics[0])]),
		c.node.Cluster.Connectors)
	restore.Recent = &c.progress
	t := correction.Table{Snapshot: table, Config: restore.Config, Topics: c.topics}

	stored, isRecorded := rebuildlog.Of(table).Recipe()
	if !isRecorded || t.Config.Appends() || (len(stored.Changed) == 0 && correction.Same(stored.Steps, correction.Steps(t.Config, t.Topics))) {
		return nil
	}

	var err error
	t.State, err = silver.StateAt(ctx, table)
	if err != nil {
		return err
	}

	recipe, _ := t.Recipe()
	due, _ := t.Due(recipe, time.Now())
	if due == nil || !correction.IsForProperties(due) {
		return nil
	}

	obstacle, err := t.Obstacle(ctx, due, recipe, restore)
	if err != nil {
		return err
	}

	if obstacle != "" {
		text := fmt.Sprintf("%s is not rebuilt automatically, because %s. To apply the change to its stored rows, run `%s`.", c.path, obstacle,
			notice.Rebuild(c.lake.URL(), c.path, c.Name))
		c.problems = append(c.problems, warning(apitypes.EffectConversion, apitypes.NewRowsWarning+text))
		return nil
	}

	c.isRebuilt = true
	c.expiresVersions = due.ExpiresVersions
	return nil
}

// correctionNotes names the tables that will be rebuilt.
func (r *review) correctionNotes() []config.Problem {
	var rebuilt, expiring []string
	for _, g := range r.groups {
		for _, c := range g.tables {
			if c.isRebuilt {
				rebuilt = append(rebuilt, c.path)
			}
			if c.expiresVersions {
				expiring = append(expiring, c.path)
			}
		}
	}

	if len(rebuilt) == 0 {
		return nil
	}
	text := "These tables will be rebuilt from bronze, so that the change applies to their stored rows: " + listed(rebuilt, ", ") + "."
	if len(expiring) > 0 {
		text += " Half an hour later, the earlier versions of " + listed(expiring, ", ") + " expire, since they show the hidden values. " +
			"So do those of any gold tables that read them."
	}
	return []config.Problem{warning(apitypes.EffectRebuild, text)}
}

// appendedWarning warns that the stored rows of appended tables keep their former transforms, renames and computed columns.
func (g *topicGroup) appendedWarning() []config.Problem {
	hasOtherWarning := func(s rebuildlog.Step) bool {
		return s.Hides || s.Property == "silver.filter" || s.Property == smt.TypesKey
	}
	had := slices.DeleteFunc(correction.Steps(g.before, g.topics), hasOtherWarning)
	has := slices.DeleteFunc(correction.Steps(g.own, g.topics), hasOtherWarning)
	if correction.Same(had, has) || !g.isWritten() || !g.own.Appends() || len(g.tables) == 0 {
		return nil
	}

	text := "appended tables are not rebuilt automatically. To apply the change to stored rows, run `sluice table rebuild TABLE`."
	return []config.Problem{warning(apitypes.EffectConversion, apitypes.NewRowsWarning+text)}
}
