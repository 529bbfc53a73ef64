package mysql

import (
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

func TestTheFirstByteOfShiftJISGivesTheWidth(t *testing.T) {
	for first, want := range map[byte]int{'a': 1, 0x80: 1, 0x81: 2, 0x9F: 2, 0xA0: 1, 0xDF: 1, 0xE0: 2} {
		expect.Equal(t, widthIn("sjis")([]byte{first, 0x40}), want, first)
	}
}
