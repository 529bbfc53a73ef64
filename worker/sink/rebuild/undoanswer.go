package rebuild

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/text/spelling"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/privacy/hiding"
	"sluice.io/sluice/worker/privacy/reveal"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/evolve"
)

// This file tells the user what an undo does, above all which columns it reveals.

// describe returns the answer for a plan that has been checked.
func (u *undoPlan) describe() apitypes.RebuildAnswer {
	s := u.named.connector
	answer := apitypes.RebuildAnswer{
		Topics:       u.named.topics,
		Config:       apitypes.Patched(s.Agreed.Config, u.patch),
		Waits:        s.Agreed.Target != cluster.TargetRunning,
		Undoes:       true,
		KeepsRebuild: u.keepsRebuild,
		Reveals:      u.reveals(),
	}

	var warnings []string
	if len(answer.Reveals) > 0 {
		warnings = append(warnings, "The undo reveals values again that are hidden at present: "+strings.Join(answer.Reveals, ", ")+".")
	}

	if emptied := u.named.emptiedInBronze(); len(emptied) > 0 {
		warnings = append(warnings, "The newer rows stay without "+strings.Join(emptied, ", ")+", which bronze has not stored.")
	}

	if u.named.hasLoadTime() {
		warnings = append(warnings, fullRefreshWarning)
	}

	var restored int64
	var conflict string
	for _, t := range u.tables {
		entry := t.describe()
		if t.old != nil {
			entry.Restored, _ = t.old.NumRecords()
		}
		restored += entry.Restored
		answer.Tables = append(answer.Tables, entry)

		if misfit := t.misfit(); misfit != nil {
			answer.Waits = true
			conflict = fmt.Sprintf("The old table %s, and %s was changed before the rebuild. %s gets the newer records when you have set that "+
				"back with `%s`.", misfit.Fact, misfit.Key, t.path, notice.Command("sluice", "connector", "put", s.Name, "--patch"))
		}
	}

	answer.Warning = strings.TrimSpace(strings.Join(slices.Concat(warnings, u.named.warnings, []string{conflict}), " "))

	answer.Message = fmt.Sprintf("The affected tables get back their %d former rows, and then the newer records.", restored)
	if only := u.tables[0]; len(u.tables) == 1 && only.path == u.named.path && only.old != nil {
		answer.Message = fmt.Sprintf("The table gets back the %d rows of version %d, and then the newer records.", restored, only.old.Version)
	}
	if len(u.patch) > 0 {
		answer.Message += " These properties are reverted: " + strings.Join(slices.Sorted(maps.Keys(u.patch)), ", ") + "."
	}
	return answer
}

// emptiedInBronze returns the columns that the plan's patch takes out of bronze.columns.exclude, if the records come from bronze.
func (p *plan) emptiedInBronze() []string {
	if layout.NoneHasRawRecords(p.cfg, p.topics) {
		return nil
	}

	stays := func(column string) bool { return slices.Contains(hiding.NeverStored(p.nextConfig()), column) }
	return slices.DeleteFunc(slices.Clone(hiding.NeverStored(p.presentConfig())), stays)
}

// reveals returns the sorted columns and members that the reverted properties show, and that the present ones or stored rows hide.
func (u *undoPlan) reveals() []string {
	var known []string
	for _, p := range u.all {
		known = append(known, sourceColumns(p.table)...)
	}
	for _, t := range u.tables {
		known = append(known, sourceColumns(t.old)...)
	}

	return sortedSet(slices.Concat(u.compare(sortedSet(known)...).Columns, u.hiddenInRows()))
}

// describeRevealed returns a sentence about what the former properties and rows reveal, with a leading space, or "".
func (u *undoPlan) describeRevealed() string {
	if columns := u.reveals(); len(columns) > 0 {
		return " That reveals " + strings.Join(columns, ", ") + "."
	}
	if phrases := u.compare().Phrases; len(phrases) > 0 {
		return " That may reveal hidden data, because it " + strings.Join(phrases, ", and ") + "."
	}
	return ""
}

