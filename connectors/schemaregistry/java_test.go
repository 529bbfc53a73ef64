package schemaregistry

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"strings"
	"sync"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/testkit/ports"
	"sluice.io/sluice/internal/testkit/proc"
)

// writers are converters of Kafka Connect with options below apicurio.registry. The first is the measure of the others.
// Each has a topic of its own, so that global ids and content ids differ.
var writers = []struct {
	topic, class string
	options      map[string]string
	confluent    bool // Sluice asks through Confluent's API
}{
	{topic: "json", class: config.JSONConverter},
	{topic: "headers", class: config.ApicurioAvro},
	{topic: "content-id-in-headers", class: config.ApicurioAvro, options: map[string]string{"use-id": "contentId"}},
	{topic: "prefix", class: config.ApicurioAvro, options: map[string]string{"headers.enabled": "false"}},
	{topic: "content-id", class: config.ApicurioAvro, options: map[string]string{"headers.enabled": "false", "use-id": "contentId"}},
	{topic: "short-id", class: config.ApicurioAvro, options: map[string]string{"headers.enabled": "false", "as-confluent": "true"}},
	{
		topic:     "confluent",
		class:     config.ApicurioAvro,
		confluent: true,
		options:   map[string]string{"headers.enabled": "false", "as-confluent": "true", "use-id": "contentId"},
	},
	{topic: "ext-json", class: config.ApicurioJSON},
	{topic: "ext-json-content-id", class: config.ApicurioJSON, options: map[string]string{"use-id": "contentId"}},
}

// recording is what Apicurio's converters have written, and what its registry has answered Sluice.
type recording struct {
	Records []written
	Answers map[string]recordedAnswer // by path and query
}

type written struct {
	Key, Value []byte
	Headers    []connectors.Header
}

type recordedAnswer struct {
	Status     int
	Type, Body string
}

// recorded is a recording of Apicurio 2.6.13.
const recorded = "testdata/apicurio.json"

// TestAgainstJava finds the same change in what each of Apicurio's converters writes as in what JsonConverter writes.
// If SLUICE_DEBEZIUM and SLUICE_KAFKA_LIBS are the folders that .ci/stack/install prints, it runs the converters and
// the registry instead of using the recording; SLUICE_RECORD=1 stores what they say.
func TestAgainstJava(t *testing.T) {
	t.Parallel()
	r, live := recording{Answers: map[string]recordedAnswer{}}, ""
	if home, libs := os.Getenv("SLUICE_DEBEZIUM"), os.Getenv("SLUICE_KAFKA_LIBS"); home != "" && libs != "" {
		live = startApicurio(t, home)
		r.Records = write(t, live, filepath.Join(libs, "*"), filepath.Join(home, "plugins", "debezium", "*"))
	} else if text, err := os.ReadFile(recorded); err != nil || json.Unmarshal(text, &r) != nil {
		t.Fatalf("%s cannot be read: %v", recorded, err)
	}

	if len(r.Records) != len(writers) {
		t.Fatalf("%d records of %d converters", len(r.Records), len(writers))
	}

	url := r.serve(t, live)
	var want connectors.Change
	for i, w := range writers {
		c := config.Converter{Class: w.class, Options: writerOptions(i, url)}
		if w.confluent {
			c = config.Converter{Class: config.AvroConverter, Options: map[string]string{"schema.registry.url": url + "/apis/ccompat/v7"}}
		}

		x := r.Records[i]
		cs, err := decode(t, "debezium", cdc.Options{KeyConverter: c, ValueConverter: c},
			&connectors.Record{Topic: w.topic, Key: x.Key, Value: x.Value, Headers: x.Headers})
		if err != nil {
			t.Fatalf("%s: %v", w.topic, err)
		}
		if i == 0 {
			want = cs[0]
		}
		if got := cs[0]; !sameRow(got.Key, want.Key) || !sameRow(got.After, want.After) || got.Op != want.Op {
			t.Errorf("%s:\n%+v %+v, want\n%+v %+v", w.topic, got.After.Shape, got.After.Values, want.After.Shape, want.After.Values)
		}
	}

	if live != "" && os.Getenv("SLUICE_RECORD") != "" {
		text, _ := json.MarshalIndent(r, "", " ")
		if err := os.WriteFile(recorded, append(text, '\n'), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

func sameRow(a, b connectors.Row) bool {
	return !a.IsZero() && reflect.DeepEqual(a.Values, b.Values) && reflect.DeepEqual(a.Shape.Names, b.Shape.Names) &&
		reflect.DeepEqual(a.Shape.Types, b.Shape.Types)
}

// writerOptions returns the options of a writer, which Sluice gets as well.
func writerOptions(i int, url string) map[string]string {
	out := map[string]string{"apicurio.registry.url": url + "/apis/registry/v2", "apicurio.registry.auto-register": "true"}
	for name, value := range writers[i].options {
		out["apicurio.registry."+name] = value
	}
	return out
}

// serve serves the recorded answers. If live is the URL of a registry, it records that one's first.
func (r *recording) serve(t *testing.T, live string) string {
	var mu sync.Mutex
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		mu.Lock()
		defer mu.Unlock()

		if live != "" {
			r.Answers[req.RequestURI] = get(live+req.RequestURI, req.Header)
		}

		a, ok := r.Answers[req.RequestURI]
		if !ok {
			a.Status = http.StatusNotImplemented
		}
		w.Header().Set("X-Registry-ArtifactType", a.Type)
		w.WriteHeader(a.Status)
		_, _ = io.WriteString(w, a.Body)
	}))

	t.Cleanup(s.Close)
	return s.URL
}

