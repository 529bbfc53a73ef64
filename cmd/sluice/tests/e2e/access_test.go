package e2e

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/crypto/bcrypt"

	"sluice.io/sluice/api/access"
	"sluice.io/sluice/internal/testkit/proc"
)

// TestClusterUnderAccess runs two nodes that require a sign-in. Clients of Kafka Connect work with basic
// authentication, rights follow the rules, and a node without the secret of the cluster cannot join.
func TestClusterUnderAccess(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 2)
	dir := t.TempDir()
	file := func(name, text string) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}

	hash, err := bcrypt.GenerateFromPassword([]byte("correct horse"), bcrypt.MinCost)
	if err != nil {
		t.Fatal(err)
	}

	audit := filepath.Join(dir, "audit.log")
	args := []string{
		"--access-users", file("users", "ana:"+string(hash)+"\n"), "--access-tokens", file("tokens", "bi:"+access.HashToken("slc_bi")+"\n"),
		"--access-rules", file("rules", "roles: {admin: [ana], reader: [bi]}\n"), "--access-required=true", "--cluster-secret",
		"a secret of both nodes",
	}

	for i, n := range c.nodes {
		n.args = append(n.args, args...)
		n.args = append(n.args, "--audit-log", fmt.Sprint(audit, i))
		n.rest = strings.Replace(n.rest, "http://", "http://ana:correct%20horse@", 1)
	}

	c.startAll(t, []int{0, 1})
	c.whole(t)
	c.nodes[0].put(t, "a", map[string]string{"connector.class": "LakehouseSink", "topics": "nothing"})
	_, bare, _ := strings.Cut(c.nodes[1].rest, "@")
	ask := func(method, path, token string) int {
		t.Helper()
		r, err := http.NewRequest(method, "http://"+bare+path, nil)
		if err != nil {
			t.Fatal(err)
		}
		if token != "" {
			r.Header.Set("Authorization", "Bearer "+token)
		}

		resp, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		resp.Body.Close()
		return resp.StatusCode
	}

	for _, x := range []struct {
		method, path, token string
		status              int
	}{
		{"GET", "/connectors", "", 401}, {"GET", "/connectors", "slc_other", 401}, {"GET", "/connectors", "slc_bi", 200},
		{"DELETE", "/connectors/a", "slc_bi", 403}, {"GET", "/sluice/v1/cluster/snapshot", "slc_bi", 403}, {"GET", "/healthz", "", 200},
	} {
		if got := ask(x.method, x.path, x.token); got != x.status {
			t.Errorf("%s %s with token %q: %d, want %d", x.method, x.path, x.token, got, x.status)
		}
	}

	text, err := os.ReadFile(audit + "1")
	if err != nil || !strings.Contains(string(text), `"caller":"bi"`) || !strings.Contains(string(text), "/connectors/a") {
		t.Errorf("the audit log has %q, %v", text, err)
	}

	var strangers []*node
	for name, own := range map[string][]string{"without": nil, "another": {"--cluster-secret", "a secret of somebody else"}} {
		n := c.nodes[0].like(t, map[string]string{"node.id": name})
		n.args = append(n.args, own...)
		n.start(t)
		strangers = append(strangers, n)
	}

	for _, n := range strangers {
		proc.Eventually(t, time.Minute, n.id+" says why it is not let in", func() (bool, string) {
			status, body := n.call(t, "GET", "/health", nil)
			return status == 503 && strings.Contains(body, "cluster.secret"), fmt.Sprint(status, body)
		})
		n.Kill()
	}

	if members := c.nodes[0].members(t); len(members) != 2 {
		t.Errorf("somebody got in: %+v", members)
	}
}
