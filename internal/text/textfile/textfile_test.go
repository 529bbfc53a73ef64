package textfile

import (
	"encoding/binary"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf16"
)

func utf16Of(order binary.AppendByteOrder, text string) string {
	var b []byte
	for _, u := range utf16.Encode([]rune("\ufeff" + text)) {
		b = order.AppendUint16(b, u)
	}
	return string(b)
}

func TestDecode(t *testing.T) {
	const text = "street: Straße 😀\r\nnext: 1\n"
	for name, in := range map[string]string{
		"UTF-8":            text,
		"byte-order mark":  "\ufeff" + text,
		"UTF-16 of Excel":  utf16Of(binary.LittleEndian, text),
		"UTF-16 of a Unix": utf16Of(binary.BigEndian, text),
	} {
		if got, err := Decode("x", []byte(in)); err != nil || got != text {
			t.Errorf("%s: %q, %v", name, got, err)
		}
	}

	for _, c := range []struct{ name, in, want string }{
		{"Latin-1", "a: 1\r\nb: Stra\xdfe\n", "f.yaml:2: column 8: byte 0xdf is not UTF-8; save it as UTF-8"},
		{"Latin-1 after old line ends", "a\rb\r\xe9", "f.yaml:3: column 1: byte 0xe9"},
		{"UTF-16 without mark", "a\x00:\x00", "f.yaml:1: column 2: byte 0x00 is not UTF-8; save it as UTF-8"},
		{"UTF-32", "\xff\xfe\x00\x00a\x00\x00\x00", "f.yaml:1: column 1: byte 0x00"},
		{"Latin-1 after a mark", "\ufeffab\xe9c", "f.yaml:1: column 3: byte 0xe9"},
		{"Latin-1 in a long file", strings.Repeat("é\n", 9000) + "\xe9", "f.yaml:9001: column 1: byte 0xe9"},
		{"a cut letter", "a\xc3", "column 2: byte 0xc3"},
	} {
		if got, err := Decode("f.yaml", []byte(c.in)); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %q, %v; want %q", c.name, got, err, c.want)
		}
	}

	path := filepath.Join(t.TempDir(), "f")
	if err := os.WriteFile(path, []byte("\ufeffa"), 0o600); err != nil {
		t.Fatal(err)
	}
	if got, err := Read(path); got != "a" || err != nil {
		t.Errorf("%q, %v", got, err)
	}
}

func TestPEMHasNoMarkAndKeepsOtherBytes(t *testing.T) {
	for in, want := range map[string]string{
		"\ufeff-----BEGIN":                         "-----BEGIN",
		utf16Of(binary.LittleEndian, "-----BEGIN"): "-----BEGIN",
		"M\xfcller\r\n-----BEGIN":                  "M\xfcller\r\n-----BEGIN",
		"":                                         "",
	} {
		if got := PEM([]byte(in)); string(got) != want {
			t.Errorf("PEM(%q) = %q, want %q", in, got, want)
		}
	}
}

// The expected values are those of java.util.Properties for the same text.
func TestProperties(t *testing.T) {
	for _, c := range []struct{ in, want string }{
		{"a=1", "a→1"},
		{"a = 1 ", "a→1 "},
		{"a:1\nb : 2\nc 3\nd\t4\ne", "a→1|b→2|c→3|d→4|e→"},
		{"a==1\nb=:2\nc = = 3\nd : = 4", "a→=1|b→:2|c→= 3|d→= 4"},
		{"  # no\n\t! no\n\n \t\n  a=1", "a→1"},
		{"a=1 # not a comment", "a→1 # not a comment"},
		{`topics.regex=shop\\..*`, `topics.regex→shop\..*`},
		{`topics.regex=shop\..*`, `topics.regex→shop..*`},
		{`p=C:\\lake\new`, "p→C:\\lake\new"},
		{`street=Stra\u00dfe`, "street→Straße"},
		{"street=Straße", "street→Straße"},
		{`x=\ud83d\uDE00!`, "x→😀!"},
		{`a\ b\=c\:d=1`, "a b=c:d→1"},
		{`\#a=1`, "#a→1"},
		{"a=1,\\\n   2,\\\n\t3\nb=4", "a→1,2,3|b→4"},
		{"a=1\\\\\nb=2", `a→1\|b→2`},
		{"a=1\\\\\\\nb=2", `a→1\b=2`},
		{"a=1\\\n\nb=2", "a→1|b→2"},
		{"a=1\\\n#b=2", "a→1#b=2"},
		{"\\\n#b=2\n\\\nc=3", "c→3"},
		{"# comment\\\nb=2", "b→2"},
		{"a=1\\", "a→1"},
		{"a=1\r\nb=2\rc=3\r\n", "a→1|b→2|c→3"},
		{"a=1\\\r\n  2", "a→12"},
		{"a\\\n =1", "a→1"},
		{"=1", "→1"},
		{"a=\\ 1", "a→ 1"},
		{"a=1\na=2", "a→1|a→2"},
		{"a=\\q\\é", "a→qé"},
		{"a\f=\f1", "a→1"},
		{"", ""},
	} {
		ps, err := Properties(c.in)
		var got []string
		for _, p := range ps {
			got = append(got, p.Key+"→"+p.Value)
		}
		if strings.Join(got, "|") != c.want || err != nil {
			t.Errorf("%q: %q, %v; want %q", c.in, strings.Join(got, "|"), err, c.want)
		}
	}

	for in, want := range map[string]string{
		"a=1\nb=\\u00g0":    `line 2: column 1: \u needs four hexadecimal digits`,
		`a=\u1`:             "four hexadecimal digits",
		`C:\users=1`:        "a backslash is written as",
		`a=\ud83d`:          "unpaired surrogate",
		`a=\ud83dx`:         "unpaired surrogate",
		`a=\ude00\ud83d`:    "unpaired surrogate",
		`a=\ud83d\\u0061=1`: "unpaired surrogate",
	} {
		if got, err := Properties(in); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, %v; want %q", in, got, err, want)
		}
	}
}

func FuzzProperties(f *testing.F) {
	f.Add("a=1\\\n 2\n\\u00df : x")
	f.Fuzz(func(_ *testing.T, in string) {
		_, _ = Properties(in) // any text results in properties or an error, but never in a panic
	})
}
