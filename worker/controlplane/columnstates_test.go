package controlplane

import (
	"strings"
	"testing"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/privacy/bans"
	"sluice.io/sluice/worker/privacy/hiding"
)

func TestWhatTheListOfColumnsSaysAboutAStoredColumn(t *testing.T) {
	t.Parallel()

	const masks = "silver.columns.mask=a silver.columns.mask.salt=s "
	erased := []*bans.ColumnBan{{Names: []string{"a"}}}
	inherited := []*bans.ColumnBan{{Column: erased[0].Column, Inherited: "old"}}
	renamed := map[string][]string{"a": {"first", "second", "third"}}

	for _, c := range []struct {
		settings string
		list     columnList
		want     string
	}{
		{"", columnList{erased: erased}, "erased erased "},
		{"", columnList{erased: erased, waiting: []string{"a"}}, "held held columns.new"},
		{"", columnList{erased: inherited}, "held held columns.new"},
		{"", columnList{leftOut: []apitypes.Column{{Name: "a", Bronze: "by", Silver: "the", DecidedBy: "source"}}}, "by the source"},
		{"silver.columns.include=a", columnList{}, "stored shown silver.columns.include"},
		{"silver.columns.include=b", columnList{}, "stored shown "},
		{"silver.columns.exclude=a", columnList{}, "stored shown "},
		{masks + "silver.columns.include=b", columnList{}, "stored masked silver.columns.mask"},
		{"", columnList{held: map[string]string{"a": "it may be b"}}, "stored held columns.new"},
		{"silver.keys=a", columnList{}, "stored shown "},
		{"columns.approved=t.a", columnList{}, "stored shown columns.approved"},
		{"columns.new=allow", columnList{}, "stored shown columns.new"},
		{"columns.new=allow " + masks, columnList{}, "stored masked silver.columns.mask"},
		{"columns.new=review silver.keys=a columns.approved=t.second", columnList{aliases: renamed}, "stored shown silver.keys"},
		{"silver.enabled=false", columnList{}, "stored disabled silver.enabled"},
		{"silver.enabled=false", columnList{erased: erased}, "erased erased "},
		{"columns.new=review", columnList{aliases: renamed}, "stored held columns.new"},
		{"columns.new=review columns.approved=t.second", columnList{aliases: renamed}, "stored shown columns.approved"},
		{"columns.new=review columns.approved=t.a", columnList{aliases: renamed}, "stored shown columns.approved"},
	} {
		props := map[string]string{"name": "c", "connector.class": config.LakehouseClass, "topics": "t"}
		for setting := range strings.FieldsSeq(c.settings) {
			key, value, _ := strings.Cut(setting, "=")
			props[key] = value
		}

		l := c.list
		l.cfg = expect.Must(config.Parse(props, config.Defaults{LakeURL: "mem://lake"}))
		l.policy = hiding.PolicyOf(l.cfg, "t")
		l.stored = []string{"a", "first"}

		got := l.describe("a")
		expect.Equal(t, got.Bronze+" "+got.Silver+" "+got.DecidedBy, c.want, c.settings)
	}
}
