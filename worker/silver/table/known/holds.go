package known

import (
	"slices"

	"sluice.io/sluice/connectors/config/approval"
	"sluice.io/sluice/worker/privacy/hiding"
	"sluice.io/sluice/worker/silver/table/memo"
	"sluice.io/sluice/worker/silver/table/mergestate"
)

// The table's state stores the holds, and the configuration has the decisions. A stored hold whose column has since been approved or masked
// is *released*: the table then needs a rebuild, which fills in the values from bronze.
//
// Each hold is one of the state's findings. It is *in force* (Table.Keeps) until the configuration approves, masks or excludes its column.

// KindHeld is the kind of the notice about held columns.
const KindHeld = "column-held"

// Lists returns the lists of hidden columns that apply to the table.
func (m *Rows) Lists() hiding.Lists { return hiding.ListsOf(m.Config) }

// HoldsIn returns the holds in the findings of a table, including those about which an operator has decided since.
func HoldsIn(l mergestate.Findings) (holds []hiding.Hold) {
	for _, column := range memo.Subjects(l, memo.Hold) {
		hold := memo.Decode[hiding.Hold](l, memo.Hold, column)
		hold.Column = column // JSON changes a name that is not UTF-8
		holds = append(holds, hold)
	}
	return holds
}

// StoredHolds returns the table's holds, including those about which an operator has decided since.
func (m *Table) StoredHolds() []hiding.Hold { return HoldsIn(m.State.Findings) }

// topics returns the names of the table's topics.
func (m *Table) topics() (names []string) {
	for _, t := range m.State.Topics {
		names = append(names, t.Name)
	}
	return names
}

// ReviewsByDefault reports whether the table has a default review. It ends when none of the table's columns is hidden any more.
func (m *Table) ReviewsByDefault(topic string) bool {
	seen := memo.SeenColumns.Get(m.State.Findings, "")
	return len(seen) > 0 && hiding.Guesses(m.Config) && hiding.PolicyOf(m.Config, topic).HidesOneOf(seen)
}

// Keeps reports whether a hold is in force, by the configuration or by the table's default review.
func (m *Table) Keeps(hold hiding.Hold) bool {
	if len(hold.Paths) > 0 || !m.ReviewsByDefault(hold.Topic) {
		return hiding.Keeps(m.Config, hold)
	}

	isApproved := slices.Contains(memo.ApprovedColumns.Get(m.State.Findings, ""), hold.Column)
	return !isApproved && hiding.PolicyOf(m.Config, hold.Topic).Naming(hold.Column, nil) == ""
}

// PutHolds adds those of some holds to the state that are in force. They apply from the next LoadHolds. It reports whether that is a
// change.
func (m *Table) PutHolds(holds []hiding.Hold) (changed bool) {
	for _, hold := range holds {
		if m.Keeps(hold) {
			changed = memo.Hold.Put(&m.State.Findings, hold.Column, hold) || changed
		}
	}

	m.Unsaved = m.Unsaved || changed
	return changed
}

// LoadHolds makes columns that have just been loaded leave out what the state and the configuration hold.
func (m *Table) LoadHolds() {
	var holds []hiding.Hold
	for _, hold := range HoldsIn(m.State.Findings) {
		if m.Keeps(hold) {
			holds = append(holds, hold)
		}
	}

	m.Held = hiding.NewHeld(m.Config, m.topics(), holds)
	m.Columns.SetHeld(m.Held)
}

// omits reports whether the configuration leaves the column of a hold out.
func (m *Table) omits(hold hiding.Hold) bool {
	cover, _ := hiding.PolicyOf(m.Config, hold.Topic).Cover(hold.Column, nil)
	return cover == hiding.Omitted
}

// GuardsColumns reports whether the table has hidden or held columns that a migration must not reveal by renaming them.
func (m *Rows) GuardsColumns() bool {
	return m.Config.Decisions.Mode != approval.Allow && (hiding.Any(m.Config) || m.Held != nil)
}

// AwaitsReview reports whether a column has not passed the review (columns.new=review) for any of the table's topics.
func (m *Table) AwaitsReview(column string) bool {
	return hiding.Reviews(m.Config) && m.Columns.IsHeld(column, nil)
}

// Released returns the columns that were held, and that the table should have now. Its rows lack their values.
func (m *Table) Released() (columns []string) {
	for _, hold := range HoldsIn(m.State.Findings) {
		if !m.Keeps(hold) && !m.omits(hold) {
			columns = append(columns, hold.Column)
		}
	}
	return columns
}

// DropReleased removes the holds of the Released columns from the state.
func (m *Table) DropReleased() {
	for _, column := range m.Released() {
		m.Unsaved = memo.Remove(&m.State.Findings, memo.Hold, column) || m.Unsaved
	}
}
