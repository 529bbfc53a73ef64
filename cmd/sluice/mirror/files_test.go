package mirror

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/cmd/sluice/node/nodeclient"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/demo/devbroker"
	"sluice.io/sluice/internal/testkit/proc"
)

func TestConnectorsDirOfAMirror(t *testing.T) {
	broker, err := devbroker.Open(devbroker.Options{})
	must(t, err)
	t.Cleanup(broker.Close)
	lake, dir := t.TempDir(), t.TempDir()
	start := func() *savingNode {
		return startSavingNode(t, t.TempDir(), lake, broker.Addr(), func(o *Options) {
			o.Settings.ConnectorsDir = dir
			o.Settings.Mirror.Sources = []map[string]string{{"name": "shop"}}
		})
	}

	n := start()
	await := func(state cluster.FilesState, detail string) {
		t.Helper()
		proc.Eventually(t, time.Minute, "the files are "+string(state), func() (bool, string) {
			var got cluster.FilesStatus
			nodeclient.Get(t.Context(), n, "/sluice/v1/connector-files", &got)
			return got.State == state && strings.Contains(got.Detail, detail), got.Detail
		})
	}

	must(t, os.WriteFile(filepath.Join(dir, "a.yaml"), []byte("topics: a"), 0o600))
	await(cluster.FilesApplied, "")
	must(t, n.saved.Save(t.Context()))
	n.stop()

	must(t, os.Rename(filepath.Join(dir, "a.yaml"), filepath.Join(dir, "shop.yaml")))
	n = start()
	await(cluster.FilesInvalid, "the mirror configures this connector itself")
	n.expect("a=RUNNING")
	if file := n.Connectors()[0].Origin.File; file != "a.yaml" {
		t.Errorf("the restored connector comes from %q", file)
	}
}
