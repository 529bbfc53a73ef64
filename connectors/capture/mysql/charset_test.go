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

func TestEncodingsOfUnicodeBecomeUTF8(t *testing.T) {
	for _, c := range []struct{ charset, text, want string }{
		{"utf16", "\x00a\xd8\x3d\xde\x42", "a🙂"},
		{"utf16", "\xfe\xff\x00a", "\ufeffa"},
		{"utf16", "\xff\xfe\x00a", "\ufffea"},
		{"utf16", "", ""},
		{"utf16le", "a\x00\x3d\xd8\x42\xde", "a🙂"},
		{"ucs2", "\x00\xe9\xd8\x3d\xde\x42", "é\ufffd\ufffd"},
		{"utf32", "\x00\x00\x00a\x00\x01\xf6\x42", "a🙂"},
	} {
		got, err := (&charset{name: c.charset}).toUTF8(t.Context(), nil, []byte("before "), []byte(c.text))
		if err != nil {
			t.Fatal(err)
		}
		expect.Equal(t, string(got), "before "+c.want, c.charset)
	}
}
