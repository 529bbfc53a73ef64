package cli

import (
	"slices"
	"testing"
)

func TestPropertiesThatAreIgnoredForOneReasonShareALine(t *testing.T) {
	got := joinIgnored([]string{"rows differ", "a is ignored: why", "b is ignored: else", "c is ignored: why", "columns differ"})
	want := []string{"rows differ", "each of a, c is ignored: why", "b is ignored: else", "columns differ"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestTopicThatReturnsWithoutItsMaskCausesAWarning(t *testing.T) {
	t.Parallel()
	s := newShop(t, "shop.a", "shop.b", "shop.c", "shop.d")
	const (
		all     = " topics=shop.a,shop.b,shop.c,shop.d silver.columns.mask.salt=s commit.interval.ms=50"
		mask    = " topic.override.shop.a.silver.columns.mask="
		exclude = " topic.override.shop.b.silver.columns.exclude="
		include = " topic.override.shop.c.silver.columns.include="
		hidden  = mask + "mail,other" + exclude + "code" + include + "id,code"
		warning = "warning: .* hide mail in silver/shop.a; code in silver/shop.b; mail in silver/shop.c, but"
	)

	s.run(0, "connector create shop"+all+hidden, "!become readable")
	for _, table := range []string{"a", "b", "c"} {
		s.awaitRows("silver/shop."+table, 3)
	}

	s.run(0, "connector validate name=shop"+all, warning)
	s.run(0, "connector put shop --patch topics=shop.d"+mask+exclude+include, "!become readable")
	s.run(0, "connector validate name=shop"+all, warning)
	s.run(0, "connector validate name=shop"+all+hidden, "!become readable")
	s.run(0, "connector validate name=shop"+all+" silver.columns.exclude=mail,code", "!become readable")
	s.run(0, "connector validate name=shop"+all+" columns.new=review", "!become readable")
	s.run(0, "connector put shop --patch topics=shop.a,shop.b,shop.c", warning)

	s.run(0, "connector delete shop")
	s.run(0, "connector create other"+all, warning)
}
