package connectors

import (
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

func TestJSONEqualsItsTextButIsKnownAsJSON(t *testing.T) {
	expect.Equal(t, []bool{JSON("{}").IsJSON(), Text("{}").IsJSON(), Bool(true).IsJSON()}, []bool{true, false, false})
	expect.Equal(t, JSON("{}").Equal(Text("{}")), true)

	for _, unequal := range [][2]Value{{JSON("{}"), JSON("[]")}, {Text("a"), Bytes("a")}, {Dec("\x01", 1), Dec("\x01", 2)}} {
		expect.Equal(t, unequal[0].Equal(unequal[1]), false, unequal)
	}
}
