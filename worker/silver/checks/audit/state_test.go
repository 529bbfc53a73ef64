package audit

import (
	"testing"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/worker/privacy/hiding"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/table/mergestate"
)

// goldenState has every field of version 1. It must never change.
const goldenState = `{"suspects":[{"symptom":"contradiction","source":"s\u0000d\u0000p\u0000t","key":{"Lo":18446744073709551615,"Hi":2},` +
	`"collection":"p.t","at":"0000000109","us":9,"after":"0000000108","after_us":8,"columns":"v","topic":"t","partition":1,"offset":7,` +
	`"found_ms":10,"confirmed":true}],"sources":{"s\u0000d\u0000p\u0000t":{"began":"0000000101","began_ms":1,"needs_end":true,` +
	`"covered":"0000000101","covered_us":2,"ended":true,"whole_ms":1}},"drops":[{"condition":"b5bea41b6c62","began":true,"ended":true}],` +
	`"edited_ms":3}`

func TestStoredState(t *testing.T) {
	l := new(stateCache).load(mergestate.Findings{{Kind: "audit1", Text: goldenState}})
	if s := l.proof(contradiction); s == nil || s.At != positionOf(fold.Stamp{Epoch: 1, Pos: "\x09"}) {
		t.Errorf("the suspect is %+v", s)
	}
	if filterOf(&config.Sink{SilverFilter: "true"}).lacks(l.Drops[0]) {
		t.Error("the digest of a condition has changed")
	}

	var stored mergestate.Findings
	if !new(stateCache).store(&stored, l) || stored[0].Text != goldenState {
		t.Errorf("it is stored as %v", stored)
	}
}

func TestStoredHiddenColumns(t *testing.T) {
	const golden = `{"last":{"hashed":["a"],"replaced":["b"],"omitted":["c"],"included":[["a","b"]]},"topic":"t",` +
		`"former":{"d":"hashed","e":"replaced","f":"omitted"},"began":true,"ended":true}`
	p := loadHidden(mergestate.Findings{{Kind: "hidden1", Text: golden}})
	if p.Former["d"] != hiding.Hashed || p.Former["e"] != hiding.Replaced || p.Former["f"] != hiding.Omitted {
		t.Errorf("it is read as %+v", p)
	}

	var stored mergestate.Findings
	if !p.store(&stored) || stored[0].Text != golden {
		t.Errorf("it is stored as %v", stored)
	}
}
