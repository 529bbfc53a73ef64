package runs

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sort"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/worker/silver/merge/fold"
)

var update = flag.Bool("update", false, "write the golden files of a new format")

// tiny gives a run of a hundred entries several blocks on each level, and several parts.
var tiny = shape{leaf: 3, branch: 2, root: 3}

func newFolder(t *testing.T) Folder {
	return Folder{Bucket: mem.New("lake"), Table: "t", Dir: t.TempDir()}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func sourcesNamed(names ...string) (sources []Source) {
	for _, name := range names {
		sources = append(sources, Source{Name: name, Count: 1})
	}
	return sources
}

// randomKey returns one of so few keys that many entries share a hash.
func randomKey(rng *rand.Rand) Key {
	return Key{
		Hash:    fold.Hash{Lo: rng.Uint64N(12) << 60, Hi: rng.Uint32N(2)},
		Class:   Class(rng.IntN(7)),
		Prefix:  rng.Uint64N(3),
		SeqHash: rng.Uint32N(2),
	}
}

func randomEntries(rng *rand.Rand, n int, sources uint32) []Entry {
	entries := make([]Entry, n)
	for i := range entries {
		e := &entries[i]
		e.Key, e.Source = randomKey(rng), rng.Uint32N(sources)
		if e.Class.Tombstone() {
			e.Tombstone = strings.Repeat("g", rng.IntN(200))
		} else {
			e.Row, e.Carried = rng.Uint32N(1<<29), rng.IntN(2) == 0
		}
	}

	slices.SortStableFunc(entries, func(a, b Entry) int { return a.Compare(&b.Key) })
	return entries
}

// upload writes a run to the lake, and returns its descriptor.
func upload(t *testing.T, f Folder, id string, sources []Source, entries []Entry) Descriptor {
	t.Helper()
	return uploadAs(t, f, tiny, id, sources, entries)
}

func uploadAs(t *testing.T, f Folder, s shape, id string, sources []Source, entries []Entry) Descriptor {
	t.Helper()
	w, err := f.newWriter(id, sources, s)
	must(t, err)
	for i := range entries {
		must(t, w.Add(&entries[i]))
	}
	r, err := w.Finish()
	must(t, err)
	defer r.Close()

	must(t, r.Upload(t.Context()))
	r.WrittenMs = time.Now().UnixMilli()
	return r.Descriptor
}

func open(t *testing.T, f Folder, d Descriptor) *Run {
	r := f.Open(d)
	t.Cleanup(r.Close)
	return r
}

func walk(t *testing.T, r *Run, from Key, down bool) (got []Entry, err error) {
	cursors := make([]Cursor, 1)
	cursors[0].Reset(t.Context(), r)
	cursors[0].Dense = !down
	err = Walk(cursors, &from, down, func(_ int, e *Entry) bool {
		got = append(got, *e)
		return true
	})
	return got, err
}

func objects(t *testing.T, f Folder) (names []string) {
	for info, err := range f.Bucket.List(t.Context(), f.prefix(), "") {
		must(t, err)
		names = append(names, strings.TrimPrefix(info.Key, f.prefix()))
	}
	return names
}

func TestCursorsAgreeWithASortedList(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 1))
	for _, n := range []int{0, 1, 3, 6, 17, 18, 19, 36, 200} {
		f, entries := newFolder(t), randomEntries(rng, n, 5)
		r := open(t, f, upload(t, f, "run", nil, entries))
		for i := range 100 {
			if i == 50 {
				must(t, r.Download(t.Context(), func() {}))
			}

			from := randomKey(rng)
			at := sort.Search(n, func(i int) bool { return entries[i].Compare(&from) >= 0 })
			above, err := walk(t, r, from, false)
			must(t, err)
			below, err := walk(t, r, from, true)
			must(t, err)
			slices.Reverse(below)
			if !slices.Equal(above, entries[at:]) || !slices.Equal(below, entries[:at]) {
				t.Fatalf("%d entries from %+v and %d below it, want %d and %d", len(above), from, len(below), n-at, at)
			}
		}
	}
}

