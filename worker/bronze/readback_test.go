package bronze

import (
	"errors"
	"fmt"
	"io"
	"iter"
	"slices"
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/optimize"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/worker/tableio"
)

// openBacklog opens a backlog that ends with the newest version.
func openBacklog(t *testing.T, lake objstore.Bucket, o BacklogOptions) *Backlog {
	t.Helper()
	s := snapshotOf(t, lake)
	o.Upto = s.Version
	b, err := OpenBacklog(t.Context(), s.Table(), &textDecoder{}, o)
	if err != nil {
		t.Fatal(err)
	}

	t.Cleanup(b.Close)
	b.ReadAhead(plentyAhead)
	return b
}

// drain returns the places of the remaining changes of a backlog, with those of its dead letters in brackets.
func drain(t *testing.T, b *Backlog) string {
	t.Helper()
	var pieces []string
	for {
		changes, letters, _, err := b.Next()
		if errors.Is(err, io.EOF) {
			return joinPieces(pieces)
		}
		if err != nil {
			t.Fatal(err)
		}
		pieces = append(pieces, describe(changes, letters))
	}
}

func describe(changes []connectors.Change, letters []connectors.DeadLetter) string {
	text := placesOf(changes)
	for _, l := range letters {
		text += " [" + placeOf(l.Record) + "]"
	}
	return text
}

func joinPieces(pieces []string) string {
	return strings.Join(strings.Fields(strings.Join(pieces, " ")), " ")
}

func collectFound(t *testing.T, found iter.Seq2[Found, error]) string {
	t.Helper()
	var pieces []string
	for f, err := range found {
		if err != nil {
			t.Fatal(err)
		}
		pieces = append(pieces, describe(f.Changes, f.Letters))
	}
	return joinPieces(pieces)
}

func onlyTestTopic(topic string) bool { return topic == testTopic }

// The format and the transforms may have changed since the rows were appended.
func TestRowsAreDecodedAgainWithTheCurrentSettings(t *testing.T) {
	for name, tc := range map[string]struct {
		errs    map[string]error
		want    string
		omitted int
	}{
		"the same settings":                 {map[string]error{"odd": errMalformed}, "0@0 0@2", 1},
		"settings that understand more":     {nil, "0@0 0@1 0@2", 0},
		"settings that understand less":     {map[string]error{"odd": errMalformed, "a": errMalformed}, "0@2 [0@0]", 1},
		"a transform that refuses a row":    {map[string]error{"b": errTransform}, "0@0 0@1 0@2 [0@2]", 0},
		"a transform that refuses a letter": {map[string]error{"odd": errTransform}, "0@0 0@1 0@2 [0@1]", 0},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, lake objstore.Bucket) {
				n := startNode(t, lake, decodingWith(&strictDecoder{errs: map[string]error{"odd": errMalformed}}))
				n.commit(record(0, 0, "a"), record(0, 1, "odd"), record(0, 2, "b"))
				table, dec := snapshotOf(t, lake).Table(), &strictDecoder{errs: tc.errs}
				omitted := 0
				count := func(rows int) { omitted += rows }
				changes, letters, err := ReadVersion(t.Context(), table, 1, dec, ReadOptions{Omitted: count})
				if got := describe(slices.Concat(changes...), letters); err != nil || got != tc.want || omitted != tc.omitted {
					t.Errorf("the version has %q and omits %d rows, want %q and %d: %v", got, omitted, tc.want, tc.omitted, err)
				}

				omitted = 0
				b, err := OpenBacklog(t.Context(), table, dec, BacklogOptions{After: -1, Upto: 1, Omitted: count})
				if err != nil {
					t.Fatal(err)
				}
				defer b.Close()

				if got := drain(t, b); got != tc.want || omitted != tc.omitted {
					t.Errorf("the backlog has %q and omits %d rows, want %q and %d", got, omitted, tc.want, tc.omitted)
				}
			})
		})
	}
}

