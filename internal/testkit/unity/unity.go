// Package unity runs the open-source Unity Catalog for tests, with a MinIO as its storage.
package unity

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"os"
	"strconv"
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/internal/testkit/icebergrest"
	"sluice.io/sluice/internal/testkit/ports"
	"sluice.io/sluice/internal/testkit/proc"
	"sluice.io/sluice/internal/testkit/s3"
)

const api = "/api/2.1/unity-catalog"

// Server is a running Unity Catalog without authorization.
type Server struct {
	// URL is http://127.0.0.1:PORT, and IcebergURL is the address of Iceberg's REST API there.
	URL, IcebergURL string
	Storage         *s3.Server
}

// Start runs a server without catalogs until the test ends.
func Start(tb testing.TB) *Server {
	tb.Helper()
	program := os.Getenv("SLUICE_UNITY")
	if program == "" {
		tb.Skip("SKIPPED: SLUICE_UNITY names no program; `.ci/stack/unity` installs it, .ci/real sets it")
	}

	port := strconv.Itoa(ports.Free(tb))
	s := &Server{URL: "http://127.0.0.1:" + port, Storage: s3.Start(tb, "minio")}
	s.IcebergURL = s.URL + api + "/iceberg"
	proc.Start(tb, "unity", []string{"AWS_ENDPOINT_URL=" + s.Storage.Endpoint}, program, port, tb.TempDir()).Quiet()
	icebergrest.Await(tb, s.URL+api+"/catalogs")
	return s
}

type object = map[string]any

// AddLocation gives the server access to a prefix of its storage. The keys that it vends for that derive from those of a user.
func (s *Server) AddLocation(tb testing.TB, prefix string, user s3.User) {
	tb.Helper()
	key := object{
		"access_key_id":     user.Name,
		"secret_access_key": user.Secret,
		"sts_endpoint":      s.Storage.Endpoint,
		"role_arn":          "arn:aws:iam::123456789012:role/unity", // MinIO ignores it.
	}

	s.Call(tb, http.MethodPost, "/credentials", object{"name": prefix, "purpose": "STORAGE", "s3_compatible_access_key": key})
	s.Call(tb, http.MethodPost, "/external-locations", object{
		"name":              prefix,
		"url":               s.Storage.URL(prefix),
		"credential_name":   prefix,
		"endpoint":          s.Storage.Endpoint,
		"path_style_access": true,
	})
}

// AddCatalog creates a catalog whose tables are below the prefix of the same name. It returns its catalog.url for Iceberg tables.
func (s *Server) AddCatalog(tb testing.TB, name string, user s3.User) string {
	tb.Helper()
	s.AddLocation(tb, name, user)
	s.Call(tb, http.MethodPost, "/catalogs", object{"name": name, "storage_root": s.Storage.URL(name)})
	return "iceberg+" + s.IcebergURL + "?warehouse=" + name
}

// Call sends a request that must succeed to a path of the server's API, and returns the answer. body may be nil.
func (s *Server) Call(tb testing.TB, method, path string, body any) string {
	tb.Helper()
	var text []byte
	if body != nil {
		text = expect.Must(json.Marshal(body))
	}

	req := expect.Must(http.NewRequestWithContext(tb.Context(), method, s.URL+api+path, bytes.NewReader(text)))
	req.Header.Set("Content-Type", "application/json")
	resp, err := http.DefaultClient.Do(req)
	expect.NoError(tb, err)
	defer resp.Body.Close()

	answer := string(expect.Must(io.ReadAll(resp.Body)))
	if resp.StatusCode/100 != 2 {
		tb.Fatalf("%s %s: %s: %s", method, path, resp.Status, answer)
	}
	return answer
}
