package keyhash

import (
	"testing"

	"sluice.io/sluice/worker/silver/merge/fold"
)

// Tables contain these bytes, so they must never change.
func TestStoredKeyHash(t *testing.T) {
	const golden = "\x01\xa1\xa2\xa3\xa4\x01\x02\x03\x04\x05\x06\x07\x08"
	hash := fold.Hash{Hi: 0xa1a2a3a4, Lo: 0x0102030405060708}
	shown := fold.Hash{Lo: 7}

	if got := string(Append(nil, hash)); got != golden {
		t.Errorf("wrote %x, want %x", got, golden)
	}

	for value, want := range map[string]fold.Hash{golden: hash, "": shown} {
		got, err := Identity(shown, value)
		if err != nil {
			t.Fatal(err)
		}
		if got != want {
			t.Errorf("%x is read as %v, want %v", value, got, want)
		}
	}

	for _, value := range []string{golden[:5], "\x02" + golden[1:]} {
		if _, err := Identity(shown, value); err == nil {
			t.Errorf("%x was accepted", value)
		}
	}
}
