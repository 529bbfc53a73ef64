package evolve

import (
	"testing"

	"pgregory.net/rapid"

	"sluice.io/sluice/connectors/schema"
)

func TestNamesAtOneAddressFindTheirOwnColumns(t *testing.T) {
	t.Parallel()

	rapid.Check(t, func(t *rapid.T) {
		c := New(schema.Schema{}, Policy{})
		for range 30 {
			name := "abcdef"[:rapid.IntRange(1, 6).Draw(t, "length")]
			want, exists := c.by[name]
			if got, ok := c.find(name); got != want || ok != exists {
				t.Fatalf("%s has column %d (%v), want %d (%v)", name, got, ok, want, exists)
			}
			if !exists {
				c.add(name, schema.Of(schema.Long), "")
			}
		}
	})
}
