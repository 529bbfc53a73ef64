//go:build real

package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"sluice.io/sluice/internal/testkit/proc"
	"sluice.io/sluice/internal/testkit/s3"
)

// TestMirrorGrowsIntoCluster follows mirrors with access control through the loss of their machine and into a cluster on Apache Kafka,
// while their databases are written to. After each step `sluice source verify` finds all tables equal, and bronze shows whether rows
// were copied again.
func TestMirrorGrowsIntoCluster(t *testing.T) {
	store := s3.Start(t, "minio")
	for name, value := range store.Env() {
		t.Setenv(name, value)
	}

	t.Setenv("SLUICE_USER", storyAdmin)
	t.Setenv("SLUICE_PASSWORD", storyPassword)
	t.Setenv("JAVA_TOOL_OPTIONS", "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC") // brokers with so little work start faster this way
	kafka := proc.StartKafka(t, t.TempDir(), "num.partitions=2")
	t.Run("postgres on S3", func(t *testing.T) {
		t.Parallel()
		postgresStory(t, store, kafka.Addr)
	})

	t.Run("mysql and mongodb in one mirror", func(t *testing.T) {
		t.Parallel()
		twoDatabasesStory(t, kafka.Addr)
	})
}

func postgresStory(t *testing.T, store *s3.Server, kafka string) {
	secondKafka := proc.StartKafka(t, t.TempDir(), "num.partitions=3")
	s := newStory(t, store.URL("lake"))
	url := s.addDatabase("shop", startSourcePostgres(t), "SLUICE_MIRROR_PASSWORD")
	s.mirrorArgs = []string{url, "commit.cost.limit=0"}
	lake, backup := openBucket(t, s.lake), openBucket(t, store.URL("backup"))

	s.step("start the mirror")
	mirror := s.startMirror(t.TempDir())
	s.verify(mirror)
	s.copiedAgain("shop.public.items", "shop.public.marks")
	s.addGoldAndDashboard(mirror)

	s.step("kill it")
	mirror.Kill()
	replaceObjects(t, backup, lake)
	mirror = s.startMirror(mirror.dir)
	s.verify(mirror)
	s.copiedAgain()

	s.step("delete its data directory, and start it elsewhere")
	mirror = s.loseMachine(mirror)
	s.verify(mirror)
	s.copiedAgain()

	s.step("restore its lake from the backup")
	s.stop(mirror)
	replaceObjects(t, lake, backup)
	s.copied = s.copiedRows()
	mirror = s.startMirror(mirror.dir)
	s.verify(mirror)
	s.copiedAgain("shop.public.items", "shop.public.marks")

	s.step("adopt it into three nodes")
	s.stop(mirror)
	c := s.startCluster(3, kafka)
	s.expect(c.nodes[0], "cluster adopt shop", "connectors: shop, shop-lake, totals", "dashboards: sales")
	s.verify(c.nodes[1])
	s.copiedAgain()
	s.expect(c.nodes[2], "cluster adopt shop", "already adopted")
	s.expect(c.nodes[2], "dashboard list", "sales")
	s.awaitHealthy(c.nodes[2], "shop", "shop-lake", "totals")
	s.mirrorIsRefused("shop")

	s.step("move to a second Kafka cluster")
	s.changeKafka(c, secondKafka.Addr)
	s.verify(c.nodes[1])
	s.copiedAgain("shop.public.marks") // a position that an operator sets cannot be trusted for a table without a key
	s.expect(c.nodes[0], "connector notices shop-lake --dismiss bronze-gap")
	s.awaitHealthy(c.nodes[0], "shop", "shop-lake", "totals")
	s.finish(c.nodes[0])
}

