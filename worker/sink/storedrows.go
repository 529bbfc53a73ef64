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
	"sluice.io/sluice/internal/lakeformat/sortorder"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/lifecycle/rebuildlog"
	"sluice.io/sluice/worker/sink/rebuild"
	"sluice.io/sluice/worker/sink/rebuild/storedrows"
)

// This file checks what a new filter, type, sort order or retention means for the rows that a table has stored.

// filterWarning warns of a filter that the existing tables get only for their new rows.
func (g *topicGroup) filterWarning() []config.Problem {
	if filter := g.own.TransformConfig().Filter; !g.isWritten() || filter == "" || filter == g.before.TransformConfig().Filter {
		return nil
	}
	if len(g.tables) > 0 && !slices.ContainsFunc(g.tables, func(c *tableCheck) bool { return !c.isRebuilt }) {
		return nil
	}
	if g.hasUnread && !g.own.Appends() && !g.own.SilverManualRebuilds {
		text := "The tables that were not checked will be rebuilt from bronze with the new silver.filter, or else get a notice."
		return []config.Problem{warning(apitypes.EffectRebuild, text)}
	}

	text := "silver.filter does not remove the stored rows that fail it. To remove them, run `sluice table rebuild TABLE` for each table."
	return []config.Problem{warning(apitypes.EffectFilter, apitypes.NewRowsWarning+text)}
}

const effectLeftoverKey = "leftover-key"

// leftoverKeyWarnings warns if a change to cdc.format=append keeps silver.keys, which then means something else.
func (g *topicGroup) leftoverKeyWarnings() (problems []config.Problem) {
	if g.before.Appends() || !slices.Equal(g.before.SilverKeys, g.own.SilverKeys) {
		return nil
	}

	for _, c := range g.tables {
		if text := rebuild.LeftoverKeyWarning(g.own, c.path); text != "" {
			problems = append(problems, warning(effectLeftoverKey, text))
		}
	}
	return problems
}

// checkConversions warns of each lossy type that the table gets only for its new rows.
func (c *tableCheck) checkConversions(table *delta.Snapshot) {
	if !c.isWritten() || !c.mayBeOnlyCopy() || c.own.TransformConfig().Types == c.before.TransformConfig().Types {
		return
	}

	for _, conversion := range storedrows.NewConversions(table, c.before.At(c.path), c.own.At(c.path), c.topics) {
		c.problems = append(c.problems, warning(apitypes.EffectConversion, apitypes.NewRowsWarning+"they will "+conversion+", and the lake does "+
			"not keep their raw records. `sluice table rebuild` converts the stored rows too, and with --undo it takes the change back."))
	}
}

// checkSortOrder refuses a new value of silver.sort.by that the table cannot be sorted by. It only warns if the types change too, since
// that may be part of a rebuild.
func (c *tableCheck) checkSortOrder(table *delta.Snapshot) {
	isChanged := func(key string) bool { return c.before.Raw[key] != c.own.Raw[key] }
	if c.own.Raw[sortorder.Key] == "" || (c.old != nil && !isChanged(sortorder.Key)) {
		return
	}

	switch reason := silver.WhyNotSortable(table, c.own.At(c.path)); {
	case reason == "":
	case isChanged(smt.TypesKey) || isChanged(config.JSONNestedKey):
		text := fmt.Sprintf("The stored rows of %s get the new types only with sluice table rebuild. Until then, %s does not help to find them.",
			c.path, sortorder.Key)
		c.problems = append(c.problems, config.Problem{Key: sortorder.Key, Reason: text, Note: true, Kind: apitypes.EffectSortOrder})
	default:
		text := fmt.Sprintf("%s cannot be sorted, because %s: change or remove this property", c.path, reason)
		c.problems = append(c.problems, config.Problem{Key: c.own.KeyName(sortorder.Key), Reason: text})
	}
}

// countExpiringTimeout limits how long the validation of a configuration counts the rows that would expire.
const countExpiringTimeout = 2 * time.Second

// checkRetention warns if the configuration may delete rows that the table has kept so far. It counts them until ctx ends. Retention
// follows the partition's time column by default, so even month(signup) makes a row of today expire if its user signed up long ago.
func (c *tableCheck) checkRetention(ctx context.Context, table *delta.Snapshot) {
	had, next := storedrows.PastRetention(table, c.before.At(c.path)), rebuildlog.RetentionOf(c.own.At(c.path))
	if c.own.SilverRetention > 0 && next.MayDeleteMore(had) {
		c.problems = append(c.problems, c.retentionNote(rebuild.RetentionWarning(ctx, table, had, next)))
	}
}

// unreadRetentionWarning compares the two configurations if some tables of the group are unread.
func (g *topicGroup) unreadRetentionWarning() []config.Problem {
	had, next := rebuildlog.RetentionOf(g.before), rebuildlog.RetentionOf(g.own)
	if !g.hasUnread || !next.MayDeleteMore(had) {
		return nil
	}

	text := fmt.Sprintf("The retention of the tables that were not checked changes from %s to %s, and each may lose stored rows.", had, next)
	return []config.Problem{g.retentionNote(text)}
}

func (g *topicGroup) retentionNote(text string) config.Problem {
	if g.old != nil && g.mayBeOnlyCopy() {
		text += " If that is a mistake, `sluice table rebuild TABLE --undo` brings the rows back while their old files exist."
	}
	return config.Problem{Key: config.RetentionKey, Note: true, Kind: apitypes.EffectRetention, Reason: text}
}

// mayBeOnlyCopy reports whether the group's tables are appended, and keep rows for longer than bronze keeps their records.
func (g *topicGroup) mayBeOnlyCopy() bool {
	return g.own.Appends() && (g.own.BronzeRetention > 0 || !layout.AllHaveRawRecords(g.Sink, g.topics))
}
