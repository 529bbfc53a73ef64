//go:build real

package node

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/cmd/sluice/settings"
	"sluice.io/sluice/internal/lake/iceberg/catalog"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/icebergrest"
	"sluice.io/sluice/internal/testkit/proc"
)

// expectCatalogProblem checks the doctor's finding about a catalog, whose settings are pairs of names and values. The problem must contain
// want, or be empty if want is.
func expectCatalogProblem(t *testing.T, want, catalogURL string, more ...string) {
	t.Helper()
	flags := map[string]string{
		"data.dir":                t.TempDir(),
		"lake.url":                "file://" + t.TempDir(),
		"catalog.url":             catalogURL,
		"kafka.bootstrap.servers": broker.Start(t).Servers(),
		"rest.listen":             "127.0.0.1:0",
		"peer.listen":             "127.0.0.1:0",
	}

	for i := 0; i < len(more); i += 2 {
		flags[more[i]] = more[i+1]
	}

	s, err := settings.Load(settings.Sources{Flags: flags})
	if err != nil {
		t.Fatal(err)
	}

	for _, f := range Diagnose(t.Context(), s) {
		if f.What == "catalog.url" {
			t.Log(f.Problem)
			if !strings.Contains(f.Problem, want) || (want == "" && f.Problem != "") || strings.Contains(f.Problem, "zzWRONG") {
				t.Errorf("the doctor finds %q, want %q", f.Problem, want)
			}
			return
		}
	}

	t.Error("the doctor does not check the catalog")
}

// startPublishing starts a node with some settings, and a sink with one row.
func startPublishing(t *testing.T, sink []string, more ...string) (*testNode, *people) {
	p := &people{br: broker.Start(t)}
	p.br.Topic("db", 2)
	p.br.Put(p.event("c", 1, "", "a"))
	n := startNode(t, p.br.Servers(), nil, append(more, "catalog.interval", "50ms")...)
	n.sink("a", sink...)
	return n, p
}

// testAuthentication publishes through servers that check the credentials. catalogURL is that of a REST catalog without authentication.
func testAuthentication(t *testing.T, catalogURL string) {
	g := icebergrest.StartGateway(t, catalogURL)
	oauthURL := "iceberg+" + g.URL + "/oauth"
	t.Run("OAuth2", func(t *testing.T) {
		expectCatalogProblem(t, "", oauthURL, "catalog.credential", icebergrest.GatewayCredential)
		expectCatalogProblem(t, "set a valid catalog.token or catalog.credential", oauthURL)
		expectCatalogProblem(t, "invalid_client", oauthURL, "catalog.credential", "sluice:zzWRONG")
		expectCatalogProblem(t, "check the scope", oauthURL+"?scope=other", "catalog.credential", icebergrest.GatewayCredential)
		_, p := startPublishing(t, nil, "catalog.url", oauthURL, "catalog.credential", icebergrest.GatewayCredential, "catalog.prefix", "oauth_")
		awaitRowCount(t, catalogURL+"/v1/namespaces/oauth_silver/tables/db", 1)
		g.ExpireTokens(t)
		p.br.Put(p.event("c", 2, "", "b"))
		awaitRowCount(t, catalogURL+"/v1/namespaces/oauth_silver/tables/db", 2)
	})

	t.Run("token", func(t *testing.T) {
		token := g.Token(t)
		expectCatalogProblem(t, "", oauthURL, "catalog.token", token)
		expectCatalogProblem(t, "set a valid catalog.token", oauthURL, "catalog.token", "zzWRONG")
		n, p := startPublishing(t, nil, "catalog.url", oauthURL, "catalog.token", token, "catalog.prefix", "token_")
		awaitRowCount(t, catalogURL+"/v1/namespaces/token_silver/tables/db", 1)
		g.ExpireTokens(t)
		p.br.Put(p.event("c", 2, "", "b"))
		n.until("/sluice/v1/connectors/a/notices", "set a valid catalog.token")
		n.answers(allNames, `"a,b"`)
		expectCatalogProblem(t, "set a valid catalog.token", oauthURL, "catalog.token", token)
	})

	t.Run("SigV4", func(t *testing.T) {
		signedURL := "iceberg+" + g.URL + "/sigv4?sigv4=execute-api&region=eu-central-1&warehouse=1:a/b%20c"
		icebergrest.AWSKey{ID: g.Key.ID, Secret: "zzWRONG", SessionToken: g.Key.SessionToken}.Use(t)
		expectCatalogProblem(t, "check the access key", signedURL)
		icebergrest.AWSKey{ID: g.Key.ID, Secret: g.Key.Secret, SessionToken: "zzWRONG"}.Use(t)
		expectCatalogProblem(t, "check the access key", signedURL)
		g.Key.Use(t)
		expectCatalogProblem(t, "", signedURL)

		// The name needs escapes, which are escaped again in a signature.
		startPublishing(t, []string{"catalog.url", signedURL, "catalog.tables", "silver/db:signed.a b"}, "catalog.url", signedURL,
			"catalog.prefix", "signed_")
		awaitRowCount(t, catalogURL+"/v1/namespaces/signed/tables/a%20b", 1)
	})
	t.Run("Glue", testGlueAuthentication)
}

func testGlueAuthentication(t *testing.T) {
	moto := icebergrest.StartGlue(t)
	glueURL := "iceberg+glue://?region=eu-central-1&endpoint=" + moto
	writer := icebergrest.AddGlueUser(t, moto, "writer", "glue:GetTable", "glue:CreateTable", "glue:UpdateTable", "glue:CreateDatabase")
	reader := icebergrest.AddGlueUser(t, moto, "reader", "glue:GetTable")
	icebergrest.CheckSignatures(t, moto)
	icebergrest.AWSKey{ID: writer.ID, Secret: "zzWRONG"}.Use(t)
	expectCatalogProblem(t, "check the access key", glueURL)
	reader.Use(t)
	expectCatalogProblem(t, "allow it glue:UpdateTable", glueURL)
	writer.Use(t)
	expectCatalogProblem(t, "", glueURL)
	startPublishing(t, nil, "catalog.url", glueURL)

	glue, err := catalog.OpenIceberg(catalog.Config{URL: glueURL}, metadataReader{})
	if err != nil {
		t.Fatal(err)
	}

	proc.Eventually(t, time.Minute, "the table is published", func() (bool, string) {
		e, err := glue.Load(t.Context(), catalog.Identifier{Namespace: []string{"silver"}, Name: "db"})
		return e != nil && strings.Contains(string(e.Metadata), `"total-records":"1"`), fmt.Sprint(err)
	})
}

// metadataReader reads the metadata files of a lake in a directory.
type metadataReader struct{ catalog.Files }

func (metadataReader) Read(_ context.Context, url string) ([]byte, error) {
	return os.ReadFile(strings.TrimPrefix(url, "file://"))
}