func TestSortOrdersAllEntries(t *testing.T) {
	f, rng := newFolder(t), rand.New(rand.NewPCG(8, 1))
	for _, n := range []int{0, 1, 3, 4, 5, 9000} {
		entries := randomEntries(rng, n, 1)
		for i := 0; i < n; i += 2 {
			entries[i].Hash.Lo = rng.Uint64()
		}

		r, err := f.Sort(entries)
		must(t, err)
		got, err := walk(t, r, Key{}, false)
		r.Close()
		slices.SortStableFunc(entries, func(a, b Entry) int { return a.Compare(&b.Key) })
		if err != nil || !slices.Equal(got, entries) {
			t.Errorf("%d of %d entries, %v", len(got), n, err)
		}
	}
}

func TestEveryChangedByteIsNoticed(t *testing.T) {
	f, entries := newFolder(t), randomEntries(rand.New(rand.NewPCG(2, 1)), 8, 1)
	d, key := upload(t, f, "run", nil, entries), f.prefix()+"run-0"
	data, err := f.Bucket.Get(t.Context(), key)
	must(t, err)

	for at := range data {
		changed := slices.Clone(data)
		changed[at] ^= 1 << (at % 8)
		must(t, f.Bucket.Put(t.Context(), key, changed))
		r := f.Open(d)
		if at%2 == 0 {
			must(t, r.Download(t.Context(), func() {}))
		}
		if got, err := walk(t, r, Key{}, false); !errors.Is(err, ErrDamaged) || !r.Damaged() || !slices.Equal(got, entries[:len(got)]) {
			t.Fatalf("byte %d: %d entries, %v", at, len(got), err)
		}
		r.Close()
	}
}

func TestCheckFindsAnyChangedByte(t *testing.T) {
	ctx, f, rng := t.Context(), newFolder(t), rand.New(rand.NewPCG(5, 1))
	good, bad := upload(t, f, "good", nil, randomEntries(rng, 40, 1)), upload(t, f, "bad", nil, randomEntries(rng, 40, 1))
	must(t, f.WriteManifest(ctx, &Manifest{ID: "first", Runs: []Descriptor{good, bad}}))
	expect := func(deep bool, want ...Damage) {
		t.Helper()
		if got, err := f.Check(ctx, deep); err != nil || !slices.Equal(got, want) {
			t.Fatalf("the damage is %v (%v), want %v", got, err, want)
		}
	}

	damage := func(text string) Damage { return Damage{Run: "bad", Object: "_sluice/index/bad-1", Text: text} }
	expect(true)
	key := f.prefix() + "bad-1"
	data, err := f.Bucket.Get(ctx, key)
	must(t, err)

	for i := range data {
		changed := slices.Clone(data)
		changed[i] ^= 1
		must(t, f.Bucket.Put(ctx, key, changed))
		expect(true, damage("has a wrong checksum"))
	}

	expect(false)
	must(t, f.Bucket.Put(ctx, key, data[:7]))
	expect(false, damage(fmt.Sprint("has 7 bytes instead of ", len(data))))
	must(t, f.Bucket.Delete(ctx, key))
	expect(false, damage("does not exist"))

	must(t, f.DropDamaged(ctx, []Damage{damage("does not exist")}))
	expect(true)
	if m, err := f.ReadManifest(ctx); err != nil || len(m.Runs) != 1 || m.Runs[0].ID != "good" || m.ID == "first" {
		t.Errorf("the manifest is %+v (%v)", m, err)
	}
}

func TestADamagedLocalCopyIsReadFromTheLake(t *testing.T) {
	f, entries := newFolder(t), randomEntries(rand.New(rand.NewPCG(3, 1)), 50, 1)
	r := open(t, f, upload(t, f, "run", nil, entries))
	must(t, r.Download(t.Context(), func() {}))
	_, err := r.file.WriteAt(bytes.Repeat([]byte{7}, 900), 100)
	must(t, err)
	if got, err := walk(t, r, Key{}, false); err != nil || !slices.Equal(got, entries) {
		t.Errorf("%d entries, %v", len(got), err)
	}
}

func TestARunIsReadWithoutALocalDisk(t *testing.T) {
	f, entries := newFolder(t), randomEntries(rand.New(rand.NewPCG(4, 1)), 50, 1)
	d := upload(t, f, "run", nil, entries)
	f.Dir = filepath.Join(f.Dir, "file")
	must(t, os.WriteFile(f.Dir, nil, 0o600))
	r := open(t, f, d)
	if err := r.Download(t.Context(), func() {}); !errors.Is(err, ErrDisk) {
		t.Errorf("the download has returned %v", err)
	}
	if got, err := walk(t, r, Key{}, false); err != nil || !slices.Equal(got, entries) {
		t.Errorf("%d entries, %v", len(got), err)
	}
}

