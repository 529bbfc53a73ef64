package bans

import (
	"slices"
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc/formats"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/privacy/hiding"
)

func TestAChildLosesWhatItsAncestorsNeverStore(t *testing.T) {
	t.Parallel()

	const sink = "topics=t,parent,root,other topic.override.parent.bronze.columns.exclude=pin topic.override.root.bronze.columns.exclude=ssn "
	const held = `{"c": [{"column": "pin", "topic": "t", "origin": "parent", "paths": ["pin"]},
		{"column": "mail", "topic": "t", "origin": "parent", "paths": ["mail"]},
		{"column": "ssn", "topic": "t", "origin": "root", "paths": ["ssn"]}]}`
	const masked = "topic.override.t.silver.columns.mask=pin silver.columns.mask.salt=0123456789abcdef"

	for name, c := range map[string]struct{ settings, ancestors, key, want string }{
		"a parent":                  {"", "parent", `{"id":1}`, "<mail><ssn>"},
		"a grandparent too":         {"", "parent,root", `{"id":1}`, "<mail>"},
		"its own exclusion too":     {"topic.override.t.bronze.columns.exclude=mail", "parent", `{"id":1}`, "<ssn>"},
		"a parent that hides none":  {"", "other", `{"id":1}`, "<mail><ssn><pin>"},
		"silver does not hold it":   {"topic.override.other.bronze.columns.exclude=pin", "other", `{"id":1}`, "<mail><ssn><pin>"},
		"another sink holds it":     {"name=d", "parent", `{"id":1}`, "<mail><ssn><pin>"},
		"in silver.keys":            {"topic.override.t.silver.keys=pin", "parent,root", `{"id":1}`, "<mail><pin>"},
		"no parent":                 {"", "", `{"id":1}`, "<mail><ssn><pin>"},
		"approved":                  {"columns.approved=t.pin", "parent,root", `{"id":1}`, "<mail><pin>"},
		"masked instead":            {masked, "parent", `{"id":1}`, "<mail><ssn><pin>"},
		"all columns identify rows": {"", "parent", "", "<mail><ssn><pin>"},
		"in the key":                {"", "parent", `{"pin":"<pin>"}`, "<pin><mail><ssn><pin>"},
	} {
		t.Run(name, func(t *testing.T) {
			p := newPartition(t).start(sink+c.settings, func(o *Options) {
				*o = OptionsOf(o.Sink.For("t"), "t", o.Bucket, formats.Default(), o.Notices)
			})

			for _, op := range []string{"c", "d"} {
				rec := event(op, "child", 100, "mail ssn pin")
				rec.Key = []byte(c.key)
				rec.Headers = []connectors.Header{
					{Key: hiding.HeaderAncestors, Value: []byte(c.ancestors)},
					{Key: hiding.HeaderHeld, Value: []byte(held)},
				}
				p.want(rec, c.want)
			}

			expect.Equal(t, slices.Contains(p.guard.Excluded(), "pin"), !strings.Contains(c.want, "<pin>"), "the loss is recorded")
		})
	}
}
