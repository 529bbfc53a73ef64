package schemaregistry

import (
	"bytes"
	"compress/zlib"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc/serde"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/testkit/iam"
	"sluice.io/sluice/internal/testkit/idp"
)

func converterOf(class string, pairs ...string) config.Converter {
	c := config.Converter{Class: class, Options: map[string]string{}}
	for i := 0; i < len(pairs); i += 2 {
		c.Options[pairs[i]] = pairs[i+1]
	}
	return c
}

// reached checks what validation says of a converter: all of want, or nothing.
func reached(t *testing.T, c config.Converter, want ...string) {
	t.Helper()
	problems := Reach(t.Context(), &config.Sink{ValueConverter: c})
	text := fmt.Sprint(problems)
	if len(problems) != min(len(want), 1) || strings.Contains(text, "planted") {
		t.Errorf("%v: %s", c, text)
	}

	for _, w := range want {
		if !strings.Contains(text, w) {
			t.Errorf("%s does not say %q", text, w)
		}
	}
}

func TestOAuth(t *testing.T) {
	t.Parallel()
	provider := idp.Start(t, time.Hour)
	url := serve(t, func(r *http.Request) (int, string) {
		switch token, _ := provider.Last.Load().(string); {
		case r.Header.Get("Authorization") != "Bearer "+token:
			return http.StatusUnauthorized, ""
		case !strings.HasPrefix(r.URL.Path, "/apis") &&
			r.Header.Get("Target-Sr-Cluster")+" "+r.Header.Get("Confluent-Identity-Pool-Id") != "lsrc-1 pool-1":
			return http.StatusForbidden, ""
		}
		return http.StatusOK, answerOf7
	})

	const endpoint = "bearer.auth.issuer.endpoint.url"
	options := []string{"schema.registry.url", url, "bearer.auth.credentials.source", "OAUTHBEARER", endpoint, provider.URL,
		"bearer.auth.client.id", idp.Client, "bearer.auth.client.secret", idp.Secret, "bearer.auth.logical.cluster", "lsrc-1",
		"bearer.auth.identity.pool.id", "pool-1"}
	with := func(key, value string) config.Converter {
		c := converterOf(config.AvroConverter, options...)
		c.Options[key] = value
		return c
	}

	file := func(token string) string {
		path := t.TempDir() + "/token"
		if err := os.WriteFile(path, []byte(token), 0o600); err != nil {
			t.Fatal(err)
		}
		return "file://" + path
	}

	s := sourceOf(t, url, options...)
	if _, _, err := wait(t, s, seven); err != nil {
		t.Fatal(err)
	}

	reached(t, with(endpoint, file(provider.Last.Load().(string))))
	reached(t, with(endpoint, file(provider.Token("registry", -time.Minute))), "expired at", endpoint)
	reached(t, with(endpoint, ""), "value.converter."+endpoint)
	reached(t, with("bearer.auth.client.secret", "planted"), "invalid_client", "bearer.auth.client.secret")
	reached(t, with("bearer.auth.identity.pool.id", "other"), "permission to read")
	reached(t, converterOf(config.ApicurioAvro, "apicurio.registry.url", url+"/apis/registry/v3", "apicurio.auth.client.id", idp.Client,
		"apicurio.registry.auth.service.token.endpoint", provider.URL, "apicurio.registry.auth.client.secret", idp.Secret))
	if _, said, err := wait(t, s, serde.Ref{ID: 8}); err != nil || !strings.Contains(fmt.Sprint(said), "401") {
		t.Errorf("a token that is refused is not replaced: %q, %v", said, err)
	}
}

