package mirror

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"sluice.io/sluice/cmd/sluice/node/mirrorstate"
	"sluice.io/sluice/connectors/config/props"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/objstore/stores"
)

func TestAStartKeepsWhatTheUserHasSetInPlaceOfDerivedValues(t *testing.T) {
	db := testDatabase(t, "mysql://app@db/shop")
	m := &Mirror{Databases: []*Database{db}}
	start := func(d declaration, stored map[string]string) map[string]string {
		m.keepStored(d, stored)
		next := maps.Clone(stored)
		for _, key := range d.obsolete(stored, []string{"database.port", "table.include.list"}, nil) {
			delete(next, key)
		}
		maps.Copy(next, d.config)
		return next
	}

	sink := func() declaration {
		d, err := db.sink("file:///lake")
		must(t, err)
		return d
	}

	expect := func(got, want map[string]string) {
		t.Helper()
		for key, value := range want {
			if got[key] != value {
				t.Errorf("%s is %q, want %q", key, got[key], value)
			}
		}
	}

	stored := map[string]string{
		"topic.prefix":          "own",
		"database.include.list": "crm,shop",
		"table.include.list":    "shop.a",
		"verify.interval.ms":    "0",
	}

	expect(start(db.source(true), stored), stored)
	expect(start(db.source(true), map[string]string{"database.include.list": "crm", "database.port": "1"}),
		map[string]string{"database.include.list": "shop", "database.port": db.Source.Config["database.port"]})
	for _, stored := range []map[string]string{{"topics.regex": `own\..+\..+`, "commit.interval.ms": "9"},
		{"topics": "shop.shop.a", "silver.snapshot.sweep.max.percent": "5", "transforms": "mask"}} {
		got := start(sink(), stored)
		expect(got, stored)
		expect(got, map[string]string{"topics.regex": stored["topics.regex"]})
	}

	db.Source.Given = []string{"topic.prefix"}
	expect(start(db.source(true), stored), map[string]string{"topic.prefix": "shop"})
	expect(start(sink(), map[string]string{"topics.regex": `own\..+\..+`}), map[string]string{"topics.regex": `shop\..+\..+`})
	db.Sink = map[string]string{"topics": "shop.shop.b"}
	expect(start(sink(), map[string]string{"topics.regex": ".*"}), map[string]string{"topics": "shop.shop.b", "topics.regex": ""})
}

func TestTheCheckBeforeAStartSeesTheStoredProperties(t *testing.T) {
	const mask = "silver.columns.mask"
	db := testDatabase(t, "postgres://app@db/shop")
	db.Sink = map[string]string{mask: "mail,phone"}
	o, _ := options(t, t.TempDir())
	o.Settings.LakeURL = "file://" + t.TempDir()
	m := &Mirror{Options: o, Name: "shop", Databases: []*Database{db}}
	lake, err := stores.Open(t.Context(), o.Settings.LakeURL)
	must(t, err)
	defer lake.Close()

	stored := overlay(db.Source.Config, map[string]string{"publication.name": "own", "topic.prefix": "own", "database.password": "${env:OLD}"})
	must(t, mirrorstate.Save(t.Context(), lake, "shop", mirrorstate.State{Connectors: []mirrorstate.Connector{
		{Name: "shop", Target: cluster.TargetRunning, Config: stored, Declared: []string{"database.password"}},
		{
			Name:   db.sinkName(),
			Target: cluster.TargetRunning,
			Config: map[string]string{"connector.class": "LakehouseSink", mask: "mail", saltKey: "a literal salt"},
		}}}))

	m.LoadStored(t.Context())
	source, sink := db.Checked()
	if source["publication.name"] != "own" || source["topic.prefix"] != "own" || source["database.password"] != "" {
		t.Errorf("the source is checked with %v", source)
	}
	if sink[mask] != "mail,phone" || sink[saltKey] == "" {
		t.Errorf("the sink is checked with %v", sink)
	}

	declared, err := db.sink(o.Settings.LakeURL)
	must(t, err)
	if salt, given := declared.config[saltKey]; given {
		t.Errorf("the start replaces the stored salt with %q", salt)
	}
}

func TestOnlyAStrictTLSModeOutlivesItsURL(t *testing.T) {
	for url, stays := range map[string]bool{
		"postgres://app@db/shop?sslmode=disable":         false,
		"postgres://app@db/shop?sslmode=allow":           false,
		"postgres://app@db/shop?sslmode=prefer":          false,
		"postgres://app@db/shop?channel_binding=disable": false,
		"mysql://app@db/shop?ssl-mode=DISABLED":          false,
		"mysql://app@db/shop?ssl-mode=PREFERRED":         false,
		"postgres://app@db/shop?sslmode=verify-full":     true,
		"mysql://app@db/shop?ssl-mode=REQUIRED":          true,
	} {
		stored := testDatabase(t, url).Source.Config
		plain, _, _ := strings.Cut(url, "?")
		d := testDatabase(t, plain).source(true)
		declared := slices.Collect(maps.Keys(stored))
		parameters := props.ListWithout(declared, slices.Collect(maps.Keys(d.config)))
		if kept := props.ListWithout(parameters, d.obsolete(stored, declared, nil)); len(parameters) == 0 || (len(kept) > 0) != stays {
			t.Errorf("of the properties %q of %s, a start without them keeps %q", parameters, url, kept)
		}
	}
}
