package export

import (
	"context"
	"encoding/binary"
	"hash/crc32"
	"io"
	"slices"
	"strconv"

	"sluice.io/sluice/internal/lake/delta/dv"
	"sluice.io/sluice/internal/lake/delta/rows"
)

// In format version 3, deleted rows are listed by deletion vectors, which have Delta's encoding. They are blobs in a Puffin file, and each
// snapshot writes one such file for the vectors that it adds.

const (
	puffinMagic = "PFA1"
	// rowPositionID is the ID of Iceberg's column _pos.
	rowPositionID = 2147483645
	// vectorsAtOnce is the number of vectors that are read together, and so are in memory.
	vectorsAtOnce = 32
)

// blob is the place of a deletion vector in its Puffin file. It is zero for all other files.
type blob struct{ offset, length int64 }

// putVectors writes the deletion vectors of some data files, and notes in each where its vector is.
func (ex *exporter) putVectors(ctx context.Context, key string, files []*dataFile) error {
	ex.written = append(ex.written, key)
	return ex.target.stream(ctx, key, func(w io.Writer) error {
		if _, err := io.WriteString(w, puffinMagic); err != nil {
			return err
		}

		size := int64(len(puffinMagic))
		for some := range slices.Chunk(files, vectorsAtOnce) {
			blobs, err := ex.encodeVectors(ctx, some, size)
			if err != nil {
				return err
			}
			if _, err := w.Write(blobs); err != nil {
				return err
			}
			size += int64(len(blobs))
		}

		footer := puffinFooter(files)
		for _, f := range files {
			f.deletesURL = ex.target.url(key)
			f.deletesSize = size + int64(len(footer))
		}
		_, err := w.Write(footer)
		return err
	})
}

// encodeVectors returns the blobs of some files, which will be stored at an offset. Decoding them first verifies their checksums.
func (ex *exporter) encodeVectors(ctx context.Context, files []*dataFile, offset int64) (blobs []byte, _ error) {
	vectors, err := rows.DeletedRowsOf(ctx, ex.table, addsOf(files))
	if err != nil {
		return nil, err
	}

	for i, vector := range vectors {
		payload, err := dv.Marshal(vector)
		if err != nil {
			return nil, err
		}

		start := len(blobs)
		blobs = binary.BigEndian.AppendUint32(blobs, uint32(len(payload)))
		blobs = append(blobs, payload...)
		blobs = binary.BigEndian.AppendUint32(blobs, crc32.ChecksumIEEE(payload))
		files[i].vector = blob{offset + int64(start), int64(len(blobs) - start)}
	}

	return blobs, nil
}

func puffinFooter(files []*dataFile) []byte {
	const inherited, uncompressed = -1, 0
	blobs := make([]object, len(files))
	for i, f := range files {
		blobs[i] = object{
			"type":            "deletion-vector-v1",
			"fields":          []int{rowPositionID},
			"snapshot-id":     inherited,
			"sequence-number": inherited,
			"offset":          f.vector.offset,
			"length":          f.vector.length,
			"properties":      object{"referenced-data-file": f.url, "cardinality": strconv.FormatInt(f.DeletionVector.Cardinality, 10)},
		}
	}

	payload := jsonText(object{"blobs": blobs, "properties": object{"created-by": "Sluice"}})
	footer := []byte(puffinMagic + payload)
	footer = binary.LittleEndian.AppendUint32(footer, uint32(len(payload)))
	footer = binary.LittleEndian.AppendUint32(footer, uncompressed)
	return append(footer, puffinMagic...)
}

// revivesRows reports whether a data file has lost its vector, or has another one that is not larger, as after a restore. Iceberg requires
// that vectors only grow, and PyIceberg also applies the replaced ones in a Puffin file that is still in use.
func (w *stepWriter) revivesRows() bool {
	for id, e := range w.inventory.entries {
		f := w.files[e.refersTo]
		if e.isVector() && f != nil && f.deletesID != id && (f.DeletionVector == nil || f.DeletionVector.Cardinality <= e.records) {
			return true
		}
	}
	return false
}
