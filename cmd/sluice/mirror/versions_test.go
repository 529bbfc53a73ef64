package mirror

import (
	"crypto/rand"
	"os"
	"path/filepath"
	"testing"

	"sluice.io/sluice/cmd/sluice/database"
	"sluice.io/sluice/cmd/sluice/node/lakedefaults"
	"sluice.io/sluice/cmd/sluice/node/mirrorstate"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/stores"
)

func openLake(t *testing.T, url string) objstore.Bucket {
	t.Helper()
	lake, err := stores.Open(t.Context(), url)
	must(t, err)
	t.Cleanup(func() { lake.Close() })
	return lake
}

func TestOnlyANewLakeInADirectoryLimitsVersions(t *testing.T) {
	expect := func(url string, want int64) {
		t.Helper()
		got, err := lakedefaults.Standalone(t.Context(), openLake(t, url), true)
		if err != nil {
			t.Fatal(err)
		}
		if got.VersionsMax != want {
			t.Errorf("%s: got %d, want %d", url, got.VersionsMax, want)
		}
	}

	fresh, released := filepath.Join(t.TempDir(), "lake"), t.TempDir()
	expect("file://"+fresh, 1000)
	const stored = `{"version":1,"versions_max":1000,"begun_with":14}` + "\n"
	if text, err := os.ReadFile(filepath.Join(fresh, "_sluice", "defaults.json")); string(text) != stored {
		t.Errorf("defaults.json is %s, %v", text, err)
	}

	for _, dir := range []string{fresh, released} {
		must(t, openLake(t, "file://"+dir).Put(t.Context(), "bronze/orders/_delta_log/00000000000000000000.json", []byte("{}")))
	}
	expect("file://"+fresh, 1000)
	expect("file://"+released, 0)
	expect("mem://"+t.Name(), 0)
}

func TestOnlyTheFirstRunOfAMirrorBeginsANewLake(t *testing.T) {
	for _, isFirstRun := range []bool{true, false} {
		for _, url := range []string{"file://" + t.TempDir(), "mem://" + rand.Text()} {
			saved := &savedConnectors{lake: openLake(t, url), dir: t.TempDir()}
			for _, hasRun := range []bool{!isFirstRun, true} {
				if hasRun {
					must(t, os.MkdirAll(filepath.Join(saved.dir, "raft"), 0o755))
				}

				m := &Mirror{}
				must(t, m.applyLakeDefaults(t.Context(), nil, saved))
				if m.hasNewLake != isFirstRun {
					t.Errorf("%s is new: %t, want %t", url, m.hasNewLake, isFirstRun)
				}
			}
		}
	}
}

func TestMirrorKeepsTheUsersVersionLimit(t *testing.T) {
	const key = "versions.max"
	last := func(value string, declared []string, defaults map[string]string) *mirrorstate.State {
		sink := mirrorstate.Connector{Name: "shop-lake", Config: map[string]string{key: value}, Declared: declared, Defaults: defaults}
		return &mirrorstate.State{Connectors: []mirrorstate.Connector{sink}}
	}

	for name, c := range map[string]struct {
		given string
		last  *mirrorstate.State
		want  string
	}{
		"first start":                   {want: "1000"},
		"on the command line":           {given: "0", want: "0"},
		"set through the node":          {last: last("0", []string{key}, map[string]string{key: "1000"}), want: "0"},
		"removed from the command line": {last: last("50", []string{key}, nil), want: "50"},
	} {
		m := &Mirror{Databases: []*Database{{Source: &database.Source{Config: map[string]string{"name": "shop"}}}}}
		declared := []declaration{
			{name: "shop", config: map[string]string{}},
			{name: "shop-lake", config: map[string]string{key: c.given}, defaults: map[string]string{}},
		}

		must(t, m.applyLakeDefaults(t.Context(), declared, &savedConnectors{lake: openLake(t, "file://"+t.TempDir()), loaded: c.last}))
		if was := c.last.Connector("shop-lake"); was != nil {
			m.keepStored(declared[1], was.Config)
		}
		if got := declared[1].config[key]; got != c.want || len(declared[0].config) > 0 {
			t.Errorf("%s: the sink has %q, want %q; the source has %v", name, got, c.want, declared[0].config)
		}
	}
}

func TestDefaultLimitAppliesToConnectorsOfTheLake(t *testing.T) {
	d := config.Defaults{LakeURL: "file:///lake", VersionsMax: 1000}
	for _, c := range []struct {
		key, value string
		want       int64
	}{{"gold.interval.ms", "5", 1000}, {"versions.max", "0", 0}, {"lake.url", "file:///other", 0}} {
		props := map[string]string{"name": "g", "connector.class": "LakehouseGold", "gold.query": "SELECT count(*) AS n FROM silver.t"}
		props[c.key] = c.value
		gold, err := config.ParseGold(props, d)
		must(t, err)
		if gold.Versions.Max != c.want {
			t.Errorf("with %s=%s: got %d, want %d", c.key, c.value, gold.Versions.Max, c.want)
		}
	}
}
