package sortorder

import (
	"fmt"
	"reflect"
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

func TestParse(t *testing.T) {
	for value, want := range map[string]string{
		"":                                      "[]",
		" none ":                                "[]",
		"a desc,, b,":                           "[a desc b]",
		"none asc, desc":                        "[none desc]",
		"first name ASC,at  Desc nulls last":    "[first name at desc]",
		"a asc nulls last,b.c desc nulls first": "[a nulls last b.c desc nulls first]",
	} {
		if got := fmt.Sprint(Parse(value)); got != want {
			t.Errorf("%q: got %s, want %s", value, got, want)
		}
	}
}

// Tables store these texts. With another fingerprint, every table would be sorted again.
func TestStoredOrder(t *testing.T) {
	const text = `{"version":1,"columns":[{"path":["user","id"]},{"path":["at"],"descending":true,"nulls_last":true}]}`
	want := Order{{Path: []string{"user", "id"}}, {[]string{"at"}, Direction{Descending: true, NullsLast: true}}}

	got := Of(map[string]string{"sluice.sort": text})
	if !reflect.DeepEqual(got, want) || got.Encode() != text || Tag+"="+got.Fingerprint() != "sluice.sorted=e4c9007f30ba53a1" {
		t.Errorf("got %s with the fingerprint %s", got.Encode(), got.Fingerprint())
	}
	if newer := Of(map[string]string{Property: `{"version":2,"columns":[{"path":["at"]}]}`}); newer != nil {
		t.Errorf("a newer version is read as %v", newer)
	}
}

func TestAnOrderHasThePathOfEachColumn(t *testing.T) {
	expect.Prints(t, Order{{Path: []string{"user", "id"}}, {Path: []string{"at"}}}.Paths(), "[[user id] [at]]")
}

func TestAnEmptyOrderIsNotStored(t *testing.T) {
	expect.Equal(t, Of(nil).Encode(), "")
}