func TestRowsThatCannotBeReadBackAreAnError(t *testing.T) {
	simulate(t, func(t *testing.T, lake objstore.Bucket) {
		startNode(t, lake).commit(record(0, 0, "v"))
		for want, dec := range map[string]connectors.Decoder{
			"has cdc.format changed": describing,
			"out of memory":          &strictDecoder{errs: map[string]error{"v": errors.New("out of memory")}},
		} {
			_, _, err := ReadVersion(t.Context(), snapshotOf(t, lake).Table(), 1, dec, ReadOptions{})
			if err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%v, want an error with %q", err, want)
			}
		}
	})
}

func TestVersionIsAdmittedBeforeItIsRead(t *testing.T) {
	simulate(t, func(t *testing.T, lake objstore.Bucket) {
		startNode(t, lake).commit(record(0, 0, "v"))
		s := snapshotOf(t, lake)
		var asked []int64
		errNoRoom := errors.New("no room")
		o := ReadOptions{Admit: func(bytes int64) error {
			asked = append(asked, bytes)
			return errNoRoom
		}}
		if _, _, err := ReadVersion(t.Context(), s.Table(), 0, &textDecoder{}, o); err != nil {
			t.Errorf("a version without files: %v", err)
		}

		if changes, _, err := ReadVersion(t.Context(), s.Table(), 1, &textDecoder{}, o); !errors.Is(err, errNoRoom) || changes != nil {
			t.Errorf("a version that is not admitted: %v, %v", changes, err)
		}
		if want := []int64{slices.Collect(s.Files())[0].Size}; !slices.Equal(asked, want) {
			t.Errorf("room was asked for %v bytes, want %v", asked, want)
		}
	})
}

func TestVersionThatCompressesWellIsAdmittedByItsRows(t *testing.T) {
	simulate(t, func(t *testing.T, lake objstore.Bucket) {
		startNode(t, lake).commit(largeRecords(1).Records...)
		s := snapshotOf(t, lake)
		var asked int64
		o := ReadOptions{AdmitDecoded: func(bytes int64) error {
			asked = bytes
			return ErrNoRoom
		}}
		if _, _, err := ReadVersion(t.Context(), s.Table(), 1, &textDecoder{}, o); !errors.Is(err, ErrNoRoom) || asked < 2<<20 {
			t.Errorf("room was asked for %d bytes, to decode a row of a megabyte: %v", asked, err)
		}
	})
}

func TestReadersSelectTopicsOfASharedTable(t *testing.T) {
	simulate(t, func(t *testing.T, lake objstore.Bucket) {
		startNode(t, lake, func(o *Options) { o.Topic = "shop.other" }).commit(record(0, 1, "v"))
		startNode(t, lake).commit(record(0, 0, "v"))
		s, dec := snapshotOf(t, lake), &textDecoder{}
		var versions []string
		for version := range s.Version + 1 {
			changes, _, err := ReadVersion(t.Context(), s.Table(), version, dec, ReadOptions{Topics: onlyTestTopic})
			if err != nil {
				t.Fatal(err)
			}
			versions = append(versions, placesOf(slices.Concat(changes...)))
		}

		anyRecord := func(int32, int64) bool { return true }
		for reader, got := range map[string]string{
			"ReadVersion": joinPieces(versions),
			"Backlog":     drain(t, openBacklog(t, lake, BacklogOptions{After: -1, Topics: onlyTestTopic})),
			"Search":      collectFound(t, Search(t.Context(), s, dec, SearchOptions{Topics: onlyTestTopic})),
			"Pick":        collectFound(t, Pick(t.Context(), s, dec, PickOptions{Topic: testTopic, To: 9, Want: anyRecord})),
		} {
			if got != "0@0" {
				t.Errorf("%s returns %q", reader, got)
			}
		}
	})
}

