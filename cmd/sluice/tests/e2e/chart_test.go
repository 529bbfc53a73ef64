package e2e

import (
	"crypto/x509"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/cmd/sluice/settings"
	"sluice.io/sluice/internal/testkit/proc"
)

// chartCluster prepares a release with room for size pods, a broker and a lake.
func chartCluster(t *testing.T, size int, values string) (*cluster, *kubelet) {
	helmBinary(t)
	c := newCluster(t, size)
	return c, newKubelet(t, c.nodes, fmt.Sprintf(`
kafka: { bootstrapServers: "%s" }
lake: { url: "file://%s" }
env: [{ name: SLUICE_MEMORY_LIMIT, value: 268435456 }]
%s`, c.kafka.Addr(), c.nodes[0].lake, values))
}

// TestChartScales runs the chart with TLS for REST under constant writes. It grows from one pod, changes the cluster's secret, and shrinks.
func TestChartScales(t *testing.T) {
	t.Parallel()
	c, k := chartCluster(t, 5, `
settings:
  kafka: { max.partition.fetch.bytes: 1048576 }
  rest: { tls: { cert: /etc/own/tls.crt, key: /etc/own/tls.key } }
extraVolumes: [{ name: own, secret: { secretName: own } }]
extraVolumeMounts: [{ name: own, mountPath: /etc/own }]`)

	ca, cert, key := proc.NewAuthority(t, "authority").Issue(t, "rest", func(c *x509.Certificate) {
		c.IPAddresses = nil
		c.DNSNames = []string{"sluice.example.org"}
	})

	k.addTLSSecret("own", ca, cert, key)
	k.upgrade("replicas=1")
	if status, body := c.nodes[0].call(t, "GET", "/console", nil); status != 200 {
		t.Fatalf("the console does not open with the chart's token as the password: %d %s", status, body)
	}

	c.shop(t, 5, nil)
	c.load.run(c.client, 100)
	k.upgrade("replicas=3")
	if _, members := c.nodes[0].call(t, "GET", "/sluice/v1/cluster/members", nil); strings.Count(members, `"alive":true`) != 3 {
		t.Fatalf("the pods are not one cluster: %s", members)
	}

	proc.Eventually(t, time.Minute, "the label of a pod is its zone", func() (bool, string) {
		_, status := c.nodes[0].call(t, "GET", "/sluice/v1/cluster", nil)
		return strings.Contains(status, "zone-2"), status
	})

	restart := func() {
		for i := 2; i >= 0; i-- {
			k.check(k.stop(k.pods[i]))
			k.start(k.pods[:3]...)
		}
	}

	access := k.secrets["sluice-access"]
	access["cluster-secret-previous"] = access["cluster-secret"]
	access["cluster-secret"] = "the next secret of the cluster"
	restart()
	delete(access, "cluster-secret-previous")
	restart()

	k.scale(5)
	k.upgrade("replicas=2")
	c.nodes[1].put(t, "shop", c.config(map[string]string{"errors.tolerance": "all"}))
	c.finish(t)
}

// TestChartRecovers follows the runbook for a lost majority. The surviving pod is not one of the usual seeds.
func TestChartRecovers(t *testing.T) {
	t.Parallel()
	c, k := chartCluster(t, 4, `
autoscaling: { enabled: true, minReplicas: 2 }
peerTLS: { secretName: tls }
restTLS: { secretName: tls }`)

	ca, cert, key := proc.NewAuthority(t, "authority").Issue(t, "nodes", nil)
	k.addTLSSecret("tls", ca, cert, key)
	k.upgrade()
	c.shop(t, 6, nil)
	c.load.run(c.client, 100)
	k.scale(4)
	nodes := []string{"sluice-0=https://" + k.pods[0].restAddress, "sluice-1=https://" + k.pods[1].restAddress}
	if out, err := rollInPlace(t, nodes, "SLUICE_TOKEN="+k.token(), "SLUICE_CA="+ca); err != nil {
		t.Errorf("deploy/roll with a token and TLS: %v: %s", err, out)
	}
	if _, metrics := c.nodes[0].call(t, "GET", "/metrics", nil); !strings.Contains(metrics, `seconds{setting="peer.tls.ca"}`) {
		t.Error("the expiry of peer.tls.ca is not exported")
	}

	for _, p := range k.pods {
		p.Kill()
	}
	for _, p := range k.pods[:3] {
		k.check(os.RemoveAll(filepath.Join(k.claims, "data-"+p.id)))
	}

	k.upgrade("recovery.step=inspect", "recovery.pods={3}")
	if out := k.runJob("sluice-inspect-3", k.pods[3]); !strings.Contains(out, "sluice-3: the log ends") || strings.Contains(out, "member") {
		t.Errorf("the inspection prints %q", out)
	}
	k.upgrade("recovery.step=recover", "recovery.pods={3}")
	k.runJob("sluice-recover-3", k.pods[3])
	k.upgrade("recovery.step=rejoin", "recovery.pods={3}")
	k.upgrade()
	c.finish(t)
}

