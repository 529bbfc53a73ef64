package hiding

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/testkit/expect"
)

func sinkWithSettings(t *testing.T, settings string) *config.Sink {
	t.Helper()
	props := map[string]string{"name": "c", "connector.class": "LakehouseSink", "topics": "t", "lake.url": "file:///lake"}
	for setting := range strings.FieldsSeq(settings) {
		key, value, _ := strings.Cut(setting, "=")
		props[key] = value
	}

	sink, err := config.Parse(props, config.Defaults{})
	if err != nil {
		t.Fatal(err)
	}
	return sink
}

func TestAHoldKeepsItsStoredForm(t *testing.T) {
	const golden = `{"column":"a","topic":"t","origin":"old","swap":true,"paths":["a.b"],"reason":"why"}`
	text, err := json.Marshal(Hold{Column: "a", Topic: "t", Origin: "old", IsSwap: true, Paths: []string{"a.b"}, Reason: "why"})
	if string(text) != golden {
		t.Errorf("the hold is stored as %s: %v", text, err)
	}
}

func TestAHoldCoversTheColumnsThatCopyItsMembers(t *testing.T) {
	held := NewHeld(sinkWithSettings(t, ""), []string{"t"}, []Hold{{Column: "profile", Paths: []string{"profile.ids.ssn"}}})
	for path, want := range map[string]bool{"profile.ids": true, "profile.ids.ssn": true, "profile.city": false, "other.ids": false} {
		if held.Doubts(path) != want {
			t.Errorf("%s is in doubt: %t", path, !want)
		}
	}
}

func TestAMemberWithAColumnOfItsOwnPassesAReview(t *testing.T) {
	held := NewHeld(sinkWithSettings(t, "columns.new=review silver.columns.types=profile.age:long"), []string{"t"}, nil)
	if held.Has("profile.age", nil) || !held.Has("profile", nil) {
		t.Errorf("the member is held: %t, and its column: %t", held.Has("profile.age", nil), held.Has("profile", nil))
	}
}

func TestAdviceNeverApprovesMoreThanItsColumns(t *testing.T) {
	holds := []Hold{{Column: "*", Topic: "t"}, {Column: "a", Topic: "t"}}
	_, repair := Advice(sinkWithSettings(t, "columns.new=review"), "silver/t", nil, holds)
	if !strings.Contains(repair, "--approve t.a\n") {
		t.Errorf("the advice is %s", repair)
	}
}

func TestBronzeExcludesAColumnUnderBothNamesOfARename(t *testing.T) {
	for _, name := range []string{"phone", "mobile"} {
		names := NeverStored(sinkWithSettings(t, "silver.columns.renames=phone:mobile,a:b bronze.columns.exclude="+name))
		if got := slices.Compact(slices.Sorted(slices.Values(names))); !slices.Equal(got, []string{"mobile", "phone"}) {
			t.Errorf("%s excludes %v", name, got)
		}
	}
}

func TestAFieldWithoutANameCanBeHeld(t *testing.T) {
	sink, hold := sinkWithSettings(t, "columns.new=review"), Hold{Topic: "t"}
	if isKept, isFound := Keeps(sink, hold), NewHeld(sink, []string{"t"}, []Hold{hold}).HasHold(""); !isKept || !isFound {
		t.Errorf("the hold is in force: %t, and is found: %t", isKept, isFound)
	}
}

func TestTheAdviceHidesAColumnWithTheListsThatTheSinkUses(t *testing.T) {
	t.Parallel()

	const ownMasks = salted + "topic.override.t.silver.columns.mask=m "
	member, unreviewed := Hold{Column: "a", Paths: []string{"a.pin"}}, Hold{Column: "a"}
	for name, c := range map[string]struct {
		settings string
		hold     Hold
		endings  string // of each line
	}{
		"no salt":              {"silver.columns.exclude=e", member, "silver.columns.exclude=e,a.pin; --approve t.a"},
		"a salt":               {salted, member, "--mask a.pin; --approve t.a"},
		"only the topic masks": {ownMasks, member, "topic.override.t.silver.columns.mask=m,a.pin; --approve t.a"},
		"both mask":            {ownMasks + "silver.columns.mask=n", member, "--mask a.pin; --approve t.a"},
		"an include list":      {"silver.columns.include=id,a", member, "silver.columns.include=id; --approve t.a"},
		"it is not included":   {"silver.columns.include=id", unreviewed, "--approve t.a"},
		"the key":              {"", Hold{Column: "id"}, "--approve t.id"},
		"a swap":               {salted, Hold{Column: "a", Paths: []string{"a"}, IsSwap: true}, "--mask a; --approve t.a:moved"},
		"a wildcard":           {salted, Hold{Column: "*", Paths: []string{"*"}}, "--mask '*'"},
	} {
		c.hold.Topic = "t"
		repair := commands(sinkWithSettings(t, c.settings).ForTopics("t"), []string{"id"}, []Hold{c.hold})
		expect.Equal(t, strings.Count(repair, "\n"), strings.Count(c.endings, ";"), name, repair)
		for ending := range strings.SplitSeq(c.endings, ";") {
			expect.Contains(t, repair+"\n", ending+"\n", name)
		}
	}
}

