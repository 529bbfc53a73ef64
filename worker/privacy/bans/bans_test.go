package bans

import (
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lake/objstore/mem"
)

// An erasure stores its bans again under the same name if it finds more, and an Appender outlives the runs of its partitions.
func TestLoadedBansFollowTheLake(t *testing.T) {
	lake, bans := mem.New("lake"), New()
	var cache banCache
	for i, name := range []string{"1", "1", "2"} {
		r := &connectors.Record{Key: []byte{byte(i)}, Value: []byte("v"), TimestampMs: 1000}
		bans.BanKey(r.Key, "", time.UnixMilli(1000))
		bans.BanKey(r.Key, "", time.UnixMilli(999)) // an earlier time does not shorten a ban
		if err := bans.Save(t.Context(), lake, "db", name); err != nil {
			t.Fatal(err)
		}

		for range 2 {
			loaded, err := cache.load(t.Context(), lake, "db")
			if err != nil || loaded == nil || !loaded.Has(r, nil) {
				t.Fatalf("after save %d the record is not banned: %v", i+1, err)
			}
		}
	}
}
