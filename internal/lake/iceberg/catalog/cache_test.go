package catalog

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"sluice.io/sluice/internal/auth/awsid"
)

func TestGlueIsAskedOnlyAboutChanges(t *testing.T) {
	var asked atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var request struct{ CatalogID string }
		if err := json.NewDecoder(r.Body).Decode(&request); err != nil || request.CatalogID != "123" {
			t.Errorf("%s is for the catalog %q: %v", r.Header.Get("X-Amz-Target"), request.CatalogID, err)
		}
		if r.Header.Get("X-Amz-Target") == "AWSGlue.GetTable" {
			asked.Add(1)
		}
		_, _ = w.Write([]byte("{}"))
	}))
	defer server.Close()

	t.Setenv("AWS_ACCESS_KEY_ID", "test")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "test")
	t.Setenv("AWS_ENDPOINT_URL", server.URL)
	t.Setenv("AWS_ENDPOINT_URL_GLUE", "")
	t.Setenv("AWS_IGNORE_CONFIGURED_ENDPOINT_URLS", "")
	if got := awsid.GlueURL("eu-central-1"); got != server.URL {
		t.Fatalf("the endpoint is %s, and AWS_ENDPOINT_URL is %s", got, server.URL)
	}

	c, err := Open(Config{URL: "glue://?region=eu-central-1&id=123"})
	if err != nil {
		t.Fatal(err)
	}

	expect := func(table Table, want int32) {
		t.Helper()
		register(t, c, table, nil)
		if asked.Load() != want {
			t.Fatalf("Glue was asked %d times, want %d", asked.Load(), want)
		}
	}

	expect(orders(""), 1)
	expect(orders(""), 1)
	expect(orders(price), 2)
	c.(*cached).since = time.Now().Add(-recheckAfter)
	expect(orders(price), 3)
}
