package catalog_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"sluice.io/sluice/internal/lake/iceberg/catalog"
	"sluice.io/sluice/internal/testkit/icebergrest"
)

// checker returns a function that checks a catalog which has a fault.
func checker(t *testing.T, c catalog.Config, fault icebergrest.Fault) func() error {
	t.Helper()
	fake := &icebergrest.Fake{}
	fake.Inject(fault)
	server := httptest.NewServer(fake)
	t.Cleanup(server.Close)
	c.URL = "iceberg+" + server.URL + c.URL
	client, err := catalog.OpenIceberg(c, nil)
	if err != nil {
		t.Fatal(err)
	}
	return func() error { return client.Check(t.Context(), []string{"silver"}, "s3://lake/_catalog/silver/probe") }
}

func TestTokenIsRenewed(t *testing.T) {
	t.Parallel()
	var issued, valid atomic.Int64
	fault := func(w http.ResponseWriter, r *http.Request, serve http.HandlerFunc) {
		switch {
		case r.URL.Path != "/v1/oauth/tokens" && r.Header.Get("Authorization") == fmt.Sprint("Bearer token", valid.Load()):
			serve(w, r)
		case r.FormValue("client_id") == "me" && r.FormValue("client_secret") == "a:b+c" && r.FormValue("scope") == "ROLE:ALL":
			valid.Store(issued.Add(1))
			fmt.Fprintf(w, `{"access_token":"token%d","expires_in":3600}`, valid.Load())
		default:
			icebergrest.Refuse(w, http.StatusUnauthorized, "NotAuthorized", r.Header.Get("Authorization")+r.Form.Encode())
		}
	}

	check := checker(t, catalog.Config{URL: "?scope=ROLE:ALL", Credential: "me:a:b+c"}, fault)
	for want := range int64(2) {
		if err := check(); err != nil || issued.Load() != want+1 {
			t.Errorf("%d tokens, %v", issued.Load(), err)
		}
		valid.Store(0)
	}

	if err := checker(t, catalog.Config{Token: "token0"}, fault)(); err != nil {
		t.Error(err)
	}
	for setting, c := range map[string]catalog.Config{"catalog.token": {Token: "SECRET"}, "catalog.credential": {Credential: "me:SECRET+"}} {
		err := checker(t, c, fault)()
		if !catalog.AffectsAll(err) || !strings.Contains(err.Error(), setting) || strings.Contains(err.Error(), "SECRET") {
			t.Errorf("a wrong %s: %v", setting, err)
		}
	}
}

func TestRequestsAreSigned(t *testing.T) {
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	t.Setenv("AWS_ACCESS_KEY_ID", "key")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "secret")
	c := catalog.Config{URL: "?sigv4=glue&region=eu-west-1&warehouse=123", Token: "mine"}
	err := checker(t, c, func(w http.ResponseWriter, r *http.Request, serve http.HandlerFunc) {
		signature := r.Header.Get("Authorization")
		if !strings.Contains(signature, "/eu-west-1/glue/aws4_request") || r.Header.Get("Original-Authorization") != "Bearer mine" {
			t.Errorf("%s has the headers %v", r.URL, r.Header)
		}
		if r.URL.Path == "/v1/config" && r.FormValue("warehouse") != "123" {
			t.Error(r.URL)
		}
		serve(w, r)
	})()
	if err != nil {
		t.Error(err)
	}
}

func TestRequestsHaveTheSinksPrefixAndHeaders(t *testing.T) {
	t.Parallel()
	const token = "ver:1-hint:2"
	var paths []string
	c := catalog.Config{URL: "?prefix=a/b&audience=lake&resource=urn:x", Credential: "secret", Headers: "Realm: one\n\nX-Key: HUSH\n"}
	err := checker(t, c, func(w http.ResponseWriter, r *http.Request, _ http.HandlerFunc) {
		paths = append(paths, r.URL.Path)
		if r.Header.Get("Realm") != "one" || r.Header.Get("X-Key") != "HUSH" {
			t.Errorf("%s has the headers %v", r.URL, r.Header)
		}

		switch {
		case r.FormValue("audience") == "lake" && r.FormValue("resource") == "urn:x" && !r.Form.Has("client_id"):
			fmt.Fprintf(w, `{"access_token":%q}`, token)
		case r.URL.Path == "/v1/config" && r.Header.Get("Authorization") == "Bearer "+token:
			fmt.Fprint(w, `{"defaults":{"prefix":"other"}}`)
		default:
			icebergrest.Refuse(w, http.StatusForbidden, "Forbidden", "the key HUSH is read-only")
		}
	})()

	if len(paths) != 3 || !strings.HasPrefix(paths[2], "/v1/a/b/namespaces/silver/") {
		t.Errorf("the requests are %v", paths)
	}
	if err == nil || !strings.Contains(err.Error(), "the key [hidden] is read-only") {
		t.Errorf("the error is %v", err)
	}
}

