package config

import (
	"strings"
	"testing"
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
