package audit

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/text/spelling"
	"sluice.io/sluice/worker/privacy/hiding"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/checks/advice"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/merge/gather"
	"sluice.io/sluice/worker/silver/table/known"
	"sluice.io/sluice/worker/silver/table/memo"
	"sluice.io/sluice/worker/silver/table/mergestate"
)

// Removing a mask or an exclusion changes later merges only. Older rows then differ from their source although no change is missing.

// heldCover is that of a held column. Its release rebuilds the table, and a rebuild that is refused has a notice of its own.
const heldCover hiding.Cover = "held"

// covers lists the columns that a configuration hides.
type covers struct {
	Hashed   []string `json:"hashed,omitempty"`
	Replaced []string `json:"replaced,omitempty"`
	Omitted  []string `json:"omitted,omitempty"`
	Held     []string `json:"held,omitempty"`
	// Included has the include lists. Each of them omits all other columns.
	Included [][]string `json:"included,omitempty"`
	// Unmasked has the columns that Hashed once had by their present names, and now has only by former ones. The table remembers those
	// names, but a mask applies to the names in the events.
	Unmasked []string `json:"unmasked,omitempty"`
}

// coversOf returns what a configuration hides in the rows of a topic.
func coversOf(sink *config.Sink, topic string) covers {
	lists := hiding.ListsOf(sink)
	c := covers{Hashed: slices.Clone(lists.Masked), Omitted: slices.Clone(lists.Excluded)}
	for _, r := range hiding.Renames(sink) {
		if r.KeepsAlias && spelling.Index(c.Hashed, r.From) >= 0 && spelling.Index(c.Hashed, r.To) < 0 {
			c.Hashed = append(c.Hashed, r.To)
		}
	}

	if len(lists.Included) > 0 {
		c.Included = append(c.Included, lists.Included)
	}

	ofTopic := hiding.ByTransforms(sink, topic)
	for _, t := range sink.Transforms {
		names := slices.DeleteFunc(hiding.ByTransform(t), func(name string) bool { return !slices.Contains(ofTopic, name) })
		switch {
		case strings.HasSuffix(t.Class, "MaskField$Value"):
			c.Replaced = append(c.Replaced, names...)
		case strings.HasSuffix(t.Class, "ReplaceField$Value"):
			c.Omitted = append(c.Omitted, names...)
			included := hiding.KeptBy(t)
			if len(included) > 0 && t.Predicate == "" && t.Options["renames"] == "" {
				c.Included = append(c.Included, included)
			}
		}
	}

	return c
}

// of returns the cover of a column, or of a nested member.
func (c covers) of(m *known.Table, name string) hiding.Cover {
	in := func(list []string) bool { return m.Columns.Calls(list, name, nil) }
	omits := func(included []string) bool {
		isMember := m.Columns.BySource(name) < 0
		return !isMember && !in(included) && !in(evolve.Parents(included))
	}

	switch {
	case slices.Contains(m.Keys, name): // it is always stored, and a table refuses another mask for it
		return hiding.Visible
	case in(c.Omitted) || slices.ContainsFunc(c.Included, omits):
		return hiding.Omitted
	case in(c.Held):
		return heldCover
	case in(c.Hashed) && !slices.Contains(c.Unmasked, name):
		return hiding.Hashed
	case in(c.Replaced):
		return hiding.Replaced
	}

	return hiding.Visible
}

// candidates returns the table's columns, and the members of them that c lists.
func (c covers) candidates(m *known.Table) (names []string) {
	for _, column := range m.Columns.Source {
		if !slices.Contains(m.Inserted, column.Source) {
			names = append(names, column.Source)
		}
	}

	isColumn := func(name string) bool { return m.Columns.Meant(name) >= 0 }
	for _, path := range slices.Concat(c.Hashed, c.Omitted) {
		if slices.ContainsFunc(evolve.Parents([]string{path}), isColumn) {
			names = append(names, path)
		}
	}
	return names
}

// hiddenPast is what a table remembers about its hidden columns. It contains no values of rows.
type hiddenPast struct {
	// Last is what was hidden in the newest rows, and Topic is where they came from.
	Last  covers `json:"last,omitzero"`
	Topic string `json:"topic,omitempty"`
	// Former has the covers that older rows still have, by column.
	Former map[string]hiding.Cover `json:"former,omitempty"`
	// Began and Ended report whether the first and the last row of a snapshot have arrived since a cover was added to Former.
	Began bool `json:"began,omitempty"`
	Ended bool `json:"ended,omitempty"`
}

func loadHidden(findings mergestate.Findings) hiddenPast {
	return memo.Decode[hiddenPast](findings, memo.HiddenPast, "")
}

// store puts p into some findings, and reports whether that is a change. A table that hides nothing has no finding.
func (p hiddenPast) store(findings *mergestate.Findings) bool {
	c := p.Last
	if len(p.Former)+len(c.Hashed)+len(c.Replaced)+len(c.Omitted)+len(c.Held)+len(c.Included) == 0 {
		return memo.Remove(findings, memo.HiddenPast, "")
	}
	return memo.HiddenPast.Put(findings, "", p)
}

