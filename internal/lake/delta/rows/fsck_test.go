package rows

import (
	"context"
	"slices"
	"testing"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/dv"
)

// TestFsckOfFilesElsewhere checks that files and vectors of a shallow clone in another bucket, and files in an
// unsupported format, are reported but stay in the table. The rest is still checked. Only files that are certainly
// missing are removed.
func TestFsckOfFilesElsewhere(t *testing.T) {
	t.Parallel()
	ctx := context.Background()
	tab := create(t, testSchema, []string{"p"}, nil)
	s := addFile(t, tab.Cached(), "a", 0, 10, nil)
	s = addFile(t, s, "gone", 10, 20, nil)
	a, _ := s.File("a")
	elsewhere := *a
	elsewhere.Path, elsewhere.Written = "s3://elsewhere/t/b", &delta.Written{Size: a.Size, Rows: 10}
	vector := elsewhere
	vector.Path = "s3://elsewhere/t/c"
	c := tab.NewCommit(s)
	c.Append(elsewhere)
	c.Append(vector)
	s = commit(t, c)
	if err := tab.Bucket().Delete(ctx, "t/gone"); err != nil {
		t.Fatal(err)
	}

	inspect := func(s *delta.Snapshot) (found []Finding, kinds []string) {
		for f, err := range Fsck(ctx, s, FsckOptions{Deep: true}) {
			if err != nil {
				t.Fatal(err)
			}
			found = append(found, f)
			kinds = append(kinds, string(f.Trouble)+" "+f.File)
		}
		slices.Sort(kinds)
		return found, kinds
	}

	found, kinds := inspect(s)
	if want := []string{"missing-file gone", "unreachable s3://elsewhere/t/b", "unreachable s3://elsewhere/t/c"}; !slices.Equal(kinds, want) {
		t.Fatalf("found %q, want %q", kinds, want)
	}
	out, done := Repair(ctx, s, found)
	if out.Kind != delta.Committed || len(done) != 1 || done[0].File != "gone" || out.Snapshot.NumFiles() != 3 {
		t.Fatalf("repair: %+v, %+v", out, done)
	}

	// A vector of a storage type that is not read here is no reason to stop.
	k := &checker{ctx: ctx, s: out.Snapshot}
	odd := *a
	odd.DeletionVector = &dv.Descriptor{StorageType: "r", PathOrInlineDv: "x", SizeInBytes: 40, Cardinality: 1}
	if err := k.vector(&odd, 10); err != nil || len(k.found) != 1 || k.found[0].Trouble != Unreachable {
		t.Errorf("found %+v, %v", k.found, err)
	}
}
