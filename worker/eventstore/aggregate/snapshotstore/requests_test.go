package snapshotstore

import (
	"fmt"
	"log/slog"
	"testing"

	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestMergesAndLookUpsSendFewRequests(t *testing.T) {
	lake := storetest.Wrap(mem.New("lake"))
	s := New(lake, "shelf", "topic", slog.New(slog.DiscardHandler))
	set := &Set{}
	offsets := map[string][]int64{}
	next := int64(0)

	for range 2 {
		var entries []*Entry
		for i := range 10_000 {
			key, count := fmt.Sprint(i), 3
			if i == 5000 { // Its block is larger than a merge usually reads.
				count = mergeRead
			}

			before := len(offsets[key])
			for range count {
				next++
				offsets[key] = append(offsets[key], next)
			}
			entries = append(entries, &Entry{Key: key, First: 1, Row: make([]byte, 200), Places: PlacesOf(offsets[key][before:])})
		}

		set = expect.Must(s.Save(t.Context(), set, entries, next+1, nil))
	}

	expect.Equal(t, len(set.segments), 1)
	requests := len(lake.TakeRequests())
	expect.Equal(t, requests <= 20, true, requests, "requests for twice", len(set.segments[0].blocks), "blocks")

	for key, want := range map[string]int{"0": 1, "2345": 1, "5000": 2, "9999": 1} {
		expect.Equal(t, expect.Must(set.Places(t.Context(), key, 1, next)), offsets[key], key)
		expect.Equal(t, len(lake.TakeRequests()), want, key)
	}
}
