package deadletter

import (
	"encoding/json"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/worker/tableio"
)

func setOf(offsets ...int64) Set {
	s := Set{}
	for _, o := range offsets {
		s.Add(apitypes.RecordPlace{Topic: "t", Offset: o})
	}
	return s
}

// Nodes that change the state at the same time lose nothing. A record counts once, and one that was erased is not open.
func TestStatesOfSeveralNodes(t *testing.T) {
	lake := mem.New("lake")
	box := New(Options{Connector: "c", Bucket: lake, Tables: tableio.NewTables(nil)})
	write := func(offset int64, stage connectors.Stage, class string) {
		if err := box.Write(t.Context(), []connectors.DeadLetter{{
			Record:    &connectors.Record{Topic: "t", Offset: offset},
			Connector: "c",
			Stage:     stage,
			Class:     class,
			Reason:    fmt.Sprint(stage, " ", offset),
		}}, nil); err != nil {
			t.Fatal(err)
		}
	}

	for offset := range int64(6) {
		write(offset, connectors.StageDecode, "")
	}

	write(5, connectors.StageApply, "")
	write(6, connectors.StageApply, classErased)
	var wg sync.WaitGroup
	for offset := range int64(4) {
		wg.Go(func() {
			if _, err := new(Indexes).Of(lake).Update(t.Context(), "c", func(_ *Letters, s *State) error {
				s.Dismissed = s.Dismissed.With(setOf(offset))
				s.Resolved["silver/t"] = setOf(0)
				return nil
			}); err != nil {
				t.Error(err)
			}
		})
	}

	wg.Wait()
	l, err := new(Indexes).Of(lake).Read(t.Context(), "c", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	if r := l.Report(apitypes.DeadLetterSelection{State: apitypes.LettersOpen}, 5); r.Open != 2 || r.Resolved != 1 || r.Dismissed != 4 ||
		len(r.Groups) != 2 {
		t.Errorf("%+v", r)
	}

	objects := 0
	for range lake.List(t.Context(), Path+"/_sluice/", "") {
		objects++
	}
	if objects != 1 {
		t.Errorf("%d state objects are left", objects)
	}
}

// goldenState is a state of format 1, which every later release must read.
const goldenState = `{"version":1,"dismissed":[{"topic":"t","partition":0,"offsets":"AQAAAAAAAAAAAAAAOjAAAAEAAAAAAAAAEAAAAAcA"}],` +
	`"resolved":{"silver/t":[{"topic":"t","partition":0,"offsets":"AQAAAAAAAAAAAAAAOjAAAAEAAAAAAAAAEAAAAAgA"}]},` +
	`"rebuilds":{"silver/t":{"folder":"anew-1"}},"retries":{"silver/t":{"id":"r"}}}`

func TestStoredState(t *testing.T) {
	s, err := decodeState([]byte(goldenState))
	if err != nil {
		t.Fatal(err)
	}
	if got := fmt.Sprint(slices.Collect(s.Dismissed.With(s.Resolved["silver/t"]).Places())); got != "[t/0@7 t/0@8]" {
		t.Error(got)
	}
	if text, err := json.Marshal(s); err != nil || string(text) != goldenState {
		t.Errorf("%s, %v", text, err)
	}
	if _, err := decodeState([]byte(`{"version":2}`)); err == nil {
		t.Error("a newer format was read")
	}
}

// goldenHeir is a state of format 1 with inherited letters.
const goldenHeir = `{"version":1,"inherited":{"t":{"table":"id","from":["a","b"],"turn":2}}}`

func TestStoredInheritance(t *testing.T) {
	s, err := decodeState([]byte(goldenHeir))
	if err != nil {
		t.Fatal(err)
	}
	if text, err := json.Marshal(s.clone()); err != nil || string(text) != goldenHeir {
		t.Errorf("%s, %v", text, err)
	}
}
