package delta

import (
	"fmt"
	"strings"
	"testing"

	"sluice.io/sluice/internal/lake/objstore/mem"
)

func TestReaderDropsTheTombstonesThatCheckpointsOmit(t *testing.T) {
	t.Parallel()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}

	ctx, b := t.Context(), mem.New("shed")
	writer := busyTable(t, b)
	reader, err := Open(ctx, b, "t")
	check(err)
	files := reader.Cached().NumFiles()
	var commit strings.Builder
	for i := range 3000 {
		fmt.Fprintf(&commit, `{"remove":{"path":"old-%d.parquet","deletionTimestamp":1,"dataChange":true}}`+"\n", i)
	}

	version := reader.Cached().Version + 1
	check(b.Put(ctx, fmt.Sprintf("t/_delta_log/%020d.json", version), []byte(commit.String())))
	s, err := writer.Snapshot(ctx)
	check(err)
	_, err = writer.Checkpoint(ctx, s, CheckpointOptions{NoTombstones: true})
	check(err)

	_, err = reader.Snapshot(ctx)
	check(err)
	s = reader.Cached()
	if s.NumTombstones() != 0 || s.Version != version || s.NumFiles() != files {
		t.Errorf("version %d has %d tombstones and %d files; want version %d, none and %d", s.Version, s.NumTombstones(), s.NumFiles(),
			version, files)
	}
}
