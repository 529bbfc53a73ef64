package schemaregistry

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/cdc/formats"
	"sluice.io/sluice/connectors/cdc/serde"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/testkit/expect"
)

const answerOf7 = `{"schema":"\"string\""}`

// serve answers requests with the status and body that f returns.
func serve(t *testing.T, f func(r *http.Request) (int, string)) string {
	t.Helper()
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		status, body := f(r)
		if status/100 == 3 {
			w.Header().Set("Location", body)
		}
		w.WriteHeader(status)
		_, _ = fmt.Fprint(w, body)
	}))

	t.Cleanup(s.Close)
	return s.URL
}

func sourceOf(t *testing.T, urls string, more ...string) serde.Source {
	t.Helper()
	c := config.Converter{Class: config.AvroConverter, Options: map[string]string{"schema.registry.url": urls}}
	if strings.Contains(urls, "/apis/") {
		c = config.Converter{Class: config.ApicurioAvro, Options: map[string]string{"apicurio.registry.url": urls}}
	}
	for i := 0; i < len(more); i += 2 {
		c.Options[more[i]] = more[i+1]
	}

	s, err := New().Source(c)
	if err != nil {
		t.Fatal(err)
	}
	s.(*source).c.retryTimeout = 50 * time.Millisecond
	return s
}

var seven = serde.Ref{ID: 7, Subject: "t-value"}

// wait asks for a schema until there is a final answer. It returns what was reported in the meantime.
func wait(t *testing.T, s serde.Source, ref serde.Ref) (serde.Document, []string, error) {
	t.Helper()
	var mu sync.Mutex
	var message []string
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()

	for {
		d, err := s.Schema(ref)
		missing, ok := errors.AsType[connectors.Awaited](err)
		if !ok {
			return d, message, err
		}

		if err := missing.Await(ctx, func(what string) {
			mu.Lock()
			defer mu.Unlock()
			if what != "" {
				message = append(message, what)
			}
		}); err != nil {
			t.Fatal(err)
		}
	}
}

// While a registry fails, its records wait, with the reason reported, and are no dead letters.
func TestWaitsForRegistry(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		status     int
		body, want string
	}{
		{500, `{"error_code":50001,"message":"Error in the backend data store"}`, "Error in the backend data store"},
		{429, "slow down", "429 Too Many Requests"},
		{503, "", "503 Service Unavailable"},
		{401, `{"error_code":401,"message":"Unauthorized"}`, "use credentials that may read"},
		{403, "", "use credentials that may read"},
		{404, "<html>not here</html>", "is it the URL of a schema registry?"},
		{302, "http://127.0.0.1:1/login", "redirects to http://127.0.0.1:1/login"},
		{200, "<html>hello</html>", "is it the URL of a schema registry?"},
	} {
		t.Run(fmt.Sprint(c.status, c.want), func(t *testing.T) {
			t.Parallel()
			var n atomic.Int32
			url := serve(t, func(*http.Request) (int, string) {
				if n.Add(1) == 1 {
					return c.status, c.body
				}
				return 200, answerOf7
			})

			d, message, err := wait(t, sourceOf(t, url), seven)
			if err != nil || d.Schema != `"string"` || d.Type != serde.Avro {
				t.Errorf("%+v, %v", d, err)
			}
			if len(message) != 1 || !strings.Contains(message[0], "waiting for schema 7 (subject t-value)") || !strings.Contains(message[0],
				c.want) {
				t.Errorf("it said %q, want %q", message, c.want)
			}
		})
	}
}

// A schema is requested once, however many partitions need it at the same time.
func TestAsksOnce(t *testing.T) {
	t.Parallel()
	var n atomic.Int32
	s := sourceOf(t, serve(t, func(*http.Request) (int, string) { n.Add(1); return 200, answerOf7 }))
	var wg sync.WaitGroup
	for range 32 {
		wg.Go(func() {
			if _, _, err := wait(t, s, seven); err != nil {
				t.Error(err)
			}
		})
	}

	wg.Wait()
	if n.Load() != 1 {
		t.Errorf("the registry was asked %d times", n.Load())
	}
}

// Only the registry's own answer that a schema does not exist makes a dead letter.
func TestMissingSchema(t *testing.T) {
	t.Parallel()
	for path, answer := range map[string]string{
		"":                  `{"error_code":40403,"message":"Schema 7 not found"}`,
		"/apis/registry/v2": `{"error_code":404,"name":"ArtifactNotFoundException","message":"Schema 7 not found"}`,
		"/apis/registry/v3": `{"status":404,"name":"ArtifactNotFoundException","title":"Schema 7 not found"}`,
	} {
		s := sourceOf(t, serve(t, func(*http.Request) (int, string) { return 404, answer })+path)
		_, message, err := wait(t, s, seven)
		d, ok := connectors.IsPoison(err)
		if !ok || !strings.Contains(d.Reason, "schema 7 (subject t-value) does not exist in the registry") ||
			!strings.Contains(err.Error(), "Schema 7 not found") {
			t.Errorf("%s: %v, said %q", path, err, message)
		}
	}
}

