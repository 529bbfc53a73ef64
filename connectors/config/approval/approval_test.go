package approval

import (
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

func TestVerdicts(t *testing.T) {
	approved := "shop.*.users.phone, shop.acme.users.fax, " + Pattern("hr", `a,(b\ `)
	d := Read(map[string]string{ApprovedKey: approved, ExtendedKey: "shop.acme.*, shop.initech.users.phone"})
	for _, c := range []struct {
		topic, column string
		want          Verdict
	}{
		{"shop.globex.users", "phone", Approved},
		{"shop.globex.users", "phone2", Undecided},
		{"workshop.globex.users", "phone", Undecided},
		{"shop_globex.users", "phone", Undecided},
		{"shop.acme.users", "pin", Erased},
		{"shop.initech.users", "phone", Erased},
		{"shop.acme.users", "phone", Approved},
		{"shop.acme.users", "fax", Approved},
		{"hr", `a,(b\ `, Approved},
	} {
		if got := d.For(c.topic, c.column); got != c.want {
			t.Errorf("the verdict about %s of %s is %d, want %d", c.column, c.topic, got, c.want)
		}
	}
}

func TestPatternsThatCannotMatchAreRefused(t *testing.T) {
	for pattern, isValid := range map[string]bool{"phone": false, `shop\..*\.phone`: false, "*.phone": true, Pattern("t", `a\b`): true} {
		if problem := Check([]string{"t.first", pattern, "t.last"}); (problem == "") != isValid {
			t.Errorf("the problem of %s is %q", pattern, problem)
		}
	}
}

func TestThePartsOfAPatternMatchInTheirOrderWithoutOverlapping(t *testing.T) {
	for pattern, want := range map[string]bool{
		"db.users.phone":  true,
		"db.users.ph":     false,
		"db.*ser*.ph*":    true,
		"db.*item*.phone": false,
		"*phone*users*":   false,
		"*phone*one":      false,
	} {
		expect.Equal(t, Matches(pattern, "db.users", "phone"), want, pattern)
	}
}

func TestEachListDecidesOnlyWhatItNames(t *testing.T) {
	d := Read(map[string]string{ModeKey: " review ", ApprovedKey: "t.plain, *.copy:moved, u.other:moved", LiftedKey: "a,, b,"})
	expect.Equal(t, d.Mode, Review)

	for column, want := range map[string]bool{"plain": false, "copy": true, "other": false} {
		expect.Equal(t, d.ApprovesMoved("t", column), want, column)
	}
	for id, want := range map[string]bool{"a": true, "b": true, "c": false, "": false} {
		expect.Equal(t, d.Lifts(id), want, id)
	}
}

func TestANameThatCannotBeListedIsNotLiteral(t *testing.T) {
	for column, want := range map[string]bool{"first name": true, "a*": false, "a,b": false, "a ": false} {
		expect.Equal(t, IsLiteral(column), want, column)
	}
}