func TestBacklogOmitsWhatWasKnownBeforeACompaction(t *testing.T) {
	simulate(t, func(t *testing.T, lake objstore.Bucket) {
		n := startNode(t, lake)
		n.commit(record(0, 0, "v"), record(0, 1, "v"))
		before := snapshotOf(t, lake)
		n.commit(record(0, 2, "v"), record(1, 0, "v"))
		if _, err := optimize.Run(t.Context(), snapshotOf(t, lake).Table(), optimize.Options{}); err != nil {
			t.Fatal(err)
		}

		upto := snapshotOf(t, lake)
		for from, want := range map[*delta.Snapshot]string{nil: "0@0 0@1 0@2 1@0", before: "0@2 1@0", upto: ""} {
			b, err := Since(t.Context(), from, upto, &textDecoder{})
			if err != nil {
				t.Fatal(err)
			}
			if got := drain(t, b); got != want || b.Upto() != upto.Version {
				t.Errorf("the backlog has %q up to version %d, want %q", got, b.Upto(), want)
			}
			b.Close()
		}
	})
}

func TestBacklogTellsTheSizeOfWhatIsAhead(t *testing.T) {
	simulate(t, func(t *testing.T, lake objstore.Bucket) {
		n, piece := startNode(t, lake), int64(backlogRows)
		n.commit(record(1, 0, "known"))
		n.commit(records(0, 0, 2*piece)...)
		n.commit(record(1, 1, "v"))
		files := slices.SortedFunc(snapshotOf(t, lake).Files(), optimize.Age)
		b := openBacklog(t, lake, BacklogOptions{After: 1})
		if want := files[1].Size + files[2].Size; b.Bytes() != want {
			t.Errorf("the backlog has %d bytes, want %d", b.Bytes(), want)
		}

		for i, want := range []int64{files[1].Size / 2, files[1].Size / 2, files[2].Size, 0} {
			if got := b.Ahead(); got != want {
				t.Errorf("piece %d takes %d bytes, want %d", i, got, want)
			}
			if _, _, _, err := b.Next(); errors.Is(err, io.EOF) != (want == 0) {
				t.Errorf("piece %d: %v", i, err)
			}
		}
	})
}

func TestCutsSeparateOffsets(t *testing.T) {
	simulate(t, func(t *testing.T, lake objstore.Bucket) {
		threeFiles(t, lake)
		n := startNode(t, lake)
		startNode(t, lake, func(o *Options) { o.Topic = "shop.other" }).commit(record(0, 99, "v"))
		n.commit(record(0, 3, "v"))
		want := func(bytes int64, want string) {
			t.Helper()
			cuts, err := openBacklog(t, lake, BacklogOptions{After: -1}).Cuts(t.Context(), testTopic, bytes)
			if got := fmt.Sprint(cuts); err != nil || got != want {
				t.Errorf("the cuts for %d bytes are %s, want %s: %v", bytes, got, want, err)
			}
		}

		const afterEachFile = "[{3 map[0:2 1:1]} {4 map[0:2 1:2]} {5 map[0:3 1:2]} {6 map[0:3 1:2]}]"
		want(1, afterEachFile)
		want(openBacklog(t, lake, BacklogOptions{After: -1}).Bytes()*3/10, "[{4 map[0:2 1:2]} {6 map[0:3 1:2]}]")
		want(1<<30, "[]")

		// An operator sets partition 1 back, so that the last file repeats an offset of the second one.
		s := snapshotOf(t, lake)
		files := slices.SortedFunc(s.Files(), optimize.Age)
		repeat := *files[1]
		repeat.Path, repeat.ModificationTime = "repeat.parquet", files[4].ModificationTime+1
		data, err := lake.Get(t.Context(), testPath+"/"+files[1].Path)
		if err := errors.Join(err, lake.Put(t.Context(), testPath+"/"+repeat.Path, data)); err != nil {
			t.Fatal(err)
		}

		repeat.Written = &delta.Written{Size: repeat.Size, Rows: 1}
		if _, err := tableio.NewTables(nil).Append(t.Context(), s.Table(), tableio.Append{Files: []delta.Add{repeat}}); err != nil {
			t.Fatal(err)
		}
		want(1, "[{3 map[0:2 1:1]}]")
	})
}

