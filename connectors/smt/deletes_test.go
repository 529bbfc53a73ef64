package smt

import (
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestEveryColumnOfAKeyIsComparedWithTheRow(t *testing.T) {
	t.Parallel()

	for _, c := range []struct {
		row                 string
		hasKey, contradicts bool
	}{
		{`{"a":1,"b":2}`, true, false},
		{`{"a":1,"b":3}`, false, true},
		{`{"a":3,"b":2}`, false, true},
		{`{"a":1,"b":"2"}`, false, false},
	} {
		source := &connectors.Source{Origin: &connectors.Source{}}
		row := &connectors.Change{Source: source, Key: plainRow(t, `{"a":1,"b":2}`), After: plainRow(t, c.row)}
		expect.Equal(t, hasSourceKey(row), c.hasKey, c)
		expect.Equal(t, contradictsKey(row), c.contradicts, c)
	}
}

func TestAnEmptyValueOfADeleteIsMadeUpUnlessTheKeyHasIt(t *testing.T) {
	t.Parallel()

	for _, c := range []struct{ key, row, want string }{
		{`{"id":1}`, `{"id":1,"n":0}`, "n"},
		{`{"id":1}`, `{"id":1,"n":5}`, ""},
		{`{"id":1}`, `{"n":null}`, "n"},
		{`{"id":1}`, `{"n":""}`, "n"},
		{`{"id":1}`, `{"n":"x"}`, ""},
		{`{"n":"0"}`, `{"n":0}`, ""},
		{`{"id":1,"renamed":0}`, `{"id":1,"n":0}`, ""},
	} {
		deleted := &connectors.Change{Op: connectors.Delete, Key: plainRow(t, c.key), Before: plainRow(t, c.row)}
		deleted.BeforeQuality = connectors.BeforeKeyOnly
		expect.Equal(t, missingInDelete(deleted, []string{"id", "n"}), c.want, c)
	}
}

func TestAnOpenedRowKeepsWhatItsEventOmits(t *testing.T) {
	t.Parallel()

	for omitted, want := range map[connectors.Omitted]connectors.State{
		connectors.OmittedUnchanged: connectors.Unavailable,
		connectors.OmittedNull:      connectors.Null,
	} {
		event := &connectors.Change{Op: connectors.Update, Omitted: omitted, After: plainRow(t, `{"gone":0,"a":0,"b":0}`)}
		clear(event.After.Values)
		opened := &connectors.Change{Omitted: connectors.OmittedNull, After: plainRow(t, `{"a":null,"b":null}`)}

		adopt(opened, event)
		expect.Equal(t, opened.After.Values, []connectors.Value{{State: want}, {State: want}})
		expect.Equal(t, opened.Omitted, omitted)
	}
}

func TestAnEnvelopeHasAnImageAnOperationAndASource(t *testing.T) {
	t.Parallel()

	for row, want := range map[string]bool{
		`{"before":{},"op":"d","source":{}}`: true,
		`{"after":{},"op":"c","source":{}}`:  true,
		`{"op":"c","source":{}}`:             false,
		`{"after":{},"op":1,"source":{}}`:    false,
		`{"after":{},"op":"c"}`:              false,
	} {
		expect.Equal(t, isEnvelope(plainRow(t, row)), want, row)
	}

	got := new(changeEvents).originIn(plainRow(t, `{"source":{"db":"d","schema":"s","table":"t"}}`))
	expect.Equal(t, got, &connectors.Source{DB: "d", Schema: "s", Table: "t"})
	expect.Equal(t, new(changeEvents).originIn(plainRow(t, `{"source":{"db":"d"}}`)), nil)
}

func TestOptionsOfExtractNewRecordStateThatAreRefused(t *testing.T) {
	t.Parallel()

	for option, want := range map[string]string{
		"add.fields=op,after.mail":  "under another name",
		"add.fields=:name":          "is not a field",
		"add.fields=op:":            "is not a field",
		"drop.fields.header.name=h": "does not drop",
		"route.by.field=kind":       "cannot change the topic",
	} {
		given := settingsOf("mask=mail; transforms.u." + option)
		u := &unwrapper{routeField: given["transforms.u.route.by.field"]}
		expect.Error(t, u.configure(settings{config: given, prefix: "transforms.u."}), want, option)
	}
}
