package config_test

import (
	"strings"
	"testing"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestAskingWhetherAnAppendedEventHasAColumnCausesAWarning(t *testing.T) {
	t.Parallel()

	const filter, ofTopic = "cdc.format=append;silver.filter=", "topic.override.u."
	for settings, want := range map[string][]string{
		filter + "!has(after.test) || !has(after.test)": {"silver.filter ", "has(after.test) is always true", "after.test == null"},
		filter + "after.?level.orValue('') != 'debug'":  {"after.?level ", "after.level == null ? DEFAULT : after.level"},
		filter + "after[?'a b'].hasValue()":             {`after["a b"] == null`},
		filter + "!('test' in after)":                   {`after["test"] == null`},
		filter + "[1].all(n, has(after.x))":             {"has(after.x) is always true"},

		"cdc.format=append;silver.columns.computed={'a': has(after.b)}": {"silver.columns.computed ", "after.b == null"},
		"cdc.format=append;" + ofTopic + "silver.filter=has(after.b)":   {ofTopic + "silver.filter "},
		ofTopic + filter + "has(after.b)":                               {"after.b == null"},
		filter + "has(after.b);" + ofTopic + "silver.keys=id":           {"after.b == null"},

		filter + "has(after.geo.city) && after.?geo.city.hasValue() && after.geo.?zip.hasValue()": nil,
		filter + "has(headers.test) && after.note != 'has(after.x)' && 'a' in after.tags":         nil,
		"silver.filter=has(after.note)": nil,
	} {
		props := map[string]string{"name": "c", "connector.class": config.LakehouseClass, "topics": "t,u"}
		for setting := range strings.SplitSeq(settings, ";") {
			key, value, _ := strings.Cut(setting, "=")
			props[key] = value
		}

		warnings := expect.Must(config.Parse(props, config.Defaults{LakeURL: "mem://lake"})).Warnings
		expect.Equal(t, len(warnings), min(len(want), 1), settings, warnings)
		for _, part := range want {
			expect.Contains(t, strings.Join(warnings, ""), part)
		}
	}
}
