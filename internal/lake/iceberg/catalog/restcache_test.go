package catalog

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

func TestOldSnapshotsAreDownloadedOnlyAfterOtherWriters(t *testing.T) {
	t.Parallel()

	for _, c := range []struct {
		room, downloads int64
		refusesRefs     bool
	}{{1 << 20, 1, false}, {1, 4, false}, {1 << 20, 4, true}} {
		var version, downloads atomic.Int64
		history := strings.Repeat("s", 100_000)
		metadata := func(snapshots string) string {
			return fmt.Sprintf(`{"version":%d,"snapshots":%q}`, version.Load(), snapshots)
		}

		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			expect.Equal(t, r.Header.Get("Accept-Encoding"), "gzip")
			snapshots := history
			switch onlyRefs := r.URL.Query().Get("snapshots") == "refs"; {
			case r.Method == http.MethodPost:
				version.Add(1)
			case onlyRefs && c.refusesRefs:
				w.WriteHeader(http.StatusBadRequest)
			case onlyRefs, r.URL.Path == "/v1/config":
				snapshots = ""
			default:
				downloads.Add(1)
			}

			expect.Must(fmt.Fprintf(w, `{"metadata-location":"%d.json","metadata":%s}`, version.Load(), metadata(snapshots)))
		}))
		t.Cleanup(server.Close)

		client := expect.Must(OpenIceberg(Config{URL: "iceberg+" + server.URL, CacheBytes: c.room}, nil))
		name := Identifier{[]string{"db"}, "t"}
		commit := func() { expect.NoError(t, client.Commit(t.Context(), Change{Name: name})) }
		for _, step := range []func(){commit, func() { version.Add(1) }, func() {}, commit} {
			step()
			expect.Equal(t, string(expect.Must(client.Load(t.Context(), name)).Metadata) == metadata(history), true, c)
		}
		expect.Equal(t, downloads.Load(), c.downloads, c)
	}
}
