package eventmodel

import (
	"fmt"
	"strings"
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

func cardModel(set string) *Model {
	return expect.Must(Parse(fmt.Appendf(nil, `card:
  events:
    Blocked: {set: "{%s}"}
    Paid:
    Closed: {delete: true}
  views: {reasons: {events: {Blocked: {set: "{'reason': data.reason}"}}}}`, set)))
}

func TestOnlyAValueThatAFormerModelComputedIsLost(t *testing.T) {
	t.Parallel()

	const (
		both, onlyNew, other = "'blocked': has(data.new) ? data.new : data.old", "'blocked': data.new", "'other': 1 < 2"
		old, recent, cleared = `Blocked{"old":true} `, `Blocked{"new":true} `, `Blocked{"old":null} `
	)

	for name, c := range map[string]struct {
		sets   []string
		events string
		lost   bool
	}{
		"the fallback is removed":       {[]string{both, onlyNew}, old + "Paid{}", true},
		"an older value stays":          {[]string{both, onlyNew}, recent + old, true},
		"the model changes again":       {[]string{both, onlyNew, onlyNew + ", " + other}, old, true},
		"the type does not fit":         {[]string{both, "'blocked': timestamp(data.old)"}, old, true},
		"a repair is taken back":        {[]string{onlyNew, both, onlyNew}, old, true},
		"a value is not cleared":        {[]string{both, onlyNew}, recent + cleared, true},
		"there is nothing to clear":     {[]string{both, onlyNew}, old + cleared, false},
		"the former model is back":      {[]string{both, onlyNew, both}, old, false},
		"a later event sets the column": {[]string{both, onlyNew}, old + recent, false},
		"the row is deleted":            {[]string{both, onlyNew}, old + "Closed{} Paid{}", false},
		"no former model is known":      {[]string{onlyNew, onlyNew}, old, false},
		"the column is new":             {[]string{other, onlyNew}, old, false},
		"the column is the first":       {[]string{"", onlyNew}, old, false},
		"a removed name is used again":  {[]string{both, other, onlyNew}, old, false},
		"the column is made optional":   {[]string{both, "?'blocked': data.?new"}, old, false},
	} {
		var model *Model
		var log []byte
		for _, set := range c.sets {
			var err error
			model, log, err = cardModel(set).After(log)
			expect.NoError(t, err)
		}

		a := Aggregate{Type: "card", ID: "1"}
		for event := range strings.FieldsSeq(c.events) {
			kind, data, _ := strings.Cut(event, "{")
			a = expect.Must(model.Evolve(a, &Event{AggregateType: "card", Type: kind, Data: []byte("{" + data), Version: a.Version + 1}))
		}
		expect.Equal(t, a.Loss() != nil, c.lost, name)
	}
}

func TestTheLogOfModelsKeepsItsFormat(t *testing.T) {
	t.Parallel()

	const golden = `{"version":1,"types":{"card":[{"Blocked":{"set":"{'b': data.new}"}},{"Blocked":{"set":"{'b': data.old}"}}]}}`
	first, log, err := cardModel("'b': data.old").After(nil)
	expect.NoError(t, err)
	expect.Equal(t, first.Hash("card"), cardModel("'b': data.old").Hash("card"), "an upgrade keeps the saved rows")

	for range 2 {
		_, log, err = cardModel("'b': data.new").After(log)
		expect.NoError(t, err)
		expect.Equal(t, string(log), golden)
	}

	_, _, err = first.After([]byte(`{"version":2}`))
	expect.Error(t, err, "newer release")
}
