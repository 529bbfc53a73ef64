package catalog

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

func TestTheVendedCredentialWithTheLongestPrefixApplies(t *testing.T) {
	const answer = `{"config":{"key":"table"}, "storage-credentials":[{"prefix":"a/", "config":{"key":"short"}},
		{"prefix":"a/b/c/", "config":{"key":"long"}}, {"prefix":"a/b/", "config":{"key":"middle"}}]}`
	var table vendedTable
	if err := json.Unmarshal([]byte(answer), &table); err != nil {
		t.Fatal(err)
	}

	for file, want := range map[string]string{"a/b/c/f": "long", "a/b/f": "middle", "a/f": "short", "f": "table"} {
		if got := table.settingsFor(file, map[string]string{"key": "default", "region": "r"}); got["key"] != want || got["region"] != "r" {
			t.Errorf("%s is read with %v, want the key %s", file, got, want)
		}
	}
}

// scripted returns a client of a server that is both catalog and object storage. answers has a body or a status for the last element of
// each path. The server passes each request to inspect.
func scripted(t *testing.T, c Config, answers map[string]any, inspect func(*http.Request)) *restCatalog {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		inspect(r)
		switch answer := answers[filepath.Base(r.URL.Path)].(type) {
		case int:
			w.WriteHeader(answer)
		case string:
			fmt.Fprint(w, answer)
		case func(http.ResponseWriter, *http.Request):
			answer(w, r)
		default:
			fmt.Fprint(w, "{}")
		}
	}))
	t.Cleanup(server.Close)

	c.URL, c.StorageEndpoint = icebergScheme+server.URL+c.URL, server.URL
	return expect.Must(OpenIceberg(c, nil)).(*restCatalog)
}

func ignoreRequest(*http.Request) {}

var someTable = Identifier{Namespace: []string{"db"}, Name: "t"}

func TestACatalogMayVendUnlessNothingHintsAtThat(t *testing.T) {
	t.Parallel()

	for name, c := range map[string]struct {
		config, table any
		want          bool
	}{
		"harmless settings":     {`{"endpoints":["GET /v1/tables"]}`, `{"config":{"s3.region":"r"}}`, false},
		"a route":               {`{"endpoints":["GET /v1/tables","GET /v1/t/credentials"]}`, nil, true},
		"a default":             {`{"defaults":{"s3.signer":"s"}}`, nil, true},
		"an override":           {`{"overrides":{"s3.signer":"s"}}`, nil, true},
		"a token for the table": {nil, `{"config":{"s3.session-token":"s"}}`, true},
		"a credential":          {nil, `{"storage-credentials":[{"prefix":"s3://b"}]}`, true},
		"a refusal":             {nil, http.StatusForbidden, true},
	} {
		r := scripted(t, Config{}, map[string]any{"config": c.config, "t": c.table}, func(r *http.Request) {
			expect.Equal(t, r.Header.Get("X-Iceberg-Access-Delegation") != "", r.URL.Path != "/v1/config", name)
		})
		expect.Equal(t, expect.Must(r.MayVend(t.Context(), someTable)), c.want, name)
	}

	hangUp := func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }
	_, err := scripted(t, Config{}, map[string]any{"t": hangUp}, ignoreRequest).MayVend(t.Context(), someTable)
	expect.Error(t, err, "load db.t")
}

func TestOnlyADeniedCurrentSnapshotFailsTheCheckOfCredentials(t *testing.T) {
	t.Parallel()

	vending := func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintf(w, `{"config":{"s3.endpoint":"http://%s","s3.access-key-id":"k","s3.secret-access-key":"s","s3.session-token":"session"},
			"metadata":{"current-snapshot-id":2,"snapshots":[
			{"snapshot-id":1,"manifest-list":"s3://b/old"},{"snapshot-id":2,"manifest-list":"s3://b/a#b/new"}]}}`, r.Host)
	}

	for name, c := range map[string]struct {
		table, list any
		want        string
	}{
		"readable":             {vending, nil, ""},
		"expired":              {vending, http.StatusNotFound, ""},
		"denied":               {vending, http.StatusUnauthorized, "engines cannot read db.t"},
		"no permission to ask": {http.StatusForbidden, nil, ""},
		"the catalog is down":  {http.StatusServiceUnavailable, nil, "503"},
	} {
		r := scripted(t, Config{}, map[string]any{"t": c.table, "old": http.StatusForbidden, "new": c.list}, func(r *http.Request) {
			if strings.HasPrefix(r.URL.Path, "/b/") {
				expect.Equal(t, r.Header.Get("X-Amz-Security-Token"), "session")
				expect.Equal(t, len(r.Header.Get("X-Amz-Content-Sha256")), 64)
			}
		})
		expect.Error(t, r.CheckVended(t.Context(), someTable), c.want, name)
		expect.Equal(t, r.routes.Load().settings["s3.endpoint"], r.url, "the lake's endpoint is the default")
	}
}

func TestCredentialsAreNotUsedForAnotherKindOfStore(t *testing.T) {
	t.Parallel()

	for _, key := range []string{"s3.access-key-id", "gcs.oauth2.token", "adls.sas-token.a.invalid"} {
		expect.Equal(t, expect.Must(storageRequest(t.Context(), "hdfs://c@a.invalid/f", map[string]string{key: "1"})), nil, key)
	}
}

func TestARequestIsSignedForTheVendedRegion(t *testing.T) {
	t.Parallel()

	for _, c := range []struct{ ofClient, ofS3, want string }{
		{"", "", "us-east-1"},
		{"", "eu-west-1", "eu-west-1"},
		{"eu-north-1", "eu-west-1", "eu-north-1"},
	} {
		settings := map[string]string{"s3.access-key-id": "k", "s3.secret-access-key": "s", "client.region": c.ofClient, "s3.region": c.ofS3}
		settings["s3.endpoint"] = "http://s3.invalid"

		request := expect.Must(storageRequest(t.Context(), "s3://b/f", settings))
		expect.Contains(t, request.Header.Get("Authorization"), "/"+c.want+"/s3/aws4_request", c)
	}
}
