package query

import (
	"encoding/json"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"

	"sluice.io/sluice/internal/sql"
)

// exchange is a request of a client with its answer.
type exchange struct {
	Name   string            `json:"name"`
	Method string            `json:"method"`
	Path   string            `json:"path"`
	Header map[string]string `json:"header,omitempty"`
	Sent   string            `json:"sent,omitempty"`
	Status int               `json:"status"`
	Range  string            `json:"range,omitempty"`
	Body   string            `json:"body"`
}

const recorded = "testdata/clients.json"

// TestClientsOfPostgREST replays what PostgREST's own clients have sent, and wants the answers that they understood. To record the scripts
// of testdata again with a newer release of a client, run:
//
//	SLUICE_RECORD='node client.mjs URL && python3 client.py URL' go test -v -run TestClientsOfPostgREST ./api/query
func TestClientsOfPostgREST(t *testing.T) {
	h := New(Options{Catalog: sql.Lake{Bucket: shop(t)}, May: open}).REST()
	if command := os.Getenv("SLUICE_RECORD"); command != "" {
		record(t, h, command)
	}

	b, err := os.ReadFile(recorded)
	if err != nil {
		t.Fatal(err)
	}
	var all []exchange
	if err := json.Unmarshal(b, &all); err != nil {
		t.Fatal(err)
	}

	for _, x := range all {
		t.Run(x.Name, func(t *testing.T) {
			var header []string
			for k, v := range x.Header {
				header = append(header, k, v)
			}
			r := ask(t, h, x.Method, x.Path, x.Sent, header...)
			if got := text(t, r); r.StatusCode != x.Status || r.Header.Get("Content-Range") != x.Range || got != x.Body {
				t.Errorf("%s %s\n%d %s %s\nwant %d %s %s", x.Method, x.Path, r.StatusCode,
					r.Header.Get("Content-Range"), got, x.Status, x.Range, x.Body)
			}
		})
	}
}

// record runs clients against a server and writes down what they say to each other.
func record(t *testing.T, h http.Handler, command string) {
	t.Helper()
	var mu sync.Mutex
	var all []exchange
	name := ""
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()

		if r.URL.Path == "/name" {
			name, _ = url.QueryUnescape(r.URL.RawQuery)
			return
		}

		x := exchange{Name: name, Method: r.Method, Path: r.URL.RequestURI(), Header: map[string]string{}}
		for k, v := range r.Header {
			if slices.Contains([]string{"Accept", "Accept-Profile", "Content-Profile", "Prefer", "Range", "Range-Unit", "Content-Type"}, k) {
				x.Header[k] = strings.Join(v, ", ")
			}
		}

		rec := httptest.NewRecorder()
		h.ServeHTTP(rec, r)
		x.Status = rec.Code
		x.Range = rec.Header().Get("Content-Range")
		x.Body = rec.Body.String()
		all = append(all, x)

		maps.Copy(w.Header(), rec.Header())
		w.WriteHeader(rec.Code)
		_, _ = w.Write(rec.Body.Bytes())
	}))
	defer srv.Close()

	cmd := exec.Command("sh", "-c", strings.ReplaceAll(command, "URL", srv.URL))
	cmd.Dir = "testdata"
	out, err := cmd.CombinedOutput()
	t.Logf("%s", out)
	if err != nil {
		t.Fatal(err)
	}

	b, err := json.MarshalIndent(all, "", "  ")
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(recorded, append(b, '\n'), 0o644); err != nil {
		t.Fatal(err)
	}
}
