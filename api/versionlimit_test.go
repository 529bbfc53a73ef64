package api

import (
	"strings"
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

func TestValidationReportsTheDefaultLimitOfVersions(t *testing.T) {
	t.Parallel()

	const limit = `"default_versions_max":500`

	w := newWorld(t, func(o *Options) { o.Defaults.VersionsMax = 500 })
	for members, want := range map[string]bool{
		`"cdc.format":"debezium"`:                           true,
		`"cdc.format":"unknown"`:                            true,
		`"versions.max":"7"`:                                true,
		`"lake.url":"file:///other"`:                        false,
		`"lake.url":"file:///other","cdc.format":"unknown"`: false,
	} {
		expect.Equal(t, strings.Contains(w.validated("warnings=true&reach=false", members), limit), want, members)
		expect.Equal(t, strings.Contains(w.validated("reach=false", members), limit), false, members)
	}
}
