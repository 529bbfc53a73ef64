package gold

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"

	"github.com/RoaringBitmap/roaring/v2/roaring64"
	"github.com/zeebo/xxh3"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/sql"
	"sluice.io/sluice/internal/sql/vec"
	"sluice.io/sluice/internal/sys/effort"
	"sluice.io/sluice/internal/sys/spill"
)

// errStale means that the table differs from what the follower knows, so it starts again.
var errStale = errors.New("another writer has changed the gold table")

// follower has the state of the query, and knows where in the table each row of its result is.
type follower struct {
	query *sql.Query
	view  *sql.View
	space *spill.Space
	snap  *delta.Snapshot // the version that places are of
	rows  int64           // of the result

	// places has the places of the result's rows under their hashes. Until the first step has found a row of the table in
	// the result, it is in unclaimed instead.
	places, unclaimed *spill.Index
	files             map[uint32]*dataFile
	lastFile          uint32
	// damaged has the files that cannot be read, until the first step removes them from the table.
	damaged []*delta.Add

	// isWhole reports whether the view has completed its last step.
	isWhole     bool
	isResumable bool
	generation  generation // of the table, before the first step
	saved       lastSave
}

// dataFile is a file of the table.
type dataFile struct {
	path string
	gone *roaring64.Bitmap // its deletion vector, if the follower has written one
}

// place is the number of a file and a position in it. Places are ordered by their files.
type place [8]byte

func placeOf(file uint32, at int64) (p place) {
	binary.BigEndian.PutUint64(p[:], uint64(file)<<32|uint64(at))
	return p
}

func (p place) file() uint32 { return binary.BigEndian.Uint32(p[:]) }
func (p place) at() uint64   { return uint64(binary.BigEndian.Uint32(p[4:])) }

func newFollower(q *sql.Query, space *spill.Space, lean bool, base *delta.Snapshot) *follower {
	view := q.View(space, lean)
	return &follower{
		query:       q,
		view:        view,
		isResumable: view.WhyNotResumable() == "",
		generation:  generationOf(base),
		space:       space,
		snap:        base,
		places:      space.NewIndex(),
		unclaimed:   space.NewIndex(),
		files:       map[uint32]*dataFile{},
	}
}

func (f *follower) addFile(path string) uint32 {
	f.lastFile++
	f.files[f.lastFile] = &dataFile{path: path}
	return f.lastFile
}

// take removes the first place of a row from an index.
func take(x *spill.Index, row rowHash) (p place, ok bool) {
	first, n := x.First(row[:], nil)
	if n > 0 {
		p = place(first)
		x.Add(row[:], p[:], -1)
	}
	return p, n > 0
}

// read calls each with the rows of some files of the table. files must not be nil.
func (f *follower) read(ctx context.Context, s *delta.Snapshot, files []*delta.Add, each func(rowHash, place) error) error {
	numbers := map[string]uint32{}
	for b, err := range rows.Scan(ctx, s, rows.Options{Files: files, Positions: true, Reuse: true}) {
		if err != nil {
			return err
		}
		if numbers[b.File.Path] == 0 {
			numbers[b.File.Path] = f.addFile(b.File.Path)
		}

		file, cols := numbers[b.File.Path], make([]*vec.Vec, b.Record.NumCols())
		for i, field := range s.Schema().Fields {
			cols[i] = vec.FromArrow(b.Record.Column(i), field.Type)
		}
		for i, row := range hashes(cols, len(b.Positions)) {
			if err := each(row, placeOf(file, b.Positions[i])); err != nil {
				return err
			}
		}

		if err := cmp.Or(f.space.Err(), effort.Check(ctx)); err != nil {
			return err
		}
	}

	return ctx.Err()
}

// readUnclaimed reads the rows that the table has before the first step. It leaves out the files that are missing or damaged, so that
// step writes their rows again. It asks the store about each file, since a cache may still have one that other readers miss.
func (f *follower) readUnclaimed(ctx context.Context) error {
	lost := map[string]bool{}
	for found, err := range rows.Fsck(ctx, f.snap, rows.FsckOptions{}) {
		if err != nil {
			return err
		}
		if found.Trouble == rows.MissingFile || found.Trouble == rows.CorruptFile || found.Trouble == rows.CorruptVector {
			lost[found.File] = true
		}
	}

	sound := []*delta.Add{}
	for file := range f.snap.Files() {
		if lost[file.Path] {
			f.damaged = append(f.damaged, file)
		} else {
			sound = append(sound, file)
		}
	}

	return f.read(ctx, f.snap, sound, func(row rowHash, p place) error {
		f.unclaimed.Add(row[:], p[:], 1)
		return nil
	})
}

// relocate follows commits that have only moved rows, as compactions do. It reads only their new files. If the rows differ
// the error is errStale.
func (f *follower) relocate(ctx context.Context, s *delta.Snapshot) error {
	if s.Version == f.snap.Version {
		return nil
	}
	if !s.Schema().Equal(f.snap.Schema()) {
		return errStale
	}

	var moved int64
	for old := range f.snap.Files() {
		now, stays := s.File(old.Path)
		n, counted := old.LiveRecords()
		if (stays && now.DVID() != old.DVID()) || (!stays && !counted) {
			return errStale
		} else if !stays {
			moved += n
		}
	}

	fresh := []*delta.Add{}
	for now := range s.Files() {
		if _, was := f.snap.File(now.Path); !was {
			fresh = append(fresh, now)
		}
	}

	f.moveTo(s)
	err := f.read(ctx, s, fresh, func(row rowHash, to place) error {
		for from := (place{}); ; from = placeOf(from.file()+1, 0) {
			next, n := f.places.First(row[:], from[:])
			if n == 0 {
				return fmt.Errorf("%w: it has a new row", errStale)
			}

			from = place(next)
			if f.files[from.file()] == nil {
				f.places.Add(row[:], from[:], -1)
				f.places.Add(row[:], to[:], 1)
				moved--
				return nil
			}
		}
	})
	if err == nil && moved != 0 {
		return fmt.Errorf("%w: it has lost rows", errStale)
	}
	return err
}

// moveTo sets the version of the table, and forgets the files that it lacks.
func (f *follower) moveTo(s *delta.Snapshot) {
	f.snap = s
	maps.DeleteFunc(f.files, func(_ uint32, file *dataFile) bool {
		_, stays := s.File(file.path)
		return !stays
	})
}

// rowHash identifies the values of a row.
type rowHash [16]byte

func hashes(cols []*vec.Vec, n int) []rowHash {
	out := make([]rowHash, n)
	var b []byte
	for r := range out {
		b = b[:0]
		for _, c := range cols {
			b = c.AppendKey(b, r)
		}
		out[r] = xxh3.Hash128(b).Bytes()
	}

	return out
}
