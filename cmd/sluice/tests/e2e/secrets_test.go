package e2e

import (
	"encoding/base64"
	"encoding/json"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/cdctest"
	"sluice.io/sluice/internal/testkit/proc"
)

// TestSecretsStayInside plants secrets wherever settings and connectors may hold them, lets some tasks fail over them, and searches
// everything that leaves the process: answers to all reads, statuses and traces, the validation's report, the log, metrics, the cluster's
// snapshot, commands, and the lake.
func TestSecretsStayInside(t *testing.T) {
	t.Parallel()
	br := broker.Start(t)
	br.Topic("planted", 1)
	br.Put(broker.Rec("planted", 0, `{"id":1}`, cdctest.Event{After: `{"id":1,"name":"x"}`, Pos: 1}.String()),
		broker.Rec("planted", 0, `{"id":2}`, "no event"))

	n := newNode(t, br.Servers())
	planted := map[string]string{}
	secret := func(where string) string {
		planted[where] = "planted-" + where + "-7f3a"
		return planted[where]
	}

	file := filepath.Join(n.dir, "secrets.properties")
	if err := os.WriteFile(file, []byte("salt="+secret("salt")+"\npassword="+secret("password")+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}

	n.env = []string{"PLANTED_JAAS=org.apache.kafka.common.security.plain.PlainLoginModule required username=\"u\" password=\"" +
		secret("jaas") + "\";",
		"PLANTED_BUCKET=" + secret("bucket"), "SLUICE_CLUSTER_SECRET=" + secret("cluster"), "SLUICE_KAFKA_SSL_KEY_PASSWORD=" + secret("node")}
	n.start(t)
	n.ready(t)
	ref := "${file:" + file + ":"
	good := map[string]string{
		"connector.class":                    "LakehouseSink",
		"topics":                             "planted",
		"commit.interval.ms":                 "100",
		"silver.columns.mask":                "name",
		"silver.columns.mask.salt":           ref + "salt}",
		"producer.override.ssl.key.password": ref + "password}",
	}

	n.put(t, "good", good)
	bad := map[string]string{
		"connector.class":                     "LakehouseSink",
		"topics":                              "planted",
		"bronze.path":                         "bad/${topic}",
		"silver.enabled":                      "false",
		"consumer.override.sasl.jaas.config":  "${env:PLANTED_JAAS}",
		"consumer.override.sasl.mechanism":    "PLAIN",
		"consumer.override.security.protocol": "SASL_PLAINTEXT",
	}

	// Each of these is refused, or its tasks fail. In both cases there is a message.
	var said strings.Builder
	keep := func(what, text string) { said.WriteString("\n=== " + what + "\n" + text) }
	for name, extra := range map[string][2]string{
		"login":  {"topics", "planted"},
		"topics": {"topics", ref + "password}"},
		"path":   {"silver.path", "${env:PLANTED_JAAS}"},
		"lake":   {"lake.url", "s3://${env:PLANTED_BUCKET}/x?region=none&endpoint=http://127.0.0.1:1"},
		"number": {"tasks.max", ref + "password}"},
	} {
		config := map[string]string{extra[0]: extra[1]}
		for k, v := range bad {
			if _, own := config[k]; !own {
				config[k] = v
			}
		}

		_, text := n.call(t, "PUT", "/connector-plugins/LakehouseSink/config/validate", config)
		keep("validation of "+name, text)
		_, text = n.call(t, "PUT", "/connectors/"+name+"/config", config)
		keep("creation of "+name, text)
	}

	proc.Eventually(t, time.Minute, "the row is in silver", func() (bool, string) {
		rows, err := exec.Command(proc.Sluice(t), "table", "cat", filepath.Join(n.lake, "silver", "planted"), "--output", "json").CombinedOutput()
		return err == nil && strings.Contains(string(rows), `"id":1`), string(rows)
	})
	_, text := n.call(t, "GET", "/connectors", nil)
	var names []string
	if err := json.Unmarshal([]byte(text), &names); err != nil {
		t.Fatal(text, err)
	}

	paths := []string{"/", "/metrics", "/connectors?expand=status&expand=info", "/sluice/v1/cluster", "/sluice/v1/cluster/members",
		"/sluice/v1/connectors", "/sluice/v1/tables",
		"/sluice/v1/stats", "/admin/loggers", "/sluice/v1/sql?sql=SELECT%20*%20FROM%20silver.planted"}

	for _, name := range names {
		for _, tail := range []string{"", "/config", "/status", "/tasks", "/tasks-config", "/tasks/0/status", "/topics", "/offsets"} {
			paths = append(paths, "/connectors/"+name+tail)
		}
		paths = append(paths, "/sluice/v1/connectors/"+name+"/tasks")
		out, _ := exec.Command(proc.Sluice(t), "connector", "describe", name, "--url", n.rest).CombinedOutput()
		keep("describe "+name, string(out))
	}

	for _, path := range paths {
		_, text := n.call(t, "GET", path, nil)
		keep("GET "+path, text)
	}
	_, text = n.call(t, "GET", "/sluice/v1/cluster/snapshot", nil)
	var snapshot struct{ Snapshot string }
	if err := json.Unmarshal([]byte(text), &snapshot); err != nil {
		t.Fatal(err)
	}

	state, err := base64.StdEncoding.DecodeString(snapshot.Snapshot)
	if err != nil || len(state) == 0 {
		t.Fatalf("the snapshot has %d bytes, %v", len(state), err)
	}
	keep("the cluster's snapshot", string(state))
	if err := n.Stop(time.Minute); err != nil {
		t.Error(err)
	}

	keep("the log", n.Output())
	for _, dir := range []string{n.lake, filepath.Join(n.dir, "data")} {
		err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
			if err != nil || d.IsDir() {
				return err
			}
			b, err := os.ReadFile(path)
			keep(path, string(b))
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}

	if said.Len() < 20_000 || !strings.Contains(said.String(), "PLANTED_JAAS") {
		t.Errorf("only %d bytes were searched", said.Len())
	}

	for where, value := range planted {
		if at := strings.Index(said.String(), value); at >= 0 {
			all := said.String()
			from := strings.LastIndex(all[:at], "\n=== ")
			title, _, _ := strings.Cut(all[from+1:], "\n")
			t.Errorf("the secret in %s leaves the process by %s: …%s…", where, title, all[max(from, at-80):at+len(value)])
		}
	}
}
