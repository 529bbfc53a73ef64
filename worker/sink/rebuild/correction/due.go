package correction

import (
	"slices"
	"strings"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/checks"
	"sluice.io/sluice/worker/silver/lifecycle/rebuildlog"
	"sluice.io/sluice/worker/silver/merge/gather"
	"sluice.io/sluice/worker/silver/table"
	"sluice.io/sluice/worker/silver/table/memo"
	"sluice.io/sluice/worker/sink/rebuild"
)

// These are the values of Correction.Decision. The last two are followed by columns.
const forProperties, forRelease, forShards, forKey, forSchemas = rebuildlog.ForProperties, "release", "shards", "key:", "schemas:"

// IsForProperties reports whether a new configuration is the cause of a correction. The other causes have notices of their own.
func IsForProperties(c *rebuildlog.Correction) bool { return c.Decision == forProperties }

// Releases reports whether the rebuild for released columns is a correction, because it would also apply a new configuration to the stored
// rows. hasFailed reports whether that has been tried.
func (t Table) Releases(recipe rebuildlog.Recipe) (isCorrection, hasFailed bool) {
	isCorrection = !t.Config.SilverManualRebuilds && t.forProperties(recipe) != nil
	return isCorrection, isCorrection && slices.Contains(recipe.Tried, forRelease)
}

// RevealingRelease returns the rebuild for released columns if it may also reveal others, so that an operator must begin it. Otherwise it
// returns nil.
func (t Table) RevealingRelease(recipe rebuildlog.Recipe) *rebuildlog.Correction {
	if t.Snapshot == nil || !t.mayReveal(recipe) {
		return nil
	}
	return &rebuildlog.Correction{Cause: "columns no longer await review", Repair: adviseRebuild(t.Snapshot, t.Config)}
}

// concernsProperties reports whether a decision may be tried again after a change of the configuration.
func concernsProperties(decision string) bool {
	return decision == forProperties || decision == forRelease
}

// earlierDecisions returns the corrections for which a table without a recipe already has a cause.
func (t Table) earlierDecisions() (decisions []string) {
	for _, entry := range memo.RefusedKeys.Get(t.State.Findings, "") {
		decisions = append(decisions, forKey+entry)
	}

	if columns := checks.NewlyDeclared(t.State.Findings); len(columns) > 0 {
		decisions = append(decisions, forSchemas+strings.Join(columns, ","))
	}
	if checks.HasCollisions(t.State.Findings) {
		decisions = append(decisions, forShards)
	}
	return decisions
}

// Due returns the next correction that the table needs and has not tried, or nil. recipe is the result of Recipe. mayFollow reports whether
// one may become due without further changes.
func (t Table) Due(recipe rebuildlog.Recipe, now time.Time) (due *rebuildlog.Correction, mayFollow bool) {
	if t.Config.SilverManualRebuilds {
		return nil, false
	}

	shardsAt, needsShards := checks.ShardsProvenAt(t.State.Findings)
	candidates := []*rebuildlog.Correction{t.forProperties(recipe), t.forKey(), t.forSchemas()}
	if t.HasReleased && candidates[0] != nil {
		candidates[0].Decision = forRelease
	}
	if needsShards && !now.Before(shardsAt) {
		candidates = append(candidates, t.forShards())
	}

	for _, c := range candidates {
		if c != nil && !slices.Contains(recipe.Tried, c.Decision) && t.fits() {
			t.complete(c, recipe)
			return c, true
		}
	}
	return nil, needsShards && now.Before(shardsAt)
}

// fits reports whether the table has no conflict with its configuration, apart from those that a correction is meant to resolve.
func (t Table) fits() bool {
	misfit := silver.Fits(t.Snapshot, t.Snapshot.Table().Path(), t.Config)
	return misfit == nil || misfit.Key == config.MaskKey || misfit.Key == smt.TypesKey
}

func (t Table) forProperties(recipe rebuildlog.Recipe) *rebuildlog.Correction {
	var properties []string
	for _, s := range recipe.Changed {
		onlyReveals := s.Hides && !has(recipe.Steps, s)
		if !onlyReveals && !slices.Contains(properties, s.Property) {
			properties = append(properties, s.Property)
		}
	}

	if len(properties) == 0 {
		return nil
	}
	return &rebuildlog.Correction{Decision: forProperties, Cause: "the sink has a new value of " + strings.Join(properties, " and ")}
}

// forKey returns the correction for a key that has all columns of the table's, and of those that the source has had in between.
func (t Table) forKey() *rebuildlog.Correction {
	columns := slices.DeleteFunc(slices.Clone(memo.NewestKey.Get(t.State.Findings, "")), isShard)
	isConfigured := len(t.Config.SilverKeys)+len(t.Config.FormerKeys()) > 0
	if len(columns) == 0 || isConfigured || t.Config.Debezium.Follows() {
		return nil
	}

	newest := keyEntry(columns)
	// Only its types have changed, and a rebuild would choose the old ones again.
	if newest == keyEntry(slices.DeleteFunc(t.keys(), isShard)) {
		return nil
	}

	key := rebuildlog.Of(t.Snapshot).ChosenKey()
	for _, entry := range append([]string{keyEntry(t.keys())}, memo.RefusedKeys.Get(t.State.Findings, "")...) {
		isLost := func(name string) bool { return !slices.Contains(columns, name) }
		if entry != config.NoKey && slices.ContainsFunc(strings.Split(entry, "+"), isLost) {
			return nil
		}
		if entry != newest {
			key.Former = append(key.Former, entry)
		}
	}

	key.Columns = columns
	return &rebuildlog.Correction{
		Decision: forKey + newest,
		Cause:    "the source's key is now (" + strings.Join(columns, ", ") + ")",
		Repair:   notice.Advise(notice.Command("sluice", "connector", "letters", t.Config.Name), "The dead letters show the fix."),
		Key:      key,
	}
}

