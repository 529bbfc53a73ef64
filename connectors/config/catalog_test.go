package config

import (
	"strings"
	"testing"
	"time"
)

func TestCatalogOfASink(t *testing.T) {
	t.Parallel()
	d := Defaults{LakeURL: "mem://lake", Secrets: Secrets{Lookup: func(string) (string, bool) { return "id:secret", true }}}
	props := map[string]string{"name": "a", "connector.class": LakehouseClass, "topics": "t", "catalog.credential": "${env:A}",
		"catalog.interval": "5s", "catalog.tables": "silver/t:db.t"}
	if _, err := Parse(props, d); err == nil || !strings.Contains(err.Error(), "no effect without catalog.url") {
		t.Errorf("without catalog.url: %v", err)
	}
	if _, err := Parse(props, d.ForTasks()); err != nil {
		t.Errorf("a stored configuration without catalog.url: %v", err)
	}
	props["catalog.url"] = "iceberg+https://host?warehouse=w"
	s, err := Parse(props, d)
	if err != nil {
		t.Fatal(err)
	}
	namespace, table := s.Catalog.Name(s.SilverTable("t"))
	if s.Catalog.Credential != "id:secret" || s.Catalog.Interval != 5*time.Second || namespace[0] != "db" || table != "t" {
		t.Errorf("%+v names the table %v %s", s.Catalog, namespace, table)
	}
	for _, key := range []string{"catalog.credential", "catalog.token"} {
		if Hide(key, "secret") != hidden {
			t.Errorf("%s is shown", key)
		}
	}
}
