package mirror

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"sluice.io/sluice/cmd/sluice/database"
	"sluice.io/sluice/cmd/sluice/settings"
	"sluice.io/sluice/connectors/capture"
)

func TestFolderContinuesOnlyItsMirror(t *testing.T) {
	dir := t.TempDir()
	lake := filepath.Join(dir, "lake")
	var got folder
	claim := func(url, lake string, embedded bool, found ...capture.Finding) error {
		source, err := database.FromURL(url, func(string) string { return "" })
		if err != nil {
			t.Fatal(err)
		}
		s := &settings.Settings{DataDir: filepath.Join(dir, "node"), LakeURL: "file://" + lake}
		m := &Mirror{Data: dir, Settings: s, Name: "shop", Databases: []*Database{{Source: source, Findings: found}}}
		err = m.claimFolder(t.Context(), embedded)
		got = m.folder
		return err
	}

	refused := func(err error, want string) {
		t.Helper()
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("want %q: %v", want, err)
		}
	}

	const shop = "postgres://app@db/shop"
	inUse := capture.Finding{SlotInUse: true, Warning: true}
	refused(claim(shop, lake, true, inUse), "name=shop2")
	if err := claim(shop, lake, true); err != nil {
		t.Fatal(err)
	}

	const first = `{"version":2,"kind":"postgres","database":"shop","name":"shop","embedded_broker":true,"lake":""}` + "\n"
	if text, err := os.ReadFile(filepath.Join(dir, "mirror.json")); string(text) != first {
		t.Errorf("mirror.json is %s, %v", text, err)
	}
	if err := claim("postgres://other@standby/shop", lake, true, inUse); err != nil { // after a kill the slot may seem in use
		t.Error(err)
	}

	refused(claim("mysql://app@db/shop", lake, true), "of the postgres database shop")
	refused(claim(shop, lake, false), "without a broker")
	earlier := strings.Replace(first, `"version":2`, `"version":1`, 1)
	must(t, os.WriteFile(filepath.Join(dir, "mirror.json"), []byte(earlier), 0o644))
	must(t, claim(shop, lake, true))
	if !got.needsConversion() {
		t.Error("a folder of the first version keeps its broker")
	}

	refused(claim(shop, lake, false), "a different broker")
	interrupted := strings.Replace(first, `"lake":""`, `"lake":"","converting":true`, 1)
	must(t, os.WriteFile(filepath.Join(dir, "mirror.json"), []byte(interrupted), 0o644))
	must(t, claim(shop, lake, true))
	if !got.needsConversion() {
		t.Error("an interrupted conversion is not continued")
	}

	// A new folder may take the slot from the mirror whose progress is in its lake.
	progress := filepath.Join(lake, "_sluice", "sources", "shop")
	must(t, os.MkdirAll(progress, 0o755))
	must(t, os.WriteFile(filepath.Join(progress, "00000000000000000001.json"), []byte(`{"version":1}`), 0o644))
	must(t, os.Remove(filepath.Join(dir, "mirror.json")))
	refused(claim(shop, lake, false, inUse), "name=shop2")
	must(t, claim(shop, lake, true, inUse))
	if got.needsConversion() {
		t.Error("a new folder uses a broker")
	}

	refused(claim(shop, lake+"2", true), "a different lake")
	if err := os.RemoveAll(lake); err != nil {
		t.Fatal(err)
	}
	refused(claim(shop, lake, true), "no longer exists")
}