// If a URL does not answer, the next one is asked. The one that answered is asked first from then on.
func TestOrderOfURLs(t *testing.T) {
	t.Parallel()
	var bad, good atomic.Int32
	first := serve(t, func(*http.Request) (int, string) { bad.Add(1); return 503, "" })
	second := serve(t, func(*http.Request) (int, string) { good.Add(1); return 200, answerOf7 })
	s := sourceOf(t, "http://127.0.0.1:1, "+first+"/,"+second)
	for id := range uint64(5) {
		if _, _, err := wait(t, s, serde.Ref{ID: id + 1}); err != nil {
			t.Fatal(err)
		}
	}

	if bad.Load() != 1 || good.Load() != 5 {
		t.Errorf("the URL that fails was asked %d times, the one that answers %d", bad.Load(), good.Load())
	}
}

// Credentials are sent with requests, in every form that configurations have, and never appear in messages.
func TestCredentials(t *testing.T) {
	t.Parallel()
	var got atomic.Value
	url := serve(t, func(r *http.Request) (int, string) { got.Store(r.Header.Get("Authorization")); return 200, answerOf7 })

	basic := "Basic dTpwOnc=" // u:p:w
	for _, c := range []struct {
		urls string
		set  []string
		want string
	}{
		{url, nil, ""},
		{url, []string{"basic.auth.credentials.source", "USER_INFO", "basic.auth.user.info", "u:p:w"}, basic},
		{url, []string{"schema.registry.basic.auth.user.info", "u:p:w"}, basic},
		{url, []string{"basic.auth.credentials.source", "SASL_INHERIT", "sasl.username", "u", "sasl.password", "p:w"}, basic},
		{strings.Replace(url, "http://", "http://u:p%3Aw@", 1), nil, basic},
		{url, []string{"basic.auth.credentials.source", "SASL_INHERIT", "sasl.jaas.config",
			`org.apache.kafka.common.security.plain.PlainLoginModule required username="u" password="p:w";`}, basic},
		{url, []string{"bearer.auth.credentials.source", "STATIC_TOKEN", "bearer.auth.token", "abc"}, "Bearer abc"},
	} {
		if _, _, err := wait(t, sourceOf(t, c.urls, c.set...), seven); err != nil {
			t.Fatal(err)
		}
		if got.Load() != c.want {
			t.Errorf("%v: sent %q, want %q", c.set, got.Load(), c.want)
		}
	}

	_, err := New().Source(config.Converter{
		Class:   config.AvroConverter,
		Options: map[string]string{"schema.registry.url": "ftp://u:hidden@host"},
	})
	if err == nil || strings.Contains(err.Error(), "hidden") {
		t.Error(err)
	}
}

// The references of a schema are loaded as well, each after those that it needs itself.
func TestReferences(t *testing.T) {
	t.Parallel()
	answers := map[string]string{
		"/schemas/ids/7": `{"schema":"main","references":[{"name":"a","subject":"sa","version":1},{"name":"b",` +
			`"subject":"s/b","version":2}]}`,
		"/subjects/sa/versions/1":                     `{"schema":"A","references":[{"name":"b","subject":"s/b","version":2}]}`,
		"/subjects/s/b/versions/2":                    `{"schema":"B"}`,
		"/apis/ids/globalIds/7":                       `main`,
		"/apis/ids/globalIds/7/references":            `[{"groupId":null,"artifactId":"x","version":"3","name":"b"}]`,
		"/apis/groups/default/artifacts/x/versions/3": `B`,
	}

	url := serve(t, func(r *http.Request) (int, string) {
		if a, ok := answers[r.URL.Path]; ok {
			return 200, a
		}
		return 404, `{"error_code":404,"message":"none"}`
	})

	d, _, err := wait(t, sourceOf(t, url), seven)
	if got := fmt.Sprint(d.References); err != nil || got != "[{b B} {a A}]" {
		t.Errorf("%s, %v", got, err)
	}
	d, _, err = wait(t, sourceOf(t, url+"/apis/"), serde.Ref{Kind: serde.ByGlobalID, ID: 7})
	if got := fmt.Sprint(d.Schema, d.References); err != nil || got != "main[{b B}]" {
		t.Errorf("%s, %v", got, err)
	}
}

