package restorepoint

import (
	"slices"
	"strings"
	"testing"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/testkit/expect"
)

// propsOf parses words such as t:silver.filter=a, which is an override for the topic t.
func propsOf(words string) map[string]string {
	props := map[string]string{}
	for word := range strings.FieldsSeq(words) {
		name, value, _ := strings.Cut(word, "=")
		if topic, key, isOverride := strings.Cut(name, ":"); isOverride {
			name = config.OverrideKey(topic, key)
		}
		props[name] = value
	}
	return props
}

func TestSettingsShapeRowsAndHaveNoSecret(t *testing.T) {
	props := propsOf("tasks.max=2 silver.sort.by=a silver.columns.mask=a silver.columns.mask.salt=pepper t:silver.columns.mask.salt=pepper " +
		"t:silver.filter=a u:silver.filter=b transforms.x.password=pepper")
	expect.Equal(t, SettingsOf(props, "t"), propsOf("silver.columns.mask=a t:silver.filter=a transforms.x.password=[hidden]"))
}

func TestRevertingATopicLeavesTheOthersAlone(t *testing.T) {
	for _, c := range []struct{ former, present, alone, amongOthers string }{
		{"", "silver.filter=b", "", "silver.filter=b t:silver.filter="},
		{"silver.filter=a", "silver.filter=b", "silver.filter=a", "silver.filter=b t:silver.filter=a"},
		{"silver.filter=a", "silver.filter=a t:silver.filter=b", "silver.filter=a", "silver.filter=a"},
		{"t:silver.filter=a", "u:silver.filter=b", "t:silver.filter=a u:silver.filter=b", "t:silver.filter=a u:silver.filter=b"},
		{"t:silver.filter=a", "silver.filter=a", "silver.filter=a", "silver.filter=a"},
		{"", "transforms=x", "", "transforms=x"},
		{"silver.filter=${env:HOME}", "", "", ""},
		{"transforms.x.password=a", "", "", ""},
	} {
		former, present := SettingsOf(propsOf(c.former), "t"), propsOf(c.present)
		expect.Equal(t, apitypes.Patched(present, former.Revert(present, "t", true)), propsOf(c.alone), c)
		expect.Equal(t, apitypes.Patched(present, former.Revert(present, "t", false)), propsOf(c.amongOthers), c)
	}
}

func TestATypeForOneTableAffectsNoOther(t *testing.T) {
	props := propsOf("name=c connector.class=LakehouseSink topics=t lake.url=mem://lake cdc.format=append " +
		"format.append.table.field=kind silver.path=s/${table}")
	topic := Topic{Name: "t", Config: expect.Must(config.Parse(props, config.Defaults{}))}

	for types, want := range map[string][]string{"n:long": {}, "n:long,a/zip:long": {"s/a"}, "n:long,zip:long": {"s/a", "s/b"}} {
		affected := slices.DeleteFunc([]string{"s/a", "s/b"}, func(path string) bool {
			return !topic.Affects(path, Settings{smt.TypesKey: "n:long"}, Settings{smt.TypesKey: types})
		})
		expect.Equal(t, affected, want, types)
	}
}
