//go:build real

package e2e

import (
	"crypto/sha256"
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice.io/sluice/internal/testkit/engines"
	"sluice.io/sluice/internal/testkit/icebergrest"
	"sluice.io/sluice/internal/testkit/ports"
	"sluice.io/sluice/internal/testkit/proc"
	"sluice.io/sluice/internal/testkit/trino"
)

// trinoStack has the servers that the parts of TestTrino share, since they are slow to start.
type trinoStack struct {
	*cluster
	n     *node
	trino *trino.Server
	// rest is the URL of Iceberg's REST server, which Trino calls lake. Nessie, which it calls nessie, is started by its part.
	rest       string
	nessiePort int
}

func TestTrino(t *testing.T) {
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	s := &trinoStack{cluster: prepare(t, 1, stack{minio: true, broker: proc.StartKafka(t, t.TempDir())}), nessiePort: ports.Free(t)}
	s.n = s.nodes[0]
	s.rest = icebergrest.StartReal(t)
	s.trino = trino.Start(t, map[string][]string{
		"lake": {"iceberg.rest-catalog.uri=" + s.rest, "s3.aws-access-key=" + os.Getenv("AWS_ACCESS_KEY_ID"),
			"s3.aws-secret-key=" + os.Getenv("AWS_SECRET_ACCESS_KEY")},
		"nessie": {"iceberg.rest-catalog.uri=" + nessieURL(s.nessiePort), "iceberg.rest-catalog.vended-credentials-enabled=true"},
	})

	s.startAll(t, []int{0})
	s.trino.Await(t)

	t.Run("published tables", s.testPublishedTables)
	t.Run("compressed text", s.testCompressedText)
	t.Run("random keys", s.testRandomKeys)
	t.Run("vended credentials", s.testVendedCredentials)
	t.Run("switch", s.testSwitch)
}

// send writes JSON to the partitions 0 and 1 of a topic, in turns.
func (s *trinoStack) send(t *testing.T, topic string, n int, value string) {
	record := &kgo.Record{Topic: topic, Partition: int32(n % 2), Value: []byte(value)}
	if err := s.client.ProduceSync(t.Context(), record).FirstErr(); err != nil {
		t.Error(err)
	}
}

// publish creates a sink that appends a topic to a table in a catalog.
func (s *trinoStack) publish(t *testing.T, topic, catalogURL, partitionBy string, hasBronze bool) {
	s.n.put(t, topic, map[string]string{
		"bronze.enabled":       strconv.FormatBool(hasBronze),
		"connector.class":      "LakehouseSink",
		"topics":               topic,
		"cdc.format":           "append",
		"silver.json.nested":   "struct",
		"silver.columns.types": "ts:timestamp",
		"silver.partition.by":  partitionBy,
		"catalog.url":          "iceberg+" + catalogURL,
		"catalog.interval":     "1s",
	})
}

func (s *trinoStack) testPublishedTables(t *testing.T) {
	var wide strings.Builder // The time comes after the columns that have statistics.
	for i := range 39 {
		fmt.Fprintf(&wide, `"c%d":%[1]d,`, i)
	}

	for unit, partitions := range map[string]string{
		"year":  "[[53],[54]]",
		"month": "[[647],[648]]",
		"hour":  "[[473351],[473352]]",
		"day":   `[["2023-12-31"],["2024-01-01"]]`,
	} {
		topic := "by_" + unit
		s.topic(topic, 2)
		for i, ts := range []string{"2023-12-31T23:59:59Z", "2024-01-01T00:00:00Z"} {
			s.send(t, topic, i, fmt.Sprintf(`{%s"ts":%q,"buyer":{"id":%d,"home":{"city":"Ulm"}},"items":[{"sku":"a","tags":["x","y"]},{"sku":"b"}]}`,
				&wide, ts, i))
		}

		s.publish(t, topic, s.rest, unit+"(ts)", true)
		s.trino.Want(t, fmt.Sprintf(`SELECT partition.ts_%s FROM lake.silver."%s$partitions" ORDER BY 1`, unit, topic), partitions)
		s.trino.Want(t, "SELECT buyer.id FROM lake.silver."+topic+" WHERE ts >= TIMESTAMP '2024-01-01 00:00:00 UTC'", "[[1]]")
	}

	s.trino.Want(t, "SELECT buyer.home.city, items[1].tags, items[2].sku FROM lake.silver.by_day WHERE buyer.id = 0",
		`[["Ulm",["x","y"],"b"]]`)
	s.trino.Want(t, "SELECT column_name FROM lake.information_schema.columns WHERE table_schema = 'silver' AND table_name = 'by_day' AND "+
		"column_name LIKE 'ts%'", `[["ts"]]`)
	s.trino.Want(t, `SELECT min(partition_summaries[1].lower_bound) FROM lake.silver."by_day$manifests"`, `[["2023-12-31"]]`)
}

