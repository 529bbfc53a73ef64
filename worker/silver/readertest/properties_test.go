package readertest

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"testing"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/optimize"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lake/parquet"
	"sluice.io/sluice/worker/gold"
)

// checkFiles checks the codec of every data file and change file that a table has got since a version, and which columns of the data files
// have statistics. It returns the operations that have added files.
func (p *pipeline) checkFiles(path string, since int64, codec, stats string) map[string]bool {
	p.t.Helper()
	s, operations := p.snapshot(path), map[string]bool{}
	check := func(operation string, a *delta.Add) {
		f, err := rows.OpenFile(p.t.Context(), s.Table(), a)
		p.must(err)
		// Columns that compression would not shrink are stored without it.
		if !slices.ContainsFunc(f.Meta().RowGroups[0].Columns, func(c parquet.ColumnChunk) bool { return c.Codec.String() == codec }) {
			p.t.Errorf("%s has written %s/%s without %s", operation, path, a.Path, codec)
		}
	}

	for e, err := range s.Table().Commits(p.t.Context(), since, -1) {
		p.must(err)
		operation := e.CommitInfo.Operation
		for _, a := range e.Adds {
			if slices.ContainsFunc(e.Removes, func(x *delta.Remove) bool { return x.Path == a.Path }) {
				continue // It only has a new deletion vector.
			}
			operations[operation] = true
			check(operation, a)
			if got := p.columnsWithStats(s, a); got != stats {
				p.t.Errorf("%s has written %s/%s with statistics of %q, want %q", operation, path, a.Path, got, stats)
			}
		}

		for _, c := range e.CDC {
			check(operation, &delta.Add{Path: c.Path, Size: c.Size})
		}
	}

	return operations
}

func (p *pipeline) columnsWithStats(s *delta.Snapshot, a *delta.Add) string {
	var stats struct{ NullCount map[string]any }
	p.must(json.Unmarshal([]byte(a.Stats), &stats))
	var names []string
	for _, f := range s.Schema().Fields {
		if _, ok := stats.NullCount[delta.PhysicalName(&f)]; ok {
			names = append(names, f.Name)
		}
	}
	return strings.Join(names, " ")
}

// restart opens the silver table with further settings.
func (p *pipeline) restart(settings ...string) {
	p.must(p.merger.Close(p.t.Context()))
	p.set(settings...)
	p.open(silverPath)
}

// setProperty sets a property of the silver table, as another engine would.
func (p *pipeline) setProperty(name, value string) {
	s := p.snapshot(silverPath)
	m := s.Metadata.Clone()
	m.Configuration[name] = value
	c := s.Table().NewCommit(s)
	c.SetMetadata(m)
	p.must(c.Do(p.t.Context()).Err)
}

func TestEveryWriterOfSilverHonorsTableProperties(t *testing.T) {
	for _, setting := range []string{"silver.compatibility=widest", "silver.merge.mode=copy-on-write", "silver.columns.renames=id:order id"} {
		t.Run(setting, func(t *testing.T) {
			p := newPipeline(t, mem.New("lake"), setting,
				"table.properties=delta.parquet.compression.codec=gzip,delta.dataSkippingStatsColumns=price,missing")
			p.maintainers = nil
			for id := range 8 {
				p.send(p.upsert(id), p.upsert(id+100), p.upsert(0))
			}

			erased := p.offset - 1
			p.erase(func(offset int64) bool { return offset == erased })
			p.hasNote = true
			p.send(p.upsert(1))
			p.rebuild()
			p.send(p.upsert(200))
			_, err := optimize.Run(t.Context(), p.snapshot(silverPath).Table(), optimize.Options{})
			p.must(err)

			key := p.snapshot(silverPath).Schema().Fields[0].Name
			operations := p.checkFiles(silverPath, 0, "gzip", key+" price _cdc_timestamp")
			if listed, _ := p.snapshot(silverPath).Property(delta.PropStatsColumnNames); listed != "price,missing,"+key {
				t.Errorf("engines that use only the listed statistics cannot skip by the key %s: the list is %s", key, listed)
			}
			erasure := operations["REORG"] || operations["DELETE"]
			if !erasure || !operations["STREAMING UPDATE"] || !operations["OPTIMIZE"] || !operations["UPDATE"] || !operations["REBUILD"] {
				t.Errorf("only these operations have added files: %q", slices.Sorted(maps.Keys(operations)))
			}
		})
	}
}

func TestTablePropertiesOfAnExistingSilverTable(t *testing.T) {
	const all = "id site price _cdc_operation _cdc_timestamp _event_id _cdc_sequence"
	p := newPipeline(t, mem.New("lake"), "silver.compatibility=full")
	p.send(p.upsert(1))
	p.checkFiles(silverPath, 0, "zstd", all)
	wantNext := func(step func(), codec, stats string) {
		t.Helper()
		since := p.snapshot(silverPath).Version + 1
		step()
		if len(p.checkFiles(silverPath, since, codec, stats)) == 0 {
			t.Error("no file was written")
		}
	}
	update := func() { p.send(p.upsert(1)) }

	p.restart("table.properties=delta.parquet.compression.codec=gzip,delta.dataSkippingNumIndexedCols=0,owner=ann")
	p.must(p.merger.Idle(t.Context()))
	if owner, _ := p.snapshot(silverPath).Property("owner"); owner != "ann" {
		t.Error("a table without changes has not got its properties")
	}
	wantNext(update, "gzip", "id _cdc_timestamp")

	p.restart("table.properties=delta.dataSkippingNumIndexedCols=0")
	wantNext(update, "snappy", "id _cdc_timestamp")

	wantNext(func() { p.rebuild() }, "snappy", "id _cdc_timestamp") // It has no codec now, like a table of 0.6.

	p.setProperty(delta.PropCompressionCodec, "brotli") // Sluice cannot write it.
	p.restart()
	wantNext(update, "snappy", "id _cdc_timestamp")

	p.setProperty(delta.PropCompressionCodec, "ZSTD")
	wantNext(func() { p.rebuild("table.properties=") }, "zstd", all)
	if _, stays := p.snapshot(silverPath).Property(delta.PropStatsColumns); stays {
		t.Error("the rebuild has kept a property that the connector does not set")
	}
}

func TestGoldHonorsTableProperties(t *testing.T) {
	const path = "gold/groups"
	p := newPipeline(t, mem.New("lake"))
	since := int64(0)
	for _, codec := range []string{"zstd", "gzip"} { // first for a new table, and then for an existing one
		k, err := gold.New(gold.Options{
			Connector:      "g",
			Lake:           p.lake,
			Path:           path,
			Query:          goldQueries[path],
			ChangeDataFeed: true,
			Properties:     map[string]string{delta.PropCompressionCodec: codec, delta.PropStatsColumns: "1"},
		})

		p.must(err)
		t.Cleanup(k.Close)
		p.maintainers = []*gold.Maintainer{k}
		for id := range 4 {
			p.send(p.upsert(id))
		}

		if !p.checkFiles(path, since, codec, "site")["WRITE"] {
			t.Error("no file was written")
		}
		since = p.snapshot(path).Version + 1
	}
}
