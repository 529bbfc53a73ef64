package schemaregistry

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/cdc/formats"
	"sluice.io/sluice/connectors/config"
)

// Binary keys beside Avro values look like frames. They cost a record only if it needs its key, and then the advice works.
func TestKeysThatAreNotFramed(t *testing.T) {
	t.Parallel()
	url := serve(t, func(r *http.Request) (int, string) {
		if !strings.HasSuffix(r.URL.Path, "/ids/7") {
			return 404, notFound
		}
		return 200, `{"schema":"{\"type\":\"record\",\"name\":\"R\",\"fields\":[{\"name\":\"n\",\"type\":\"int\"}]}"}`
	})

	all := formats.Default()
	if err := New().Register(all); err != nil {
		t.Fatal(err)
	}

	decode := func(format, keys, converter, key string) error {
		d, err := all.New(format, cdc.Options{
			KeyConverter:   config.Converter{Class: converter},
			ValueConverter: config.Converter{Class: config.AvroConverter, Options: map[string]string{"schema.registry.url": url}},
			Config: map[string]string{
				"silver.keys":            keys,
				"format.generic.mapping": `{"op":{"default":"insert"},"table":{"const":"t"},"after":""}`,
			},
		})
		if err != nil {
			t.Fatal(err)
		}

		rec := &connectors.Record{Topic: "t", Key: []byte(key), Value: []byte{0, 0, 0, 0, 7, 6}}
		for {
			cs, err := d.Decode(nil, rec)
			if missing, ok := errors.AsType[connectors.Awaited](err); ok {
				if err := missing.Await(shortDeadline(t), func(string) {}); err != nil {
					t.Fatal(err)
				}
				continue
			}

			if err == nil && cs[0].After.Get("n").Int != 3 {
				t.Errorf("%s, key %q: row %v", format, key, cs[0].After)
			}
			return err
		}
	}

	for _, key := range []string{"\x00\x00\x00\x00\x00\x00\x00\x05", "\x00\x00\x00\x01\x00\x00\x00\x05",
		"\x00\x00\x00\x05", "\x02\x05", "\x01abcdef"} {
		for _, c := range [][2]string{{"generic", ""}, {"generic", "n"}, {"auto", "n"}, {"debezium-flat", "n"}} {
			if err := decode(c[0], c[1], "", key); err != nil {
				t.Errorf("%s, silver.keys=%s, key %q: %v", c[0], c[1], key, err)
			}
		}

		for _, c := range [][2]string{{"auto", "id"}, {"debezium-flat", "id"}, {"debezium-flat", ""}} {
			err := decode(c[0], c[1], "", key)
			if err == nil || !strings.Contains(err.Error(), "key.converter=") {
				t.Fatalf("%s, silver.keys=%s, key %q: %v", c[0], c[1], key, err)
			}
			_, advice, _ := strings.Cut(err.Error(), "key.converter=")
			advice, _, _ = strings.Cut(advice, ")")
			if err := decode(c[0], c[1], advice, key); err != nil {
				t.Errorf("%s, silver.keys=%s, key %q by %s: %v", c[0], c[1], key, advice, err)
			}
		}
	}
}

// shortDeadline returns a context whose deadline leaves no time to ask twice for a schema.
func shortDeadline(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), defaultRetryTimeout)
	t.Cleanup(cancel)
	return ctx
}