// described returns the entries of some runs with the names of their sources, sorted.
func described(t *testing.T, f Folder, list ...Descriptor) (lines []string) {
	for _, d := range list {
		entries, err := walk(t, open(t, f, d), Key{}, false)
		must(t, err)
		if !slices.IsSortedFunc(entries, func(a, b Entry) int { return a.Compare(&b.Key) }) {
			t.Fatalf("run %s is not sorted", d.ID)
		}
		for _, e := range entries {
			lines = append(lines, fmt.Sprint(d.Sources[e.Source].Name, e.Key, e.Row, e.Carried, e.Tombstone))
		}
	}

	slices.Sort(lines)
	return lines
}

func withoutSource(lines []string, name string) []string {
	return slices.DeleteFunc(lines, func(line string) bool { return strings.HasPrefix(line, name) })
}

func TestJoinKeepsEachWantedSourceOnce(t *testing.T) {
	f, rng := newFolder(t), rand.New(rand.NewPCG(5, 1))
	first := upload(t, f, "first", sourcesNamed("a", "b"), randomEntries(rng, 70, 2))
	second := upload(t, f, "second", sourcesNamed("c", "d"), randomEntries(rng, 90, 2))
	inputs := []*Run{open(t, f, first), open(t, f, second), open(t, f, first)}
	r, err := f.Join(t.Context(), inputs, func(id SourceID) bool { return id.Name != "c" })
	must(t, err)
	defer r.Close()

	must(t, r.Upload(t.Context()))
	if got, want := described(t, f, r.Descriptor), withoutSource(described(t, f, first, second), "c"); !slices.Equal(got, want) {
		t.Errorf("%d entries, want %d", len(got), len(want))
	}
}

func TestPurgeLeavesNothingOfALostSource(t *testing.T) {
	f, rng := newFolder(t), rand.New(rand.NewPCG(6, 1))
	list := []Descriptor{upload(t, f, "mixed", sourcesNamed("a", "lost"), randomEntries(rng, 40, 2)),
		upload(t, f, "gone", sourcesNamed("lost too"), randomEntries(rng, 10, 1)),
		upload(t, f, "clean", sourcesNamed("b"), randomEntries(rng, 10, 1))}
	upload(t, f, "unlisted", sourcesNamed("lost"), randomEntries(rng, 10, 1))
	want := withoutSource(described(t, f, list...), "lost")
	must(t, f.WriteManifest(t.Context(), &Manifest{ID: "before", Runs: list}))
	must(t, f.Purge(t.Context(), func(id SourceID) bool { return !strings.HasPrefix(id.Name, "lost") }))
	m, err := f.ReadManifest(t.Context())
	must(t, err)
	if got := described(t, f, m.Runs...); !slices.Equal(got, want) || m.ID == "before" {
		t.Errorf("manifest %s has %d entries, want %d", m.ID, len(got), len(want))
	}

	if left := objects(t, f); len(left) != 3 || !slices.Contains(left, "clean-0") {
		t.Errorf("the lake has %v", left)
	}
}

func TestVacuumDeletesWhatIsOldAndUnused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, entries := newFolder(t), randomEntries(rand.New(rand.NewPCG(7, 1)), 5, 1)
		must(t, f.WriteManifest(t.Context(), &Manifest{Runs: []Descriptor{upload(t, f, "listed", sourcesNamed("a"), entries)}}))
		upload(t, f, "replaced", nil, entries)
		time.Sleep(Grace)
		upload(t, f, "new", nil, entries)
		vacuum := func(inTable bool, want ...string) {
			t.Helper()
			must(t, f.DropIfAbandoned(t.Context(), func(SourceID) bool { return inTable }, time.Now()))
			_, err := f.Vacuum(t.Context(), time.Now())
			must(t, err)
			if got := objects(t, f); !slices.Equal(got, want) {
				t.Errorf("the lake has %v, want %v", got, want)
			}
		}

		vacuum(false, "listed-0", "manifest", "new-0")
		time.Sleep(2 * StaleAfter)
		vacuum(true, "listed-0", "manifest")
		vacuum(false)
	})
}

