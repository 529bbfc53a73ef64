package foreign

import (
	"maps"
	"net/http"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/engines"
	"sluice.io/sluice/internal/testkit/icebergrest"
	"sluice.io/sluice/internal/testkit/ports"
	"sluice.io/sluice/internal/testkit/proc"
)

// icebergTables are further tables that are hard for readers of Iceberg.
func icebergTables() []table {
	return []table{
		{
			name: "mapped-nested",
			sc:   schemaOf(slices.Delete(nested(), 5, 6)...),
			conf: withDVs(delta.PropColumnMappingMode, "name"),
			fill: func(k *kit) { k.add(30).del(4, 1, 1) },
		},
		{
			name: "mapped-structs-in-a-map",
			sc:   schemaOf(nested()[5]),
			conf: withDVs(delta.PropColumnMappingMode, "name"),
			fill: func(k *kit) { k.add(30) },
		},
		{
			name: "mapped-later",
			sc:   schemaOf(col("s", of(schema.String)), col("l", schema.ArrayOf(of(schema.Long)))),
			conf: withDVs(),
			fill: func(k *kit) {
				k.add(10).metadata(func(m *delta.Metadata, sc *schema.Schema) {
					var top int
					*sc, top = rows.MapColumns(*sc, 0, rows.OwnName)
					m.Configuration[delta.PropColumnMappingMode], m.Configuration[delta.PropMaxColumnID] = "name", strconv.Itoa(top)
				})
				k.metadata(func(_ *delta.Metadata, sc *schema.Schema) { sc.Fields[1].Name = "renamed" }).add(10).del(3, 0, 1)
			},
		},
		{
			name: "widened-as-iceberg-does",
			sc:   schemaOf(col("i", of(schema.Integer)), col("d", schema.DecimalOf(10, 2))),
			conf: withDVs(delta.PropEnableTypeWidening, "true"),
			fill: func(k *kit) {
				k.add(20).metadata(widen(of(schema.Long), "integer", "i")).metadata(widen(schema.DecimalOf(20, 2), "decimal(10,2)", "d")).add(20)
			},
			where: []string{"i = 2147483647", "i > 2147483647"},
		},
		{name: "emptied", sc: smallSchema(), fill: func(k *kit) { k.do(removed(k.add(5), 1), "DELETE") }},
	}
}

// withPlainEncodings gives tables the default of silver, with which Spark reads them in batches. Those with a codec keep all encodings.
func withPlainEncodings(list []table) []table {
	for i, tab := range list {
		if tab.conf[delta.PropCompressionCodec] == "" {
			list[i].conf = conf(delta.PropParquetVersion, "1.0.0")
			maps.Copy(list[i].conf, tab.conf)
		}
	}
	return list
}

// TestIcebergReaders serves all tables through the Iceberg catalog of a node, and publishes them in Iceberg's REST catalog. Each engine
// gets the rows that we read, also with filters.
func TestIcebergReaders(t *testing.T) {
	engines.IcebergHome(t)
	dir, b, todo := lakeOf(t, withPlainEncodings(append(tables(), icebergTables()...)))
	if t.Failed() {
		return
	}

	writeShop(t, b)
	rest, published := ports.Address(t), icebergrest.StartReal(t)
	proc.Start(t, "sluice serve", nil, proc.Sluice(t), "serve", "--lake-url", "file://"+dir, "--data-dir", filepath.Join(t.TempDir(), "data"),
		"--kafka-bootstrap-servers", broker.Start(t).Servers(), "--rest-listen", rest, "--peer-listen", ports.Address(t),
		"--log-level", "warn", "--catalog-url", "iceberg+"+published)
	uri := "http://" + rest + "/iceberg"
	proc.Eventually(t, time.Minute, "the catalog answers", func() (bool, string) {
		resp, err := http.Get(uri + "/v1/config")
		if err != nil {
			return false, err.Error()
		}
		return resp.Body.Close() == nil, ""
	})
	createShopSink(t, "http://"+rest)

	for _, name := range []string{"pyiceberg", "duckdb", "spark"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			e, equal := engines.StartIceberg(t, name), 0
			list := todo
			if name == "spark" {
				list = forSpark(todo)
			}

			for i, r := range slices.Concat(list, list) {
				uri := uri
				if i >= len(list) {
					// The user's catalog has other field IDs and manifests. Spark is slow, so it reads those only without filters.
					if r.table.name == "widened" || (name == "spark" && r.what != "newest") {
						continue
					}
					uri = published
					icebergrest.AwaitSnapshot(t, published, lakeformat.CatalogNameOf(r.table.name).String())
				}

				if (r.what != "newest" && r.what != "where") || (name == "pyiceberg" && notForPyIceberg.MatchString(r.q.Where)) {
					continue
				}

				got, err := e.Ask(engines.Request{
					Do:    "iceberg",
					Path:  uri,
					Name:  lakeformat.CatalogNameOf(r.table.name).String(),
					Where: strings.ReplaceAll(r.q.Where, "Z'", "+00:00'"),
				})
				if name == "pyiceberg" { // it reads a NULL list of structs as an empty one, in its own tables too
					got, r.want = withoutEmptyLists(got), withoutEmptyLists(r.want)
				}

				switch {
				case r.table.name == "widened":
					if err == nil || (!strings.Contains(err.Error(), "older files have it as decimal(10,2)") && name != "duckdb") {
						t.Errorf("%s is not refused with the reason: %v", r.table.name, err)
					}
				case err != nil:
					t.Errorf("%s %s: %.400v", r.table.name, r.q.Where, err)
				case name == "pyiceberg" && r.table.name == "mapped-structs-in-a-map":
					if slices.Equal(got, r.want) {
						t.Error("api/internal/iceberg/DESIGN.md says that it reads these members as NULL, and it is right")
					}
				case !slices.Equal(got, r.want):
					t.Errorf("%s %s: %d rows, want %d\n%s", r.table.name, r.q.Where, len(got), len(r.want), firstDifferences(got, r.want))
				default:
					equal++
				}
			}

			t.Logf("FIGURE Iceberg reader %s: %d readings equal", name, equal)
			t.Run("states", func(t *testing.T) { readIcebergStates(t, e, "http://"+rest) })
		})
	}
}

// notForPyIceberg matches conditions that its grammar lacks, and one that NaN meets only in SQL.
var notForPyIceberg = regexp.MustCompile(`1e300|NOT BETWEEN|LIKE '[%_]|first > 1`)

func withoutEmptyLists(lines []string) (out []string) {
	for _, l := range lines {
		out = append(out, strings.ReplaceAll(l, "[]", "null"))
	}
	slices.Sort(out)
	return out
}