func TestPickReturnsTheWantedRecordsOfARange(t *testing.T) {
	simulate(t, func(t *testing.T, lake objstore.Bucket) {
		n := startNode(t, lake)
		n.commit(record(1, 0, "v"))
		n.commit(append(records(0, 0, 2), record(0, 2, "bad"), record(1, 1, "v"))...)
		n.commit(append(records(0, 3, 6), record(1, 2, "v"))...)
		wanted := func(partition int32, offset int64) bool { return partition == 0 || offset == 2 }
		o := PickOptions{Topic: testTopic, From: 1, To: 5, Want: wanted}
		found := Pick(t.Context(), snapshotOf(t, lake), &textDecoder{}, o)
		if got, want := collectFound(t, found), "0@1 [0@2] 0@3 0@4 1@2"; got != want {
			t.Errorf("got %q, want %q", got, want)
		}

		for range found {
			break // the iterator must not go on
		}
	})
}

func TestSearchReturnsTheRecordsOfSomeKeys(t *testing.T) {
	simulate(t, func(t *testing.T, lake objstore.Bucket) {
		keyed := func(offset int64, key, value string) connectors.Record {
			r := record(0, offset, value)
			r.Key = []byte(key)
			return r
		}

		n := startNode(t, lake)
		n.commit(keyed(0, "a", "v"), keyed(1, "b", "v"), keyed(2, "", "truncate"), keyed(3, "b", "v"))
		n.commit(keyed(4, "a", "bad"), keyed(5, "b", "bad"), keyed(6, "a", "v"))
		n.commit(keyed(7, "a", "v"))
		s := snapshotOf(t, lake)
		first := slices.MinFunc(slices.Collect(s.Files()), optimize.Age)
		asked := 0
		keyA := func(r *connectors.Record) bool {
			if string(r.Key) == "a" {
				asked++
			}
			return string(r.Key) == "a"
		}

		for want, o := range map[string]SearchOptions{
			"0@0 0@1 0@2 0@3 0@6 [0@4] [0@5] 0@7": {},
			"0@0 0@2 0@6 [0@4] 0@7":               {Key: keyA, Sure: true},
			"0@0 0@2 0@6 [0@4] [0@5] 0@7":         {Key: keyA}, // the key of a row may be in a value that is not an envelope
			"0@6 [0@4] [0@5] 0@7":                 {File: func(f *delta.Add) bool { return f.Path != first.Path }},
		} {
			asked = 0
			found := Search(t.Context(), s, &textDecoder{}, o)
			if got := collectFound(t, found); got != want || asked > 1 {
				t.Errorf("got %q after %d questions about the wanted key, want %q", got, asked, want)
			}
			for range found {
				break // the iterator must not go on
			}
		}
	})
}

func TestSearchAndPickReportAMissingFile(t *testing.T) {
	simulate(t, func(t *testing.T, lake objstore.Bucket) {
		threeFiles(t, lake)
		s := snapshotOf(t, lake)
		deleteTable(t, lake)

		for name, found := range map[string]iter.Seq2[Found, error]{
			"Search": Search(t.Context(), s, &textDecoder{}, SearchOptions{}),
			"Pick":   Pick(t.Context(), s, &textDecoder{}, PickOptions{Topic: testTopic, To: 9}),
		} {
			var errs []error
			for _, err := range found {
				errs = append(errs, err)
			}
			if len(errs) != 1 || !errors.Is(errs[0], objstore.ErrNotFound) {
				t.Errorf("%s returns %v", name, errs)
			}
		}
	})
}

func TestRecordsIsASet(t *testing.T) {
	t.Parallel()
	set, other := Records{}, Records{}
	for _, offset := range []int64{9, 2, 9, 5} {
		set.Add("a", 0, offset)
	}

	other.Add("a", 0, 2)
	other.Add("a", 0, 1)
	other.Add("b", 1, 7)
	set.Join(other)
	if set.Len() != 5 || !set.Has("a", 0, 1) || !set.Has("a", 0, 9) || !set.Has("b", 1, 7) || set.Has("a", 1, 7) || set.Has("b", 0, 7) {
		t.Errorf("%v", set)
	}
}
