package e2e

import (
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/crypto/bcrypt"

	"sluice.io/sluice/internal/testkit/cdctest"
	"sluice.io/sluice/internal/testkit/proc"
)

// rollInPlace runs deploy/roll for arguments NODE=URL, with a command that leaves each node as it is.
func rollInPlace(t *testing.T, nodes []string, env ...string) (string, error) {
	cmd := exec.Command("bash", append([]string{filepath.Join(proc.Root(t), "deploy/roll/roll"), "--replace", "true"}, nodes...)...)
	cmd.Env = append(os.Environ(), env...)
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func TestRollAuthenticates(t *testing.T) {
	t.Parallel()
	const password = `a "quoted" \ pass:word $HOME`
	hash, err := bcrypt.GenerateFromPassword([]byte(password), bcrypt.MinCost)
	if err != nil {
		t.Fatal(err)
	}

	users := filepath.Join(t.TempDir(), "users")
	if err := os.WriteFile(users, append([]byte("ana:"), hash...), 0o600); err != nil {
		t.Fatal(err)
	}

	c := newCluster(t, 2)
	var nodes []string
	for _, n := range c.nodes {
		nodes = append(nodes, n.id+"="+n.rest)
		n.args = append(n.args, "--access-users", users)
		n.rest = strings.Replace(n.rest, "//", "//"+url.UserPassword("ana", password).String()+"@", 1)
	}

	c.startAll(t, []int{0, 1})
	if out, err := rollInPlace(t, nodes); err == nil || !strings.Contains(out, "set SLUICE_TOKEN") {
		t.Errorf("without credentials: %v: %s", err, out)
	}
	if out, err := rollInPlace(t, nodes, "SLUICE_USER=ana", "SLUICE_PASSWORD="+password); err != nil || strings.Count(out, "replaced") != 2 {
		t.Errorf("with a password: %v: %s", err, out)
	}
}

// TestTwoSecretsBesideLastRelease pairs a node that has both secrets with a node of the last release that has one or both. Neither
// becomes ready, or accepts a write, unless connections work in both directions.
func TestTwoSecretsBesideLastRelease(t *testing.T) {
	if os.Getenv("SLUICE_REAL") == "" {
		t.Skip("tests with an earlier binary belong to the real-systems suite (SLUICE_REAL=1)")
	}
	const before, after = "the previous secret", "the secret that follows"
	c := newCluster(t, 2)
	released, present := c.nodes[0], c.nodes[1]

	for _, n := range c.nodes {
		n.bin = releasedBinary(t, lastRelease)
		n.env = []string{"SLUICE_CLUSTER_SECRET=" + before}
	}

	c.startAll(t, []int{0, 1})
	c.whole(t)
	present.bin = ""

	for _, n := range []*node{present, released} {
		n.Kill()
		n.env = []string{"SLUICE_CLUSTER_SECRET=" + after, "SLUICE_CLUSTER_SECRET_PREVIOUS=" + before}
		n.start(t)
		n.ready(t)
		n.put(t, n.id, map[string]string{"connector.class": "LakehouseSink", "topics": n.id})
	}
}

// TestElectionAfterNewAuthority replaces the certificates of running nodes, and then forces them to connect to each other again.
func TestElectionAfterNewAuthority(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3)
	ca, cert, key := proc.NewAuthority(t, "before").Issue(t, "nodes", nil)
	for _, n := range c.nodes {
		n.args = append(n.args, "--peer-tls-ca", ca, "--peer-tls-cert", cert, "--peer-tls-key", key)
	}

	c.startAll(t, []int{0, 1, 2})
	c.whole(t)
	leader := c.nodes[max(0, c.leader(t))]
	newCA, newCert, newKey := proc.NewAuthority(t, "after").Issue(t, "nodes", nil)
	proc.Replace(t, ca, newCA)
	proc.Replace(t, cert, newCert)
	proc.Replace(t, key, newKey)
	leader.Kill()
	leader.start(t)
	leader.ready(t)
	leader.put(t, "a", map[string]string{"connector.class": "LakehouseSink", "topics": "nothing"})
}

// TestRenewedKafkaCertificate makes Apache Kafka reject the certificate of a running node. The table continues once the file is replaced.
func TestRenewedKafkaCertificate(t *testing.T) {
	ca, cert, key := proc.NewAuthority(t, "before").Issue(t, "client", nil)
	kafka, secure := proc.StartSecureKafka(t, t.TempDir(), "ssl.truststore.location="+ca)
	keystore := filepath.Join(t.TempDir(), "keystore.pem")
	proc.Replace(t, keystore, key, cert)
	n := newNode(t, secure.SSL)
	n.env = []string{"SLUICE_KAFKA_SECURITY_PROTOCOL=SSL", "SLUICE_KAFKA_SSL_TRUSTSTORE_LOCATION=" + secure.CA,
		"SLUICE_KAFKA_SSL_KEYSTORE_LOCATION=" + keystore}
	n.start(t)
	n.ready(t)
	client, err := kgo.NewClient(kgo.SeedBrokers(kafka.Addr), kgo.UnknownTopicRetries(100))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()

	if _, err := kadm.NewClient(client).CreateTopic(t.Context(), 1, 1, nil, "orders"); err != nil {
		t.Fatal(err)
	}

	insert := func(id int) {
		record := &kgo.Record{
			Topic: "orders",
			Key:   fmt.Appendf(nil, `{"id":%d}`, id),
			Value: cdctest.Event{After: cdctest.ID(id), LSN: id}.Bytes(),
		}
		if err := client.ProduceSync(t.Context(), record).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}

	insert(1)
	n.put(t, "shop", map[string]string{"connector.class": "LakehouseSink", "topics": "orders", "cdc.format": "debezium"})
	n.caughtUp(t, "shop", ends{"orders": {0: 1}}, feeds{"silver/orders": {"orders"}}, time.Minute)

	newCA, newCert, newKey := proc.NewAuthority(t, "after").Issue(t, "client", nil)
	kafka.Kill()
	proc.Replace(t, ca, newCA)
	kafka.Restart(t)
	insert(2)
	proc.Replace(t, keystore, newKey, newCert)
	n.caughtUp(t, "shop", ends{"orders": {0: 2}}, feeds{"silver/orders": {"orders"}}, 2*time.Minute)
	if rows := n.cat(t, "silver/orders"); len(rows) != 2 {
		t.Errorf("silver has %d rows, want 2", len(rows))
	}
}
