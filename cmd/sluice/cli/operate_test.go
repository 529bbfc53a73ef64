package cli

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/cmd/sluice/live"
	"sluice.io/sluice/cmd/sluice/node"
	"sluice.io/sluice/cmd/sluice/settings"
	"sluice.io/sluice/internal/testkit/broker"
)

// operator types commands to a node.
type operator struct {
	t   *testing.T
	env []string
	dir string
	url string
}

// newOperator runs a node with a broker, and saves its address as a context. more are further settings, each with its value.
func newOperator(t *testing.T, more ...string) (*operator, *broker.Broker) {
	t.Helper()
	br := broker.Start(t)
	dir := t.TempDir()
	flags := map[string]string{
		"node.id":                 "n1",
		"data.dir":                filepath.Join(dir, "data"),
		"lake.url":                "file://" + filepath.Join(dir, "lake"),
		"kafka.bootstrap.servers": br.Servers(),
		"rest.listen":             "127.0.0.1:0",
		"peer.listen":             "127.0.0.1:0",
		"memory.limit":            "512MiB",
	}

	for i := 0; i+1 < len(more); i += 2 {
		flags[more[i]] = more[i+1]
	}
	s, err := settings.Load(settings.Sources{Flags: flags})
	if err != nil {
		t.Fatal(err)
	}

	n, err := node.Start(t.Context(), node.Options{Settings: s, Version: "1.0.0"})
	if err != nil {
		t.Fatal(err)
	}

	ctx, stop := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- n.Run(ctx) }()
	t.Cleanup(func() {
		stop()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})

	<-n.Ready()
	o := &operator{t: t, env: []string{"HOME=" + dir}, dir: dir, url: n.URL()}
	o.run(0, "context set here "+strings.TrimPrefix(n.URL(), "http://"), "commands connect to here")
	return o, br
}

// file writes a file and returns its path.
func (o *operator) file(name, text string) string {
	o.t.Helper()
	path := filepath.Join(o.dir, name)
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		o.t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		o.t.Fatal(err)
	}
	return path
}

// run executes a command, whose output must match each of the regular expressions. Those that begin with ! must not
// match.
func (o *operator) run(code int, line string, want ...string) string {
	o.t.Helper()
	var out bytes.Buffer
	got := Main(Streams{In: strings.NewReader(""), Out: &out, Err: &out}, o.env, strings.Fields(line), "v1")
	if got != code {
		o.t.Fatalf("sluice %s: exit code %d, want %d:\n%s", line, got, code, out.String())
	}

	for _, w := range want {
		w, not := strings.CutPrefix(w, "!")
		if regexp.MustCompile(w).MatchString(out.String()) == not {
			o.t.Errorf("sluice %s: %q, not %t:\n%s", line, w, not, out.String())
		}
	}

	return out.String()
}

// until repeats a command until its output matches.
func (o *operator) until(line, want string) {
	o.t.Helper()
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(50 * time.Millisecond) {
		if text := o.run(0, line); regexp.MustCompile(want).MatchString(text) {
			return
		} else if time.Now().After(deadline) {
			o.t.Fatalf("sluice %s never prints %q:\n%s", line, want, text)
		}
	}
}

