package cli

import (
	"bytes"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"sluice.io/sluice/internal/apitypes"
)

// Names come from databases, topics and other users, so they must not control the terminal of whoever lists them.
func TestControlCharactersAreShown(t *testing.T) {
	const name = "a\x1b[2J\u009b\a\rb"
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/members") {
			_ = json.NewEncoder(w).Encode([]apitypes.Member{{ID: name}})
			return
		}
		w.WriteHeader(http.StatusConflict)
		_ = json.NewEncoder(w).Encode(map[string]string{"message": name})
	}))
	defer node.Close()

	run := func(args ...string) string {
		var out bytes.Buffer
		Main(Streams{Out: &out, Err: &out}, []string{"SLUICE_URL=" + node.URL}, args, "test")
		return out.String()
	}

	for _, line := range []string{"cluster members", "connector pause shop", "connector pause shop -o json"} {
		if got := run(strings.Fields(line)...); !strings.Contains(got, `a\u001b[2J\u009b\u0007\u000db`) {
			t.Errorf("%s prints %q", line, got)
		}
	}

	if got := run("sql", "--lake", t.TempDir(), "-o", "csv", "SELECT '"+name+"' AS n"); !strings.Contains(got, name) {
		t.Errorf("CSV for another program was changed: %q", got)
	}
}
