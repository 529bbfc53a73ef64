package formats

import (
	"bytes"
	"compress/gzip"
	"compress/zlib"
	"errors"
	"io"
	"regexp"
	"strings"
	"testing"

	"github.com/klauspost/compress/snappy"
	"github.com/klauspost/compress/zstd"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/testkit/expect"
)

func compressed[W io.WriteCloser](t *testing.T, newWriter func(io.Writer) W) string {
	t.Helper()
	var out bytes.Buffer
	w := newWriter(&out)
	_, err := io.WriteString(w, `{"id":1}`)
	if err = errors.Join(err, w.Close()); err != nil {
		t.Fatal(err)
	}
	return out.String()
}

// decodeAsAdvised decodes a value with a format, and with the properties that a message advises.
func decodeAsAdvised(format, advice, value string) ([]connectors.Change, error) {
	props := map[string]string{"name": "a", "connector.class": config.LakehouseClass, "topics": "t", "cdc.format": format}
	for _, setting := range regexp.MustCompile(`([a-z.]+)=([\w-]+)`).FindAllStringSubmatch(advice, -1) {
		props[setting[1]] = setting[2]
	}

	cfg := expect.Must(config.Parse(props, config.Defaults{LakeURL: "file:///lake"}))
	d := expect.Must(Default().New(cfg.Format, cdc.OptionsOf(cfg)))
	return d.Decode(nil, &connectors.Record{Topic: "t", Key: []byte(`{"id":1}`), Value: []byte(value)})
}

func TestTheAdviceForBinaryValuesWorks(t *testing.T) {
	newZstd := func(w io.Writer) *zstd.Encoder { return expect.Must(zstd.NewWriter(w)) }
	for value, cause := range map[string]string{
		compressed(t, gzip.NewWriter):           "gzip",
		compressed(t, zlib.NewWriter):           "zlib",
		compressed(t, snappy.NewBufferedWriter): "Snappy",
		compressed(t, newZstd):                  "zstd",

		"\xff\xfe{\x00}\x00": "send UTF-8",
		"\x0a\x02o1":         "schema.file",
		"\x81\xa2id\xa1a":    "binary data",
	} {
		for _, format := range []string{"auto", "append", "debezium", "debezium-flat", "maxwell", "canal"} {
			_, err := decodeAsAdvised(format, "", value)
			if err == nil || !strings.Contains(err.Error(), cause) {
				t.Fatalf("%s, %q: got %v, want an error that names %s", format, value, err, cause)
			}
			_, advice, _ := strings.Cut(err.Error(), "store their bytes")
			changes := expect.Must(decodeAsAdvised(format, advice, value))
			expect.Equal(t, changes[0].After.Get("value").Str, value)
		}
	}
}

func TestTheAdviceForLatin1Works(t *testing.T) {
	const row = "{\"id\":1,\"city\":\"K\xf6ln\"}"
	for format, value := range map[string]string{
		"auto":     row,
		"append":   row,
		"debezium": `{"after":` + row + `,"source":` + postgresSource + `,"op":"c"}`,
		"maxwell":  `{"database":"d","table":"t","type":"insert","ts":1,"data":` + row + `}`,
	} {
		_, err := decodeAsAdvised(format, "", value)
		if err == nil || !strings.Contains(err.Error(), "Latin-1") {
			t.Fatalf("%s: got %v, want an error that names Latin-1", format, err)
		}
		advice, _, _ := strings.Cut(err.Error(), "store their bytes")
		changes := expect.Must(decodeAsAdvised(format, advice, value))
		expect.Equal(t, changes[0].After.Get("city").Str, "Köln")
	}
}
