package gather

import (
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver/merge/fold"
)

func TestEachRunOfASourceTableHasOneMark(t *testing.T) {
	t.Parallel()

	g := gathererWith("")
	a, b := &connectors.Source{Table: "a"}, &connectors.Source{Table: "b"}
	for offset, source := range []*connectors.Source{a, a, b, b, b, a} {
		g.mark(&connectors.Change{Source: source}, fold.Stamp{Off: int64(offset)})
	}

	var ends []int64
	for _, mark := range g.Marks {
		ends = append(ends, mark.Stamp.Off)
	}
	expect.Equal(t, ends, []int64{1, 4, 5})
}
