package foreign

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/file"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/testkit/engines"
)

// TestSpark: Spark, in one session, reads every table that we write as we read it, and writes some of them.
func TestSpark(t *testing.T) {
	engines.Home(t)
	_, _, todo := lake(t)
	if t.Failed() {
		return
	}
	e := engines.Start(t, "spark")
	t.Run("reads", func(t *testing.T) { compare(t, e, forSpark(todo)) })
	t.Run("states", func(t *testing.T) { runDeltaExample(t, e, "Spark with Delta") })
	t.Run("writes", func(t *testing.T) { writers(t, e) })
}

// TestSparkAndRebuilds checks that Spark's VACUUM spares a rebuild only in a hidden directory, and that Spark reads the files there once
// they are the table's own. VACUUM skips directories whose names begin with an underscore ("Table utility commands" in Delta Lake's
// documentation).
func TestSparkAndRebuilds(t *testing.T) {
	engines.Home(t)
	dir := t.TempDir()
	b, err := file.Open(dir)
	if err != nil {
		t.Fatal(err)
	}

	const hidden, visible = lakeformat.HiddenRebuild + "12345678", lakeformat.VisibleRebuild + "12345678"
	fill := func(path string) *kit { return newKit(t, b, path, ntzSchema(), nil, withDVs()).add(20, 0).del(4, 1, 1) }
	table, rebuilt, exposed := fill("t"), fill("t/"+hidden), fill("t/"+visible)
	longAgo := time.Now().Add(-30 * 24 * time.Hour)
	table.must(filepath.WalkDir(dir, func(path string, _ fs.DirEntry, _ error) error { return os.Chtimes(path, longAgo, longAgo) }))
	e := engines.Start(t, "spark")
	at := filepath.Join(dir, "t")
	_, err = e.Ask(sql("VACUUM %s", at))
	table.must(err)
	if _, err := b.Stat(t.Context(), "t/"+visible+"/"+exposed.files()[0].Path); !errors.Is(err, objstore.ErrNotFound) {
		t.Errorf("VACUUM has spared a visible directory, so this test proves nothing: %v", err)
	}

	add := *rebuilt.files()[0]
	vector := *add.DeletionVector
	vector.PathOrInlineDv = hidden + vector.PathOrInlineDv
	add.Path = hidden + "/" + add.Path
	add.DeletionVector = &vector
	add.Written = &delta.Written{Size: add.Size, Rows: 20}
	c := table.tab.NewCommit(table.s)
	c.Remove(table.files()[0])
	c.Append(add)
	table.do(c, "WRITE")
	got, err := e.Ask(engines.Request{Do: "read", Path: at})
	table.must(err)
	if want := ours(t, b, "t", table.s.Version, ""); len(want) != 15 || !slices.Equal(got, want) {
		t.Errorf("Spark reads %q, want %q", got, want)
	}
}

// forSpark selects readings for Spark, which needs seconds for each: the newest version of each table, the change feeds, and every sixth
// of the older versions and of the conditions that skip files. The Java kernel, which reads the log like Spark, reads all versions.
func forSpark(todo []reading) []reading {
	const sample = 6
	var out []reading
	seen := map[string]int{}
	for _, r := range todo {
		sampled := r.what == "version" || r.what == "where"
		if !sampled || seen[r.what]%sample == 0 {
			out = append(out, r)
		}
		seen[r.what]++
	}

	return out
}
