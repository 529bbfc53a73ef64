package runs

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"

	"sluice.io/sluice/internal/lake/objstore"
)

// Manifest lists the runs of a table. Any manifest that was ever written is true, so writers overwrite it without coordination.
type Manifest struct {
	// ID is random. It shows a writer that another one has replaced its manifest.
	ID         string       `json:"id"`
	Definition Definition   `json:"definition"`
	Runs       []Descriptor `json:"runs"`
	// Unchecked are the paths of data files that may duplicate keys of other files.
	Unchecked []string `json:"unchecked,omitempty"`
}

// Lists reports whether the manifest has the run with an ID.
func (m *Manifest) Lists(id string) bool {
	return slices.ContainsFunc(m.Runs, func(d Descriptor) bool { return d.ID == id })
}

// Definition is everything that the entries of a source depend on, besides its content.
type Definition struct {
	// Table is the ID of the Delta table.
	Table   string   `json:"table"`
	History bool     `json:"history,omitempty"`
	Keys    []string `json:"keys,omitempty"`
	// Columns describes the columns that are hashed, and Topics the source tables that are hashed with them.
	Columns []string `json:"columns"`
	Topics  []string `json:"topics,omitempty"`
	// Inserted are the columns of a table without key that are not hashed.
	Inserted []string `json:"inserted,omitempty"`
	// ComparesJSON reports whether texts with equal JSON have equal hashes.
	ComparesJSON bool `json:"compares_json,omitempty"`
	// Types has the names and the exact types of Columns. They matter only if rows may have rescued values, which Rescues reports.
	Types   []string `json:"types,omitempty"`
	Rescues bool     `json:"rescues,omitempty"`
}

// Holds reports whether entries that were made under d are the same under now. A further column is NULL in the old rows, which changes no
// hash, and neither does a wider integer. But either may change how a rescued value is hashed.
func (d *Definition) Holds(now *Definition) bool {
	rescuedAlike := !d.Rescues
	if now.Rescues {
		rescuedAlike = slices.Equal(d.Types, now.Types)
	}
	sameTable := d.Table == now.Table && d.History == now.History
	sameIdentity := slices.Equal(d.Keys, now.Keys) && slices.Equal(d.Inserted, now.Inserted) && d.ComparesJSON == now.ComparesJSON
	onlyExtended := hasPrefix(now.Columns, d.Columns) && hasPrefix(now.Topics, d.Topics)
	return rescuedAlike && sameTable && sameIdentity && onlyExtended
}

func hasPrefix(list, prefix []string) bool {
	return len(list) >= len(prefix) && slices.Equal(list[:len(prefix)], prefix)
}

// Descriptor describes a run.
type Descriptor struct {
	ID string `json:"id"`
	// WrittenMs is when its sources were last known to be in the table.
	WrittenMs int64    `json:"writtenMs"`
	Entries   int64    `json:"entries"`
	Sources   []Source `json:"sources"`
	Parts     []Part   `json:"parts"`
}

// SourceID identifies a data file or a segment of tombstones.
type SourceID struct {
	// Name is the path of a file in the log, or the name of a segment in the state.
	Name string `json:"name"`
	Size int64  `json:"size"`
	// Count is the number of physical rows, or of tombstones.
	Count   int64 `json:"count"`
	Segment bool  `json:"segment,omitempty"`
	// NewestMs is the time of a segment's newest tombstone.
	NewestMs int64 `json:"newestMs,omitempty"`
}

// Source is a file or a segment that a run covers.
type Source struct {
	SourceID
	// Newest has the newest position of each Kafka partition in a file.
	Newest []Position `json:"newest,omitempty"`
}

// Position is a sequence, and the row that begins or ends with it.
type Position struct {
	Sequence []byte `json:"sequence"`
	Row      int64  `json:"row"`
	Ended    bool   `json:"ended,omitempty"`
}

// Part describes an object of a run.
type Part struct {
	// First is its first key.
	First []byte `json:"first"`
	// Root is its last block.
	Root Extent `json:"root"`
}

// Size returns the size of the object.
func (p *Part) Size() int64 { return p.Root.Offset + p.Root.Length }

// Extent is a range of bytes in a part.
type Extent struct {
	Offset int64 `json:"offset"`
	Length int64 `json:"length"`
}

// A manifest is a line with manifestMagic and the CRC-32C of the rest, which is JSON. The version covers the parts too, and must change
// with anything that an entry is computed from. The runs of another version are ignored and written anew.
const manifestMagic = "sluice index runs 1"

func manifestHead(body []byte) string {
	return fmt.Sprintf("%s %08x", manifestMagic, crc32.Checksum(body, castagnoli))
}

func (m *Manifest) encode() ([]byte, error) {
	body, err := json.Marshal(m)
	return slices.Concat([]byte(manifestHead(body)), []byte("\n"), body), err
}

func decodeManifest(data []byte) (*Manifest, error) {
	head, body, _ := bytes.Cut(data, []byte("\n"))
	if string(head) != manifestHead(body) {
		return nil, errors.New("has a wrong checksum, or is from another release")
	}
	m := &Manifest{}
	if err := json.Unmarshal(body, m); err != nil {
		return nil, err
	}

	for _, d := range m.Runs {
		if slices.ContainsFunc(d.Parts, func(p Part) bool { return len(p.First) != keySize }) {
			return nil, errors.New("has an invalid key")
		}
	}

	return m, nil
}

// ReadManifest returns the manifest of the table, which is empty if there is none. With ErrDamaged, it is empty too.
func (f Folder) ReadManifest(ctx context.Context) (*Manifest, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTime)
	defer cancel()

	data, err := f.Bucket.Get(ctx, f.manifestKey())
	if errors.Is(err, objstore.ErrNotFound) {
		return &Manifest{}, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", f.manifestKey(), err)
	}

	m, err := decodeManifest(data)
	if err != nil {
		return &Manifest{}, fmt.Errorf("%w: %s %w", ErrDamaged, f.manifestKey(), err)
	}
	return m, nil
}

// WriteManifest replaces the manifest of the table. Its runs must have been uploaded.
func (f Folder) WriteManifest(ctx context.Context, m *Manifest) error {
	if len(m.Runs) == 0 {
		return f.delete(ctx, f.manifestKey())
	}
	data, err := m.encode()
	if err != nil {
		return err
	}
	return f.put(ctx, f.manifestKey(), data)
}