func TestTheAdviceExplainsEachHoldWithinALimit(t *testing.T) {
	t.Parallel()

	sink := sinkWithSettings(t, "")
	holds := []Hold{{Column: "a", Reason: "of m", IsSwap: true}, {Column: "b", Paths: []string{"b.pin"}, Reason: "of n", NeverStored: true}}
	text, repair := Advice(sink, "s", nil, holds)
	expect.Equal(t, text, "The column a is awaiting review, because of m, and the column b is awaiting review, because of n.")
	expect.Contains(t, repair, "\n# The approval of a must end in :moved.\n"+
		"# Bronze may have the values of b, and `sluice table erase s --column b.pin` removes them.\n"+
		"# To cover all tenants or months with one approval, write * for that part of the topic.")

	text, _ = Advice(sink, "s", nil, slices.Repeat(holds, maxAdvised))
	expect.Equal(t, strings.Count(text, "is awaiting review"), maxAdvised)
	expect.Equal(t, KeyAdvice(sink, []string{"id"}, []Hold{{Column: "other"}}), "")
}

func TestWithoutAReviewOnlyColumnsWithAHoldAreHeld(t *testing.T) {
	t.Parallel()

	sink := sinkWithSettings(t, "")
	for _, holds := range [][]Hold{nil, {{Column: "a"}, {Column: "b"}}} {
		held := NewHeld(sink, []string{"t"}, holds)
		expect.Equal(t, held == nil, holds == nil)
		expect.Equal(t, held.Holds(), holds)
		expect.Equal(t, []bool{held.Has("b", nil), held.HasHold("b"), held.Has("c", nil)}, []bool{holds != nil, holds != nil, false})
	}

	held := NewHeld(sinkWithLists(t, "include=a"), []string{"t"}, []Hold{{Column: "a", Paths: []string{"a"}}})
	expect.Equal(t, held.HasKey("id"), false)
	expect.Equal(t, held.Doubts("a.member"), true)
}

func TestAFormerNameMustBeApprovedAndVisibleInAllTopics(t *testing.T) {
	t.Parallel()

	held := NewHeld(sinkWithLists(t, "topics=t,u review mask=masked approved=*.both,*.present,t.first,u.second"), []string{"t", "u"}, nil)
	for _, former := range []string{"both", "present", "first", "second", "masked"} {
		expect.Equal(t, held.WasApproved([]string{"unknown", former}, []string{"present"}), former == "both", former)
	}
}

func TestADeclaredRenameEndsOnlyTheReviewOfItsNewName(t *testing.T) {
	t.Parallel()

	holds := []Hold{{Column: "b"}, {Column: "d", Paths: []string{"d"}}, {Column: "a"}}
	expect.Equal(t, ForRebuild(sinkWithLists(t, "renames=a:b,c:d"), slices.Clone(holds)), holds[1:])
}

func TestTheAdviceHidesAColumnAsInItsOriginAndOnlyInItsTable(t *testing.T) {
	const parent, child = " topic.override.p.silver.columns.", "topic.override.t.silver.columns."
	holds := []Hold{{Column: "mail", Topic: "t", Origin: "p", Paths: []string{"mail"}}}
	for settings, want := range map[string]string{
		parent + "mask=mail" + parent + "mask.salt=${env:PATH}":                 "mask=mail '" + child + "mask.salt=${env:PATH}'",
		parent + "mask=mail" + parent + "mask.salt=pepper${env:PATH}":           "mask=mail '" + child + "mask.salt=${env:THE_OLD_SALT}'",
		parent + "mask=mail silver.columns.mask=pin silver.columns.mask.salt=s": "mask=pin,mail",
	} {
		_, repair := Advice(sinkWithSettings(t, "topics=t,p"+settings).ForTopics("t"), "silver/t", nil, holds)
		expect.Contains(t, repair, "sluice connector put c --patch "+child+want+"\n")
		expect.Equal(t, strings.Contains(repair, "exclude"), false, repair)
	}
}
