package gather

import (
	"slices"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/merge/fold"
)

// afterUsualRows merges a row so often that its kinds of values are known, and then a variation with the same shape and source twice.
func (m *merges) afterUsualRows(usual connectors.Change, vary option) {
	odd := usual
	odd.After.Values = slices.Clone(usual.After.Values)
	vary(&odd)
	m.next(usual, usual, usual, usual, odd, odd)
}

func secondValue(v connectors.Value) option {
	return func(c *connectors.Change) { c.After.Values[1] = v }
}

func TestUsualRowsDoNotMakeAnUnusualOneWhole(t *testing.T) {
	t.Parallel()

	for name, c := range map[string]struct {
		settings string
		vary     option
		want     bool
	}{
		"another text":       {"", secondValue(connectors.Text("")), true},
		"NULL":               {"", secondValue(connectors.NullValue()), true},
		"an empty partition": {"silver.partition.by=s", secondValue(connectors.Text("")), false},
		"an omitted value":   {"", func(c *connectors.Change) { c.After.Values[1].State = connectors.Unavailable }, false},
		"another kind":       {"", secondValue(connectors.Bool(true)), false},
		"a rescued value":    {"", func(c *connectors.Change) { c.After.Rescue(connectors.Rescued{Column: 1, Text: "1"}) }, false},
		"an omitted column":  {"", func(c *connectors.Change) { c.Omitted = connectors.OmittedUnchanged }, false},
		"swapped columns":    {"", func(c *connectors.Change) { c.After.Shape = rowOf("id n s").Shape }, false},
		"an ignored NULL":    {"silver.ignore.null.updates=true", func(c *connectors.Change) { c.Op = connectors.Update }, false},
	} {
		for _, usual := range (changes{insert("id=1", "s=a n=1"), insert("id=1", "s=a n=1", fromPostgres)}) {
			m := mergesWith(c.settings)
			m.next(insert("id=1", "s=a n=1 other=1"))
			m.afterUsualRows(usual, c.vary)

			var got []bool
			for i := range m.Events {
				got = append(got, m.HasAllColumns(&m.Events[i]))
			}
			expect.Equal(t, got, []bool{true, true, true, true, c.want, c.want}, name)
		}
	}
}

func TestNewMembersAndMisfitsAreNoticedAfterUsualRows(t *testing.T) {
	t.Parallel()

	m := mergesWith("")
	m.Table.Columns = evolve.New(schema.Schema{}, evolve.Policy{InfersStructs: true})
	m.afterUsualRows(insert("id=1", "v", secondValue(connectors.JSON(`{"a":1}`))), secondValue(connectors.JSON(`{"b":1}`)))
	expect.Prints(t, m.Table.Columns.Source[1].Type, "struct<a: long, b: long>")

	m.afterUsualRows(insert("id=1", "v", secondValue(connectors.JSON(`{"a":1}`))), secondValue(connectors.JSON(`{"a":"x"}`)))
	expect.Equal(t, []bool{m.HasAllColumns(&m.Events[3]), m.HasAllColumns(&m.Events[5])}, []bool{true, false})
}

func TestRowsAreExaminedAgainAfterTheirColumnHasWidened(t *testing.T) {
	t.Parallel()

	m, usual := mergesWith(""), insert("id=1", "n=1")
	m.next(usual, usual, usual)
	expect.Equal(t, m.isKnownWhole(&usual), true)

	m.afterUsualRows(usual, secondValue(connectors.Float(0.5)))
	expect.Equal(t, m.isKnownWhole(&usual), false)
}

func TestNothingIsLearntFromDocumentsOrFromRowsThatWereMergedBefore(t *testing.T) {
	t.Parallel()

	m, document := mergesWith(""), insert("id=1", "s=a")
	document.After.Shape.Forms = []string{"", ""}
	m.next(document, document, document)
	expect.Equal(t, m.isKnownWhole(&document), false, "a document")

	old := insert("id=1", "s=a", fromPostgres)
	m.Merged = true
	m.Add(changes{old, old, old})
	expect.Equal(t, m.isKnownWhole(&old), false, "a merged row")
}

func TestAKeyColumnIsFoundAfterTheColumnsHaveChanged(t *testing.T) {
	t.Parallel()

	m := mergesWith("")
	m.Table.Keys = []string{"a", "b"}
	expect.Equal(t, m.keyColumn(0), -1)
	m.Table.Columns.Observe(rowOf("b=1 a=1"), false)
	expect.Equal(t, []int{m.keyColumn(0), m.keyColumn(1)}, []int{1, 0})

	m.Table.Columns = evolve.New(schema.Schema{}, evolve.Policy{})
	m.Table.Columns.Observe(rowOf("a=1 b=1"), false)
	expect.Equal(t, m.keyColumn(1), 1)
}

func TestRowsWithAValueBeyondTheColumnLimitAreAlwaysExamined(t *testing.T) {
	t.Parallel()

	m := mergesWith("")
	m.Table.Columns.SetLimit(1)
	m.afterUsualRows(insert("id=1", "surplus=null"), secondValue(connectors.Text("a")))
	expect.Equal(t, m.SurplusEvent, "t-0-5")
	expect.Equal(t, m.isKnownWhole(m.Events[5].Change), false)
}

func TestAnyRowOfAMergeMayMentionAColumn(t *testing.T) {
	t.Parallel()

	m := mergesWith("")
	m.next(insert("id=1", ""), deletion("id=1"), insert("id=2", "Tier=1"))
	expect.Equal(t, []string{m.Mentioned("ID"), m.Mentioned("tier"), m.Mentioned("other")}, []string{"id", "Tier", ""})
}

func TestAKeyChangeNeedsAnotherValidKey(t *testing.T) {
	t.Parallel()

	for hint, isChange := range map[string]bool{"id=1": true, "id=2": false, "other=1": false} {
		hinted := func(c *connectors.Change) { c.SetKeyHints(rowOf(hint), rowOf(hint)) }
		m := mergesWith("")
		m.next(insert("id=1", ""), insert("id=2", "", hinted), deletion("id=2", hinted))

		var want fold.Hash
		if isChange {
			want = m.Events[0].Hash
		}
		added, deleted := &m.Events[1], &m.Events[2]
		expect.Equal(t, []fold.Hash{m.OldKey(added), m.NewKey(deleted)}, []fold.Hash{want, want}, hint)
		expect.Equal(t, []fold.Hash{m.NewKey(added), m.OldKey(deleted)}, []fold.Hash{{}, {}}, hint)
	}
}

func TestARowIsNotWholeIfOnlyItsRecordHasTheKey(t *testing.T) {
	t.Parallel()

	m := mergesWith("")
	m.next(insert("id=1", "n=1"), insert("id=2", "", func(c *connectors.Change) { c.After = rowOf("n=1") }))
	expect.Equal(t, m.HasAllColumns(&m.Events[0]), true)
	expect.Equal(t, m.HasAllColumns(&m.Events[1]), false)
}
