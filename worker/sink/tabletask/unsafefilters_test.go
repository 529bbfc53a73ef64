package tabletask

import (
	"crypto/sha512"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/parquet"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/sink/sinktest"
)

// hasBloomFilters reports whether any file of a table has one.
func (r *rig) hasBloomFilters(path string) bool {
	s := r.Snapshot(path)
	for add := range s.Files() {
		chunks := expect.Must(rows.OpenFile(r.ctx, s.Table(), add)).Meta().RowGroups[0].Columns
		if slices.ContainsFunc(chunks, func(c parquet.ColumnChunk) bool { return c.BloomFilter.Length > 0 }) {
			return true
		}
	}
	return false
}

// widenKeyInPlace leaves a table as release 0.8 did when its long key became a decimal.
func (r *rig) widenKeyInPlace(path string) {
	s := r.Snapshot(path)
	c := s.Table().NewCommit(s)
	for add := range s.Files() {
		old := *add
		old.Path = "old-" + add.Path
		old.Tags = lakeformat.PlainEncodings.Tags()
		count, _ := add.NumRecords()
		old.Written = &delta.Written{Size: add.Size, Rows: count}
		r.Must(r.Lake.Put(r.ctx, path+"/"+old.Path, expect.Must(r.Lake.Get(r.ctx, path+"/"+add.Path))))
		c.Remove(add)
		c.Append(old)
	}

	c.Rearrange()
	r.Must(c.Do(r.ctx).Err)

	s = r.Snapshot(path)
	columns := schema.Schema{Fields: slices.Clone(s.Schema().Fields)}
	key := &columns.Fields[columns.Index("id")]
	metadata := map[string]json.RawMessage{"delta.typeChanges": []byte(`[{"fromType":"long","toType":"decimal(20,0)"}]`)}
	maps.Copy(metadata, key.Metadata)
	key.Metadata = metadata
	key.Type = schema.DecimalOf(20, 0)

	wider := s.Metadata.Clone()
	wider.SchemaString = columns.String()
	wider.Configuration[delta.PropEnableTypeWidening] = "true"
	c = s.Table().NewCommit(s)
	c.SetMetadata(wider)
	r.Must(c.Do(r.ctx).Err)
}

func TestUnsafeBloomFiltersAreReplacedInATableWithoutChanges(t *testing.T) {
	withBothRouters(t, "silver.compatibility=full ", func(t *testing.T, r *rig) {
		const count = 1200
		var words strings.Builder
		random := rand.New(rand.NewPCG(1, 1))
		for i := range count {
			fmt.Fprintf(&words, `a%d,"noise":"%x" `, random.Int64(), sha512.Sum512(fmt.Append(nil, i)))
		}

		r.send("t", 0, words.String())
		r.mergeAll("")
		r.widenKeyInPlace("s/a")
		expect.Equal(t, r.hasBloomFilters("s/a"), true)

		r.start("")
		sinktest.Pass(time.Minute)
		expect.Equal(t, r.hasBloomFilters("s/a"), false)
		r.WantNotices("")

		s := r.Snapshot("s/a")
		stored, _ := s.NumRecords()
		expect.Equal(t, stored, count)
		for add := range s.Files() {
			expect.Equal(t, lakeformat.HasSafeFilters(add.Tags), true, "the next owner need not read the footer")
		}
	})
}
