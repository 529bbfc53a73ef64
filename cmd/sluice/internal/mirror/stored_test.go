package mirror

import (
	"maps"
	"testing"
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
	stored := map[string]string{"topic.prefix": "own", "database.include.list": "crm,shop", "table.include.list": "shop.a",
		"verify.interval.ms": "0"}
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
