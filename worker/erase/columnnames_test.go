package erase

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestWhichColumnsMayBeAnErasedOne(t *testing.T) {
	// Each event has the second of its change and its columns. They are in the order of bronze.
	for name, c := range map[string]struct{ events, want string }{
		"it is excluded":                    {"1 id pin n, 2 id n", ""},
		"partitions are interleaved":        {"1 id pin n, 3 id n, 2 id pin n, 4 id n", ""},
		"the newer partition comes first":   {"2 id n, 1 id pin n", ""},
		"changes are repeated without it":   {"1 id pin n, 2 id n, 3 id pin n, 3 id n", ""},
		"it is included again":              {"1 id pin n, 2 id n, 3 id pin n", ""},
		"it is renamed and excluded":        {"1 id code a n, 2 id pin a n, 3 id a n, 1 id code a n", "code"},
		"it is renamed as another is added": {"1 id code n, 2 id pin n phone", "code"},
		"it becomes one of two":             {"1 id pin n, 2 id code n phone", "code phone"},
		"it is swapped":                     {"1 id pin n, 2 id n pin", "n"},
		"it is swapped back":                {"1 id pin n, 2 id n pin, 3 id pin n", "n"},
		"its name is used again":            {"1 id pin, 2 id old pin", "old"},
		"the same in the other order":       {"2 id old pin, 1 id pin", "old"},
		"a later column has taken its name": {"1 id pin, 2 id, 3 id code, 4 id pin", "code"},
	} {
		n := newColumnNames()
		for range 2 { // a search may read bronze twice
			for event := range strings.SplitSeq(c.events, ",") {
				words := strings.Fields(event)
				second, _ := strconv.ParseInt(words[0], 10, 64)
				shape := &connectors.Shape{Names: words[1:], Types: make([]schema.Type, len(words)-1)}
				n.addChange(&connectors.Change{
					Source:     &connectors.Source{Connector: "postgresql", Table: "t"},
					SourceTsNs: second * 1e9,
					Record:     &connectors.Record{},
					Omitted:    connectors.OmittedGone,
					After:      connectors.Row{Shape: shape},
				}, shape)
			}

			if _, doubtful := n.resolve("pin"); strings.Join(doubtful, " ") != c.want {
				t.Errorf("%s: got %q, want %q", name, doubtful, c.want)
			}
		}
	}
}

func TestAMemberIsErasedUnderEveryNameOfItsColumn(t *testing.T) {
	t.Parallel()

	table, cfg := directTable(t, "a", "c", "silver.columns.renames=a:b,b:c "+
		"transforms=e transforms.e.type=ExtractField$Value transforms.e.field=data")
	n := newColumnNames()
	n.addTable(table.Cached(), cfg)
	n.addLayout([]string{"id", "data"})

	certain, _ := n.resolveWrapped("c.pin")
	expect.Prints(t, slices.Sorted(slices.Values(certain)), "[a.pin b.pin c.pin data.a.pin data.b.pin data.c.pin]")
	expect.Equal(t, n.isAmbiguous([]string{"id"}), true)
}