func TestGlue(t *testing.T) {
	iam.Start(t)
	const avro = `{"type":"record","name":"Row","fields":[{"name":"id","type":"int"}]}`
	var asked atomic.Int64
	url := serve(t, func(r *http.Request) (int, string) {
		asked.Add(1)
		key, err := iam.Signer(r, "glue")
		var q struct{ SchemaVersionID string }
		_ = json.NewDecoder(r.Body).Decode(&q)

		switch {
		case err != nil || r.Header.Get("X-Amz-Target") != "AWSGlue.GetSchemaVersion":
			return http.StatusBadRequest, `{"__type":"InvalidSignatureException","message":"planted"}`
		case key != iam.RoleKey:
			return http.StatusBadRequest, `{"__type":"AccessDeniedException","Message":"not authorized"}`
		case q.SchemaVersionID == "61766176-6176-6176-6176-617661766176":
			return http.StatusOK, fmt.Sprintf(`{"DataFormat":"AVRO","SchemaDefinition":%q}`, avro)
		case strings.HasPrefix(q.SchemaVersionID, "6a73"):
			return http.StatusOK, fmt.Sprintf(`{"DataFormat":"JSON","SchemaDefinition":%q}`, `{"properties":{"id":{"type":"integer"}}}`)
		case strings.HasPrefix(q.SchemaVersionID, "7062"):
			return http.StatusOK, `{"DataFormat":"PROTOBUF","SchemaDefinition":"message A {}"}`
		}

		return http.StatusBadRequest, `{"__type":"EntityNotFoundException","Message":"Schema version is not found."}`
	})

	options := converterOf(config.GlueAvro, "region", iam.Region, "endpoint", url, "assumeRoleArn", iam.Role)
	reached(t, options)
	reached(t, converterOf(config.GlueAvro, "endpoint", url), "glue:GetSchemaVersion", "AWS_ACCESS_KEY_ID")
	reached(t, converterOf(config.GlueAvro, "endpoint", url, "region", "us-east-1"), "InvalidSignatureException", "region")
	reached(t, converterOf(config.GlueAvro, "endpoint", url, "assumeRoleArn", iam.Role+"2"), "sts:AssumeRole", "assumeRoleArn")

	all := New()
	defer all.Close()

	made, err := all.converter(options, false)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range all.clients {
		c.retryTimeout = 10 * time.Millisecond
	}

	convert := func(compression byte, id, data string, kept *connectors.Schemas) (string, error) {
		rec := &connectors.Record{Topic: "t", Schemas: kept, Value: []byte(string([]byte{3, compression}) + strings.Repeat(id, 8) + data)}
		for {
			out, err := made.Convert(rec, rec.Value)
			var later connectors.Awaited
			if !errors.As(err, &later) {
				return string(out), err
			}
			if err := later.Await(t.Context(), func(string) {}); err != nil {
				t.Fatal(err)
			}
		}
	}

	deflated := func(data string) string {
		var b bytes.Buffer
		w := zlib.NewWriter(&b)
		_, _ = w.Write([]byte(data))
		_ = w.Close()
		return b.String()
	}

	for _, c := range []struct {
		compression    byte
		id, data, want string
	}{
		{0, "av", "\x0e", `{"id":7}`}, {5, "av", deflated("\x10"), `{"id":8}`}, {0, "av", "\x12", `{"id":9}`},
		{5, "av", "\x0e", "cannot be decompressed"}, {5, "av", deflated("\x14"), `{"id":10}`}, {0, "js", `{"id":1}`, `{"id":1}`},
		{0, "pb", "\x00", "PROTOBUF"}, {0, "no", "\x0e", "6e6f6e6f-6e6f-"}, {9, "av", "\x0e", "neither JSON nor framed"},
	} {
		if out, err := convert(c.compression, c.id, c.data, nil); !strings.Contains(fmt.Sprint(out, err), c.want) {
			t.Errorf("%q: %s, %v", c, out, err)
		}
	}

	// What bronze keeps beside a compressed record is enough to read it.
	before := asked.Load()
	kept := fmt.Sprintf(`{"schemaType":"AVRO","schema":%q,"skip":18,"zlib":true}`, avro)
	if _, err := convert(5, "av", deflated("\x0e"), nil); err != nil || made.(*serde.Converter).Schema() != kept {
		t.Errorf("bronze would keep %s: %v", made.(*serde.Converter).Schema(), err)
	}
	if out, err := convert(5, "xx", deflated("\x0e"), &connectors.Schemas{Value: kept}); !strings.Contains(out, `{"id":7}`) ||
		asked.Load() != before {
		t.Errorf("%s, %v", out, err)
	}
}
