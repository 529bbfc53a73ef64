package export

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"sluice.io/sluice/internal/lake/iceberg/avroread"
	"sluice.io/sluice/internal/lakeformat"
)

// A new Iceberg snapshot builds on the files of the last one, so this file reads back what Sluice has published. A file in a manifest is
// *live* unless the manifest records that it was removed.

// inventory has the files and the manifests of a published snapshot.
type inventory struct {
	entries   entries
	manifests []listedManifest
}

func newInventory() *inventory { return &inventory{entries: entries{}} }

// listedManifest is a manifest with its record in a manifest list, in Avro's encoding.
type listedManifest struct {
	url    string
	record []byte
	// hasSummaries is false in the lists of release 0.6.
	hasSummaries bool
	firstRowID   *int64 // of a data manifest in format version 3
}

// entries are the live entries of a published snapshot, by their names in a fileSet.
type entries map[string]earlierEntry

// earlierEntry is an entry of an earlier manifest, without the bounds of its columns.
//
// Its origin has its status and the snapshot that added the file. Its content tells a data file from a delete file, which
// lists deleted rows.
type earlierEntry struct {
	origin
	listedFile
	content  content
	manifest string // the URL
}

// listedFile is what a manifest says about a file or a deletion vector.
type listedFile struct {
	url           string
	partition     []byte // in Avro's encoding
	records, size int64
	refersTo      string // the URL of the data file whose rows it deletes
	vector        blob
	firstRowID    *int64 // nil: its rows have no IDs yet
}

func (f listedFile) isVector() bool { return f.vector != blob{} }

func (f listedFile) contentSize() int64 { return cmp.Or(f.vector.length, f.size) }

func (f listedFile) format() string {
	if f.isVector() {
		return "PUFFIN"
	}
	return "PARQUET"
}

// urls returns the URLs of the data files, delete files and Puffin files. The inventory may be nil.
func (inv *inventory) urls() fileSet {
	urls := fileSet{}
	if inv != nil {
		for _, e := range inv.entries {
			urls[e.url] = true
		}
	}
	return urls
}

// inventoryOf returns the inventory of a published snapshot, or nil if that is nil or has lost a manifest.
func (a *attempt) inventoryOf(ctx context.Context, s *snapshot) (*inventory, error) {
	if s == nil {
		return nil, nil
	}
	found, err := a.readInventory(ctx, s.ManifestList)
	if isLost(err) {
		return nil, nil
	}
	return found, err
}

// readList reads a manifest list that this package has published.
func (a *attempt) readList(ctx context.Context, url string) ([]listedManifest, error) {
	list, err := a.target().read(ctx, url)
	if err != nil {
		return nil, err
	}
	return decodeList(list)
}

// decodeList returns the manifests of a manifest list. It keeps the bytes of their records, so that the next list can repeat them.
func decodeList(list []byte) (manifests []listedManifest, err error) {
	c, err := avroread.Open(list)
	if err != nil {
		return nil, errDamaged
	}

	fields := fieldsOf(c.Schema)
	if len(fields) < 2 {
		return nil, errDamaged
	}

	err = eachRecord(c, func(r *avroread.Reader) {
		record := r.Rest()
		m := listedManifest{url: r.Text()}
		for _, f := range fields[1:] {
			switch f.Name {
			case "partitions":
				m.hasSummaries = avroread.NewReader(skipFields(r, []avroField{f})).Long() == present
			case "first_row_id":
				m.firstRowID = readOptionalLong(r)
			default:
				skip(r, f.Type)
			}
		}

		m.record = record[:len(record)-len(r.Rest())]
		manifests = append(manifests, m)
	})
	return manifests, err
}

// readInventory reads the manifests of a snapshot that this package has published.
func (a *attempt) readInventory(ctx context.Context, listURL string) (*inventory, error) {
	manifests, err := a.readList(ctx, listURL)
	if err != nil {
		return nil, err
	}

	found := entries{}
	for _, m := range manifests {
		manifest, err := a.target().read(ctx, m.url)
		if err != nil {
			return nil, err
		}
		if err := found.read(m, manifest); err != nil {
			return nil, err
		}
	}

	// Users may delete the folder of the delete files, since it is derived. One request is enough to notice that.
	for _, e := range found {
		if e.content == deletes && a.copies == nil && strings.Contains(e.url, lakeformat.DeletesFolder) {
			if _, err := a.to.Lake.Stat(ctx, a.keyOf(e.url)); err != nil {
				return nil, err
			}
			break
		}
	}
	return &inventory{found, manifests}, nil
}

// These are positions of fields in the records of newManifest.
const fileField, partitionIndex, firstMetric = 4, 3, 6

// read adds the live entries of a manifest.
func (found entries) read(m listedManifest, manifest []byte) error {
	c, err := avroread.Open(manifest)
	if err != nil {
		return errDamaged
	}

	fields := fieldsOf(c.Schema)
	if len(fields) <= fileField {
		return errDamaged
	}
	file := fieldsOf(fields[fileField].Type)
	if len(file) < firstMetric {
		return errDamaged
	}

	vectors := strings.Fields(c.Header[lakeformat.ManifestVectors])
	nextRowID := m.firstRowID
	return eachRecord(c, func(r *avroread.Reader) {
		e := readEntry(r, file)
		e.manifest = m.url
		if e.status == deleted {
			return
		}
		if e.firstRowID == nil && nextRowID != nil {
			e.firstRowID = nextRowID
			nextRowID = new(*nextRowID + e.records)
		}

		switch {
		case e.content == data:
			found[e.url] = e
		case !e.isVector():
			found[nameOfDeletes(e.url)] = e
		case len(vectors) == 0:
			r.Fail()
		default:
			found[vectors[0]] = e
			vectors = vectors[1:]
		}
	})
}

// readEntry reads an entry of a manifest. file has the fields of its data_file.
func readEntry(r *avroread.Reader, file []avroField) (e earlierEntry) {
	e.status = status(r.Long())
	e.snapshot = r.OptionalLong()
	e.sequence = r.OptionalLong()
	r.OptionalLong() // The file's sequence number is the same.
	e.content = content(r.Long())
	if e.content != data && e.content != deletes {
		r.Fail()
	}

	e.url = r.Text()
	r.Text() // The format follows from the other fields.
	e.partition = slices.Clone(skipFields(r, file[partitionIndex:partitionIndex+1]))
	e.records = r.Long()
	e.size = r.Long()

	for _, f := range file[firstMetric:] {
		switch f.Name {
		case "referenced_data_file":
			if r.Long() == present {
				e.refersTo = r.Text()
			}
		case "first_row_id":
			e.firstRowID = readOptionalLong(r)
		case "content_offset":
			e.vector.offset = r.OptionalLong()
		case "content_size_in_bytes":
			e.vector.length = r.OptionalLong()
		default:
			skip(r, f.Type)
		}
	}

	return e
}