func get(url string, h http.Header) recordedAnswer {
	req, _ := http.NewRequestWithContext(context.Background(), http.MethodGet, url, nil)
	req.Header.Set("Accept", h.Get("Accept"))
	resp, err := (&http.Client{Timeout: time.Minute}).Do(req)
	if err != nil {
		return recordedAnswer{Status: http.StatusBadGateway, Body: err.Error()}
	}
	defer resp.Body.Close()
	body, _ := io.ReadAll(resp.Body)
	return recordedAnswer{resp.StatusCode, resp.Header.Get("X-Registry-ArtifactType"), string(body)}
}

func startApicurio(t *testing.T, home string) string {
	t.Helper()
	jars, _ := filepath.Glob(filepath.Join(home, "registry", "*-runner.jar"))
	if len(jars) != 1 {
		t.Fatalf("there is no registry in %s", home)
	}

	address := ports.Address(t)
	host, port, _ := net.SplitHostPort(address)
	proc.Start(t, "registry", nil, "java", "-Xmx512m", "-XX:TieredStopAtLevel=1", "-Dquarkus.http.host="+host, "-Dquarkus.http.port="+port,
		"-jar", jars[0]).Quiet()
	proc.Eventually(t, 4*time.Minute, "the registry is ready", func() (bool, string) {
		a := get("http://"+address+"/health/ready", http.Header{"Accept": {"*/*"}})
		return a.Status == http.StatusOK, a.Body
	})
	return "http://" + address
}

// write returns the record that each of the writers makes of one change.
func write(t *testing.T, url string, classPath ...string) (records []written) {
	t.Helper()
	var in, stderr bytes.Buffer
	for i, w := range writers {
		line := map[string]string{"class": w.class, "topic": w.topic}
		maps.Copy(line, writerOptions(i, url))
		if err := json.NewEncoder(&in).Encode(line); err != nil {
			t.Fatal(err)
		}
	}

	ctx, stop := context.WithTimeout(t.Context(), 3*time.Minute)
	defer stop()

	java := exec.CommandContext(ctx, "java", "-XX:TieredStopAtLevel=1", "-cp", strings.Join(classPath, string(os.PathListSeparator)),
		"testdata/Converters.java")
	java.Stdin, java.Stderr = &in, &stderr
	out, err := java.Output()
	if err != nil {
		t.Fatalf("%v\n%s", err, stderr.String())
	}

	for line := range bytes.Lines(out) {
		var x written
		if json.Unmarshal(line, &x) == nil { // the others are log lines
			records = append(records, x)
		}
	}

	return records
}
