package config

import (
	"strings"
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

func checkSink(t *testing.T, settings string, d Defaults) Report {
	t.Helper()
	props := map[string]*string{}
	for key, value := range sinkWith(settings) {
		props[key] = &value
	}
	return Check(t.Context(), d.registry().Connector(LakehouseClass), props, d, nil)
}

func TestAMaskWarnsWhereItsValuesStayReadable(t *testing.T) {
	t.Parallel()
	const salt = " silver.columns.mask.salt=s"
	published := Defaults{LakeURL: "s3://lake", PublishesBronze: true}
	for _, c := range []struct {
		settings string
		node     Defaults
		want     []string
	}{
		{"", published, nil},
		{"silver.columns.mask=mail" + salt, Defaults{}, []string{BronzeExcludeKey}},
		{"silver.columns.mask=mail" + salt, Defaults{}, []string{"columns.new=review"}},
		{"silver.columns.mask=mail" + salt, published, []string{BronzeExcludeKey, "catalog.bronze=false"}},
		{"topic.override.t.silver.columns.mask=mail" + salt, published, []string{BronzeExcludeKey, "catalog.bronze=false"}},
		{"silver.columns.mask=mail cdc.format=append bronze.enabled=false" + salt, published, nil},
	} {
		got := checkSink(t, c.settings, c.node).Warnings
		if len(got) != len(c.want) {
			t.Errorf("%s: the warnings are %q", c.settings, got)
			continue
		}

		for i, fix := range c.want {
			if !strings.Contains(got[i], fix) {
				t.Errorf("%s: %q does not name %s", c.settings, got[i], fix)
			}
		}
	}
}

func TestAReviewNeedsBronze(t *testing.T) {
	t.Parallel()
	for settings, isRefused := range map[string]bool{
		"columns.new=review":                                       false,
		"columns.new=allow bronze.enabled=false":                   false,
		"columns.new=review bronze.enabled=false":                  true,
		"columns.new=review topic.override.t.bronze.enabled=false": true,
		"topic.override.t.columns.new=review bronze.enabled=false": true,
	} {
		if r := checkSink(t, "cdc.format=append "+settings, Defaults{}); (r.ErrorCount > 0) != isRefused {
			t.Errorf("%s has %d errors", settings, r.ErrorCount)
		}
	}
}

func TestPropertiesDeclareHowTheyHide(t *testing.T) {
	t.Parallel()
	for key, want := range map[string]Hiding{
		MaskKey:                          HidesListed,
		"topic.override.t." + ExcludeKey: HidesListed,
		BronzeExcludeKey:                 HidesListed,
		IncludeKey:                       HidesOtherColumns,
		"table.include.list":             HidesOtherTables,
		"columns.new":                    HidesByRule,
		"columns.approved":               ShowsListed,
		"commit.interval.ms":             HidesNothing,
	} {
		if got := HidingOf(key); got != want {
			t.Errorf("%s hides in the way %d, want %d", key, got, want)
		}
	}
}

func TestBronzeCannotExcludeAnyPartOfAConfiguredKey(t *testing.T) {
	t.Parallel()
	for _, settings := range []string{
		"silver.keys=id bronze.columns.exclude=ID",
		"silver.keys=user bronze.columns.exclude=user.phone",
		"silver.keys=user.id bronze.columns.exclude=user",
		"topic.override.t.silver.keys=id bronze.columns.exclude=id",
	} {
		_, err := Parse(sinkWith(settings), Defaults{LakeURL: "s3://lake"})
		if err == nil || !strings.Contains(err.Error(), MaskKey) {
			t.Errorf("%s: the error is %v", settings, err)
		}
	}
}

func TestSilverExcludesTheColumnsOfBothLists(t *testing.T) {
	t.Parallel()
	s, err := Parse(sinkWith("silver.columns.exclude=mail bronze.columns.exclude=phone"), Defaults{})
	if err != nil {
		t.Fatal(err)
	}
	if got := s.tableStages()[ExcludeKey]; got != "mail,phone" {
		t.Errorf("silver excludes %q", got)
	}
}

func TestHowEachPropertyHides(t *testing.T) {
	t.Parallel()

	for want, keys := range map[Hiding]string{
		HidesNothing:      "silver.keys",
		HidesListed:       "columns.erasure.extended topics.exclude column.exclude.list topic.override.t.bronze.columns.exclude",
		HidesOtherColumns: "column.include.list silver.columns.include",
		HidesOtherTables:  "table.include.list",
		HidesByRule:       "silver.filter columns.new",
		ShowsListed:       "columns.approved columns.erasure.lifted",
	} {
		for key := range strings.FieldsSeq(keys) {
			expect.Equal(t, HidingOf(key), want, key)
			expect.Equal(t, MayHide(key), want != HidesNothing, key)
		}
	}

	expect.Equal(t, MayHide("transforms.a.exclude") && MayHide("predicates"), true)
}

func TestSilverExcludesWhatBronzeDoesUnderItsNameAfterTheTransforms(t *testing.T) {
	t.Parallel()

	rename := func(alias, pair string) string {
		return " transforms." + alias + ".type=" + transformsPackage + "ReplaceField$Value transforms." + alias + ".renames=" + pair
	}
	cfg := expect.Must(parseSettings("bronze.columns.exclude=ssn silver.columns.exclude=note transforms=a,b,c" +
		rename("a", "ssn:tax") + rename("b", "tax:maybe") + rename("c", "tax:tax_id") +
		" transforms.b.predicate=p predicates=p predicates.p.type=" + transformsPackage + "predicates.RecordIsTombstone"))
	expect.Equal(t, cfg.TransformConfig().Excluded, []string{"note", "ssn", "tax_id"})
}

func TestTheWarningAboutMasksOnlyAdvisesWhatIsMissing(t *testing.T) {
	t.Parallel()

	const masks = MaskKey + "=a " + SaltKey + "=s "
	for settings, want := range map[string]string{
		MaskKey + "=":                "",
		masks:                        "columns.new=review",
		masks + "columns.new=review": "out of the lake with bronze.columns.exclude",
	} {
		got := strings.Join(checkSink(t, settings, Defaults{LakeURL: "s3://lake"}).Warnings, "\n")
		expect.Contains(t, got, want, settings)
		expect.Equal(t, strings.HasSuffix(got, want), true, got)
	}
}

func TestATopicWithItsOwnListDependsOnTheConnectorsList(t *testing.T) {
	t.Parallel()

	for _, key := range []string{MaskKey, ExcludeKey, BronzeExcludeKey} {
		digest := func(list string) uint64 {
			return expect.Must(parseSettings(SaltKey + "=s " + OverrideKey("t", key) + "=a " + key + "=" + list)).Digest("t")
		}
		expect.Equal(t, digest("a") != digest("a,b"), true, key)
	}
}
