package avroread

import (
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

func TestValuesAreReadOrReportedAsDamaged(t *testing.T) {
	optional := func(r *Reader) any { return r.OptionalLong() }
	text := func(r *Reader) any { return r.Text() }
	list := func(r *Reader) any {
		var longs []int64
		r.Items(func() { longs = append(longs, r.Long()) })
		return longs
	}

	for name, c := range map[string]struct {
		read          func(*Reader) any
		encoded, want string
		isDamaged     bool
	}{
		"null":                  {optional, "\x00", "0", false},
		"a long":                {optional, "\x02\x03", "-2", false},
		"a missing long":        {optional, "\x02", "", true},
		"an empty text":         {text, "\x00", "", false},
		"a negative length":     {text, "\x01abc", "", true},
		"a block with its size": {list, "\x03\x04\x0a\x0c\x02\x0e\x00", "[5 6 7]", false},
		"more items than bytes": {list, "\x7e\x02\x00", "", true},
	} {
		r := NewReader([]byte(c.encoded))
		got := c.read(r)
		expect.Equal(t, r.IsDamaged(), c.isDamaged, name)
		expect.Equal(t, len(r.Rest()), 0, name)
		if !c.isDamaged {
			expect.Prints(t, got, c.want, name)
		}
	}
}