// TestChartConnectors follows the manual: it adds a connector to the values of running pods, changes it, goes back, and deletes it.
func TestChartConnectors(t *testing.T) {
	t.Parallel()
	c, k := chartCluster(t, 3, "")
	k.upgrade()
	values := k.values

	const shop = `connectors: [{ name: shop-lake, config: { connector.class: LakehouseSink, topics.regex: 'shop\.public\..*' %s } }]`
	for _, step := range []struct{ connectors, want string }{
		{fmt.Sprintf(shop, ""), `"topics.regex":"shop\\.public\\..*"`},
		{fmt.Sprintf(shop, ", commit.interval.ms: 5000"), `"commit.interval.ms":"5000"`},
		{fmt.Sprintf(shop, ""), `{"connector.class":`}, // the properties are sorted, so the interval would come first
		{"connectors: []", `"error_code":404`},
	} {
		k.values = values + step.connectors
		k.upgrade()
		proc.Eventually(t, time.Minute, "the cluster applies "+step.connectors, func() (bool, string) {
			_, body := c.nodes[0].call(t, "GET", "/connectors/shop-lake/config", nil)
			return strings.Contains(body, step.want), body
		})
	}
}

// TestChartKeepsCredentialsOutOfPods checks that no annotation shows a credential, and that other settings still get a copy in each pod.
func TestChartKeepsCredentialsOutOfPods(t *testing.T) {
	t.Parallel()
	for values, visible := range map[string]bool{
		`settings: { cluster.secret: hunter2 }`:                                            false,
		`settings: { kafka: { sasl.jaas.config: hunter2 } }`:                               false,
		`lake: { url: "az://lake/a?sv=1&sig=hunter2" }`:                                    false,
		`mirror: { enabled: true, url: "postgres://sluice:hunter2@db/shop" }`:              false,
		`mirror: { enabled: true, url: "postgres://db/shop?password=hunter2" }`:            false,
		`mirror: { enabled: true, url: "postgres://hunter2@db:5432/shop" }`:                true,
		`{ settings: { access.tokens: /hunter2 }, peerTLS: { secretName: certificates } }`: true,
	} {
		if got := strings.Contains(renderChart(t, values)["StatefulSet/sluice"].String(), "hunter2"); got != visible {
			t.Errorf("the pods show %s: %t, want %t", values, got, visible)
		}
	}
}

// TestChartSecretWithoutCluster checks the rendering that Argo CD gets, which recreates hooks at each sync.
func TestChartSecretWithoutCluster(t *testing.T) {
	t.Parallel()
	secret := renderChart(t, "")["Secret/sluice-access"]
	if secret.value == nil || secret.at("metadata.annotations").fields()["helm.sh/hook"] != nil {
		t.Errorf("the secret is missing, or is a hook: %s", secret.at("metadata"))
	}
	const own = "access.secretName=sluice-access"
	if first, second := fmt.Sprint(renderChart(t, "", own)), fmt.Sprint(renderChart(t, "", own)); first != second {
		t.Errorf("two renderings with %s differ:\n%s\n%s", own, first, second)
	}
}

