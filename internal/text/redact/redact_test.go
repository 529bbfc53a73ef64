package redact

import (
	"errors"
	"fmt"
	"io"
	"testing"
)

func TestText(t *testing.T) {
	bad := Errorf("%.5q does not fit %s", Value("ana@example.org"), "int")
	for _, c := range []struct {
		err          error
		full, public string
	}{
		{io.EOF, "EOF", "EOF"},
		{bad, `"ana@e" does not fit int`, "[hidden] does not fit int"},
		{fmt.Errorf("%w: %w", io.EOF, bad), `EOF: "ana@e" does not fit int`, "EOF: [hidden] does not fit int"},
		{Errorf("group %d: %w", Value(7), bad), `group 7: "ana@e" does not fit int`, "group [hidden]: [hidden] does not fit int"},
		{Errorf("row: %w", Value(io.EOF)), "row: EOF", "row: [hidden]"},
		{Rephrase(bad.Error()+"!", bad), `"ana@e" does not fit int!`, "[hidden] does not fit int!"},
	} {
		if c.err.Error() != c.full || Text(c.err) != c.public {
			t.Errorf("%q and %q, want %q and %q", c.err, Text(c.err), c.full, c.public)
		}
	}

	if !errors.Is(Errorf("row: %w", Value(io.EOF)), io.EOF) {
		t.Error("a hidden cause is not wrapped")
	}
}