func isShard(column string) bool { return column == lakeformat.ColShard }

func keyEntry(columns []string) string {
	if len(columns) == 0 {
		return config.NoKey
	}
	return gather.KeyEntry(connectors.Row{Shape: &connectors.Shape{Names: columns}})
}

func (t Table) keys() []string {
	keys, _ := table.DecodeKeys(rebuildlog.Of(t.Snapshot)[table.PropKeys]) // The table's task reports a damaged property.
	return keys
}

func (t Table) forSchemas() *rebuildlog.Correction {
	columns := checks.NewlyDeclared(t.State.Findings)
	if len(columns) == 0 {
		return nil
	}
	return &rebuildlog.Correction{Decision: forSchemas + strings.Join(columns, ","), Cause: "the source now sends schemas", RetypesAll: true}
}

func (t Table) forShards() *rebuildlog.Correction {
	key := rebuildlog.Of(t.Snapshot).ChosenKey()
	key.Sharded = true
	return &rebuildlog.Correction{
		Decision:   forShards,
		Cause:      "several source tables have the same keys, which " + lakeformat.ColShard + " tells apart",
		Repair:     notice.Advise("", "The notice keys-collide shows the fix."),
		Key:        key,
		AdmitsRows: true,
	}
}

// ForAppended returns the correction that an operator can apply to an appended table, or nil if its newest rows have had the transforms,
// renames, computed columns and filter of a configuration. New types and hidden columns have notices of their own.
func ForAppended(s *delta.Snapshot, cfg *config.Sink) *rebuildlog.Correction {
	has := cfg.TransformConfig()
	configs, err := admin.TransformConfigsOf(s, has)
	if err != nil { // Opening the table reports a damaged property.
		return nil
	}

	had := configs.Eras[len(configs.Eras)-1]
	if had.Decoding == "" || (had.Decoding == has.Decoding && had.Renames == has.Renames && had.Computed == has.Computed &&
		had.Filter == has.Filter) {
		return nil
	}
	return &rebuildlog.Correction{Cause: "the sink has other transforms, renames, computed columns or filters", Repair: adviseRebuild(s, cfg)}
}

func adviseRebuild(s *delta.Snapshot, cfg *config.Sink) string {
	return notice.Advise(notice.Rebuild(s.Table().Bucket().URL(), s.Table().Path(), cfg.Name),
		"Check the result with --preview first. To keep the stored rows as they are, dismiss this notice.")
}

// complete adds what all corrections have in common. Each of them also applies the present configuration to the stored rows.
func (t Table) complete(c *rebuildlog.Correction, recipe rebuildlog.Recipe) {
	c.Config = rebuild.ConfigDigest(t.Config)
	if c.Key.IsZero() {
		c.Key = rebuildlog.Of(t.Snapshot).ChosenKey()
	}
	if c.Repair == "" {
		c.Repair = adviseRebuild(t.Snapshot, t.Config)
	}

	// The replacement may find the same cause again, which must not begin an endless series.
	c.Recipe.Steps = recipe.Steps
	c.Recipe.Tried = slices.DeleteFunc(append(slices.Clone(recipe.Tried), c.Decision), concernsProperties)
	c.Recipe.HasHidden = recipe.HasHidden && checks.HasOldVersions(t.State.Findings)

	for _, s := range recipe.Changed {
		isPresent := has(recipe.Steps, s)
		c.Recipe.HasHidden = c.Recipe.HasHidden || (s.Hides && isPresent)
		c.Retyped = append(c.Retyped, t.pathsOf(s.Columns)...)
		c.RetypesAll = c.RetypesAll || reshapes(s) || (s.Property == smt.TypesKey && len(s.Columns) == 0)

		// Any other step may change what a filter sees.
		isFiltered := t.Config.SilverFilter != "" && s.Property != filterKey && s.Property != config.MaskKey
		c.DropsRows = c.DropsRows || reshapes(s) || isFiltered || s.Property == filterKey
		c.AdmitsRows = c.AdmitsRows || reshapes(s) || isFiltered || (s.Property == filterKey && !isPresent)

		// They may also change what is computed.
		if s.Property != filterKey && s.Property != computedKey {
			for _, computed := range smt.ComputedColumns(t.Config.SilverColumnsComputed) {
				c.Retyped = append(c.Retyped, computed.Name)
			}
		}
	}

	c.ExpiresVersions = c.Recipe.HasHidden && !rebuildlog.KeepsOldVersions(t.Snapshot, t.Config)
}
