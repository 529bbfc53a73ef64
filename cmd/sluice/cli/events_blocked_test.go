package cli

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

func TestAnExportOfEventsFailsWithTheReasonOfABlockedStream(t *testing.T) {
	t.Parallel()

	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, `{"position":"crm-0@1","event_type":"Made"}`+"\nerror: a key is missing")
	}))
	defer node.Close()

	var out strings.Builder
	f := follower{
		a:    &app{Out: &out, Err: io.Discard},
		r:    &restClient{base: node.URL, http: node.Client()},
		path: "/events",
		last: map[string]string{},
		ends: true,
	}

	expect.Error(t, f.run(t.Context()), "a key is missing")
	expect.Contains(t, out.String(), "Made")
}
