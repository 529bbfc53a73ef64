package bronze

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/worker/packed"
)

func TestBusyAndQuietPartitionsShareAFile(t *testing.T) {
	simulate(t, func(t *testing.T, lake objstore.Bucket) {
		n := startNode(t, lake, func(o *Options) { o.MaxBytes = 1 << 28 })
		var want []connectors.Record
		for id, count := range []int64{3, 3*laneRows + 1, 2, encodeRows} {
			rs := records(int32(id), 0, count)
			for i := range rs { // Some windows have the same headers in all rows, and others do not.
				if run := i / 1200; run != 2 {
					rs[i].Headers = []connectors.Header{{Key: "run", Value: fmt.Append(nil, run)}, {Key: "null"}}
				}
			}
			n.add(n.join(int32(id)), rs...)
			want = append(want, rs...)
		}

		if used, filled := n.memory.Used(), n.bufferedBytes.Load(); used <= filled {
			t.Errorf("the budget counts %d bytes for %d of rows, so it lacks the buffers of their writers", used, filled)
		}
		pass(testInterval)
		n.wantNoMemoryHeld()

		s := snapshotOf(t, lake)
		dec, _ := newText()
		pieces, _, err := ReadVersion(t.Context(), s.Table(), s.Version, dec, ReadOptions{})
		same := func(c connectors.Change, r connectors.Record) bool { return reflect.DeepEqual(*c.Record, r) }
		if err != nil || !slices.EqualFunc(slices.Concat(pieces...), want, same) {
			t.Errorf("the records differ from those that were added (error: %v)", err)
		}

		decoders := 1
		o := PackOptions{
			Slots: make(chan struct{}, 8),
			NewDecoder: func() (connectors.Decoder, error) {
				decoders++
				return newText()
			},
		}

		var packer packed.Packer
		if _, err := PackVersion(t.Context(), s.Table(), s.Version, dec, &packer, o); err != nil || decoders != 3 || len(o.Slots) != 0 {
			t.Fatalf("packing has used %d decoders and kept %d slots (error: %v)", decoders, len(o.Slots), err)
		}
		wantPacked(t, packer.Take(), slices.Concat(pieces...), nil)

		for f := range s.Files() {
			rows, _ := f.NumRecords()
			if rows != int64(len(want)) || !strings.Contains(f.Stats, fmt.Sprintf(`"offset":%d`, 3*laneRows)) {
				t.Errorf("the statistics of %d rows are %s", len(want), f.Stats)
			}
		}
	})
}

func TestADroppedPartitionReturnsItsBuffers(t *testing.T) {
	simulate(t, func(t *testing.T, lake objstore.Bucket) {
		n := startNode(t, lake, func(o *Options) { o.MaxBytes = 1 << 28 })
		p := n.join(0)
		n.add(p, records(0, 0, encodeRows+1)...)
		p.Drop()
		n.wantNoMemoryHeld()
	})
}

// Whoever merges a version needs room for all its rows, however well they compress.
func TestRepetitiveRowsFillAChunk(t *testing.T) {
	simulate(t, func(t *testing.T, lake objstore.Bucket) {
		n := startNode(t, lake, func(o *Options) { o.MaxBytes, o.ChangeCache = 4<<20, nil })
		var rs []connectors.Record
		for offset := range int64(24) {
			rs = append(rs, record(0, offset, strings.Repeat("v", 512<<10)))
		}
		n.add(n.join(0), rs...)
		if commits := n.Stats().Commits; commits < 3 {
			t.Errorf("12 MiB of rows have filled %d chunks of 4 MiB", commits)
		}
	})
}
