package source

import (
	"slices"
	"testing"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestARestrictedShapeShowsOnlyTheColumnsThatTheCatalogHasListed(t *testing.T) {
	a := ancestry{Columns: []column{{Name: "id"}}}
	for _, restricted := range []bool{false, true} {
		got, _ := a.screen(&capture.Table{Columns: []capture.Column{{Name: "id"}, {Name: "salary"}}, Restricted: restricted})
		if got.Columns[0].Hidden || got.Columns[1].Hidden != restricted {
			t.Errorf("if Restricted is %t, the columns are %+v", restricted, got.Columns)
		}
	}
}

func TestAColumnThatTheLogTakesForUngrantedIsNoticed(t *testing.T) {
	shape := func(hidden ...string) *capture.Table {
		s := &capture.Table{}
		for _, name := range []string{"id", "mail", "fax", "salary"} {
			s.Columns = append(s.Columns, capture.Column{Name: name, Hidden: slices.Contains(hidden, name)})
		}
		return s
	}

	r := &session{Source: &Source{Options: &capture.Options{}}}
	renamed, dropped := &table{}, &table{}
	renamed.Columns = []column{{Name: "email", Former: []string{"mail"}}}
	dropped.Layout = shape("salary").Layout()
	for name, table := range map[string]*table{"mail": renamed, "fax": dropped} {
		if r.mistakenForUngranted(table, shape("salary")) || !r.mistakenForUngranted(table, shape("salary", name)) {
			t.Errorf("%s is not distinguished from the column that was never granted", name)
		}
	}
}

func TestTheLogHidesWhatMayBeAnErasedColumnUnderANewName(t *testing.T) {
	t.Parallel()

	for columns, want := range map[string]bool{"id pin!": true, "id pin": false} {
		shape := &capture.Table{Columns: []capture.Column{{Name: "id"}, {Name: "code"}}, Key: []int{0, 1}}
		screened, unsure := tableWith(columns).screen(shape)
		expect.Equal(t, []bool{screened.Columns[1].Hidden, unsure, sessionWith(t).excludesKey(tableWith(columns), shape)},
			[]bool{want, want, want}, columns)

		shape.Columns[1].Hidden = true // An include list omits it, which does not keep a key out.
		_, unsure = tableWith(columns).screen(shape)
		expect.Equal(t, unsure || sessionWith(t).excludesKey(tableWith(columns), shape), false, columns)
	}
}
