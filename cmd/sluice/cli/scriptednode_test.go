package cli

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

// scriptedNode gives prepared answers, so that tests reach the states which a real node has only for a moment, or after a failure.
type scriptedNode struct {
	mu      sync.Mutex
	answers script
	bodies  map[string]string // of the last request to each route
	queries map[string]string
}

// script has the answers of routes such as "GET /connectors". They are given in turn, and the last one is repeated. A string is sent as
// it is, an error has the status 503, and other values are encoded as JSON.
type script map[string][]any

var errRestarting = errors.New("the node is restarting")

func newScriptedNode(answers script) *scriptedNode {
	return &scriptedNode{answers: answers, bodies: map[string]string{}, queries: map[string]string{}}
}

func (n *scriptedNode) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	n.mu.Lock()
	defer n.mu.Unlock()

	route := r.Method + " " + r.URL.Path
	n.queries[route] = r.URL.RawQuery
	if r.Body != nil {
		n.bodies[route] = string(expect.Must(io.ReadAll(r.Body)))
	}

	answers := n.answers[route]
	if len(answers) == 0 {
		http.Error(w, "HTTP 405 Method Not Allowed", http.StatusMethodNotAllowed)
		return
	}
	if len(answers) > 1 {
		n.answers[route] = answers[1:]
	}

	switch answer := answers[0].(type) {
	case error:
		http.Error(w, answer.Error(), http.StatusServiceUnavailable)
	case string:
		fmt.Fprint(w, answer)
	default:
		fmt.Fprintf(w, "%s", expect.Must(json.Marshal(answer)))
	}
}

func (n *scriptedNode) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	n.ServeHTTP(w, r)
	return w.Result(), nil
}

// client returns a client that uses no network, and therefore works in simulated time.
func (n *scriptedNode) client() *restClient {
	return &restClient{base: "http://node.invalid", http: &http.Client{Transport: n}}
}

// listen serves the node until the test ends, and returns its URL.
func (n *scriptedNode) listen(t *testing.T) string {
	served := httptest.NewServer(n)
	t.Cleanup(served.Close)
	return served.URL
}

// run runs a command line against the node, checks its exit code, and returns all that it has printed.
func (n *scriptedNode) run(t *testing.T, code int, line string) string {
	t.Helper()

	var out strings.Builder
	got := Main(Streams{In: strings.NewReader(""), Out: &out, Err: &out}, []string{"SLUICE_URL=" + n.listen(t)}, strings.Fields(line), "test")
	expect.Equal(t, got, code, line, out.String())
	return out.String()
}

// printingApp returns an app that prints both of its streams into out.
func printingApp(format string) (a *app, out *strings.Builder) {
	out = &strings.Builder{}
	return &app{Out: out, Err: out, output: format}, out
}

// wantParts fails unless a text contains some parts, and lacks those that begin with "!". A space stands for any white space.
func wantParts(t *testing.T, text string, parts ...string) {
	t.Helper()

	text = strings.Join(strings.Fields(text), " ")
	for _, part := range parts {
		if plain, isUnwanted := strings.CutPrefix(part, "!"); strings.Contains(text, plain) == isUnwanted {
			t.Errorf("want %q in: %s", part, text)
		}
	}
}
