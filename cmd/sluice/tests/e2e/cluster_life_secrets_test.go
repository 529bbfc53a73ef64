//go:build real

package e2e

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"sluice.io/sluice/api/access"
	"sluice.io/sluice/internal/testkit/proc"
)

// lifeSecrets are the secrets of TestClusterLife. Each rotation ends by withdrawing the old secret and forcing new connections, so a node
// that still uses it fails the test.
type lifeSecrets struct {
	secretsDir string
	nextKafka  lifeIdentity // the broker already trusts it
	firstPeer  lifeIdentity
}

// lifeIdentity is a certificate with its key and an authority of its own, in PEM.
type lifeIdentity struct{ ca, cert, key string }

func (l *clusterLife) newIdentity(name string) lifeIdentity {
	ca, cert, key := proc.NewAuthority(l.t, "authority of "+name).Issue(l.t, name, nil)
	return lifeIdentity{ca: l.read(ca), cert: l.read(cert), key: l.read(key)}
}

func (l *clusterLife) read(path string) string {
	text, err := os.ReadFile(path)
	if err != nil {
		l.t.Fatal(err)
	}
	return string(text)
}

// write replaces a secret file atomically, as Kubernetes does, and returns its path.
func (l *clusterLife) write(name, text string) string {
	path := filepath.Join(l.secretsDir, name)
	if err := os.WriteFile(path+".new", []byte(text), 0o600); err != nil {
		l.t.Fatal(err)
	}
	if err := os.Rename(path+".new", path); err != nil {
		l.t.Fatal(err)
	}
	return path
}

// startKafka starts a broker that requires a client certificate from the nodes.
func (l *clusterLife) startKafka() *proc.Kafka {
	first := l.newIdentity("first-client")
	l.nextKafka = l.newIdentity("second-client")
	trusted := l.write("kafka-clients.pem", first.ca+l.nextKafka.ca)
	kafka, secure := proc.StartSecureKafka(l.t, l.t.TempDir(), "listener.name.ssl.ssl.truststore.location="+trusted)
	l.setenv("SLUICE_KAFKA_BOOTSTRAP_SERVERS", secure.SSL)
	l.setenv("SLUICE_KAFKA_SECURITY_PROTOCOL", "SSL")
	l.setenv("SLUICE_KAFKA_SSL_TRUSTSTORE_TYPE", "PEM")
	l.setenv("SLUICE_KAFKA_SSL_TRUSTSTORE_LOCATION", secure.CA)
	l.setenv("SLUICE_KAFKA_SSL_CERTIFICATE_LOCATION", l.write("kafka.crt", first.cert))
	l.setenv("SLUICE_KAFKA_SSL_KEY_LOCATION", l.write("kafka.key", first.key))
	return kafka
}

func (l *clusterLife) rotateKafka() {
	l.write("kafka.crt", l.nextKafka.cert)
	l.write("kafka.key", l.nextKafka.key)
	l.write("kafka-clients.pem", l.nextKafka.ca)
	l.load.gate.Lock()
	defer l.load.gate.Unlock()
	_ = l.real.Stop(time.Minute) // Java reports SIGTERM as a failure
	l.real.Restart(l.t)
}

func (l *clusterLife) rotateClusterSecret() {
	l.setenv("SLUICE_CLUSTER_SECRET_PREVIOUS", l.env["SLUICE_CLUSTER_SECRET"])
	l.setenv("SLUICE_CLUSTER_SECRET", "the second secret of the cluster")
	l.rollTo(l.binary)
	l.setenv("SLUICE_CLUSTER_SECRET_PREVIOUS", "")
	l.rollTo(l.binary)
}

func (l *clusterLife) usePeerCertificates() {
	l.firstPeer = l.newIdentity("first-peer")
	l.setenv("SLUICE_CLUSTER_SECRET", "")
	l.setenv("SLUICE_PEER_TLS_CA", l.write("peer-ca.pem", l.firstPeer.ca))
	l.setenv("SLUICE_PEER_TLS_CERT", l.write("peer.crt", l.firstPeer.cert))
	l.setenv("SLUICE_PEER_TLS_KEY", l.write("peer.key", l.firstPeer.key))
}

// rotatePeers changes the files under running nodes. Then it kills the leader, which returns without knowing the old authority.
func (l *clusterLife) rotatePeers() {
	next := l.newIdentity("second-peer")
	l.write("peer-ca.pem", l.firstPeer.ca+next.ca)
	l.write("peer.crt", next.cert)
	l.write("peer.key", next.key)
	l.write("peer-ca.pem", next.ca)
	leader := -1
	proc.Eventually(l.t, time.Minute, "there is a leader", func() (bool, string) {
		leader = l.leader(l.t)
		return leader >= 0, ""
	})

	l.nodes[leader].Kill()
	l.nodes[leader].start(l.t)
}

const firstRESTToken = "slc_first"

func (l *clusterLife) protectREST() {
	for _, n := range l.pods {
		n.rest = strings.Replace(n.rest, "http://", "https://", 1)
	}
	l.t.Setenv("SLUICE_URL", l.pods[0].rest)
	l.setenv("SLUICE_ACCESS_REQUIRED", "true")
	l.useForREST(l.newIdentity("first-server"), firstRESTToken)
}

// useForREST gives a certificate and a token to the nodes and to all their clients: the test, the command line and deploy/roll.
func (l *clusterLife) useForREST(server lifeIdentity, token string) {
	l.setenv("SLUICE_REST_TLS_CERT", l.write("rest.crt", server.cert))
	l.setenv("SLUICE_REST_TLS_KEY", l.write("rest.key", server.key))
	l.setenv("SLUICE_ACCESS_TOKENS", l.write("tokens", "operator:"+access.HashToken(token)+"\n"))
	l.t.Setenv("SLUICE_CA", l.write("rest-ca.pem", server.ca))
	l.t.Setenv("SLUICE_TOKEN", token)
	for _, n := range l.pods {
		n.client = tokenClient(server.ca, token)
	}
}

func (l *clusterLife) rotateREST() {
	server := l.newIdentity("second-server")
	l.useForREST(server, "slc_second")
	for _, n := range l.nodes {
		outdated := &node{rest: n.rest, client: tokenClient(server.ca, firstRESTToken)}
		proc.Eventually(l.t, time.Minute, n.id+" shows the new certificate and refuses the old token", func() (bool, string) {
			status, body := outdated.call(l.t, "GET", "/connectors", nil)
			return status == http.StatusUnauthorized, body
		})
	}
}
