package optimize

import (
	"testing"

	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lakeformat/sortorder"
	"sluice.io/sluice/internal/testkit/expect"
)

// planned returns the names of the files in each bin.
func planned(s *delta.Snapshot, o Options) (bins []string) {
	for _, bin := range Plan(s, o) {
		names := ""
		for _, f := range bin.Files {
			names += f.Path
		}
		bins = append(bins, names)
	}
	return bins
}

func TestWhichFilesAreRewrittenAlone(t *testing.T) {
	t.Parallel()

	s := newTable(t).Cached()
	for _, name := range []string{"a", "b", "c"} {
		s = add(t, s, name, name, 1, 2, 3, 4)
	}
	s = del(t, s, map[string][]uint64{"b": {0}, "c": {0, 1, 2}})

	for want, o := range map[string]Options{
		"[c]":     {MaxDeleted: 0.5},
		"[b c]":   {MaxDeleted: 0.5, Purge: true},
		"[a b c]": {Recompress: true},
		"[a c]":   {Recompress: true, Keep: func(f *delta.Add) bool { return f.Path != "b" }},
	} {
		expect.Prints(t, planned(s, o), want)
	}
}

func TestASortedFileIsNotJoinedAndItsCopyStaysSorted(t *testing.T) {
	t.Parallel()

	order := sortorder.Order{{Path: []string{"id"}}}
	table := expect.Must(delta.Create(t.Context(), mem.New("lake"), "t", delta.CreateOptions{
		Schema:        sc,
		Configuration: map[string]string{sortorder.Property: order.Encode()},
	}))

	c := table.NewCommit(table.Cached())
	for i, tag := range []string{order.Fingerprint(), order.Fingerprint(), "another order", ""} {
		b := columnar.NewBuilder(sc)
		for id := range int64(7) {
			b.AppendInt(0, id)
			b.AppendNull(1)
		}

		o := rows.WriteOptions{RowGroupRows: 3, Tags: map[string]string{sortorder.Tag: tag}}
		file := expect.Must(rows.WriteFile(t.Context(), c.Base(), "abcd"[i:i+1], sc, one(b.NewRecord()), o))
		file.ModificationTime = int64(1 + i)
		c.Append(file)
	}

	s := must(t, c.Do(t.Context()))
	expect.Prints(t, planned(s, Options{}), "[cd]")

	for names, want := range map[string][]any{"a": {order.Fingerprint(), 3}, "ab": {"", 1}, "c": {"", 1}} {
		var bin Bin
		for _, name := range names {
			file, _ := s.File(string(name))
			bin.Files = append(bin.Files, file)
		}

		out := expect.Must(Rewrite(t.Context(), s, bin, Options{})).out
		groups := expect.Must(rows.OpenFile(t.Context(), table, &out)).Meta().RowGroups
		expect.Equal(t, []any{out.Tags[sortorder.Tag], len(groups)}, want, names)
	}
}

func TestAFileOutsideAPartitionsDirectoryContainsThePartitionColumn(t *testing.T) {
	t.Parallel()

	for name, columns := range map[string]int{"p=x/new": 1, "new": 2} {
		s := add(t, newTable(t).Cached(), "a", "x", 1, 2)
		o := Options{Recompress: true, UserMetadata: "note", Name: func() string { return name }}
		rewritten := expect.Must(Rewrite(t.Context(), s, Plan(s, o)[0], o))
		must(t, rewritten.Commit(t.Context(), o))

		expect.Equal(t, len(expect.Must(rows.OpenFile(t.Context(), s.Table(), &rewritten.out)).Meta().Leaves), columns, name)
		info := expect.Must(s.Table().History(t.Context(), 1))[0].Info
		expect.Equal(t, []string{info.Operation, info.UserMetadata}, []string{"OPTIMIZE", "note"})
	}
}

func TestAFileWithAWrongCountOfRowsIsNotRewritten(t *testing.T) {
	t.Parallel()

	s := add(t, newTable(t).Cached(), "a", "x", 1, 2)
	file, _ := s.File("a")
	wrong := *file
	wrong.Stats = `{"numRecords":3}`

	_, err := Rewrite(t.Context(), s, Bin{Files: []*delta.Add{&wrong}}, Options{})
	expect.Error(t, err, "statistics say 3")
}
