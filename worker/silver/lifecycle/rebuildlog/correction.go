package rebuildlog

import (
	"slices"
	"strings"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lakeformat"
)

// This file has what a table stores for its automatic rebuilds, on which package correction decides.

// Step is one thing that the configuration does to the rows of a table, such as a mask or a transform.
type Step struct {
	Property string `json:"property"`
	// Digest stands for the step's text, which may contain values of rows.
	Digest string `json:"digest"`
	// Columns are those that the step names. It is empty if the step may concern any.
	Columns []string `json:"columns,omitempty"`
	Hides   bool     `json:"hides,omitempty"`
}

// Recipe says how the rows of a table were made.
type Recipe struct {
	// Steps are those that new rows get.
	Steps []Step `json:"steps,omitempty"`
	// Changed are the present and former steps that only some of the rows have had.
	Changed []Step `json:"changed,omitempty"`
	// Tried has the Decision of each correction that must not begin again.
	Tried []string `json:"tried,omitempty"`
	// HasHidden reports whether a correction has hidden values that the versions before it show.
	HasHidden bool `json:"has_hidden,omitempty"`
}

// ForProperties is the Decision of the correction that applies the Changed steps to all rows.
const ForProperties = "properties"

// Awaits reports whether a correction has yet to try to apply a property to all rows.
func (r Recipe) Awaits(property string) bool {
	return slices.ContainsFunc(r.Changed, func(s Step) bool { return s.Property == property }) && !slices.Contains(r.Tried, ForProperties)
}

// Recipe returns the table's recipe, and reports whether it has one.
func (p Properties) Recipe() (r Recipe, isRecorded bool) {
	isRecorded = p.get(lakeformat.PropRecipe, &r)
	return r, isRecorded
}

// SetRecipe stores the table's recipe.
func (p Properties) SetRecipe(r Recipe) { p.set(lakeformat.PropRecipe, r) }

// ChosenKey is what corrections have decided about a table's key. Later rebuilds keep it.
type ChosenKey struct {
	// Columns are those of the source's present key. Events with one of the Former keys, which are entries of silver.keys.former, get them
	// from their rows.
	Columns []string `json:"columns,omitempty"`
	Former  []string `json:"former,omitempty"`
	// A source without a key may have had several rows with one value of the later key, and may have removed all but one. SkippedWrites
	// and SkippedRemovals have the sorted IDs of the events that wrote and removed the others, which would take the place of that row.
	SkippedWrites   []string `json:"skipped_writes,omitempty"`
	SkippedRemovals []string `json:"skipped_removals,omitempty"`
	// Sharded has the effect of silver.shards.
	Sharded bool `json:"sharded,omitempty"`
}

// IsZero reports whether nothing was decided.
func (k ChosenKey) IsZero() bool { return len(k.Columns) == 0 && !k.Sharded }

// ChosenKey returns the zero value unless a correction has changed the table's key.
func (p Properties) ChosenKey() (k ChosenKey) {
	p.get(lakeformat.PropChosenKey, &k)
	return k
}

// SetChosenKey stores a decision, unless it is the zero value.
func (p Properties) SetChosenKey(k ChosenKey) {
	if !k.IsZero() {
		p.set(lakeformat.PropChosenKey, k)
	}
}

// Correction is a rebuild that a table's task has requested itself. It is stored with the rebuild.
type Correction struct {
	// Decision identifies what the rebuild is meant to correct. Cause says that in a clause, and Repair is the fix if it does not succeed.
	Decision string `json:"decision"`
	Cause    string `json:"cause"`
	Repair   string `json:"repair"`
	// Config is the digest of the configuration for which it was found to be safe.
	Config string `json:"config"`

	// Recipe and Key are those of the replacement.
	Recipe Recipe    `json:"recipe"`
	Key    ChosenKey `json:"key,omitzero"`
	// Retyped has the columns that may get other types, unless RetypesAll is set.
	Retyped    []string `json:"retyped,omitempty"`
	RetypesAll bool     `json:"retypes_all,omitempty"`
	// DropsRows and AdmitsRows report whether filtered rows are expected to vanish, and any rows to return.
	DropsRows  bool `json:"drops_rows,omitempty"`
	AdmitsRows bool `json:"admits_rows,omitempty"`
	// ExpiresVersions reports whether the earlier versions of the table and of its gold tables expire early.
	ExpiresVersions bool `json:"expires_versions,omitempty"`
}

// KeepsOldVersions reports whether the versions that show newly hidden values must stay, because somebody may depend on them.
func KeepsOldVersions(s *delta.Snapshot, cfg *config.Sink) bool {
	hasRetention := cfg.Versions.Retention > 0 || cfg.Raw[config.VersionsMaxKey] != "" || cfg.SilverVacuumInterval <= 0
	return cfg.SilverCDF || hasRetention || cfg.BronzeRetention > 0 || WantsOldVersions(s)
}

// WantsOldVersions reports whether the properties of a table ask for a change feed or a retention.
func WantsOldVersions(s *delta.Snapshot) bool {
	hasRetention := Of(s)[delta.PropDeletedFileRetention] != "" || Of(s)[delta.PropLogRetention] != ""
	return s.PropertyIs(delta.PropEnableCDF) || hasRetention || strings.EqualFold(Of(s)[delta.PropEnableLogCleanup], "false")
}

// ExpiresOldVersions reports whether the versions before a table's last correction expire early, because they show hidden values.
func ExpiresOldVersions(s *delta.Snapshot, cfg *config.Sink) bool {
	recipe, _ := Of(s).Recipe()
	return recipe.HasHidden && !KeepsOldVersions(s, cfg)
}
