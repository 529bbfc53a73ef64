package e2e

import (
	"crypto/x509"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/internal/testkit/proc"
)

// TestClusterInMutualTLS forms a cluster whose nodes authenticate each other with certificates. It checks the messages
// if a certificate is missing, expired, or signed by another authority.
func TestClusterInMutualTLS(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3)
	ca := proc.NewAuthority(t, "an authority")
	flags := func(a *proc.Authority, name string, change func(*x509.Certificate)) []string {
		ca, cert, key := a.Issue(t, name, change)
		return []string{"--peer-tls-ca", ca, "--peer-tls-cert", cert, "--peer-tls-key", key}
	}

	for _, n := range c.nodes {
		n.args = append(n.args, flags(ca, n.id, nil)...)
	}

	c.startAll(t, []int{2, 0, 1})
	c.whole(t)
	c.nodes[1].put(t, "a", map[string]string{"connector.class": "LakehouseSink", "topics": "nothing", "name": "a"})
	for _, n := range c.nodes {
		proc.Eventually(t, time.Minute, "every node shows it", func() (bool, string) {
			status, body := n.call(t, "GET", "/connectors/a", nil)
			return status == 200, fmt.Sprint(n.id, status, body)
		})
	}

	waits := func(name, why string, args ...string) {
		t.Helper()
		n := c.nodes[0].like(t, map[string]string{"node.id": name})
		n.args = append(n.args, args...)
		n.start(t)
		proc.Eventually(t, time.Minute, name+" says why it is not let in", func() (bool, string) {
			status, body := n.call(t, "GET", "/health", nil)
			return status == 503 && strings.Contains(body, why), fmt.Sprint(status, body)
		})
		n.Kill()
	}

	waits("plain", "is cluster.secret (or peer.tls) set on that node, and not on this one?")
	waits("stranger", "signed by unknown authority", flags(proc.NewAuthority(t, "another authority"), "stranger", nil)...)
	refused := c.nodes[0].like(t, map[string]string{"node.id": "old"})
	refused.args = append(refused.args, flags(ca, "old", func(x *x509.Certificate) { x.NotAfter = time.Now().Add(-time.Minute) })...)
	refused.refuses(t, "peer.tls.cert", "expired")
	refused = c.nodes[0].like(t, map[string]string{"node.id": "half"})
	refused.args = append(refused.args, "--peer-tls-cert", "/nowhere.crt")
	refused.refuses(t, "peer.tls.ca", "peer.tls.key")
	if members := c.nodes[0].members(t); len(members) != 3 {
		t.Errorf("somebody got in: %+v", members)
	}
}

// TestTLSInRollingRestarts takes a cluster from no TLS to a secret, and from there to certificates. With SLUICE_REAL, the nodes that have
// no TLS, and those that have only the secret, are of the last release.
func TestTLSInRollingRestarts(t *testing.T) {
	t.Parallel()
	const secret = "the secret of the cluster"
	earlier := ""
	if os.Getenv("SLUICE_REAL") != "" {
		earlier = releasedBinary(t, lastRelease)
	}

	c := newCluster(t, 3)
	for _, n := range c.nodes {
		n.bin = earlier
	}

	c.startAll(t, []int{0, 1, 2})
	c.shop(t, 7, nil)
	c.load.run(c.client, 100)
	roll := func(bin string, env ...string) {
		for _, n := range c.nodes {
			if err := n.Stop(time.Minute); err != nil {
				t.Errorf("SIGTERM of %s: %v", n.id, err)
			}
			n.bin = bin
			n.env = env
			n.start(t)
			n.ready(t)
			n.put(t, "shop", c.config(nil))
		}

		c.whole(t)
	}

	roll("", "SLUICE_CLUSTER_SECRET="+secret, "SLUICE_PEER_TLS_OPTIONAL=true")
	roll(earlier, "SLUICE_CLUSTER_SECRET="+secret)
	ca, cert, key := proc.NewAuthority(t, "an authority").Issue(t, "nodes", nil)
	files := []string{"SLUICE_PEER_TLS_CA=" + ca, "SLUICE_PEER_TLS_CERT=" + cert, "SLUICE_PEER_TLS_KEY=" + key}
	roll("", append(files, "SLUICE_CLUSTER_SECRET_PREVIOUS="+secret)...)
	roll("", files...)
	c.finish(t)
}
