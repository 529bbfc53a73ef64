package mirror

import (
	"context"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"sluice.io/sluice/api/access"
	"sluice.io/sluice/api/dashboards"
	"sluice.io/sluice/cmd/sluice/node"
	"sluice.io/sluice/cmd/sluice/node/mirrorstate"
	"sluice.io/sluice/cmd/sluice/node/nodeclient"
	"sluice.io/sluice/coordinator"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/demo/devbroker"
)

// savingNode is the node of a mirror that has no database, with access control.
type savingNode struct {
	*node.Node
	t     *testing.T
	saved *savedConnectors
	stop  func()
}

func startSavingNode(t *testing.T, data, lake, broker string, changes ...func(*Options)) *savingNode {
	t.Helper()
	o, _ := options(t, data)
	o.Settings.LakeURL = "file://" + lake
	o.Settings.Kafka["bootstrap.servers"] = broker
	o.Settings.Access.Tokens = filepath.Join(t.TempDir(), "tokens")
	if err := os.WriteFile(o.Settings.Access.Tokens, []byte("ana:"+access.HashToken("unused")+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}

	for _, change := range changes {
		change(&o)
	}

	m := &Mirror{Options: o, Name: "shop"}
	must(t, m.prepare())
	saved, err := m.openBackup(t.Context())
	must(t, err)
	must(t, saved.prepareNode())
	n, err := node.Start(t.Context(), node.Options{Settings: o.Settings})
	must(t, err)
	saved.attach(n)
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	ended := make(chan error, 1)
	go func() { ended <- n.Run(ctx) }()
	stop := sync.OnceFunc(func() {
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
		saved.close()
	})

	t.Cleanup(stop)
	must(t, saved.restore(ctx, nil))
	return &savingNode{Node: n, t: t, saved: saved, stop: stop}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (n *savingNode) try(method, path, body string) error {
	_, err := nodeclient.Send(n.t.Context(), n.Node, method, path, "application/json", []byte(body))
	return err
}

// change makes a request, and checks that the lake has its effect as soon as it is acknowledged.
func (n *savingNode) change(method, path, body, want string) {
	n.t.Helper()
	must(n.t, n.try(method, path, body))
	text, err := n.saved.lake.Get(n.t.Context(), "_sluice/mirrors/shop.json")
	if err != nil || !strings.Contains(string(text), want) || strings.Contains(string(text), "literal-secret") {
		n.t.Fatalf("after %s %s, want %q and no secret in the lake: %s, %v", method, path, want, text, err)
	}
}

// expect checks the connectors, which are written as NAME=TARGET.
func (n *savingNode) expect(want string) {
	n.t.Helper()
	if got := targets(n.Connectors()); got != want {
		n.t.Fatalf("the connectors are %q, want %q", got, want)
	}
}

func targets(connectors []cluster.Connector) string {
	var words []string
	for _, c := range connectors {
		words = append(words, c.Name+"="+string(c.Target))
	}
	return strings.Join(words, " ")
}

func TestConnectorsOutliveTheDataDirectory(t *testing.T) {
	broker, err := devbroker.Open(devbroker.Options{})
	must(t, err)
	t.Cleanup(broker.Close)
	lake, first, second := t.TempDir(), t.TempDir(), t.TempDir()

	n := startSavingNode(t, first, lake, broker.Addr())
	req, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, n.URL()+"/connectors", nil)
	resp, err := http.DefaultClient.Do(req)
	must(t, err)
	resp.Body.Close()
	if resp.StatusCode != http.StatusUnauthorized {
		t.Fatalf("a client without credentials gets %s", resp.Status)
	}

	n.change("PUT", "/connectors/a/config", `{"connector.class": "LakehouseSink", "topics": "a"}`, `"topics": "a"`)
	n.change("PATCH", "/connectors/a/config", `{"silver.columns.exclude": "email"}`, "email")
	n.change("PUT", "/connectors/a/pause", "", "PAUSED")
	n.change("PUT", "/connectors/b/config", `{"connector.class": "LakehouseSink", "topics": "b",
		"silver.columns.mask.salt": "literal-secret-of-some-length"}`, mirrorstate.NotSaved)
	n.change("PUT", dashboards.Path+"/sales", `{"title": "Sales", "tiles": [{"title": "One", "chart": "number", "sql": "SELECT 1"}]}`, "Sales")
	n.stop()

	// The same directory keeps its literal secret.
	n = startSavingNode(t, first, lake, broker.Addr())
	n.expect("a=PAUSED b=RUNNING")
	n.stop()

	n = startSavingNode(t, second, lake, broker.Addr())
	n.expect("a=PAUSED b=STOPPED")
	if n.Connectors()[0].Config["silver.columns.exclude"] != "email" || len(n.Dashboards()) != 1 {
		t.Fatalf("the node has %v and %v", n.Connectors(), n.Dashboards())
	}

	n.change("PUT", "/connectors/a/resume", "", "RUNNING")
	must(t, n.try("DELETE", "/connectors/b", ""))
	n.stop()
	if stored, err := coordinator.StoredConnectors(filepath.Join(second, "node")); targets(stored) != "a=RUNNING" {
		t.Errorf("the stopped node has %v, %v", stored, err)
	}

	// The first directory is outdated now, and must not bring back its connectors.
	n = startSavingNode(t, first, lake, broker.Addr())
	n.expect("a=RUNNING")

	// A change that cannot be saved is not acknowledged.
	must(t, mirrorstate.Save(t.Context(), n.saved.lake, "shop", mirrorstate.State{Writer: "another"}))
	if err := n.try("PUT", "/connectors/a/pause", ""); err == nil || !strings.Contains(err.Error(), "another mirror") {
		t.Errorf("a change after a takeover: %v", err)
	}
}
