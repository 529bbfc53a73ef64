package cli

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

// TestTextRowsHoldsFewRows checks that rows are printed as they arrive, so that their number does not matter.
func TestTextRowsHoldsFewRows(t *testing.T) {
	t.Parallel()
	var out bytes.Buffer
	w := bufio.NewWriter(&out)
	p := &textRows{out: w}
	p.begin([]string{"id", "s"})
	const n = 5*heldRows + 7
	for i := range n {
		if err := p.row(fmt.Appendf(nil, `{"id":%d,"s":"x"}`, i)); err != nil {
			t.Fatal(err)
		}
		if len(p.held) > heldRows {
			t.Fatalf("%d rows are held", len(p.held))
		}
	}

	if err := p.end(); err != nil {
		t.Fatal(err)
	}
	if err := w.Flush(); err != nil {
		t.Fatal(err)
	}

	lines := strings.Split(out.String(), "\n")
	if len(lines) != n+4 || lines[0] != "id   s" || lines[2+n-1] != "1006  x" ||
		(lines[2+n] != "(1 007 rows)" && lines[2+n] != "(1,007 rows)") {
		t.Errorf("%d lines: %q … %q", len(lines), lines[:2], lines[n:])
	}
}

// TestWideRows: rows that do not fit the terminal are printed one column a line, others side by side.
func TestWideRows(t *testing.T) {
	t.Parallel()
	beside := "id  city                  note\n--  --------------------  ----\n1   {name: Porto, n: 12}  NULL\n" +
		"2   {}                    x\n(2 rows)\n"

	for fit, want := range map[int]string{
		0:  beside,
		30: beside,
		25: "-[ 1 ]-------------------\nid    1\ncity  {name: Porto, n: 12}\nnote  NULL\n" +
			"-[ 2 ]-------------------\nid    2\ncity  {}\nnote  x\n(2 rows)\n",
	} {
		var out bytes.Buffer
		w := bufio.NewWriter(&out)
		p := &textRows{out: w, fit: fit}
		p.begin([]string{"id", "city", "note"})
		p.cells([]string{"1", "{name: Porto, n: 12}", "NULL"})
		p.cells([]string{"2", "{}", "x"})
		if err := errors.Join(p.end(), w.Flush()); err != nil {
			t.Fatal(err)
		}
		if out.String() != want {
			t.Errorf("in %d columns:\n%s\nwant\n%s", fit, out.String(), want)
		}
	}
}

func TestACellLosesOnlyItsControlCharacters(t *testing.T) {
	t.Parallel()
	expect.Equal(t, oneLine("a\x1f~\x7fb\u009f\u00a0é"), "a ~ b \u00a0é")
}
