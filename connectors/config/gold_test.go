package config

import (
	"context"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"
)

// TestGold parses a LakehouseGold under each of its names, and checks the messages about mistakes.
func TestGold(t *testing.T) {
	t.Parallel()
	good := map[string]string{
		"name":            "revenue",
		"connector.class": "LakehouseGold",
		"lake.url":        "file:///lake",
		"gold.query":      "SELECT a, count(*) AS n FROM silver.x GROUP BY a",
	}

	g, err := ParseGold(good, Defaults{})
	if err != nil || g.Path != "gold/revenue" || g.Interval != time.Second || g.MaxGroups != 5_000_000 || g.LakeURL != "file:///lake" {
		t.Fatalf("%+v, %v", g, err)
	}
	for _, class := range []string{"LakehouseGoldConnector", "io.sluice.LakehouseGoldConnector"} {
		if !IsGold(map[string]string{"connector.class": class}) {
			t.Errorf("%s is not a gold connector", class)
		}
	}

	if IsGold(map[string]string{"connector.class": LakehouseClass}) {
		t.Error("the sink is gold")
	}

	for _, c := range []struct{ key, value, want string }{
		{"gold.query", "", "gold.query"},
		{"gold.query", "SELECT id FROM silver.x AS OF 3", "remove AS OF"},
		{"gold.query", "SELECT a FROM silver.x AS OF 3", "remove AS OF"},
		{"gold.interval.ms", "-1", "gold.interval.ms"},
		{"gold.intervall.ms", "5", "did you mean gold.interval.ms"},
		{"connector.class", "LakehouseSink", "LakehouseGold only"},
	} {
		bad := map[string]string{}
		maps.Copy(bad, good)

		bad[c.key] = c.value
		if c.value == "" {
			delete(bad, c.key)
		}
		if _, err := ParseGold(bad, Defaults{}); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s=%s: %v, want %q", c.key, c.value, err, c.want)
		}
	}

	r := NewRegistry("1")
	r.Connector(GoldClass).Look = func(_ context.Context, props map[string]string) []Problem {
		return []Problem{{Key: "gold.query", Reason: "no column a in " + props["lake.url"]},
			{Key: "gold.query", Reason: "It gives a long.", Note: true}}
	}
	props := map[string]*string{}
	for k, v := range good {
		props[k] = &v
	}

	rep := Check(context.Background(), r.Connector(GoldClass), props, Defaults{Registry: r}, func(context.Context,
		*Sink) []Problem {
		return nil
	})
	if !slices.ContainsFunc(rep.Entries, func(e Entry) bool { return strings.HasSuffix(e.Definition.Doc, " It gives a long.") }) {
		t.Error("the note is not in the documentation")
	}
	if rep.ErrorCount != 1 || !strings.Contains(strings.Join(rep.Errors(), ""), "no column a in file:///lake") {
		t.Errorf("%v", rep.Errors())
	}
}
