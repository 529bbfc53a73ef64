package mirror

import (
	"maps"
	"os"
	"strings"
	"testing"

	"sluice.io/sluice/cmd/sluice/database"
	"sluice.io/sluice/cmd/sluice/node"
	"sluice.io/sluice/cmd/sluice/node/mirrorstate"
	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/objstore/stores"
	"sluice.io/sluice/worker/sink/sinktask"
)

func testDatabase(t *testing.T, url string) *Database {
	t.Helper()
	source, err := database.FromURL(url, func(string) string { return "" })
	must(t, err)
	return &Database{Source: source}
}

func TestStopMessageNamesEverySlot(t *testing.T) {
	o, out := options(t, t.TempDir())
	o.Program = "sluice"
	shop := testDatabase(t, "postgres://app:hush@db/shop")
	m := &Mirror{Options: o, Databases: []*Database{shop}, Flags: []string{"--data", "/srv/shop"}}
	m.farewell([]cluster.Connector{
		{Name: "shop", Config: shop.Source.Config},
		{Name: "crm", Config: testDatabase(t, "postgres://app:hush@other:5433/crm").Source.Config},
		{Name: "blog", Config: testDatabase(t, "mysql://app:hush@db/blog").Source.Config},
	})

	for text, want := range map[string]int{
		"sluice_shop in db:5432/shop":  1,
		"sluice_crm in other:5433/crm": 1,
		"blog":                         0,
		"hush":                         0,
		"sluice mirror postgres://app@db/shop --data /srv/shop --drop": 1,
	} {
		if got := strings.Count(out.String(), text); got != want {
			t.Errorf("%q appears %d times, want %d:\n%s", text, got, want, out)
		}
	}
}

// Without these flags, the command would find neither the lock of a running mirror nor the record of an adoption.
func TestStopMessageOfOneSlotNamesTheDataAndTheLake(t *testing.T) {
	o, out := options(t, t.TempDir())
	o.Program = "sluice"
	shop := testDatabase(t, "postgres://app@db/shop")
	m := &Mirror{Options: o, Databases: []*Database{shop}, Flags: []string{"--data", "/srv/shop", "--lake-url", "s3://lake/shop"}}
	m.farewell([]cluster.Connector{{Name: "shop", Config: shop.Source.Config}})
	if text := out.String(); !strings.Contains(text, "db/shop --data /srv/shop --lake-url s3://lake/shop --drop") {
		t.Errorf("the mirror has printed:\n%s", text)
	}
}

func TestDropRefusesWhileTheMirrorRuns(t *testing.T) {
	o, _ := options(t, t.TempDir())
	m := &Mirror{Options: o, Name: "shop"}
	must(t, m.prepare())
	must(t, os.MkdirAll(m.Settings.DataDir, 0o755))
	lock, err := node.LockDir(m.Data, "--data")
	must(t, err)
	defer lock.Close()

	if err := m.Drop(t.Context()); err == nil || !strings.HasPrefix(err.Error(), "nothing was dropped") {
		t.Errorf("with a locked data directory: %v", err)
	}
}

func withSlot(d *Database, slot string) map[string]string {
	props := maps.Clone(d.Source.Config)
	props["slot.name"] = slot
	return props
}

func TestStopMessageNamesTheSlotThatWasSetWhileItRan(t *testing.T) {
	o, out := options(t, t.TempDir())
	o.Program = "sluice"
	shop := testDatabase(t, "postgres://app@db/shop")
	m := &Mirror{Options: o, Databases: []*Database{shop}}
	m.farewell([]cluster.Connector{{Name: "shop", Config: withSlot(shop, "second")}})
	if text := out.String(); strings.Contains(text, "sluice_shop") || !strings.Contains(text, "db/shop slot.name=second --drop") {
		t.Errorf("the mirror has printed:\n%s", text)
	}
}

func TestDropChoosesTheSlotThatAStartWould(t *testing.T) {
	for name, c := range map[string]struct {
		given, want  string
		lastDeclared []string
	}{
		"set through the node":     {want: "second"},
		"given by the command too": {given: "third", want: "third"},
		"given by the last run":    {lastDeclared: []string{"slot.name"}, want: "second"},
	} {
		t.Run(name, func(t *testing.T) {
			o, _ := options(t, t.TempDir())
			o.Settings.LakeURL = "file://" + t.TempDir()
			shop := testDatabase(t, "postgres://app@db/shop")
			shop.Source.Config["database.port"] = "invalid" // so the check of the slot connects to nothing
			shop.PasswordVariable = "SLUICE_TEST_DROP_PASSWORD"
			t.Setenv(shop.PasswordVariable, "")
			m := &Mirror{Options: o, Name: "shop", Databases: []*Database{shop}}
			must(t, m.prepare())
			lake, err := stores.Open(t.Context(), o.Settings.LakeURL)
			must(t, err)
			defer lake.Close()

			source := mirrorstate.Connector{Name: "shop", Target: cluster.TargetRunning, Config: withSlot(shop, "second")}
			source.Declared = c.lastDeclared
			must(t, mirrorstate.Save(t.Context(), lake, "shop", mirrorstate.State{Writer: "w", Connectors: []mirrorstate.Connector{source}}))
			if c.given != "" {
				shop.Source.Config["slot.name"] = c.given
			}

			stored, err := m.loadSources(t.Context())
			must(t, err)
			added := m.addedSources(stored)
			if got := sourceConfig(shop.Source.Config).slot(); got != c.want || len(added) > 0 {
				t.Errorf("it would drop %s and %v, want only %s", got, added, c.want)
			}
		})
	}
}

func TestMirrorEndsWhenAllSourcesHaveFailed(t *testing.T) {
	m := &Mirror{Databases: []*Database{testDatabase(t, "postgres://app@db/shop"), testDatabase(t, "mysql://app@db/crm")}}
	tasks := []sinktask.TaskStats{
		{Task: cluster.TaskID{Connector: "shop"}, State: cluster.Failed, Trace: "changes are lost"},
		{Task: cluster.TaskID{Connector: "shop-lake"}, State: cluster.Failed},
		{Task: cluster.TaskID{Connector: "crm"}, State: cluster.Running},
	}

	must(t, m.failure(tasks))
	tasks[2].State = cluster.Failed
	if err := m.failure(tasks); err == nil || !strings.Contains(err.Error(), "shop: changes are lost") {
		t.Errorf("with all sources failed: %v", err)
	}
	tasks[2].Err = &capture.Finding{Text: "a transaction cannot be read", NeedsNode: true}
	must(t, m.failure(tasks))
}
