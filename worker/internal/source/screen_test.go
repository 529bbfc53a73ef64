package source

import (
	"testing"

	"sluice.io/sluice/internal/capture"
)

func TestARestrictedShapeShowsOnlyTheColumnsThatTheCatalogHasListed(t *testing.T) {
	a := ancestry{Columns: []column{{EntryColumn: capture.EntryColumn{Name: "id"}}}}
	for _, restricted := range []bool{false, true} {
		got, _ := a.screen(&capture.Table{Columns: []capture.Column{{Name: "id"}, {Name: "salary"}}, Restricted: restricted})
		if got.Columns[0].Hidden || got.Columns[1].Hidden != restricted {
			t.Errorf("if Restricted is %t, the columns are %+v", restricted, got.Columns)
		}
	}
}
