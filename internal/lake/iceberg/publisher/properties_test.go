package publisher

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/iceberg/catalog"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/testkit/icebergrest"
)

const (
	vectorized = "read.parquet.vectorization.enabled"
	vendedKey  = `{"config":{"s3.access-key-id":"a"}}`
)

// vend sets the catalog's answer to requests for credentials.
func (w *world) vend(status int, answer string) {
	w.catalog.Inject(func(out http.ResponseWriter, r *http.Request, serve http.HandlerFunc) {
		if r.Header.Get("X-Iceberg-Access-Delegation") == "" {
			serve(out, r)
			return
		}
		http.Error(out, answer, status)
	})
}

func (t *source) setInEntry(name, value string) {
	t.w.must(t.w.catalog.Update(lakeformat.CatalogNameOf(t.Path()).String(),
		object{"action": "set-properties", "updates": object{name: value}}))
}

func (t *source) wantProperty(name, want string) {
	t.w.Helper()
	if got := t.entry().Properties[name]; got != want {
		t.w.Errorf("%s of %s is %q, want %q", name, t.Path(), got, want)
	}
}

func (t *source) setFormat(version string) *source {
	return t.alter(func(m *delta.Metadata) { m.Configuration[delta.PropParquetVersion] = version })
}

// addUntagged commits a file as release 0.7 does.
func (t *source) addUntagged(n int) *source {
	a := t.write(n)
	a.Tags = nil
	return t.commit(func(c *delta.Commit) { c.Append(a) })
}

func TestDataPathIsSetUnlessTheCatalogCertainlyVendsNothing(t *testing.T) {
	const directory = root + "/silver/orders"
	for name, c := range map[string]struct {
		status       int
		answer, want string
	}{
		"nothing":     {http.StatusOK, `{}`, ""},
		"an address":  {http.StatusOK, `{"config":{"s3.endpoint":"e","idempotency-key-lifetime":"PT1H"}}`, ""},
		"a key":       {http.StatusOK, vendedKey, directory},
		"credentials": {http.StatusOK, `{"storage-credentials":[{"prefix":"s3://lake"}]}`, directory},
		"signatures":  {http.StatusOK, `{"config":{"s3.remote-signing-enabled":"true"}}`, directory},
		"a refusal":   {http.StatusForbidden, `{}`, directory},
		"a failure":   {http.StatusServiceUnavailable, `{}`, directory},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(w *world) {
				w.vend(c.status, c.answer)
				orders := w.create("silver/orders").add(1)
				w.settle()
				orders.wantCurrent(1)
				orders.wantProperty(catalog.DataPathProperty, c.want)

				w.vend(http.StatusOK, vendedKey)
				w.pass(40 * time.Minute)
				orders.wantDataPath(true)
			})
		})
	}
}

func TestIdleEntriesLoseNeedlessProperties(t *testing.T) {
	simulate(t, func(w *world) {
		orders, outside := w.create("silver/orders").setFormat("1.0.0").addUntagged(100), w.create("silver/outside").add(1)
		w.settle()
		orders.setInEntry(catalog.DataPathProperty, root+"/silver/orders")
		w.must(w.catalog.Update("silver.outside", object{"action": "set-location", "location": "s3://warehouse/outside"}))

		w.pass(time.Hour)
		orders.wantProperty(catalog.DataPathProperty, "")
		orders.wantProperty(vectorized, "")
		outside.wantDataPath(true)
	})
}

func TestVectorizedReadsAreOffWhileASnapshotNeedsThat(t *testing.T) {
	for name, change := range map[string]func(*source){
		"a published file": func(t *source) {
			t.setFormat("2.12.0").add(100).setFormat("1.0.0").w.settle()
		},
		"a published file without a tag": func(t *source) {
			t.setFormat("2.12.0").addUntagged(100).setFormat("1.0.0").w.settle()
		},
		"a file that only streams see": func(t *source) { t.setFormat("2.12.0").add(100).setFormat("1.0.0") },
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(w *world) {
				orders := w.create("silver/orders").setFormat("1.0.0").add(100)
				w.settle()
				orders.setInEntry("history.expire.max-snapshot-age-ms", "600000")
				orders.add(100).compact()
				w.settle()
				orders.wantProperty(vectorized, "")

				change(orders)
				orders.compact()
				w.settle()
				orders.wantProperty(vectorized, "false")

				w.pass(30 * time.Minute)
				orders.wantCurrent(1)
				orders.wantProperty(vectorized, "")
			})
		})
	}
}

func TestUsersChoiceOfVectorizedReadsIsKept(t *testing.T) {
	simulate(t, func(w *world) {
		plain, compact := w.create("silver/plain").setFormat("1.0.0").add(100), w.create("silver/compact").add(100)
		w.settle()
		plain.setInEntry(vectorized, "false")
		compact.setInEntry(vectorized, "true")

		for _, format := range []string{"2.12.0", "1.0.0"} {
			plain.setFormat(format)
			compact.add(100)
			w.settle()
			plain.wantProperty(vectorized, "false")
			compact.wantProperty(vectorized, "true")
		}
	})
}

func TestRemovedTagIsReportedOnce(t *testing.T) {
	for name, isApplied := range map[string]bool{"a commit fails": false, "an answer is lost": true} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(w *world) {
				orders := w.create("silver/orders")
				for _, tag := range []string{"year-end", "newest"} {
					orders.add(1)
					w.settle()
					w.catalog.Tag("silver.orders", tag)
				}

				orders.setInEntry("history.expire.max-snapshot-age-ms", "1000")
				w.catalog.Inject(func(out http.ResponseWriter, r *http.Request, serve http.HandlerFunc) {
					if r.Method != http.MethodPost {
						serve(out, r)
						return
					}
					if isApplied {
						serve(httptest.NewRecorder(), r)
					}
					w.catalog.Inject(nil)
					icebergrest.Refuse(out, http.StatusInternalServerError, "CommitStateUnknownException", "")
				})

				w.pass(time.Hour)
				if len(w.tagNotices) != 1 {
					w.Fatalf("there are %d notices", len(w.tagNotices))
				}
				if text := <-w.tagNotices; !strings.Contains(text, ": year-end.") {
					w.Error(text)
				}
			})
		})
	}
}
