package source

import (
	"strings"
	"testing"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/connectors/config"
)

func TestWarningAboutNumbersThatAreStoredAsText(t *testing.T) {
	columns := map[capture.TableID][]string{{Schema: "p", Name: "orders"}: {"price", "tax"}, {Schema: "p", Name: "rates"}: {"rate"}}
	const types, both = "silver.columns.types=", "p.orders (price, tax), p.rates (rate)"
	for name, c := range map[string]struct {
		settings []string // nil: there is no sink
		running  bool
		named    string // empty: there is no warning
		commands []string
	}{
		"no sink": {
			named: both,
			commands: []string{"'" + types + numbersAsDecimals + "'",
				"sluice table rebuild silver/s.p.orders --yes", "sluice table rebuild silver/s.p.rates --yes"},
		},
		"mapped":    {settings: []string{types + "type(numeric):double"}},
		"no silver": {settings: []string{"silver.enabled=false"}},
		"other types stay": {
			settings: []string{types + "rates/rate:double", "silver.columns.exclude=tax", "silver.path=t/${topic}"},
			named:    "values: p.orders (price).",
			commands: []string{"'" + types + "rates/rate:double," + numbersAsDecimals + "'", "sluice table rebuild t/s.p.orders --yes"},
		},
		"a running sink with an override": {
			settings: []string{"topic.override.s.p.rates." + types + "day:date"},
			running:  true,
			named:    both,
			commands: []string{"sluice connector put lake --patch '" + types + numbersAsDecimals + "'",
				"sluice connector put lake --patch 'topic.override.s.p.rates." + types + "day:date," + numbersAsDecimals + "'",
				"sluice table rebuild file:///lake/silver/s.p.orders --connector lake --yes",
				"sluice table rebuild file:///lake/silver/s.p.rates --connector lake --yes"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			var sinks []*config.Sink
			if c.settings != nil {
				props := map[string]string{
					"name":            "lake",
					"connector.class": config.LakehouseClass,
					"topics.regex":    `s\..+`,
					"lake.url":        "file:///lake",
				}

				for _, s := range c.settings {
					key, value, _ := strings.Cut(s, "=")
					props[key] = value
				}
				sink, err := config.Parse(props, config.Defaults{})
				if err != nil {
					t.Fatal(err)
				}
				sinks = append(sinks, sink)
			}

			found := numbersFindings(&capture.Options{TopicPrefix: "s"}, columns, sinks, c.running)
			if c.named == "" && len(found) == 0 {
				return
			}
			if c.named == "" || len(found) != 1 || !found[0].Ready() || !strings.Contains(found[0].Text, c.named) {
				t.Fatalf("got %+v, want a warning about %q", found, c.named)
			}

			var commands []string
			for line := range strings.SplitSeq(found[0].Repair, "\n") {
				if !strings.HasPrefix(line, "#") {
					commands = append(commands, line)
				}
			}

			if got, want := strings.Join(commands, "\n"), strings.Join(c.commands, "\n"); got != want {
				t.Errorf("the fix is\n%s\nwant\n%s", got, want)
			}
		})
	}
}
