package foreign

import (
	"crypto/sha256"
	"fmt"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/optimize"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/testkit/engines"
)

func TestOthersReadRecompressedFiles(t *testing.T) {
	engines.Home(t)
	_, _, todo := lakeOf(t, []table{{
		name: "recompressed",
		sc: schema.Schema{Fields: []schema.Field{
			col("unique_text", of(schema.String)), col("repeated_bytes", of(schema.Binary)), col("list", schema.ArrayOf(of(schema.Long))),
		}},
		conf:  conf(delta.PropCompressionCodec, "zstd", delta.PropStatsColumnNames, "id"),
		where: []string{"id = 20500", "id > 21100"},
		fill:  fillAndRecompress,
	}})

	for _, name := range []string{"delta-rs", "duckdb", "polars"} {
		t.Run(name, func(t *testing.T) { compare(t, engines.Start(t, name), todo) })
	}
}

func fillAndRecompress(k *kit) {
	k.values = func(t schema.Type, nullable bool, i int) connectors.Value {
		if t.Kind == schema.String && i%7 != 0 {
			return connectors.Text(fmt.Sprintf("%x", sha256.Sum256(fmt.Append(nil, i))))
		}
		return value(t, nullable, i%20)
	}

	c := k.tab.NewCommit(k.s)
	c.Append(k.write(21_000, 0, rows.WriteOptions{Compression: "snappy"})) // Each column has two pages.
	c.Append(k.write(200, 0, rows.WriteOptions{}))
	k.do(c, "WRITE")
	_, err := optimize.Run(k.ctx, k.tab, optimize.Options{Recompress: true})
	k.must(err)

	k.s = k.tab.Cached()
	file, err := rows.OpenFile(k.ctx, k.tab, k.files()[0])
	k.must(err)
	if groups := len(file.Meta().RowGroups); groups != 2 {
		k.Fatalf("the file has %d row groups instead of the two original ones", groups)
	}
}
