package export

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/sys/guard"
)

// dataFile is a file of the Delta table with what its entries in the manifests need.
type dataFile struct {
	*delta.Add
	url     string
	records int64
	// The delete file, if there is a deletion vector.
	deletesID   string // its name in a fileSet
	deletesKey  string
	deletesURL  string
	deletesSize int64
	vector      blob
	sharers     []*dataFile // all files with the same delete file, if there are several
}

// maxRequests is the number of concurrent requests of an export.
const maxRequests = 8

// dataFiles returns the files of the snapshot, after it has written the delete files that are missing.
func (ex *exporter) dataFiles(ctx context.Context) ([]dataFile, error) {
	files := make([]dataFile, 0, ex.snapshot.NumFiles())
	for a := range ex.snapshot.Files() {
		files = append(files, dataFile{Add: a})
	}
	if ex.sharesDeletes {
		shareDeletes(files)
	}

	return files, ex.completeAll(ctx, files)
}

// completeAll sets the other fields of files that have only their Add, and writes the delete files that are missing.
func (ex *exporter) completeAll(ctx context.Context, files []dataFile) error {
	g, ctx := guard.WithContext(ctx)
	for first := range maxRequests {
		g.Go(func() error {
			for i := first; i < len(files); i += maxRequests {
				if err := ex.complete(ctx, &files[i]); err != nil {
					return fmt.Errorf("file %s: %w", files[i].Path, err)
				}
			}
			return nil
		})
	}

	err := g.Wait()
	for _, f := range files {
		if f.deletesKey != "" {
			ex.deleteFiles = append(ex.deleteFiles, f.deletesKey)
		}
	}
	return err
}

// dataURL returns where readers find a data file.
func (ex *exporter) dataURL(f *delta.Add) (string, error) {
	if ex.copyNames != nil {
		return ex.target.url(ex.copyNames.keyOf(copyName(f))), nil
	}
	key, err := ex.table.ObjectKey(f.Path)
	return ex.url(key), err
}

// deletesOf returns the name in a fileSet for a deletion vector, and in format version 2 the key of its delete file.
func (ex *exporter) deletesOf(path, vectorID, dataURL string) (id, key string) {
	switch {
	case ex.isVersion3():
		return digest(dataURL, vectorID), ""
	case ex.copyNames != nil:
		key = ex.copyNames.keyOf(digest(dataURL, vectorID) + "-deletes.parquet")
	default:
		key = ex.key(lakeformat.DeleteFile(path, vectorID, dataURL))
	}
	return ex.target.url(key), key
}

func (ex *exporter) complete(ctx context.Context, f *dataFile) (err error) {
	f.url, err = ex.dataURL(f.Add)
	if err != nil {
		return err
	}

	var known bool
	f.records, known = f.NumRecords()
	if !known {
		file, err := rows.OpenFile(ctx, ex.table, f.Add)
		if err != nil {
			return err
		}
		f.records = file.NumRows()
	}

	if f.DeletionVector == nil {
		return nil
	}

	if f.sharers == nil {
		f.deletesID, f.deletesKey = ex.deletesOf(f.Path, f.DVID(), f.url)
	}
	if e, ok := ex.earlier[f.deletesID]; ok {
		f.deletesURL = e.url
		f.deletesSize = e.size
		f.vector = e.vector
		return nil
	}

	if f.deletesKey == "" { // The snapshot that adds the vector writes it.
		return nil
	}

	f.deletesURL = f.deletesID
	info, err := ex.target.Stat(ctx, f.deletesKey)
	if errors.Is(deniedAsMissing(err), objstore.ErrNotFound) { // If access is really denied, the write reports it.
		info, err = ex.putDeletes(ctx, f, f.deletesKey)
	}
	f.deletesSize = info.Size
	return err
}

// Ids that Iceberg reserves for the columns of position delete files.
const (
	filePathID = 2147483546
	positionID = 2147483545
)

func deletesColumn(name string, kind schema.Kind, id int) schema.Field {
	return schema.Field{
		Name:     name,
		Type:     schema.Of(kind),
		Metadata: map[string]json.RawMessage{columnar.KeyColumnID: []byte(strconv.Itoa(id))},
	}
}

var deletesSchema = schema.Schema{Fields: []schema.Field{
	deletesColumn("file_path", schema.String, filePathID), deletesColumn("pos", schema.Long, positionID)}}

func addsOf(files []*dataFile) []*delta.Add {
	adds := make([]*delta.Add, len(files))
	for i, f := range files {
		adds[i] = f.Add
	}
	return adds
}

// encodeDeletes returns a position delete file with the deletion vectors of some files, which must be sorted by their URLs.
func (ex *exporter) encodeDeletes(ctx context.Context, files []*dataFile) ([]byte, error) {
	vectors, err := rows.DeletedRowsOf(ctx, ex.table, addsOf(files))
	if err != nil {
		return nil, err
	}
	var file bytes.Buffer

	// Readers of Iceberg read these files in batches whatever the table's properties say, and older ones then need plain encodings.
	w, err := columnar.NewWriter(&file, deletesSchema, columnar.WriterOptions{Mapping: columnar.MapID, NoPacking: true, Compression: "zstd"})
	if err != nil {
		return nil, err
	}

	b := columnar.NewBuilder(deletesSchema)
	for i, deleted := range vectors {
		for positions := deleted.Iterator(); positions.HasNext(); b.Reset() {
			for positions.HasNext() && b.Len() < 4096 {
				b.AppendString(0, files[i].url)
				b.AppendInt(1, int64(positions.Next()))
			}
			if err := w.Write(b.View()); err != nil {
				return nil, err
			}
		}
	}

	_, err = w.Close()
	return file.Bytes(), err
}

// putDeletes writes the deletion vector of f as a position delete file.
func (ex *exporter) putDeletes(ctx context.Context, f *dataFile, key string) (objstore.Info, error) {
	file, err := ex.encodeDeletes(ctx, []*dataFile{f})
	if err != nil {
		return objstore.Info{}, err
	}
	if ex.copyNames != nil { // The catalog's storage may have no conditional writes.
		return objstore.Info{Size: int64(len(file))}, ex.target.Put(ctx, key, file)
	}

	err = ex.target.PutIfAbsent(ctx, key, file)
	if errors.Is(err, objstore.ErrExists) { // another node came first, perhaps of a release whose file has another size
		return ex.target.Stat(ctx, key)
	}
	return objstore.Info{Size: int64(len(file))}, err
}
