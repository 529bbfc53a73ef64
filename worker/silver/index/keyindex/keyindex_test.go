package keyindex

import (
	"fmt"
	"slices"
	"testing"

	"sluice.io/sluice/worker/silver/index/runs"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/table/mergestate"
	"sluice.io/sluice/worker/silver/table/record"
)

// Runs store these values, so a change of them needs another version of the manifest.
func TestStoredEntries(t *testing.T) {
	h := fold.Sum([]byte("key"))
	at := fold.Stamp{Epoch: 1, Pos: "\x01\x02\x03\x04\x05\x06\x07\x08\x09\x01", Part: 2, Off: 3}
	bare := fold.Stamp{Epoch: 1, Part: 2, Off: 4}
	entries := []runs.Entry{rowEntry(&record.Key{Hash: h, Stamp: at, Row: 5, Carried: true}, 1),
		rowEntry(&record.Key{Hash: h, Stamp: bare, Row: 6}, 1), rowEntry(&record.Key{Hash: h, Stamp: at, Row: 7, Ended: true}, 1)}

	for _, c := range []struct {
		insert fold.Seq
		keyed  bool
	}{{bare.Seq(), true}, {"", false}, {bare.Seq(), false}} {
		var err error
		entries, err = appendTombstone(entries, &mergestate.Tomb{Hash: h, Seq: at.Seq(), Add: c.insert, AtMs: 8}, c.keyed, 2)
		if err != nil {
			t.Fatal(err)
		}
	}

	var got []string
	for _, e := range entries {
		got = append(got, fmt.Sprintf("%d %x %x %d %t %x", e.Class, e.Prefix, e.SeqHash, e.Row, e.Carried, e.Tombstone))
	}

	const seq, insert = "0000000101020304050607080901000000020000000000000003", "00000001000000020000000000000004"
	want := []string{
		"1 1f010203f040506f fd591e2f 5 true ",
		"0 200000000004 1 6 false ",
		"6 1f010203f040506f fd591e2f 7 false ",
		"4 1f010203f040506f fd591e2f 0 false 00000000000000080000001a" + seq + insert,
		"3 1f010203f040506f fd591e2f 0 false 00000000000000080000001a" + seq,
		"4 1f010203f040506f fd591e2f 0 false 00000000000000080000001a" + seq,
		"2 200000000004 1 0 false 000000000000000800000010" + insert,
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q", got)
	}
}

// However large a table grows, it has few runs, and an entry is written only a few times.
func TestJoinsKeepRunsFew(t *testing.T) {
	const flushes = 8000 // of runEntries each, which makes 10^9 rows
	sizes := map[*run]int64{}
	var list []*run

	var written, most int64
	for range flushes {
		for next := int64(1); next > 0; {
			r := &run{}
			sizes[r], list = next, append(list, r)
			written += next
			slices.SortFunc(list, func(a, b *run) int { return int(sizes[a] - sizes[b]) })
			inputs := slices.Clone(similar(list, sizes))
			next = 0
			for _, input := range inputs {
				next += sizes[input]
			}
			list = slices.DeleteFunc(list, func(r *run) bool { return slices.Contains(inputs, r) })
		}

		most = max(most, int64(len(list)))
	}

	t.Logf("at most %d runs; an entry is written %.1f times", most, float64(written)/flushes)
	if most > 12 || written > 12*flushes {
		t.Error("that is too many")
	}
}