// TestOperate goes through the typical tasks of an operator.
func TestOperate(t *testing.T) {
	o, br := newOperator(t)
	for _, topic := range []string{"a", "b", "c"} {
		br.Topic(topic, 1)
		for i := range 3 {
			br.Put(broker.Rec(topic, 0, fmt.Sprintf(`{"id":%d}`, i), fmt.Sprintf("%d;no;json", i)))
		}
	}
	o.run(0, "connector list", "no connectors")

	// Files define the wanted connectors.
	o.file("conf/a.properties", "\ufeff# ours\r\nname=a\r\ntopics : a\r\ncommit.interval.ms 50\r\n")
	o.file("conf/b.json", `{"name":"b","initial_state":"STOPPED","config":{"topics":"b","consumer.override.sasl.jaas.config":"hush"}}`)
	o.file("conf/c.json", `{"topics":"c","tasks.max":1}`)
	o.file("conf/README.md", "not a connector")
	dir := filepath.Join(o.dir, "conf")
	o.run(0, "connector apply --dry-run -f "+dir, "a would be created", `\+ topics=a`, `sasl.jaas.config=\[hidden\]`, "!hush",
		"0 already up to date")
	o.run(0, "connector validate topics=a kafka.security.protocol=SSL", "valid", "warning: kafka.security.protocol is a node setting")
	o.run(0, "connector list", "no connectors")
	o.run(0, "connector apply -f "+dir, "a created", "b created", "c created")
	o.run(0, "connector apply -f "+dir, "3 already up to date", "!created")
	o.file("conf/c.json", `{"topics":"c","tasks.max":2}`)
	o.run(0, "connector apply -f "+dir, `(?s)c changed.*- tasks.max=1.*\+ tasks.max=2.*2 already up to date`)
	o.file("conf/c.json", `{"topics":"c","tasks.max":"two"}`)
	o.file("conf/d.json", `{"topics":"d"}`)
	o.run(1, "connector apply -f "+dir, "c.json.*use a whole number", "!d created")
	o.run(1, "connector get d", `there is no connector "d"`)
	o.file("conf/d.json", `{"name":"a","config":{"topics":"d"}}`)
	o.run(1, "connector apply -f "+dir, "connector a is in .*a.properties and in .*d.json")

	// A connector takes over the topic of a deleted one.
	rest := o.file("rest/other.json", `[{"name":"other","topics":"c"},{"name":"b","topics":"b"}]`)
	o.run(0, "connector apply --prune --dry-run -f "+rest, "a would be deleted", "c would be deleted", "other would be created")

	// What becomes of them.
	o.until("connector list", `a +RUNNING +2 of 2 running, 0 failed +0 +3 +attention\n`)
	o.until("connector list", "a: every record becomes a dead letter")
	o.run(0, "connector status a b", `0 +RUNNING +n1 +a/0 +0 +3`, `1 +RUNNING +n1 +silver/a`, "task 0: every record becomes a dead letter",
		"b: STOPPED on 127.0.0.1", "no tasks")
	o.run(0, "connector describe a b", "(?s)Next offsets.*a +0 +3.*Tables.*bronze/a.*Configuration.*topics +a",
		`jaas.config +\[hidden\]`, "!hush")
	o.run(1, "connector status a --check", "health: attention", `notice dead-letters a \(3 times`, "repair:\n +sluice connector letters a ",
		"the health of a is attention")
	o.run(0, "connector status a -o json", `"health": "attention"`)
	o.run(1, "connector notices a --dismiss dead-leters", "no matching notice")
	o.run(0, "connector notices a --dismiss dead-letters --table a", "1 dismissed")
	o.run(0, "connector notices a", "no open notices")
	o.run(0, "connector notices a --all", "dismissed")
	o.run(0, "connector describe a -o json", `"offsets"`, `"tasks"`)
	o.run(0, "connector offsets get a", `a +0 +3`)
	o.run(0, "connector offsets get b", "nothing has been read yet")
	o.run(2, "connector offsets set b b=2", "TOPIC/PARTITION=OFFSET")
	o.run(0, "connector offsets set b b/0=2", "altered successfully")
	o.run(0, "connector offsets get b", `b +0 +2`)
	o.run(0, "connector offsets reset b", "reset successfully")
	o.run(0, "connector offsets get b", "nothing has been read yet")
	o.run(2, "connector offsets set b --time noon", "not a time")
	o.run(0, "connector offsets set b --time 2001-01-01", "altered successfully")
	o.run(0, "connector offsets get b", `b +0 +0`)
	o.run(1, "connector offsets set b other=2001-01-01T00:00:00Z", "no partitions of other")
	o.run(0, "connector offsets set b b/0=2", "altered successfully")
	o.run(1, "table drop bronze/b --yes", "connector b writes bronze/b")
	o.run(1, "connector offsets set a a/0=9", "a is not stopped")

	// Several connectors at once: an unknown one does not affect the others.
	o.run(1, "connector pause a nobody c", "a: pause accepted", "c: pause accepted", `there is no connector "nobody"`)
	o.run(0, "connector pause a -o json", `^\{\s+"done": "pause",\s+"name": "a"`)
	o.run(0, "connector restart a c --tasks", "a: restart accepted", "c: restart accepted")

	o.run(0, "connector plugins", `LakehouseSink +sink +1.0.0`, "!RegexRouter")
	o.run(0, "connector plugins --all", "RegexRouter +transformation")
	o.run(0, "connector plugins LakehouseSink", `silver.scd.type +int +1`)
	o.run(0, "connector loggers worker debug", "worker: DEBUG")
	o.run(0, "connector loggers", "worker +DEBUG")
	o.run(1, "connector loggers worker loud", "invalid log level")

	o.run(0, "context list", `\* +here +http://127`)
	o.run(2, "context use there", `no context "there"; did you mean here`)
	o.run(0, "context delete here", "forgotten")
	o.run(0, "context list", "no contexts")

	o.run(0, "connector delete a b c --url "+o.url, "a: delete accepted", "c: delete accepted")
}

// A password in the address is sent, and shown nowhere.
func TestPasswordInAddress(t *testing.T) {
	asked := ""
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		user, password, _ := r.BasicAuth()
		asked = user + " " + password
		_, _ = w.Write([]byte("no JSON"))
	}))
	defer node.Close()

	o := &operator{t: t, env: []string{"HOME=" + t.TempDir()}}
	at := strings.Replace(node.URL, "://", "://ana:hush@", 1)
	o.run(1, "connector list --url "+at, node.URL+"/", "!hush")
	if asked != "ana hush" {
		t.Errorf("the node was asked by %q", asked)
	}

	o.run(0, "context set here "+at, "ana:xxxxx@", "!hush")
	o.run(0, "context list", "ana:xxxxx@", "!hush")
	o.run(0, "context use here", "!hush")
	o.run(1, "connector list", "!hush")
	o.run(2, "connector list --url http://ana:hush@:bad:port", "!hush")
}

func TestOffsetRows(t *testing.T) {
	got, err := offsetRows([]byte(`{"offsets":[{"partition":{"table":"silver/a"},"offset":{"version":7}}]}`))
	if err != nil || len(got) != 1 || !slices.Equal(got[0], []string{"silver/a", "7"}) {
		t.Errorf("a gold table: %v, %v", got, err)
	}
	got, err = offsetRows([]byte(`{"offsets":[{"partition":{"kafka_topic":"a","kafka_partition":1},"offset":{"kafka_offset":3}}]}`))
	if err != nil || len(got) != 1 || !slices.Equal(got[0], []string{"a", "1", "3"}) {
		t.Errorf("a topic: %v, %v", got, err)
	}
}

func TestWhatText(t *testing.T) {
	t.Parallel()
	for want, task := range map[string]live.Task{
		"orders/1,2":                     {Topic: "orders", Partitions: []int32{1, 2}},
		"orders, 5 partitions from 3 on": {Topic: "orders", Partitions: []int32{3, 4, 5, 6, 7}},
		"events.crm":                     {Topic: "events.crm"},
		"silver/crm.*":                   {Kind: "table", Table: "silver/crm.${table}"},
	} {
		if got := whatText(task); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}