func TestAnotherTokenServerGetsNoHeaders(t *testing.T) {
	t.Parallel()
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("X-Key") != "" {
			t.Errorf("the identity provider gets the headers %v", r.Header)
		}
		fmt.Fprint(w, `{"access_token":"t"}`)
	}))
	defer provider.Close()

	c := catalog.Config{URL: "?oauth2-server-uri=" + provider.URL, Credential: "me:secret", Headers: "X-Key: HUSH"}
	err := checker(t, c, func(w http.ResponseWriter, r *http.Request, serve http.HandlerFunc) { serve(w, r) })()
	if err != nil {
		t.Error(err)
	}
}

func TestRequestsAreSignedWithTheSinksKeys(t *testing.T) {
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	t.Setenv("AWS_ACCESS_KEY_ID", "node")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "secret")
	var requests atomic.Int64
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		if !strings.Contains(r.Header.Get("Authorization"), "Credential=sink/") || r.Header.Get("X-Amz-Security-Token") != "session" {
			t.Errorf("%s has the headers %v", r.URL, r.Header)
		}
		w.WriteHeader(http.StatusForbidden)
		fmt.Fprint(w, `{"__type":"UnrecognizedClientException"}`)
	}))
	defer server.Close()

	for _, address := range []string{server.URL + "?sigv4=glue&region=r", "glue://?region=r&endpoint=" + server.URL} {
		client, err := catalog.OpenIceberg(catalog.Config{URL: "iceberg+" + address, AWSKeys: "sink:HUSH:session"}, nil)
		if err != nil {
			t.Fatal(err)
		}

		text := fmt.Sprint(client.Check(t.Context(), []string{"silver"}, "s3://lake/_catalog/silver/probe"))
		if requests.Swap(0) == 0 || !strings.Contains(text, "catalog.aws.credential") {
			t.Errorf("%s: %s", address, text)
		}
	}
}

func TestCheckFindsMissingPermissions(t *testing.T) {
	t.Parallel()
	err := checker(t, catalog.Config{}, func(w http.ResponseWriter, r *http.Request, serve http.HandlerFunc) {
		if r.Method == http.MethodPost {
			icebergrest.Refuse(w, http.StatusForbidden, "ForbiddenException", "read only")
			return
		}
		serve(w, r)
	})()
	if err == nil || !strings.Contains(err.Error(), "read only; allow Sluice") {
		t.Error(err)
	}
}

func TestIcebergSettingsAreChecked(t *testing.T) {
	t.Parallel()
	for want, c := range map[string]catalog.Config{
		"unknown parameter": {URL: "iceberg+https://host?credential=SECRET"},
		"user or password":  {URL: "iceberg+https://me:SECRET@host"},
		"oauth2-server-uri": {URL: "iceberg+https://host?oauth2-server-uri=https://me:SECRET@other"},
		"AWS service":       {URL: "iceberg+https://host?sigv4=true"},
		"complete address":  {URL: "iceberg+https:///path"},
		"no catalog":        {URL: "iceberg+thrift://host"},
		"AWS identity":      {URL: "iceberg+glue://", Credential: "SECRET"},
		"HOST/CATALOG":      {URL: "unity+https://host/main?credential=SECRET"},
	} {
		if _, err := catalog.Open(c); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "SECRET") {
			t.Errorf("%s: %v", c.URL, err)
		}
	}
}

func TestNetworkErrorsPointToTheAddress(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(&icebergrest.Fake{})
	defer server.Close()

	for _, credential := range []string{"", "me:secret"} {
		client, err := catalog.OpenIceberg(catalog.Config{URL: "iceberg+https://" + server.Listener.Addr().String(), Credential: credential}, nil)
		if err != nil {
			t.Fatal(err)
		}
		text := fmt.Sprint(client.Check(t.Context(), []string{"silver"}, ""))
		if !strings.Contains(text, "the port and the scheme") || strings.Contains(text, "catalog.credential") {
			t.Error(text)
		}
	}
}

func TestCheckTriesToUpdateOnlyItsOwnEntry(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		location          string
		forbidden, wantOK bool
	}{{"s3://lake/silver/t", false, true}, {"s3://lake/silver/t", true, false}, {"s3://other/silver/t", true, true}} {
		fake := &icebergrest.Fake{}
		err := fake.Update("silver.t", map[string]any{"action": "set-properties", "updates": map[string]any{"sluice.location": c.location}})
		if err != nil {
			t.Fatal(err)
		}

		err = checker(t, catalog.Config{}, func(w http.ResponseWriter, r *http.Request, _ http.HandlerFunc) {
			if c.forbidden && r.Method == http.MethodPost && strings.HasSuffix(r.URL.Path, "/tables/t") {
				icebergrest.Refuse(w, http.StatusForbidden, "ForbiddenException", "read only")
				return
			}
			fake.ServeHTTP(w, r)
		})()
		if commits := fake.Commits(); (err == nil) != c.wantOK || len(commits) > 0 {
			t.Errorf("%+v: %v, and the commits %v", c, err, commits)
		}
	}
}