// testCompressedText reads a table without bronze that has enough rows for the encodings of text under zstd, the default codec.
func (s *trinoStack) testCompressedText(t *testing.T) {
	var records []*kgo.Record
	for n := range 2000 {
		id := sha256.Sum256([]byte(strconv.Itoa(n)))
		value := fmt.Appendf(nil, `{"n":%d,"id":"%X","url":"https://example.org/items/%[1]d","ts":"2024-01-01T00:00:00Z"}`, n, id)
		records = append(records, &kgo.Record{Topic: "texts", Partition: int32(n % 2), Value: value})
	}

	s.topic("texts", 2)
	if err := s.client.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
		t.Fatal(err)
	}

	s.publish(t, "texts", s.rest, "day(ts)", false)
	s.trino.Want(t, "SELECT count(*), count(DISTINCT n) FROM lake.silver.texts WHERE id = to_hex(sha256(to_utf8(CAST(n AS varchar)))) AND "+
		"url = 'https://example.org/items/' || CAST(n AS varchar)", "[[2000,2000]]")
}

func (s *trinoStack) testVendedCredentials(t *testing.T) {
	nessie := startNessie(t, s.n, s.nessiePort, "sts-endpoint="+os.Getenv("AWS_ENDPOINT_URL"), "client-iam.enabled=true",
		"client-iam.role-session-name=engine", "client-iam.assume-role=arn:aws:iam::123456789012:role/engine")
	s.topic("vended", 2)
	s.send(t, "vended", 0, `{"id":7,"ts":"2024-01-01T00:00:00Z"}`)
	s.publish(t, "vended", nessie, "day(ts)", true)
	s.trino.Want(t, "SELECT id FROM nessie.silver.vended", "[[7]]")

	// PyIceberg prefers vended credentials to those of its environment.
	rows, err := published{nessie, "silver/vended", map[string]any{}}.read(engines.StartIceberg(t, "pyiceberg"))
	if err != nil {
		t.Fatal(err)
	}
	if len(rows) != 1 {
		t.Errorf("PyIceberg reads %q", rows)
	}

	// DuckDB uses its own secret for the files that the vended one does not cover. It has a wrong key, so that reading those fails.
	rows, err = engines.StartIceberg(t, "duckdb").Ask(engines.Request{
		Do: "run",
		SQL: fmt.Sprintf(`
		CREATE SECRET (TYPE s3, KEY_ID 'nobody', SECRET 'wrong', ENDPOINT '%s', URL_STYLE 'path', USE_SSL false);
		ATTACH '' AS nessie (TYPE iceberg, ENDPOINT '%s', AUTHORIZATION_TYPE 'none', ACCESS_DELEGATION_MODE 'vended_credentials');
		SELECT id FROM nessie.silver.vended`, strings.TrimPrefix(os.Getenv("AWS_ENDPOINT_URL"), "http://"), nessie),
	})
	if err != nil {
		t.Fatal(err)
	}
	if len(rows) != 1 || rows[0] != "(7,)" {
		t.Errorf("DuckDB reads %q", rows)
	}

	const doctorPath = "/sluice/v1/doctor"
	const denied = "engines cannot read silver.vended"
	if _, findings := s.n.call(t, "GET", doctorPath, nil); strings.Contains(findings, denied) {
		t.Errorf("doctor reports %s", findings)
	}

	// This is how release 0.6 has left its entries. Sluice no longer notices, since its connector has an interval of an hour.
	s.n.call(t, "PATCH", "/connectors/vended/config", map[string]string{"catalog.interval": "1h"})
	catalog := &node{rest: nessie}
	removal := map[string]any{
		"requirements": []any{},
		"updates": []any{map[string]any{
			"action":   "remove-properties",
			"removals": []string{"write.data.path"},
		}},
	}

	proc.Eventually(t, time.Minute, "doctor finds that engines cannot read", func() (bool, string) {
		_, answer := catalog.call(t, "POST", "/v1/main/namespaces/silver/tables/vended", removal)
		_, findings := s.n.call(t, "GET", doctorPath, nil)
		return strings.Contains(findings, denied), answer + findings
	})
	s.n.call(t, "DELETE", "/connectors/vended", nil)
}
