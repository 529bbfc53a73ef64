package node

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/stores"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/internal/testkit/ports"
	"sluice.io/sluice/internal/testkit/proc"
)

const monitoringDir = "../../../deploy/helm/sluice/monitoring/"

// TestAlertsFireInPrometheus has three new sinks on object storage. One gets only dead letters, one never commits because its registry is
// down, and one waits just as long for a commit interval that its cost limit promises.
func TestAlertsFireInPrometheus(t *testing.T) {
	binary := os.Getenv("SLUICE_PROMETHEUS")
	if binary == "" {
		t.Skip("SLUICE_PROMETHEUS must name the binary of Prometheus")
	}

	var isDown atomic.Bool
	registry := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if isDown.Load() {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
		fmt.Fprint(w, "[]") // no subjects
	}))
	t.Cleanup(registry.Close)

	// The lake is a directory, which only the tasks take for object storage. With an s3 URL, the node itself would contact AWS.
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	t.Setenv("AWS_ENDPOINT_URL", registry.URL)
	open := func(ctx context.Context, dir string) (objstore.Bucket, error) {
		lake, err := stores.Open(ctx, dir)
		return storetest.Wrap(lake).WithURL("s3://lake"), err
	}

	var log lines
	br := broker.Start(t)
	n := startNodeWith(t, Options{OpenLake: open, Log: slog.NewTextHandler(&log, nil)}, br.Servers())
	create := func(name string, more ...string) {
		n.call("PUT", "/connectors/"+name+"/config", object(append(more, "connector.class", "LakehouseSink", "topics", name)...), 201)
	}

	for _, name := range []string{"letters", "avro", "cheap"} {
		br.Topic(name, 2)
	}
	for range 200 {
		br.Put(broker.Rec("letters", 0, "", "no JSON"))
	}

	create("letters")
	create("avro", "value.converter", "io.confluent.connect.avro.AvroConverter", "value.converter.schema.registry.url", registry.URL)
	create("cheap", "commit.cost.limit", "100")

	isDown.Store(true)
	br.Put(broker.Rec("avro", 1, "", "\x00\x00\x00\x00\x01\x02"))

	cheap := faultCase{testNode: n, broker: br, name: "cheap"}
	cheap.await("the cost limit is named", func() bool {
		cheap.feed(1)
		return strings.Contains(n.call("GET", "/sluice/v1/connectors/cheap/health", "", 200), `"property":"commit.cost.limit"`)
	})
	expect.Equal(t, log.lines("records wait for", "commit.cost.limit", "connector=cheap"), 1)
	n.until("/sluice/v1/connectors/avro/health", `"cause":"registry"`)
	n.until("/metrics", `sluice_dead_letters_open{connector="letters"} 200`) // Prometheus never sees the number rise.

	p := startPrometheus(t, binary, strings.TrimPrefix(n.URL(), "http://"))
	p.await(`ALERTS{alertname="SluiceDeadLetters", alertstate="firing"}`, "letters=1")
	p.await(panelQuery(t, "Open dead letters"), "=200")
	p.await(panelQuery(t, "Failed tasks"), "=0")

	p.await(`sluice_table_wait_seconds > bool 65`, "avro=1 cheap=1")
	p.await(`ALERTS{alertname="SluiceStale", alertstate="firing", table="silver/avro"}`, "avro=1")
	p.await(`count by (connector) (ALERTS{alertname="SluiceStale"})`, "avro=2") // Its bronze table is behind too.
	p.await("("+panelQuery(t, "Oldest waiting record")+") > bool 65", "=1")
	cheap.awaitHealth("ok")

	n.call("POST", "/sluice/v1/connectors/letters/letters/dismiss", "", 200)
	n.call("PUT", "/connectors/avro/pause", "", 202)
	p.await(`ALERTS{alertname=~"SluiceDeadLetters|SluiceStale"}`, "")
}

// panelQuery returns the query of a panel of the cluster's dashboard, for all jobs and connectors.
func panelQuery(t *testing.T, title string) string {
	var dashboard struct {
		Panels []struct {
			Title   string
			Targets []struct{ Expr string }
		}
	}
	expect.NoError(t, json.Unmarshal(expect.Must(os.ReadFile(monitoringDir+"cluster.json")), &dashboard))

	for _, panel := range dashboard.Panels {
		if panel.Title == title {
			return strings.NewReplacer("$job", ".*", "$connector", ".*").Replace(panel.Targets[0].Expr)
		}
	}
	t.Fatalf("the dashboard has no panel %q", title)
	return ""
}

type prometheusServer struct {
	t       *testing.T
	address string
}

// startPrometheus scrapes a node. It has the shipped rules without their delays, which alerts.test.yaml covers.
func startPrometheus(t *testing.T, binary, node string) prometheusServer {
	dir := t.TempDir()
	rules := regexp.MustCompile(`(?m)^ +for: .*$`).ReplaceAll(expect.Must(os.ReadFile(monitoringDir+"alerts.yaml")), nil)
	expect.NoError(t, os.WriteFile(filepath.Join(dir, "alerts.yaml"), rules, 0o600))

	config := filepath.Join(dir, "prometheus.yaml")
	expect.NoError(t, os.WriteFile(config, fmt.Appendf(nil, `
global: {scrape_interval: 2s, evaluation_interval: 2s}
rule_files: [alerts.yaml]
scrape_configs: [{job_name: lake, static_configs: [{targets: [%q]}]}]`, node), 0o600))

	address := ports.Address(t)
	proc.Start(t, "prometheus", nil, binary, "--config.file", config, "--storage.tsdb.path", dir, "--web.listen-address", address)
	return prometheusServer{t, address}
}

// await waits until a query returns some samples, each written as CONNECTOR=VALUE.
func (p prometheusServer) await(query, want string) {
	p.t.Helper()
	proc.Eventually(p.t, 3*time.Minute, query+" returns "+want, func() (bool, string) {
		got, err := p.query(query)
		if err != nil {
			return false, err.Error()
		}
		return got == want, got
	})
}

func (p prometheusServer) query(query string) (string, error) {
	resp, err := http.Get("http://" + p.address + "/api/v1/query?query=" + url.QueryEscape(query))
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()

	if resp.StatusCode != http.StatusOK {
		return "", fmt.Errorf("the status is %s", resp.Status)
	}

	var answer struct {
		Data struct {
			Result []struct {
				Metric struct{ Connector string }
				Value  [2]any
			}
		}
	}
	if err := json.NewDecoder(resp.Body).Decode(&answer); err != nil {
		return "", err
	}

	var samples []string
	for _, sample := range answer.Data.Result {
		samples = append(samples, fmt.Sprintf("%s=%v", sample.Metric.Connector, sample.Value[1]))
	}
	slices.Sort(samples)
	return strings.Join(samples, " "), nil
}
