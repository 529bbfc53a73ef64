package readertest

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/optimize"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/delta/survey"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lake/parquet"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/testkit/parquetpages"
	"sluice.io/sluice/worker/gold"
)

// textFiles returns files with the texts for which a writer might choose uncompressed DELTA_BYTE_ARRAY, under each codec.
func textFiles(t *testing.T) map[string][]byte {
	s := schema.Schema{Fields: []schema.Field{
		{Name: "event_id", Type: schema.Of(schema.String)},
		{Name: "random", Type: schema.Of(schema.Binary)},
	}}

	b := columnar.NewBuilder(s)
	for i := range 2000 {
		id := fmt.Sprint("shop.public.orders-0-", i)
		hash := sha256.Sum256([]byte(id))
		b.AppendString(0, id)
		b.AppendString(1, string(hash[:]))
	}

	files := map[string][]byte{}
	for _, codec := range []string{"snappy", "zstd", "gzip", "lz4_raw", "uncompressed"} {
		var file bytes.Buffer
		w, err := columnar.NewWriter(&file, s, columnar.WriterOptions{Compression: codec, PageRows: 1100})
		if err != nil {
			t.Fatal(err)
		}
		if err := w.Write(b.View()); err != nil {
			t.Fatal(err)
		}
		if _, err := w.Close(); err != nil {
			t.Fatal(err)
		}
		files[codec] = file.Bytes()
	}

	return files
}

func TestNoCodecWritesWhatSparkMisreads(t *testing.T) {
	for codec, file := range textFiles(t) {
		footer, err := parquet.ReadMeta(bytes.NewReader(file), int64(len(file)))
		if err != nil {
			t.Fatal(err)
		}
		if survey.ClassOf(footer) == lakeformat.MisreadEncodings {
			t.Errorf("a file under %s has uncompressed DELTA_BYTE_ARRAY", codec)
		}
	}
}

// wantClass checks the highest class of a table's files by their footers, and that no tag promises too much.
func (p *pipeline) wantClass(path string, want lakeformat.Encodings) {
	p.t.Helper()
	s, highest := p.snapshot(path), lakeformat.PlainEncodings
	for a := range s.Files() {
		f, err := rows.OpenFile(p.t.Context(), s.Table(), a)
		p.must(err)
		class := survey.ClassOf(f.Meta())
		highest = max(highest, class)

		tagged, found := lakeformat.TaggedEncodings(a.Tags)
		if class != lakeformat.MisreadEncodings && (!found || tagged < class || tagged > want) {
			p.t.Errorf("%s/%s has the class %d, and the tags %v", path, a.Path, class, a.Tags)
		}
	}

	if highest != want {
		p.t.Errorf("the files of %s have the class %d, want %d", path, highest, want)
	}
}

// sendRows merges 50 rows, whose keys begin at first.
func (p *pipeline) sendRows(first int) {
	var records []*connectors.Record
	for id := range 50 {
		records = append(records, p.upsert(first+id))
	}
	p.send(records...)
}

func TestEncodingsFollowTheFormatVersion(t *testing.T) {
	const compact = "table.properties=delta.parquet.format.version=2.12.0"
	p := newPipeline(t, mem.New("lake"))
	p.sendRows(0)
	p.wantClass(silverPath, lakeformat.PlainEncodings)
	for path := range goldQueries {
		p.wantClass(path, lakeformat.PlainEncodings)
	}

	p.rebuild(compact)
	p.wantClass(silverPath, lakeformat.CompactEncodings)
	p.rebuild("table.properties=")
	p.wantClass(silverPath, lakeformat.PlainEncodings)

	p.restart(compact)
	p.must(p.merger.Idle(t.Context()))
	p.restart("table.properties=")
	p.sendRows(50)
	p.wantClass(silverPath, lakeformat.PlainEncodings)

	// A table of release 0.7 lacks the property.
	s := p.snapshot(silverPath)
	m := s.Metadata.Clone()
	delete(m.Configuration, delta.PropParquetVersion)
	c := s.Table().NewCommit(s)
	c.SetMetadata(m)
	p.must(c.Do(t.Context()).Err)
	p.rebuild()
	p.wantClass(silverPath, lakeformat.CompactEncodings)
}

// spoil replaces the files of a table with ones in which Spark misreads a column.
func (p *pipeline) spoil(path, column string) {
	ctx, s := p.t.Context(), p.snapshot(path)
	c := s.Table().NewCommit(s)
	for a := range s.Files() {
		data, err := p.lake.Get(ctx, path+"/"+a.Path)
		p.must(err)
		data, err = parquetpages.Misread(data, column)
		p.must(err)

		spoiled := *a
		spoiled.Path = "old-" + a.Path
		spoiled.Size = int64(len(data))
		spoiled.Tags = nil
		count, _ := a.NumRecords()
		spoiled.Written = &delta.Written{Size: spoiled.Size, Rows: count}
		p.must(p.lake.Put(ctx, path+"/"+spoiled.Path, data))
		c.Remove(a)
		c.Append(spoiled)
	}

	c.Rearrange()
	p.must(c.Do(ctx).Err)
	p.wantClass(path, lakeformat.MisreadEncodings)
}

func TestCompactionReplacesWhatSparkMisreads(t *testing.T) {
	for name, compact := range map[string]func(p *pipeline){
		"the owner": func(p *pipeline) {
			p.restart()
			for range 100 {
				p.must(p.merger.Idle(p.t.Context()))
			}
		},
		"another writer": func(p *pipeline) {
			p.must(new(survey.Files).ReplaceAll(p.t.Context(), p.snapshot(silverPath).Table(), new(optimize.Result)))
		},
	} {
		t.Run(name, func(t *testing.T) {
			p := newPipeline(t, mem.New("lake"), "silver.partition.by=id") // There are more files than one step examines.
			p.maintainers = nil
			p.sendRows(0)
			before := p.snapshot(silverPath)

			p.spoil(silverPath, "_event_id")
			compact(p)
			p.wantClass(silverPath, lakeformat.PlainEncodings)

			difference, err := rows.Diff(t.Context(), before, p.snapshot(silverPath), rows.DiffOptions{})
			p.must(err)
			if !difference.Equal() {
				t.Errorf("the rows have changed: %+v", difference)
			}
		})
	}
}

func TestGoldReplacesWhatSparkMisreads(t *testing.T) {
	const path = "gold/sites"
	p := newPipeline(t, mem.New("lake"))
	start := func() {
		k, err := gold.New(gold.Options{Connector: "g", Lake: p.lake, Path: path, Query: "SELECT id, site FROM silver.t"})
		p.must(err)
		t.Cleanup(k.Close)
		p.maintainers = []*gold.Maintainer{k}
	}

	start()
	for id := range 20 { // Each commit adds a file, so the search goes on in an idle step.
		p.send(p.upsert(id))
	}
	p.spoil(path, "site")

	start()
	p.updateGold()
	p.updateGold()
	p.wantClass(path, lakeformat.PlainEncodings)

	p.send(p.upsert(0))
	if count, _ := p.snapshot(path).NumRecords(); count != 20 {
		t.Errorf("after an update, the table has %d rows", count)
	}
}
