package erase

import (
	"encoding/json"
	"strings"
	"testing"

	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/testkit/expect"
)

// The keys that an erasure has found are kept forever, as the hashes that its order has.
func TestStoredKeys(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.smallLake()
		id := w.request("silver/db", "id=7")
		var stored struct{ Keys json.RawMessage }
		w.must(json.Unmarshal(w.read(orderFolder+id+".json"), &stored))
		w.await(id, Done)
		want := `{"version":1,"keys":` + string(stored.Keys) + "}\n"
		if got := string(w.read("_sluice/erasures/keys/" + id + ".json")); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	})
}

// An order of format version 1, with its receipt, is read without loss.
func TestStoredOrder(t *testing.T) {
	const stored = `{"version":1,"receipt":{"version":1,"id":"20260131-120000-abcdef","table":"silver/t","connector":"c","by":"ann",` +
		`"requested_at":"2026-01-31T12:00:00Z","state":"waiting","problem":"p","step":"s","step_done":1,"step_total":2,"node":"n1",` +
		`"updated_at":"2026-01-31T12:00:01Z","keys":2,"keys_not_found":1,"records":3,"tables":[{"path":"bronze/t","kind":"bronze","rows":3,` +
		`"files_deleted":4,"first_version":5}],"not_reached":["Kafka"]},"keys":[{"Lo":18446744073709551615,"Hi":2}],` +
		`"found":{"records":{"t":{"0":[1,5,9]}},"former":[{"Lo":3,"Hi":4}],"ends":{"t":{"0":10}},"same_key":["silver/t"],"not_found":1,` +
		`"unknown_letters":2}}`

	lake := mem.New(t.Name())
	if err := lake.Put(t.Context(), "_sluice/erasures/due/1.json", []byte(stored)); err != nil {
		t.Fatal(err)
	}

	o, err := get[order](t.Context(), lake, orderFolder, "1")
	if err != nil {
		t.Fatal(err)
	}
	if text, err := json.Marshal(o); string(text) != stored || !o.Found.hasEvent("t-0-5") || o.Found.hasEvent("t-0-6") {
		t.Errorf("%s, %v", text, err)
	}
	if err := lake.Put(t.Context(), "_sluice/erasures/due/2.json", []byte(`{"version":3}`)); err != nil {
		t.Fatal(err)
	}
	if _, err := get[order](t.Context(), lake, orderFolder, "2"); err == nil || !strings.Contains(err.Error(), "newer release") {
		t.Errorf("an order of version 3: %v", err)
	}
}

func TestALateReportDoesNotReopenAnErasure(t *testing.T) {
	lake := mem.New(t.Name())
	for _, state := range []string{Running, Done, Running} {
		j := &job{Eraser: New(Options{NodeID: "n"}), lake: lake, id: "1", receipt: Receipt{Version: formatVersion, State: state}}
		if err := j.save(t.Context()); err != nil {
			t.Fatal(err)
		}
	}

	if r, err := get[Receipt](t.Context(), lake, receiptFolder, "1"); err != nil || r.State != Done {
		t.Errorf("the receipt is %+v, %v", r, err)
	}
}

func TestStoredRemaindersOfAReceipt(t *testing.T) {
	var r Receipt
	expect.NoError(t, json.Unmarshal([]byte(`{"version":1,"awaits":[{"table":"silver/t","column":"a","command":"c"}]}`), &r))
	expect.Equal(t, r.Awaits, []remainder{{Table: "silver/t", Column: "a", Command: "c"}})
}
