package keyless

import (
	"context"
	"maps"
	"slices"
	"strings"

	"sluice.io/sluice/worker/silver/index"
	"sluice.io/sluice/worker/silver/table/known"
	"sluice.io/sluice/worker/silver/table/record"
)

const (
	// spareRows is how many equal rows a search reads beyond those that it wants, since some may be too new or already removed.
	spareRows = 1024
	// maxNarrowHashes limits known.Table.NarrowHashes to 32 MiB (D9). Further files are read again by each merge that searches them.
	maxNarrowHashes = 4 << 20
)

// offerStoredRows adds the stored rows with the wanted hashes to the candidates.
func (m *merge) offerStoredRows(ctx context.Context, s *search) error {
	t := m.Table
	if len(s.wanted) == 0 || t.Snap == nil {
		return nil
	}

	places, err := m.locate(ctx, s)
	if err != nil {
		return err
	}

	// The merge may have removed a row already, so each must be in its content only once.
	loaded := map[[2]int64]int{}
	for _, c := range m.order {
		for i := range c.rows {
			if r := &c.rows[i]; r.old {
				loaded[[2]int64{int64(r.entry.File), r.entry.Position()}] = i
			}
		}
	}

	reader := record.NewKeyReader(t.Snap.Schema(), t.Identity()).WithOrigin()
	for _, file := range slices.Sorted(maps.Keys(places)) {
		hashes := places[file]
		if err := t.Files().KeysAt(ctx, reader, t.Index.File(file).Path, slices.Sorted(maps.Keys(hashes)), func(k *record.Key) error {
			entry := index.At(k.Hash, k.Stamp, file, k.Row, k.Carried)
			if k.Ended || m.truncated.Row(entry) {
				return nil
			}

			c := m.content(k.Hash)
			i, isLoaded := loaded[[2]int64{int64(file), k.Row}]
			if !isLoaded {
				i = len(c.rows)
				at := k.Stamp
				at.Pos = strings.Clone(at.Pos) // It points into the reader's memory.
				c.rows = append(c.rows, row{at: at, old: true, entry: entry})
			}

			s.found[hashes[k.Row]] = append(s.found[hashes[k.Row]], candidate{c, i, k.Us})
			return nil
		}); err != nil {
			return err
		}
	}

	return nil
}

// locate returns the wanted hashes of stored rows, by their files and positions.
func (m *merge) locate(ctx context.Context, s *search) (map[uint32]map[int64]uint64, error) {
	x := m.Table.Index
	room := map[uint64]int{}
	for hash, n := range s.wanted {
		room[hash.Lo] = n + spareRows
	}

	places := map[uint32]map[int64]uint64{}
	add := func(file uint32, row int64, hash uint64) {
		if places[file] == nil {
			places[file] = map[int64]uint64{}
		}
		places[file][row] = hash
		room[hash]--
	}

	if !s.needsScan {
		for hash := range s.wanted {
			x.Each(hash, func(e index.Entry) bool {
				if !e.Gone() {
					add(e.File, e.Position(), hash.Lo)
				}
				return room[hash.Lo] > 0
			})
		}
		return places, nil
	}

	return places, m.eachNarrowHash(ctx, s.layout, func(file uint32, row int64, hash uint64) {
		if room[hash] > 0 && !x.File(file).Gone(row) {
			add(file, row, hash)
		}
	})
}

// eachNarrowHash calls do with the hash of each row in the table's files, deleted or not, as if it had only the columns of a layout.
func (m *merge) eachNarrowHash(ctx context.Context, l *layout, do func(file uint32, row int64, hash uint64)) error {
	t := m.Table
	identity := t.Identity()
	identity.Inserted = slices.Clone(identity.Inserted)
	for i := range t.Columns.Source {
		if col := &t.Columns.Source[i]; !l.has(col) {
			identity.Inserted = append(identity.Inserted, col.Source)
		}
	}

	key := known.NarrowFile{Schema: t.Snap.Metadata.SchemaString, Omitted: strings.Join(identity.Inserted, "\x00")}
	cached := pruneNarrowHashes(t)
	reader := record.NewKeyReader(t.Snap.Schema(), identity)
	for _, file := range t.IndexedFiles() {
		key.Path = t.Index.File(file).Path
		hashes, isCached := t.NarrowHashes[key]
		if !isCached {
			hashes = make([]uint64, 0, t.Index.File(file).Rows)
			if err := t.Files().Keys(ctx, reader, key.Path, nil, func(k *record.Key) error {
				hashes = append(hashes, k.Hash.Lo)
				return nil
			}); err != nil {
				return err
			}
		}

		if !isCached && cached+len(hashes) <= maxNarrowHashes {
			t.NarrowHashes[key] = hashes
			cached += len(hashes)
		}
		for row, hash := range hashes {
			do(file, int64(row), hash)
		}
	}

	return nil
}

// pruneNarrowHashes forgets the hashes of former files and columns, and returns the number of the others.
func pruneNarrowHashes(t *known.Table) (n int) {
	kept := map[known.NarrowFile][]uint64{}
	for key, hashes := range t.NarrowHashes {
		if _, exists := t.Index.Ordinal(key.Path); exists && key.Schema == t.Snap.Metadata.SchemaString {
			kept[key] = hashes
			n += len(hashes)
		}
	}

	t.NarrowHashes = kept
	return n
}
