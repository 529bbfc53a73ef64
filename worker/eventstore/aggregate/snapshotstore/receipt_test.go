package snapshotstore

import (
	"encoding/hex"
	"log/slog"
	"testing"
	"time"

	"sluice.io/sluice/internal/lake/objstore/mem"
)

// TestReceiptsExpire checks that merges keep a receipt until its time, and then drop it.
func TestReceiptsExpire(t *testing.T) {
	s, set := New(mem.New("lake"), "shelf", "topic", slog.New(slog.DiscardHandler)), &Set{}
	old := [16]byte{1}
	young := [16]byte{2}
	did := Did{ID: [16]byte{3}, First: 4, N: 2}
	for i, e := range []*Entry{Receipt(old, did, time.Now().Add(-time.Second)), Receipt(young, did, time.Now().Add(time.Hour))} {
		var err error
		set, err = s.Save(t.Context(), set, []*Entry{e}, int64(i+1), nil)
		if err != nil {
			t.Fatal(err)
		}
	}

	set, err := s.Load(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for id, want := range map[[16]byte]Did{old: {}, young: did} {
		if got, err := set.Receipt(t.Context(), id); err != nil || got != want {
			t.Errorf("receipt %x: %v, %v", id, got, err)
		}
	}

	const golden = "112f010000000000000000000000000000001d000a0a0000000000020300000000000000000000000000000008040000"
	if got := hex.EncodeToString(Receipt(old, did, time.UnixMicro(5)).append(nil, 0)); got != golden {
		t.Errorf("a receipt is stored as %s", got)
	}
}
