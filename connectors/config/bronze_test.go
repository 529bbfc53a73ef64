package config

import (
	"strings"
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

func TestOnlyAppendedEventsCanDoWithoutBronze(t *testing.T) {
	t.Parallel()
	for settings, want := range map[string]string{
		"cdc.format=append bronze.enabled=false":                                   "",
		"topic.override.t.cdc.format=append topic.override.t.bronze.enabled=false": "",
		"bronze.enabled=true":                                                    "",
		"bronze.enabled=false":                                                   "set cdc.format=append",
		"topic.override.t.bronze.enabled=false":                                  "set cdc.format=append",
		"cdc.format=append bronze.enabled=false silver.keys=id":                  "one node must compare",
		"cdc.format=append bronze.enabled=false topic.override.t.silver.keys=id": "one node must compare",
		"cdc.format=append bronze.enabled=false silver.load.time=true":           "find new rows by _event_id",
		"cdc.format=append bronze.enabled=false silver.enabled=false":            "not be stored at all",
	} {
		_, err := parseSettings(settings)
		if (err == nil) != (want == "") || (err != nil && !strings.Contains(err.Error(), want)) {
			t.Errorf("%s: %v, want %q", settings, err, want)
		}
	}
}

// These paths are a stored format.
func TestTheTableWithTheProgressOfATopic(t *testing.T) {
	t.Parallel()
	const routed = " silver.path=silver/${table} format.append.table.field=type"
	for settings, want := range map[string]string{
		"topic.override.u.bronze.enabled=false": "bronze/t",
		"bronze.enabled=false":                  "silver/t/_sluice/offsets/t",
		"bronze.enabled=false" + routed:         "_sluice/offsets/c/329d1020/t",
	} {
		s, err := parseSettings("cdc.format=append " + settings)
		if err != nil {
			t.Fatal(err)
		}
		if got := s.ProgressTable("t"); got != want {
			t.Errorf("%s: %s, want %s", settings, got, want)
		}
	}
}

func TestSimilarSinksShareNoOffsetsTable(t *testing.T) {
	t.Parallel()
	seen := map[string]bool{}
	for _, settings := range []string{"", "name=c2", "silver.path=s/${table}2", "silver.path=S/${table}", "silver.path=s/all"} {
		cfg, err := parseSettings("cdc.format=append silver.path=s/${table} " + settings)
		if err != nil {
			t.Fatal(err)
		}

		for _, topic := range []string{"t", "u"} {
			path := cfg.OffsetsTable(topic)
			if seen[path] {
				t.Errorf("with %q, the topic %s shares %s", settings, topic, path)
			}
			seen[path] = true
		}
	}
}

func TestOnlyTheOneTableOfATopicWithoutBronzeLeadsItsOffsets(t *testing.T) {
	t.Parallel()

	cfg := expect.Must(parseSettings("topics=t,u,v,w cdc.format=append topic.override.t.bronze.enabled=false " +
		"topic.override.u.bronze.enabled=false topic.override.u.silver.path=s/${table} topic.override.w.silver.enabled=false"))
	for topic, want := range map[string]string{"t": "silver/t", "u": "", "v": ""} {
		expect.Equal(t, cfg.LeadingTable(topic), want, topic)
	}

	expect.Equal(t, cfg.OffsetsTable("w"), "")
	expect.Equal(t, describeClaims(cfg.Claims(nil)), []string{
		"mem://lake silver silver/t topics",
		"mem://lake silver s/${table} topic.override.u.silver.path",
		"mem://lake bronze bronze/v topics",
		"mem://lake silver silver/v topics",
		"mem://lake bronze bronze/w topics",
	})

	pattern := expect.Must(parseSettings("topics= topics.regex=t.* cdc.format=append bronze.enabled=false"))
	expect.Equal(t, describeClaims(pattern.Claims(nil)), []string{"mem://lake silver silver/${topic} topics.regex"})
}