// TestChartValues checks what the chart renders, without starting it.
func TestChartValues(t *testing.T) {
	t.Parallel()
	const values = `
image: { tag: 20260101 }
podAnnotations: { limit: 1048576 }
affinity: { nodeAffinity: {} }
topologySpreadConstraints: [{ maxSkew: 1, topologyKey: zone, whenUnsatisfiable: DoNotSchedule }]
settings:
  log.format: text
  memory: { limit: 17179869184 }
  node: { zone: "007" }
  rest.hosts: [a, b]
  kafka: { client.id: "a: \"b\" & #c\nd", fetch: { min.bytes: 0 }, check.crcs: false }`

	objects := renderChart(t, values)
	template := objects["StatefulSet/sluice"].at("spec.template")
	file := filepath.Join(t.TempDir(), "sluice.yaml")
	if err := os.WriteFile(file, []byte(template.at("metadata.annotations").fields()["sluice.io/settings"].(string)), 0o600); err != nil {
		t.Fatal(err)
	}

	s, err := settings.Load(settings.Sources{File: file})
	if err != nil {
		t.Fatal(err)
	}

	container := template.at("spec.containers").items()[0]
	for _, pair := range [][2]any{
		{s.LogFormat, "text"}, {s.MemoryLimit, int64(16 << 30)}, {s.NodeZone, "007"}, {strings.Join(s.RESTHosts, " "), "a b"},
		{s.Kafka["client.id"], "a: \"b\" & #c\nd"}, {s.Kafka["fetch.min.bytes"], "0"}, {s.Kafka["check.crcs"], "false"},
		{container.at("image").value, "sluice:20260101"},
		{container.at("readinessProbe.httpGet.scheme").value, "HTTP"},
		{strings.Contains(container.at("env").String(), "SLUICE_NODE_ZONE"), false},
		{template.at("metadata.annotations.limit").value, "1048576"},
		{len(template.at("spec.affinity").fields()), 2},
		{template.at("spec.topologySpreadConstraints").items()[0].at("labelSelector.matchLabels").String(),
			template.at("metadata.labels").String()},
	} {
		if pair[0] != pair[1] {
			t.Errorf("got %#v, want %#v", pair[0], pair[1])
		}
	}

	for set, restarts := range map[string]bool{
		"replicas=0":                             false,
		"replicas=1":                             false,
		"replicas=7":                             false,
		"autoscaling.enabled=true":               false,
		"recovery.step=rejoin,recovery.pods={1}": false,
		"settings.log.level=debug":               true,
		"mysql.enabled=true":                     true,
		"connectors[0].name=a":                   false,
		"connectors[0].metadata.name=a":          false,
		"service.type=NodePort":                  false,
	} {
		if changed := renderChart(t, values, set)["StatefulSet/sluice"].at("spec.template").String() != template.String(); changed != restarts {
			t.Errorf("%s restarts the pods: %t, want %t", set, changed, restarts)
		}
	}

	for set, want := range map[string]string{
		"replicaCount=3":            "replicaCount",
		"replicas=-1":               "replicas",
		"lake.uri=s3://a":           "uri",
		"autoscaling.minReplicas=1": "minReplicas",
		"autoscaling.enabled=true,autoscaling.maxReplicas=2": "maxReplicas",
		"recovery.step=recover":                              "recovery.pods",
		"recovery.step=recover,recovery.pods={0,1}":          "several clusters",
		"ingress.enabled=true":                               "ingress.hosts",
		"connectors[0].topics=a":                             "name",
		"peerTLS.alsoAccept=secret":                          "peerTLS.secretName",
		"connectors[0].name=a,settings.connectors.dir=/own":  "connectors.dir",
		"peerTLS.alsoAccept=plain,access.enabled=false":      "there is no TLS",
	} {
		if out, err := helmTemplate(t, "", set).CombinedOutput(); err == nil || !strings.Contains(string(out), want) {
			t.Errorf("%s is not rejected with %q: %.300s", set, want, out)
		}
	}
}
