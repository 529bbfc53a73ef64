package mergestate

import (
	"encoding/hex"
	"reflect"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/worker/silver/merge/fold"
)

// Waiting snapshot ends are stored in their own section, which older readers skip.
func TestWaitsOfFormat1(t *testing.T) {
	t.Parallel()
	s := New()
	end := connectors.Change{
		Source:     &connectors.Source{Connector: "mysql", Name: "s", DB: "d", Table: "t"},
		SourceTsNs: 5,
		Record:     &connectors.Record{Topic: "s.d.t", Partition: 1, Offset: 7, TimestampMs: 6, Value: []byte("row")},
	}

	s.Waits = []Wait{NewWait(&end, fold.Stamp{Epoch: 1, Pos: "position", Exact: true}, 9)}
	b := s.Encode()
	const golden = "534c55535441544501143205732e642e74020e0c0a056d7973716c01730164000174011800000001706f736974696f6e00000000000000000000000012"
	if got := hex.EncodeToString(b[:len(b)-4]); got != golden {
		t.Errorf("the bytes of format %d changed:\n%s", Version, got)
	}

	back, err := Decode(b)
	if err != nil || !reflect.DeepEqual(back.Waits, s.Waits) {
		t.Errorf("read as %+v: %v", back.Waits, err)
	}
}

// So are sweeps that wait for an answer. Their questions are named by an id that must never change.
func TestSweepsOfFormat1(t *testing.T) {
	t.Parallel()
	s, b := New(), mem.New("lake")
	end := connectors.Change{
		Source:     &connectors.Source{Connector: "mysql", Name: "s", DB: "d", Table: "t"},
		SourceTsNs: 5,
		Record:     &connectors.Record{Topic: "s.d.t", Partition: 1, Offset: 7, TimestampMs: 6},
	}

	s.Sweeps = []Sweep{{NewWait(&end, fold.Stamp{Epoch: 1, Pos: "position", Exact: true}, 9), 30, 31}}
	data := s.Encode()
	const golden = "534c55535441544501183405732e642e74020e0c0a056d7973716c01730164000174011800000001706f736974696f6e" +
		"000000000000000000000000123c3e"
	if got := hex.EncodeToString(data[:len(data)-4]); got != golden {
		t.Errorf("the bytes of format %d changed:\n%s", Version, got)
	}
	if back, err := Decode(data); err != nil || !reflect.DeepEqual(back.Sweeps, s.Sweeps) {
		t.Errorf("read as %+v: %v", back, err)
	}

	for _, a := range []Answer{"", Reject, ""} { // asking again keeps the answer
		if err := NewQuestions(b, "t").Put(t.Context(), &s.Sweeps[0], a); err != nil {
			t.Fatal(err)
		}
	}

	text, err := b.Get(t.Context(), "t/_sluice/sweeps/97e17a00ee8e")
	if string(text) != `{"version":1,"missing":30,"rows":31,"answer":"reject"}` {
		t.Errorf("the question %s is %s: %v", s.Sweeps[0].ID(), text, err)
	}
}