// advance records that the table's present configuration applies from now on.
func (p *hiddenPast) advance(m *known.Table) {
	before := p.Last
	p.Last = coversOf(m.Config, p.Topic)
	for _, hold := range m.Held.Holds() {
		p.Last.Held = append(p.Last.Held, hold.Column)
	}

	for _, name := range before.candidates(m) {
		wasNamed := spelling.Index(before.Hashed, name) >= 0 || slices.Contains(before.Unmasked, name)
		if wasNamed && spelling.Index(p.Last.Hashed, name) < 0 && p.Last.of(m, name) == hiding.Hashed {
			p.Last.Unmasked = append(p.Last.Unmasked, name)
		}

		was := before.of(m, name)
		if was == hiding.Visible || was == p.Last.of(m, name) {
			continue
		}
		if p.Former == nil {
			p.Former = map[string]hiding.Cover{}
		}

		p.Former[name] = was
		p.Began = false
		p.Ended = false
	}
}

// trackHidden records the covers of the merge's rows, and forgets the former ones once a snapshot has replaced all rows.
func (x *check) trackHidden() {
	p := &x.hidden
	*p = loadHidden(x.w.State.Findings)
	i := slices.IndexFunc(x.w.Events, func(e gather.Event) bool { return e.Op != connectors.Delete })
	if i >= 0 { // only a row brings the columns that were omitted
		if p.Topic == "" {
			p.Topic = x.w.Events[i].Prototype().Record.Topic
		}
		p.advance(x.table)
	}

	for _, m := range x.w.Marks {
		p.Began = p.Began || (len(p.Former) > 0 && beginsSnapshot(m.Change))
		p.Ended = p.Ended || (len(p.Former) > 0 && endsSnapshot(m.Change))
	}
	if p.Began && p.Ended && !x.table.History() && !x.w.SeveralSources() {
		*p = hiddenPast{Last: p.Last, Topic: p.Topic}
	}
	x.w.StateChanged = p.store(&x.w.State.Findings) || x.w.StateChanged
}

// mayBeCovered reports whether any row may have a cover in place of a column's value.
func (x *check) mayBeCovered(column string) bool {
	return x.hidden.Former[column] != hiding.Visible || x.hidden.Last.of(x.table, column) != hiding.Visible
}

// maskHash matches a value of silver.columns.mask.
var maskHash = regexp.MustCompile(`^[0-9a-f]{64}$`)

// looksUnmasked reports whether only a stored value is a hash. Earlier releases have not recorded their masks.
func looksUnmasked(stored, old connectors.Value) bool {
	return maskHash.MatchString(stored.Str) && old.State == connectors.Present && !maskHash.MatchString(old.Str)
}

// describeHidden returns the notice about covers that the configuration no longer has. Its text is empty if there are none.
func describeHidden(m *known.Table) (text, repair string) {
	p := loadHidden(m.State.Findings)
	if p.Topic == "" {
		return "", ""
	}

	p.advance(m)
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(p.Former)), func(name string) bool {
		now := p.Last.of(m, name)
		return now == p.Former[name] || now == hiding.Omitted || now == heldCover || p.Former[name] == heldCover
	})
	if len(names) == 0 {
		return "", ""
	}

	text = fmt.Sprintf("A mask or an exclusion of %s was removed or changed, so new rows may show the values. Rows that were merged "+
		"earlier keep their hashes, replacements or NULLs.", strings.Join(names, ", "))

	if advice.IsOnlyCopy(m.Snap) {
		undo := notice.Command("sluice", "table", "rebuild", m.Path, "--undo")
		return text, notice.Advise("",
			"The table has no raw records, so a rebuild cannot restore their values. `"+undo+"` checks whether the change can be undone.",
			"Otherwise only a new table can get their values, from the records that Kafka still has.",
			"To keep the rows as they are:",
			notice.Command("sluice", "connector", "notices", m.Connector, "--dismiss", kindLostRows, "--table", m.Path))
	}

	warning := notice.Advise("",
		"If the values must stay hidden, set the mask or the exclusion again first.",
		"A rebuild restores their values if bronze has them, and so reveals them in all rows:")
	return text, warning + "\n" + notice.Rebuild(m.Lake, m.Path, m.Connector)
}

// HasFormerCovers reports whether some rows of a table have covers that its configuration no longer has.
func HasFormerCovers(m *known.Table) bool {
	text, _ := describeHidden(m)
	return text != ""
}

// LastHidden returns the sorted columns and members that were masked or left out in a table's newest rows. columns are those that its
// source is known to have.
func LastHidden(m *known.Table, columns []string) []string {
	last := loadHidden(m.State.Findings).Last

	// The rows of an appended table may have taken no merge, so only its transform config is sure to have the lists.
	if configs, err := admin.TransformConfigsOf(m.Snap, smt.TransformConfig{}); err == nil {
		era := configs.Eras[len(configs.Eras)-1]
		last.Hashed = append(last.Hashed, era.Masks...)
		last.Omitted = append(last.Omitted, era.Excluded...)
		last.Included = append(last.Included, era.Included)
	}

	// A connector's masks also name the columns of other tables. Whether this one's source has an omitted column may not be known.
	hidden := last.Omitted
	isColumn := func(name string) bool { return m.Columns.Meant(name) >= 0 }
	for _, path := range slices.Concat(last.Hashed, last.Replaced) {
		if isColumn(path) || slices.ContainsFunc(evolve.Parents([]string{path}), isColumn) {
			hidden = append(hidden, path)
		}
	}

	for _, column := range columns {
		omits := func(included []string) bool { return len(included) > 0 && !spelling.Touches(included, column) }
		if !isColumn(column) && slices.ContainsFunc(last.Included, omits) {
			hidden = append(hidden, column)
		}
	}

	slices.Sort(hidden)
	return slices.Compact(hidden)
}
