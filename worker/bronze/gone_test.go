package bronze

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/worker/tableio"
)

// A file of the table that somebody has deleted does not come back by trying again: the reader says what is wrong.
func TestDeletedFileIsPermanentError(t *testing.T) {
	t.Parallel()
	ctx, stop := context.WithCancel(context.Background())
	defer stop()

	lake, tables := mem.New("lake"), tableio.NewTables(nil)
	a := New(Options{
		Connector:  "c",
		Topic:      "shop.t",
		Interval:   time.Millisecond,
		MaxBytes:   1 << 20,
		Bucket:     lake,
		Path:       "bronze/t",
		Tables:     tables,
		NewDecoder: newText,
	})

	ended := make(chan error, 1)
	go func() { ended <- a.Run(ctx) }()
	p, err := a.Join(ctx, 0, 1)
	if err != nil {
		t.Fatal(err)
	}

	p.Begin(0)
	if err := errors.Join(p.Add(ctx, makeLog(1, 5).from(0, 0, 5)), p.Leave(ctx)); err != nil {
		t.Fatal(err)
	}
	stop()
	if err := <-ended; err != nil {
		t.Fatal(err)
	}

	ctx = context.Background()
	table, err := tables.Open(ctx, lake, "bronze/t")
	if err != nil {
		t.Fatal(err)
	}
	dec, _ := newText()
	if _, _, err := ReadVersion(ctx, table, 1, dec, ReadOptions{}); err != nil {
		t.Fatal(err)
	}

	files, err := tableio.Appended(ctx, table, 1)
	if err != nil || len(files) != 1 {
		t.Fatal(files, err)
	}
	if err := lake.Delete(ctx, "bronze/t/"+files[0].Path); err != nil {
		t.Fatal(err)
	}
	if _, _, err = ReadVersion(ctx, table, 1, dec, ReadOptions{}); !errors.Is(err, objstore.ErrNotFound) {
		t.Errorf("%v", err)
	}

	b, err := OpenBacklog(ctx, table, dec, BacklogOptions{After: -1, Upto: 1})
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()

	_, _, _, err = b.Next()
	if tableio.Transient(err) || !errors.Is(err, objstore.ErrNotFound) || !strings.Contains(err.Error(), "restore the file") {
		t.Errorf("%v", err)
	}

	// The log may have been cleaned up behind a table that was not merged for long.
	if _, err := table.Checkpoint(ctx, table.Cached(), delta.CheckpointOptions{}); err != nil {
		t.Fatal(err)
	}
	if err := lake.Delete(ctx, "bronze/t/_delta_log/00000000000000000000.json"); err != nil {
		t.Fatal(err)
	}
	if _, err := OpenBacklog(ctx, table, dec, BacklogOptions{After: 0, Upto: 1}); !errors.Is(err, delta.ErrVersionNotFound) {
		t.Errorf("%v", err)
	}
}
