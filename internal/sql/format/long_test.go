package format

import (
	"bufio"
	"bytes"
	"strings"
	"testing"

	"sluice.io/sluice/internal/text/jsontext"
)

func TestLongTextIsWrittenInPieces(t *testing.T) {
	t.Parallel()
	for _, piece := range []string{"a", "ü€😀x", "\x01\"", "\x80", "\xf0\x9f\u2028"} {
		text := "x" + strings.Repeat(piece, 3*longText/len(piece))
		var got bytes.Buffer
		out := bufio.NewWriter(&got)
		rest, err := writeString(out, []byte("v:"), text)
		out.Flush()
		if err != nil || got.String()+string(rest) != string(jsontext.AppendReadable([]byte("v:"), text)) {
			t.Errorf("%q is written differently in pieces (%v)", piece, err)
		}
	}
}
