package gapcheck

import (
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/worker/deadletter"
)

func TestWhichSnapshotsReplaceALetter(t *testing.T) {
	t.Parallel()
	// A word is a record. The dead letter begins with ! if it can be decoded, and otherwise it is ? and its value.
	for log, want := range map[string]bool{
		`change !change row last`:        true,
		`change !change last`:            true,
		`change ?garbage row last`:       true,
		`change ?{"op":"r" first last`:   true,
		`first !row last first row last`: true,
		`change !change first row`:       false,
		`first last !change change`:      false,
		`change !first row last`:         false,
		`first ?garbage row last`:        false,
		`?garbage row last`:              false,
		`change ?{"op":"r" row last`:     false,
		"change ?\x00\x00\x01 row last":  false,
	} {
		scan := letterScan{open: deadletter.Set{}, seen: deadletter.Set{}, last: map[int32]place{}}
		var decoded []*connectors.Change
		for i, word := range strings.Fields(log) {
			r := &connectors.Record{Topic: "t", Offset: int64(i), TimestampMs: int64(i), Value: []byte(word[1:])}
			c := &connectors.Change{Kind: connectors.RowChange, Record: r, Source: &connectors.Source{Table: "t"}}
			switch strings.TrimPrefix(word, "!") {
			case "first":
				c.Snapshot = connectors.SnapshotFirst
			case "row":
				c.Snapshot = connectors.SnapshotTrue
			case "last":
				c.Snapshot = connectors.SnapshotLast
			}

			if i > 0 && strings.ContainsAny(word, "!?") {
				scan.addChange(decoded[i-1])
			}

			switch word[0] {
			case '?':
				scan.add(r, mayBeSnapshotRow(r))
				continue
			case '!':
				scan.open.Add(deadletter.PlaceOf(r))
				scan.addChange(c)
			}

			decoded = append(decoded, c)
		}

		search := scan.search("t", Options{})
		for _, c := range decoded {
			search.Add(c)
		}
		if search.Covered() != want {
			t.Errorf("%q: covered must be %t", log, want)
		}
	}
}