// command returns the command for this undo, with the confirmation that it needs. The advice must say what that reveals.
func (u *undoPlan) command() string {
	command := notice.Rebuild(u.named.lake().URL(), u.named.path, u.named.connector.Name) + " --undo"
	if u.describeRevealed() != "" {
		command += " --reveal"
	}
	return command
}

// compare returns what a put of the plan's patch may reveal.
func (u *undoPlan) compare(known ...string) reveal.Findings {
	present := u.named.connector.Agreed.Config
	return reveal.Compare(present, apitypes.Patched(present, u.patch), known...)
}

// hiddenInRows returns the sorted columns that the rows of any table hide, and that its restored rows show.
func (u *undoPlan) hiddenInRows() (columns []string) {
	for _, t := range u.tables {
		columns = append(columns, t.hiddenInRows()...)
	}
	return sortedSet(columns)
}

func sortedSet(names []string) []string { return slices.Compact(slices.Sorted(slices.Values(names))) }

// hiddenInRows returns the columns that the rows since the old version hide. The configuration may no longer show that.
func (t *restoration) hiddenInRows() (columns []string) {
	next := t.nextConfig().TransformConfig()
	transformConfigsIn := func(s *delta.Snapshot) (all []smt.TransformConfig) {
		configs, _ := admin.TransformConfigsOf(s, next) // The table's task reports a damaged property.
		for _, era := range configs.Eras {
			all = append(all, era.TransformConfig)
		}
		return append(all, configs.Earlier...)
	}

	since, restored := transformConfigsIn(t.table), []smt.TransformConfig{next}
	if t.old != nil && admin.Rebuilds(t.old) == admin.Rebuilds(t.table) { // The earlier rows stay as they are.
		for _, earlier := range transformConfigsIn(t.old) {
			if i := slices.IndexFunc(since, func(r smt.TransformConfig) bool { return reflect.DeepEqual(r, earlier) }); i >= 0 {
				since = slices.Delete(since, i, i+1)
			}
		}
	} else if t.old != nil { // The rebuild may have applied an earlier put's mask to them.
		restored = append(restored, transformConfigsIn(t.old)...)
	}

	for _, had := range since {
		for _, transforms := range restored {
			columns = append(columns, lacking(had, transforms, sourceColumns(t.old))...)
		}
	}
	return columns
}

// lacking returns the columns that one transform config hides and the next one shows. known are the columns that a list of included ones
// may omit.
func lacking(had, next smt.TransformConfig, known []string) (columns []string) {
	hidden := smt.TransformConfig{Masks: had.Masks, Excluded: slices.Clone(had.Excluded), Computed: had.Computed}
	for _, column := range known {
		if len(had.Included) > 0 && !spelling.Covers(had.Included, column) {
			hidden.Excluded = append(hidden.Excluded, column)
		}
	}

	for _, missing := range hidden.MissingInputs(next) {
		if missing.Column != "" && !missing.Fatal {
			columns = append(columns, missing.Column)
		}
	}
	return columns
}

// sourceColumns returns the columns of a version, which may be nil, without Sluice's own.
func sourceColumns(s *delta.Snapshot) (names []string) {
	if s == nil {
		return nil
	}

	for _, field := range s.Schema().Fields {
		if !evolve.IsOwn(field) {
			names = append(names, field.Name)
		}
	}
	return names
}

// isFromFile reports whether only its file in connectors.dir can change the connector.
func (s *Sink) isFromFile() bool { return s.Agreed.Origin.File != "" }

// fileAdvice says how to undo a change of a connector from a file.
func (u *undoPlan) fileAdvice() string {
	s := u.named.connector
	text := fmt.Sprintf("Connector %s is defined by the file %s in connectors.dir, so set its former properties there (an empty value "+
		"stands for none): %s.", s.Name, s.Agreed.Origin.File, notice.Command(patchWords(u.patch)...))
	text += u.describeRevealed()
	if len(u.compare().Phrases) > 0 {
		text += " The file will need a confirmation."
	}
	return text + " When the file is applied, run `" + u.command() + "`"
}
