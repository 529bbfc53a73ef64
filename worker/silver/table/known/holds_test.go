package known

import (
	"strings"
	"testing"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/privacy/hiding"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/table/mergestate"
)

func tableWith(settings string) *Table {
	props := map[string]string{"name": "c", "connector.class": config.LakehouseClass, "topics": "t,u", config.SaltKey: "s"}
	for setting := range strings.FieldsSeq(settings) {
		key, value, _ := strings.Cut(setting, "=")
		props[key] = value
	}

	m := &Table{}
	m.Config = expect.Must(config.Parse(props, config.Defaults{LakeURL: "mem://lake"}))
	m.State, m.Columns = mergestate.New(), evolve.New(schema.Schema{}, evolve.Policy{})
	return m
}

func holdsOn(columns ...string) (holds []hiding.Hold) {
	for _, name := range columns {
		holds = append(holds, hiding.Hold{Column: name, Topic: "t", Paths: []string{name}, Reason: "it was renamed"})
	}
	return holds
}

func TestOnlyANewHoldThatIsInForceChangesTheState(t *testing.T) {
	t.Parallel()

	m := tableWith("columns.approved=t.approved")
	for _, step := range []struct {
		columns          string
		unsaved, changes bool
	}{{"approved a", false, true}, {"b a", false, true}, {"a b approved", false, false}, {"a", true, false}} {
		m.Unsaved = step.unsaved
		expect.Equal(t, m.PutHolds(holdsOn(strings.Fields(step.columns)...)), step.changes, step)
		expect.Equal(t, m.Unsaved, step.unsaved || step.changes, step)
	}

	expect.Equal(t, m.StoredHolds(), holdsOn("a", "b"))
}

func TestAHoldKeepsANameThatIsNotUTF8(t *testing.T) {
	t.Parallel()

	m := tableWith("")
	m.PutHolds(holdsOn("caf\xe9"))
	expect.Equal(t, m.StoredHolds()[0].Column, "caf\xe9")
}

func TestApprovedAndMaskedColumnsAreReleased(t *testing.T) {
	t.Parallel()

	m := tableWith("")
	m.PutHolds(holdsOn("a", "b", "c", "d"))
	m.Config = tableWith("columns.approved=t.a silver.columns.mask=b silver.columns.exclude=c").Config
	m.LoadHolds()
	expect.Equal(t, m.Held.Holds(), holdsOn("d"))
	expect.Equal(t, m.Columns.Wants("d", nil), false)
	expect.Equal(t, m.AwaitsReview("d"), false)
	expect.Prints(t, m.Released(), "[a b]")

	m.Unsaved = false
	m.DropReleased()
	expect.Equal(t, m.StoredHolds(), holdsOn("c", "d"))
	expect.Equal(t, m.Unsaved, true)
}

func TestAColumnPassesTheReviewInAnyTopicOfItsTable(t *testing.T) {
	t.Parallel()

	m := tableWith("columns.new=review columns.approved=t.a,u.b")
	m.State.Topics = []mergestate.Topic{{Name: "t"}, {Name: "u"}}
	m.LoadHolds()
	for column, want := range map[string]bool{"a": false, "b": false, "c": true} {
		expect.Equal(t, m.AwaitsReview(column), want, column)
	}
}

func TestWhichTablesGuardTheirColumnsAgainstRenames(t *testing.T) {
	t.Parallel()

	for settings, want := range map[string]bool{
		"":                      false,
		"silver.columns.mask=a": true,
		"columns.new=review":    true,
		"silver.columns.mask=a columns.new=allow": false,
	} {
		m := tableWith(settings)
		m.LoadHolds()
		expect.Equal(t, m.GuardsColumns(), want, settings)
	}
}
