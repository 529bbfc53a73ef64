package keyindex

import (
	"encoding/binary"
	"fmt"

	"github.com/zeebo/xxh3"

	"sluice.io/sluice/worker/silver/index"
	"sluice.io/sluice/worker/silver/index/runs"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/table/mergestate"
	"sluice.io/sluice/worker/silver/table/record"
)

// keyOf returns the key of a current row or a tombstone.
func keyOf(e index.Entry) runs.Key {
	k := runs.Key{Hash: e.Hash, Prefix: e.Prefix, SeqHash: e.SeqHash, Class: runs.Row}
	switch {
	case e.File == index.Dead:
		k.Class = runs.Dead
	case e.File == index.Waiting:
		k.Class = runs.Waiting
	case e.File == index.Undone:
		k.Class = runs.Undone
	case e.Unpositioned():
		k.Class = runs.BareRow
	}

	return k
}

// endedKeyOf returns the key of an ended version.
func endedKeyOf(e index.Entry) runs.Key {
	k := runs.Key{Hash: e.Hash, Prefix: e.Prefix, SeqHash: e.SeqHash, Class: runs.Ended}
	if e.Unpositioned() {
		k.Class = runs.BareEnded
	}
	return k
}

// entryOf converts an entry whose Source is the ordinal of its file.
func entryOf(e *runs.Entry) index.Entry {
	out := index.Entry{Hash: e.Hash, Prefix: e.Prefix, SeqHash: e.SeqHash, File: e.Source, Row: e.Row}
	switch e.Class {
	case runs.Dead:
		out.File = index.Dead
	case runs.Waiting:
		out.File = index.Waiting
	case runs.Undone:
		out.File = index.Undone
	default:
		return out.WithFlags(e.Class == runs.BareRow || e.Class == runs.BareEnded, e.Carried)
	}

	return out.LakeTombstone(uint32(xxh3.HashString(e.Tombstone)))
}

// rowEntry returns the entry of a row.
func rowEntry(k *record.Key, source uint32) runs.Entry {
	marked := index.Marked(k.Hash, 0, k.Stamp)
	if k.Ended {
		return runs.Entry{Key: endedKeyOf(marked), Source: source, Row: uint32(k.Row)}
	}
	return runs.Entry{Key: keyOf(marked), Source: source, Row: uint32(k.Row), Carried: k.Carried}
}

// appendTombstone appends the entries of a stored tombstone. Without a key they are those of keyless.AddTombstone.
func appendTombstone(list []runs.Entry, t *mergestate.Tomb, keyed bool, source uint32) (_ []runs.Entry, err error) {
	add := func(kind uint32, seq, insert fold.Seq) {
		stamp, parseErr := fold.Parse(string(seq))
		if parseErr != nil {
			err = fmt.Errorf("tombstone: %w", parseErr)
		}
		list = append(list, runs.Entry{
			Key:       keyOf(index.Marked(t.Hash, kind, stamp)),
			Source:    source,
			Tombstone: encodeTombstone(t.AtMs, seq, insert),
		})
	}

	switch {
	case keyed:
		add(index.Dead, t.Seq, t.Add)
	case t.Add == "":
		add(index.Waiting, t.Seq, "")
	default:
		add(index.Dead, t.Seq, "")
		add(index.Undone, t.Add, "")
	}

	return list, err
}

// A stored tombstone is its time in 8 bytes, the length of its sequence in 4, that sequence, and the sequence of the cancelled insert.
const tombstoneHead = 12

func encodeTombstone(atMs int64, seq, insert fold.Seq) string {
	b := binary.BigEndian.AppendUint64(make([]byte, 0, tombstoneHead+len(seq)+len(insert)), uint64(atMs))
	b = binary.BigEndian.AppendUint32(b, uint32(len(seq)))
	b = append(b, seq...)
	return string(append(b, insert...))
}

func tombstoneTime(tomb string) int64 { return int64(binary.BigEndian.Uint64([]byte(tomb[:8]))) }

func decodeTombstone(tomb string) (g index.Tombstone, err error) {
	end := tombstoneHead + binary.BigEndian.Uint32([]byte(tomb[8:tombstoneHead]))
	g.AtMs = tombstoneTime(tomb)
	g.Stamp, err = fold.Parse(tomb[tombstoneHead:end])
	if err == nil {
		g.Add, err = fold.Parse(tomb[end:])
	}
	return g, err
}
