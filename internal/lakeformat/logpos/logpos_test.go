package logpos

import (
	"encoding/hex"
	"slices"
	"testing"
)

func at(commit, ordinal uint64) string { return string(Append(nil, commit, ordinal, 1)) }

// Tables store these bytes.
func TestGoldenBytes(t *testing.T) {
	end, _ := End(at(0x0203, 0), "258")
	for got, want := range map[string]string{
		at(0x0102, 0x030405):       "0000000000000102000000030405736c75696365000101",
		end:                        "0000000000000102000000000000736c7569636500000000000000000203",
		Late("sluice/9", at(1, 2)): "ff000000000000090000000000000001000000000002736c75696365000101",
	} {
		if hex.EncodeToString([]byte(got)) != want {
			t.Errorf("got %x, want %s", got, want)
		}
	}
}

func TestEndSortsBelowItsFirstCut(t *testing.T) {
	end, ok := End(at(30, 0), "10")
	order := []string{at(9, 1<<40), end, at(10, 0), at(20, 7), LastCut(end), at(30, 0), at(30, 1), Late("sluice/9", at(5, 0)),
		Late("sluice/10", at(1, 0))}
	if !ok || !IsEnd(end) || Is(end) || !slices.IsSorted(order) {
		t.Fatalf("%t, %x", ok, order)
	}

	for i, pos := range order {
		if want := i == 2 || i == 3 || i == 5 || i == 6; Spans(end, pos) != want {
			t.Errorf("Spans(%x) is not %t", pos, want)
		}
	}

	for _, from := range []string{"", "31", "-1"} {
		if _, ok := End(at(30, 0), from); ok {
			t.Errorf("%q is accepted as the first cut", from)
		}
	}
}

func TestParse(t *testing.T) {
	if log, commit, ordinal, ok := Parse("17-18446744073709551615-3"); !ok || log != "17" || commit != 1<<64-1 || ordinal != 3 {
		t.Error(log, commit, ordinal, ok)
	}
	for _, text := range []string{"", "1-2", "1-2-3-4", "-2-3", "01-2-3", "1-x-3", "1-2-281474976710656"} {
		if _, _, _, ok := Parse(text); ok {
			t.Errorf("%q is accepted", text)
		}
	}
}
