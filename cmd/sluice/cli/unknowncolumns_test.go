package cli

import (
	"testing"
)

func TestMisspelledColumnsGetAWarningBeforehand(t *testing.T) {
	t.Parallel()
	for _, bronze := range []string{"bronze.enabled=true", "bronze.enabled=false"} {
		t.Run(bronze, func(t *testing.T) {
			t.Parallel()
			settings := bronze + " silver.columns.mask.salt=pepper silver.columns.exclude=ok "
			s := newVisits(t, settings)
			s.awaitRows("silver/visits", 12)

			validate := "connector validate name=visits topics=visits cdc.format=append " + settings
			for change, want := range map[string]string{
				"silver.columns.mask=zip,singup":                     `silver.columns.mask refers to "singup".*Did you mean signup\?`,
				"silver.columns.mask=usr.mail":                       `refers to "usr.mail"`,
				"silver.sort.by=n,knid":                              `silver.sort.by refers to "knid"`,
				"silver.partition.by=day(ts)":                        `silver.partition.by refers to "ts"`,
				"silver.columns.types=visits/zap:long":               `silver.columns.types refers to "zap"`,
				"silver.columns.mask=ZIP,kind.member":                "!refers to",
				"silver.columns.types=visits/zip:long,ok:string":     "!refers to",
				"silver.columns.computed={'m':1} silver.sort.by=m":   "!refers to",
				"silver.columns.computed={'sum':1} silver.sort.by=m": `refers to "m"`,
			} {
				s.run(0, "table rebuild silver/visits --dry-run "+change, want)
				s.run(0, validate+change, want)
			}

			s.run(0, "connector put visits --patch silver.sort.by=knid", `warning: .*"knid"`, `!(?s)"knid".*"knid"`)
			s.run(0, rebuildVisits, `refers to "knid"`)
		})
	}
}

func TestAColumnOfAnotherTableIsNotUnknown(t *testing.T) {
	t.Parallel()
	s := newShop(t, "shop.a", "shop.b")
	const settings = " topics=shop.a,shop.b commit.interval.ms=50 silver.columns.mask.salt=pepper " +
		"topic.override.shop.b.silver.columns.computed={'extra':'x'} "
	s.run(0, "connector create shop"+settings+"silver.columns.mask=extra", "!refers to")
	s.awaitRows("silver/shop.a", 3)
	s.awaitRows("silver/shop.b", 3)

	const validate = "connector validate name=shop" + settings
	s.run(0, validate+"silver.columns.exclude=extra", "!refers to")
	s.run(0, validate+"topic.override.shop.a.silver.columns.exclude=extra", `refers to "extra"`)
	s.run(0, validate+"topics=shop.a,shop.b,shop.new silver.columns.exclude=pin", "!refers to")
	s.run(0, "table rebuild silver/shop.a --dry-run silver.columns.mask=extra,mial", `refers to "mial"`, `!"extra"`)
}
