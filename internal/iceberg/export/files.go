package export

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"

	"sluice.io/sluice/connectors/columnar"
	"sluice.io/sluice/connectors/delta"
	"sluice.io/sluice/connectors/delta/rows"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/connectors/store"
	"sluice.io/sluice/internal/guard"
	"sluice.io/sluice/internal/lakenames"
)

// dataFile is a file of the Delta table with what its entries in the manifests need.
type dataFile struct {
	*delta.Add
	url     string
	records int64
	// The delete file, if there is a deletion vector.
	deletesKey  string
	deletesURL  string
	deletesSize int64
}

// maxRequests is the number of concurrent requests of an export.
const maxRequests = 8

// dataFiles returns the files of the snapshot, after it has written the delete files that are missing.
func (ex *exporter) dataFiles(ctx context.Context) ([]dataFile, error) {
	files := make([]dataFile, 0, ex.snapshot.NumFiles())
	for a := range ex.snapshot.Files() {
		files = append(files, dataFile{Add: a})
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

func (ex *exporter) complete(ctx context.Context, f *dataFile) error {
	key, err := ex.table.ObjectKey(f.Path)
	if err != nil {
		return err
	}

	f.url = ex.url(key)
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

	key = ex.key(lakenames.DeleteFile(f.Path, f.DVID(), f.url))
	f.deletesKey = key
	f.deletesURL = ex.url(key)
	if e, ok := ex.earlier[f.deletesURL]; ok {
		f.deletesSize = e.size
		return nil
	}

	info, err := ex.table.Bucket().Stat(ctx, key)
	if errors.Is(err, store.ErrNotFound) {
		info, err = ex.putDeletes(ctx, f, key)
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

// putDeletes writes the deletion vector of f as a position delete file.
func (ex *exporter) putDeletes(ctx context.Context, f *dataFile, key string) (store.Info, error) {
	deleted, err := rows.DeletedRows(ctx, ex.table, f.Add)
	if err != nil {
		return store.Info{}, err
	}
	var file bytes.Buffer

	// Readers of Iceberg read these files in batches whatever the table's properties say, and older ones then need plain encodings.
	w, err := columnar.NewWriter(&file, deletesSchema, columnar.WriterOptions{Mapping: columnar.MapID, NoPacking: true, Compression: "zstd"})
	if err != nil {
		return store.Info{}, err
	}

	b := columnar.NewBuilder(deletesSchema)
	for positions := deleted.Iterator(); positions.HasNext(); b.Reset() {
		for positions.HasNext() && b.Len() < 4096 {
			b.AppendString(0, f.url)
			b.AppendInt(1, int64(positions.Next()))
		}
		if err := w.Write(b.View()); err != nil {
			return store.Info{}, err
		}
	}

	if _, err := w.Close(); err != nil {
		return store.Info{}, err
	}
	err = ex.table.Bucket().PutIfAbsent(ctx, key, file.Bytes())
	if errors.Is(err, store.ErrExists) { // another node came first, perhaps of a release whose file has another size
		return ex.table.Bucket().Stat(ctx, key)
	}
	return store.Info{Size: int64(file.Len())}, err
}