// Ids of 8 bytes belong to Apicurio: the client does not ask a registry with Confluent's API for them, and the message
// names the converter that reads them.
func TestForeignIDs(t *testing.T) {
	t.Parallel()
	_, _, err := wait(t, sourceOf(t, "http://127.0.0.1:1"), serde.Ref{Kind: serde.ByLongID, ID: 7})
	if _, ok := connectors.IsPoison(err); !ok || !strings.Contains(err.Error(), config.ApicurioAvro) {
		t.Error(err)
	}
}

// Validation contacts the registry: a mistyped URL and refused credentials are reported under their key.
func TestReach(t *testing.T) {
	t.Parallel()
	good := serve(t, func(*http.Request) (int, string) { return 404, `{"error_code":40403,"message":"Schema 1 not found"}` })
	page := serve(t, func(*http.Request) (int, string) { return 404, "404 page not found" })

	secret := serve(t, func(*http.Request) (int, string) { return 401, "" })
	for _, c := range []struct{ url, want string }{
		{good, ""}, {page, "is it the URL of a schema registry?"}, {secret, "use credentials that may read"},
		{"http://127.0.0.1:1", "no answer from the schema registry"},
	} {
		got := Reach(t.Context(), &config.Sink{
			KeyConverter:   config.Converter{Class: config.JSONConverter},
			ValueConverter: config.Converter{Class: config.AvroConverter, Options: map[string]string{"schema.registry.url": c.url}},
		})
		switch {
		case c.want == "" && len(got) == 0:
		case len(got) != 1 || got[0].Key != "value.converter.schema.registry.url" || !strings.Contains(got[0].Reason, c.want):
			t.Errorf("%s: %+v, want %q", c.url, got, c.want)
		}
	}
}

// Apicurio's JSON converter writes the id beside the data or in front of it; the schema is Kafka Connect's.
func TestExtJSON(t *testing.T) {
	t.Parallel()
	url := serve(t, func(r *http.Request) (int, string) {
		switch r.URL.Path {
		case "/apis/registry/v2/ids/globalIds/17":
			return 200,
				`{"type":"struct","optional":false,"fields":[{"type":"int32","field":"id"},{"type":"int64","name":"io.debezium.time.MicroTimestamp",` +
					`"field":"at"}]}`
		case "/apis/registry/v2/ids/globalIds/17/references":
			return 200, "[]"
		}
		return 404, `{"error_code":404,"message":"none"}`
	})

	all := formats.Default()
	if err := New().Register(all); err != nil {
		t.Fatal(err)
	}

	d, err := all.New("debezium-flat",
		cdc.Options{ValueConverter: config.Converter{
			Class:   config.ApicurioJSON,
			Options: map[string]string{"apicurio.registry.url": url + "/apis/registry/v2"},
		}})
	if err != nil {
		t.Fatal(err)
	}

	for _, data := range []string{`{"schemaId":17,"payload":{"id":7,"at":1}}`, `{"id":17,"payload":{"id":7,"at":1}}`,
		"\x00\x00\x00\x00\x00\x00\x00\x00\x11" + `{"id":7,"at":1}`} {
		rec := connectors.Record{Topic: "t", Key: []byte(`{"id":7}`), Value: []byte(data)}
		cs, err := d.Decode(nil, &rec)
		if missing, ok := err.(connectors.Awaited); ok {
			if err := missing.Await(t.Context(), func(string) {}); err != nil {
				t.Fatal(err)
			}
			cs, err = d.Decode(nil, &rec)
		}

		if err != nil || cs[0].After.Get("id").Int != 7 || cs[0].After.Get("at").Kind != schema.TimestampNTZ {
			t.Errorf("%q: %+v, %v", data, cs, err)
		}
	}
}

// A missing schema makes dead letters, so the 404 of a proxy must not be taken for one.
func TestOnlyTheRegistryItselfCanReportAMissingSchema(t *testing.T) {
	t.Parallel()

	for body, want := range map[string]bool{
		`{"error_code":40403}`:             true,
		`{"status":404,"name":"NotFound"}`: true,
		`{"status":404}`:                   false,
		`{"name":"NotFound"}`:              false,
		`{"error_code":404,"message":{}}`:  false,
		`<html>`:                           false,
	} {
		_, err := refused("the registry", &http.Response{StatusCode: http.StatusNotFound}, []byte(body))
		_, isMissing := errors.AsType[*missing](err)
		expect.Equal(t, isMissing, want, body)
	}
}

func TestEachAddressOfARegistryMustBeAnHTTPURL(t *testing.T) {
	t.Parallel()

	for list, want := range map[string]string{
		"http://a, https://b":    "",
		"http://a,ftp://b":       `"ftp://b" is not a URL`,
		"http:///a":              "is not a URL",
		"http://ann:hush@a:port": `"…@a:port" is not a URL`,
	} {
		expect.Error(t, new(options).addresses("schema.registry.url", list), want, list)
	}
}
