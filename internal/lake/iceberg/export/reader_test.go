package export

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"slices"
	"testing"

	"github.com/RoaringBitmap/roaring/v2/roaring64"
	"github.com/apache/arrow/go/v17/parquet"
	"github.com/apache/arrow/go/v17/parquet/compress"
	"github.com/apache/arrow/go/v17/parquet/file"

	"sluice.io/sluice/internal/lake/iceberg/avroread"
	"sluice.io/sluice/internal/testkit/expect"
)

// Arrow has one decoder for the process, which must not belong to the simulated time of a test.
var _ = expect.Must(compress.GetCodec(compress.Codecs.Zstd)).Decode(nil, nil)

// reader reads snapshots by the rules of Iceberg's specification, without the code of this package.
type reader struct {
	testing.TB
	get func(url string) []byte
}

// scan is what a reader finds in a snapshot. A row is the value of its first column.
type scan struct {
	rows   []int64
	rowIDs map[string]int64 // by the URL and the position of each row
	// byFile has the rows of each data file, and entries the live data_file records with their sequence numbers.
	byFile  map[string][]int64
	entries []object
	// used has the URLs of all files, and removed those in entries with the status DELETED.
	used    fileSet
	removed []string
}

func decodeAvro(r *avroread.Reader, typ any) any {
	switch t := typ.(type) {
	case []any:
		return decodeAvro(r, t[r.Long()])
	case object:
		values := object{}
		if t["type"] == "array" {
			r.Items(func() { values[fmt.Sprint(len(values))] = decodeAvro(r, t["items"]) })
			return values
		}
		for _, f := range t["fields"].([]any) {
			values[f.(object)["name"].(string)] = decodeAvro(r, f.(object)["type"])
		}
		return values
	}

	switch typ {
	case "null":
		return nil
	case "string", "bytes":
		return r.Text()
	case "boolean":
		return r.Take(1)[0] == 1
	}
	return r.Long()
}

func (r reader) records(url string) (records []object) {
	c := expect.Must(avroread.Open(r.get(url)))
	expect.NoError(r, c.EachBlock(func(block *avroread.Reader, count int64) error {
		for range count {
			records = append(records, decodeAvro(block, c.Schema).(object))
		}
		return nil
	}))
	return records
}

func readColumn[T any](content []byte, index int) []T {
	group := expect.Must(file.NewParquetReader(bytes.NewReader(content))).RowGroup(0)
	values := make([]T, group.NumRows())
	chunk := expect.Must(group.Column(index)).(interface {
		ReadBatch(int64, []T, []int16, []int16) (int64, int, error)
	})

	if _, _, err := chunk.ReadBatch(group.NumRows(), values, make([]int16, len(values)), nil); err != nil {
		panic(err)
	}
	return values
}

func (r reader) plan(list string) scan {
	s := scan{rowIDs: map[string]int64{}, byFile: map[string][]int64{}, used: fileSet{list: true}}
	for _, m := range r.records(list) {
		url := m["manifest_path"].(string)
		s.used[url] = true
		expect.Equal(r, m["manifest_length"].(int64), int64(len(r.get(url))))
		next, inherits := m["first_row_id"].(int64)

		for _, e := range r.records(url) {
			f := e["data_file"].(object)
			if e["status"] == int64(2) {
				s.removed = append(s.removed, f["file_path"].(string))
				continue
			}
			if inherits && f["first_row_id"] == nil {
				f["first_row_id"] = next
				next += f["record_count"].(int64)
			}

			f["sequence"] = e["sequence_number"]
			s.used[f["file_path"].(string)] = true
			s.entries = append(s.entries, f)
		}
	}

	return s
}

func (r reader) scan(list string) scan {
	s := r.plan(list)
	var counted int64
	for _, f := range s.entries {
		url := f["file_path"].(string)
		expect.Equal(r, f["file_size_in_bytes"].(int64), int64(len(r.get(url))), url)
		if f["content"] != int64(0) {
			counted -= f["record_count"].(int64)
			continue
		}

		counted += f["record_count"].(int64)
		gone := r.deletedFrom(f, s.entries)
		for i, row := range readColumn[int64](r.get(url), 0) {
			if first, ok := f["first_row_id"].(int64); ok {
				s.rowIDs[fmt.Sprint(url, " ", i)] = first + int64(i)
			}
			if !gone.ContainsInt(i) {
				s.byFile[url] = append(s.byFile[url], row)
				s.rows = append(s.rows, row)
			}
		}
	}

	expect.Equal(r, counted, int64(len(s.rows)), "the rows by the counts of the manifests")
	slices.Sort(s.rows)
	return s
}

func (r reader) deletedFrom(f object, entries []object) *roaring64.Bitmap {
	gone, url := roaring64.New(), f["file_path"].(string)
	for _, d := range entries {
		if d["content"] == int64(0) || d["sequence"].(int64) < f["sequence"].(int64) || jsonText(d["partition"]) != jsonText(f["partition"]) {
			continue
		}
		if to := d["referenced_data_file"]; to != nil && to != url {
			continue
		}

		bound := func(name string) string { return d[name].(object)["0"].(object)["value"].(string) }
		content := r.get(d["file_path"].(string))

		if d["file_format"] == "PUFFIN" {
			expect.Equal(r, gone.IsEmpty(), true, "a file has at most one vector")
			gone = r.vector(content, d)
		} else if bound("lower_bounds") <= url && url <= bound("upper_bounds") {
			paths := readColumn[parquet.ByteArray](content, 0)
			expect.Equal(r, slices.IsSortedFunc(paths, func(a, b parquet.ByteArray) int { return bytes.Compare(a, b) }), true)
			for i, position := range readColumn[int64](content, 1) {
				if string(paths[i]) == url {
					gone.Add(uint64(position))
				}
			}
		}
	}

	return gone
}

func (r reader) vector(puffin []byte, d object) *roaring64.Bitmap {
	end := len(puffin) - 12
	start := end - int(binary.LittleEndian.Uint32(puffin[end:]))
	expect.Equal(r, string(slices.Concat(puffin[:4], puffin[start-4:start], puffin[end+4:])), "PFA1PFA1\x00\x00\x00\x00PFA1")

	var footer struct {
		Blobs []struct {
			Offset, Length int64
			Properties     map[string]string
		}
	}

	expect.NoError(r, json.Unmarshal(puffin[start:end], &footer))
	offset, length := d["content_offset"].(int64), d["content_size_in_bytes"].(int64)
	expect.Contains(r, fmt.Sprint(footer), fmt.Sprintf("{%d %d map[cardinality:%d referenced-data-file:%s]}", offset, length,
		d["record_count"], d["referenced_data_file"]))

	payload := puffin[offset+4 : offset+length-4]
	expect.Equal(r, int(binary.BigEndian.Uint32(puffin[offset:])), len(payload))
	expect.Equal(r, binary.BigEndian.Uint32(puffin[offset+length-4:]), crc32.ChecksumIEEE(payload))
	expect.Equal(r, string(payload[:4]), "\xd1\xd3\x39\x64")

	vector := roaring64.New()
	expect.NoError(r, vector.UnmarshalBinary(payload[4:]))
	return vector
}
