package smt

import (
	"fmt"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestAMappedTypeKeepsItsFormOnlyIfThatStillApplies(t *testing.T) {
	t.Parallel()

	for _, c := range []struct{ entry, from, form, want string }{
		{"type(timestamp_ntz):timestamp", "timestamp_ntz", "ms", "[timestamp] [ms]"},
		{"type(timestamp_ntz):string", "timestamp_ntz", "ms", "[string] []"},
		{"type(date):timestamp", "date", "days", "[timestamp] []"},
		{"type(decimal):decimal(20,4)", "decimal(5,2)", "scale:2", "[decimal(20,4)] [scale:2]"},
		{"type(decimal):double", "decimal(5,2)", "scale:2", "[double] []"},
		{"type(decimal):double", "long", "ms", "[long] [ms]"},
		{"type(long):decimal(20,0)", "long", "ms", "[decimal(20,0)] []"},
		{"type(long):double", "decimal(5,2)", "scale:2", "[decimal(5,2)] [scale:2]"},
	} {
		row := typedRow("a:"+c.from, connectors.NullValue())
		row.Shape.Forms = []string{c.form}

		got := inserted(t, "types="+c.entry, row).Shape
		expect.Equal(t, fmt.Sprint(got.Types, got.Forms), c.want, c)
	}
}