// twoDatabasesStory adopts a mirror that is still running, and whose lake is a directory and therefore has a limit on versions.
func twoDatabasesStory(t *testing.T, kafka string) {
	s := newStory(t, "file://"+t.TempDir())
	crm := s.addDatabase("crm", sourceMySQL(t, proc.StartMySQL(t)), "SLUICE_MIRROR_DATABASES_CRM_PASSWORD")
	docs := s.addDatabase("docs", startSourceMongo(t), "SLUICE_MIRROR_DATABASES_DOCS_PASSWORD")
	s.mirrorArgs = []string{"--set", "mirror.name=office", "--set", "mirror.databases.crm.url=" + crm,
		"--set", "mirror.databases.docs.url=" + docs}

	s.step("start the mirror")
	mirror := s.startMirror(t.TempDir())
	s.verify(mirror)
	s.copiedAgain("crm.crm.items", "crm.crm.marks", "docs.docs.items")

	s.step("kill it, delete its data directory, and start it elsewhere")
	mirror = s.loseMachine(mirror)
	s.verify(mirror)
	s.copiedAgain()

	s.step("adopt it while it runs")
	n := s.startCluster(1, kafka).nodes[0]
	s.expect(n, "cluster adopt office", "connectors: crm, crm-lake, docs, docs-lake")
	proc.Eventually(t, waitTimeout, "the mirror exits", func() (bool, string) { return !mirror.running(), mirror.Output() })
	if out := mirror.Output(); mirror.ExitCode() != 1 || !strings.Contains(out, "has moved to the cluster") {
		t.Errorf("the mirror has exited with %d:\n%s", mirror.ExitCode(), out)
	}

	s.verify(n)
	s.copiedAgain()
	s.awaitHealthy(n, "crm", "crm-lake", "docs", "docs-lake")
	config := n.awaitAnswer(t, "GET", "/connectors/docs-lake/config", nil, `"versions.max":"1000"`)
	if strings.Contains(config, "commit.interval.ms") {
		t.Errorf("the sink has kept a default that suits only a mirror: %s", config)
	}
	s.mirrorIsRefused("office")
	s.finish(n)
}

func (s *story) addGoldAndDashboard(n *node) {
	const query = "SELECT count(*) AS items FROM silver.shop.public.items"
	n.put(s.t, "totals", map[string]string{"connector.class": "LakehouseGold", "gold.path": "gold/totals", "gold.query": query})
	file := filepath.Join(s.t.TempDir(), "sales.yaml")
	if err := os.WriteFile(file, []byte("title: Sales\ntiles:\n  - {title: Items, chart: number, sql: "+query+"}\n"), 0o600); err != nil {
		s.t.Fatal(err)
	}
	s.expect(n, "dashboard apply "+file)
}

// changeKafka follows docs/operations.md#move-to-another-kafka-cluster.
func (s *story) changeKafka(c *cluster, kafka string) {
	t, n := s.t, c.nodes[0]
	s.expect(n, "connector stop shop")
	n.awaitAnswer(t, "GET", "/connectors/shop/status", nil, `"STOPPED"`)
	offsets := filepath.Join(t.TempDir(), "offsets.json")
	if err := os.WriteFile(offsets, []byte(s.expect(n, "connector offsets get shop --output json")), 0o600); err != nil {
		t.Fatal(err)
	}

	s.awaitNoLag(n, "shop-lake")
	s.expect(n, "connector stop shop-lake")
	for _, each := range c.nodes {
		each.Kill()
		each.args = append(each.args, "--kafka-bootstrap-servers", kafka)
	}

	c.startAll(t, []int{0, 1, 2})
	c.whole(t)
	s.eventually(n, "connector offsets set shop --file "+offsets)
	s.expect(n, "connector resume shop")
	var continued string
	proc.Eventually(t, waitTimeout, "the sink continues on both topics", func() (bool, string) {
		status, answer := n.call(t, "POST", "/sluice/v1/connectors/shop-lake/offsets/continue", nil)
		if _, topics, ok := strings.Cut(answer, `"continued":`); ok && status == 200 {
			topics, _, _ = strings.Cut(topics, "]")
			continued += topics
		}
		return strings.Contains(continued, "items") && strings.Contains(continued, "marks"), answer
	})
	s.expect(n, "connector resume shop-lake")
}