func TestDefinitionHolds(t *testing.T) {
	was := Definition{Table: "id", Columns: []string{"a", "b"}, Topics: []string{"t"}, Inserted: []string{"c"}, Types: []string{"integer"}}
	for name, c := range map[string]struct {
		change func(*Definition)
		holds  bool
	}{
		"a new column":                        {func(d *Definition) { d.Columns = []string{"a", "b", "c"} }, true},
		"a new topic":                         {func(d *Definition) { d.Topics = []string{"t", "u"} }, true},
		"a wider integer":                     {func(d *Definition) { d.Types = []string{"long"} }, true},
		"rescued values":                      {func(d *Definition) { d.Rescues = true }, true},
		"a wider integer with rescued values": {func(d *Definition) { d.Types, d.Rescues = []string{"long"}, true }, false},
		"a column that is hashed again":       {func(d *Definition) { d.Columns, d.Inserted = []string{"a", "b", "c"}, nil }, false},
		"a dropped column":                    {func(d *Definition) { d.Columns = []string{"a"} }, false},
		"another column":                      {func(d *Definition) { d.Columns = []string{"a", "c"} }, false},
		"another topic":                       {func(d *Definition) { d.Topics = []string{"u"} }, false},
		"another table":                       {func(d *Definition) { d.Table = "other" }, false},
		"a key":                               {func(d *Definition) { d.Keys = []string{"a"} }, false},
		"a history":                           {func(d *Definition) { d.History = true }, false},
	} {
		now := was
		c.change(&now)
		if was.Holds(&now) != c.holds {
			t.Errorf("%s: it holds: %t", name, !c.holds)
		}
	}
}

// The files in testdata/1 must stay readable. Other bytes need another version in manifestMagic, and a folder of their own.
func TestFormat1(t *testing.T) {
	f := newFolder(t)
	var entries []Entry
	for i := range uint32(20) {
		e := Entry{Hash: fold.Hash{Lo: uint64(i/7) << 40, Hi: 9}, Class: Class(i % 7), Prefix: uint64(i) << 33, SeqHash: i}
		if e.Class.Tombstone() {
			e.Source, e.Tombstone = 1, fmt.Sprint("grave ", i)
		} else {
			e.Row, e.Carried = 1000*i, i%2 == 0
		}
		entries = append(entries, e)
	}

	d := upload(t, f, "run", []Source{
		{SourceID{Name: "part.parquet", Size: 700, Count: 11}, []Position{{Sequence: []byte{0, 1, 2}, Row: 3, Ended: true}}},
		{SourceID{Name: "tombstones/1-0", Size: 90, Count: 9, Segment: true, NewestMs: 5}, nil}}, entries)
	d.WrittenMs = 1_700_000_000_000
	m := &Manifest{
		ID:        "m",
		Runs:      []Descriptor{d},
		Unchecked: []string{"foreign.parquet"},
		Definition: Definition{
			Table:    "id",
			History:  true,
			Keys:     []string{"k"},
			Columns:  []string{"c"},
			Topics:   []string{"t"},
			Inserted: []string{"i"},
			Types:    []string{"long"},
			Rescues:  true,
		},
	}

	must(t, f.WriteManifest(t.Context(), m))
	stored := newFolder(t)
	for _, name := range objects(t, f) {
		got, err := f.Bucket.Get(t.Context(), f.prefix()+name)
		must(t, err)
		file := filepath.Join("testdata", "1", name)
		if *update {
			must(t, os.WriteFile(file, got, 0o644))
		}

		want, err := os.ReadFile(file)
		must(t, err)
		if !bytes.Equal(got, want) {
			t.Errorf("%s has changed", name)
		}
		must(t, stored.Bucket.Put(t.Context(), stored.prefix()+name, want))
	}

	read, err := stored.ReadManifest(t.Context())
	must(t, err)
	if got, err := walk(t, open(t, stored, read.Runs[0]), Key{}, false); err != nil || !slices.Equal(got, entries) {
		t.Errorf("%d entries, %v", len(got), err)
	}
}

func TestAManifestOfAnotherReleaseIsEmpty(t *testing.T) {
	f := newFolder(t)
	data, err := os.ReadFile("testdata/1/manifest")
	must(t, err)
	must(t, f.Bucket.Put(t.Context(), f.manifestKey(), bytes.Replace(data, []byte("runs 1"), []byte("runs 2"), 1)))
	if m, err := f.ReadManifest(t.Context()); !errors.Is(err, ErrDamaged) || len(m.Runs) > 0 {
		t.Errorf("%+v, %v", m, err)
	}
}
