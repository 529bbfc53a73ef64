package postgres

import (
	"slices"
	"strings"
	"testing"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestTheLogGetsColumnNumbersOnlyFromACatalogThatAgrees(t *testing.T) {
	catalog := []attribute{
		{Name: "id", Number: 1}, {Name: "total", Number: 2, Generated: "s"}, {Name: "old", Number: 3}, {Name: "phone", Number: 5},
	}

	for names, want := range map[string][]int{
		"id old phone":     {1, 3, 5},
		"id old":           {1, 3},
		"id total old":     {1, 2, 3},
		"id phone":         {0, 0}, // this phone is now called old
		"id old phone fax": {0, 0, 0, 0},
	} {
		var logged []attribute
		for name := range strings.FieldsSeq(names) {
			logged = append(logged, attribute{Name: name})
		}

		copyNumbers(logged, catalog)
		if !slices.EqualFunc(logged, want, func(a attribute, number int) bool { return a.Number == number }) {
			t.Errorf("the columns %s are %+v, want the numbers %v", names, logged, want)
		}
	}
}

func TestEventsHaveOnlyTheKnownNumbersOfVisibleColumns(t *testing.T) {
	s := &shape{table: &capture.Table{Columns: []capture.Column{{}, {Hidden: true}, {}}}}
	for want, columns := range map[string][]attribute{
		`,"oid":7,"numbers":{"id":1,"phone":4}}`: {{Name: "id", Number: 1}, {Name: "pin", Number: 2}, {Name: "phone", Number: 4}},
		`}`:                                      {{Name: "id"}, {Name: "pin"}, {Name: "phone"}},
	} {
		s.describeTable(&conn{zone: "UTC"}, 7, columns)
		expect.Equal(t, s.table.Parameters, []string{"__sluice.postgres", `{"v":1,"zone":"UTC"` + want})
	}
}
