package hiding

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/config/approval"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/privacy/succession"
)

// shortNames lets tests write the lists of hidden columns briefly.
var shortNames = strings.NewReplacer(
	"mask=", "silver.columns.mask.salt=s silver.columns.mask=",
	"exclude=", "silver.columns.exclude=",
	"include=", "silver.columns.include=",
	"renames=", "silver.columns.renames=",
	"never=", "bronze.columns.exclude=",
	"approved=", "columns.approved=",
	"review", "columns.new=review",
)

func sinkWithLists(t *testing.T, settings string) *config.Sink {
	t.Helper()
	return sinkWithSettings(t, shortNames.Replace(settings))
}

func TestTheStrictestPropertyDecidesAboutAColumn(t *testing.T) {
	for settings, want := range map[string]struct {
		cover    Cover
		property string
	}{
		"mask=a exclude=c approved=u.b": {Visible, ""},
		"mask=b.member":                 {Visible, ""},
		"mask=a,b,c approved=t.b":       {Hashed, config.MaskKey},
		"mask=b include=a,b":            {Hashed, config.MaskKey},
		"mask=old renames=x:y,old:b":    {Hashed, config.MaskKey},
		"exclude=a,b never=c":           {Omitted, config.ExcludeKey},
		"exclude=b never=a,b":           {Omitted, config.BronzeExcludeKey},
		"include=a,c approved=t.b":      {Omitted, config.IncludeKey},
		"include=a,b.member":            {Visible, config.IncludeKey},
		"silver.keys=a,b":               {Visible, "silver.keys"},
		"silver.sequence.by=a,b":        {Visible, "silver.sequence.by"},
		"silver.partition.by=a,b":       {Visible, "silver.partition.by"},
		"approved=t.a,t.b,t.c":          {Visible, approval.ApprovedKey},
	} {
		p := PolicyOf(sinkWithLists(t, settings), "t")
		cover, _ := p.Cover("b", nil)
		if property := p.Naming("b", nil); cover != want.cover || property != want.property || p.Shows("b") != (cover == Visible) {
			t.Errorf("%s: b is %q by %q, and is shown: %t", settings, cover, property, p.Shows("b"))
		}
	}
}

func TestOneMoreHiddenColumnIsEnoughToHideMore(t *testing.T) {
	for _, c := range []struct {
		before, now string
		want        bool
	}{
		{"mask=a,c", "mask=a,b,c", true},
		{"mask=a", "mask=a exclude=b", true},
		{"exclude=a", "exclude=a never=b", true},
		{"exclude=a.member", "exclude=a", true},
		{"include=a,b", "include=a", true},
		{"mask=a", "mask=a include=a", true},
		{"include=a,b", "include=a,b mask=b", true},
		{"include=a,b", "include=a,b", false},
		{"include=a", "exclude=b", false},
		{"mask=a,b", "exclude=b", false},
	} {
		if got := PolicyOf(sinkWithLists(t, c.now), "t").HidesMore(PolicyOf(sinkWithLists(t, c.before), "t")); got != c.want {
			t.Errorf("%s hides more than %s: %t", c.now, c.before, got)
		}
	}
}

func TestWhichDecisionsEndWhichHolds(t *testing.T) {
	members := []string{"b.x", "b.y", "b.z"}
	holds := map[string]Hold{
		"new":     {Column: "b", Topic: "t"},
		"doubted": {Column: "b", Topic: "t", Paths: members},
		"swapped": {Column: "b", Topic: "t", Paths: members, IsSwap: true},
	}

	for settings, kept := range map[string]string{
		"":                  "doubted swapped",
		"columns.new=allow": "",
		"review approved=t.a,u.b,t.a:moved,u.b:moved": "new doubted swapped",
		"review approved=t.*":                         "swapped",
		"review approved=t.a,t.b:moved":               "new doubted",
		"review silver.keys=b":                        "doubted swapped",
		"review mask=b":                               "",
		"mask=b.x exclude=b.z":                        "doubted swapped",
		"mask=b.x,b.y exclude=b.z":                    "",
	} {
		for name, hold := range holds {
			if got := Keeps(sinkWithLists(t, settings), hold); got != strings.Contains(kept, name) {
				t.Errorf("%s: the %s column stays held: %t", settings, name, got)
			}
		}
	}
}

func TestAnApprovalAppliesOnlyToItsTopicOfASharedTable(t *testing.T) {
	topics := []string{"t", "u", "v"}
	for _, approved := range topics {
		held := NewHeld(sinkWithLists(t, "topics=t,u,v review approved=*.doubted,"+approved+".b"), topics, []Hold{{Column: "doubted"}})
		if held.Has("b", nil) || !held.Has("other", nil) || !held.Has("doubted", nil) {
			t.Errorf("with an approval for %s, the table holds the wrong columns", approved)
		}

		for _, topic := range slices.Concat(topics, topics) { // The second answers come from the cache.
			if passes := held.Passes(topic, "b", nil); passes != (topic == approved) {
				t.Errorf("with an approval for %s, the column of %s passes: %t", approved, topic, passes)
			}
		}
	}
}

func TestLapsesAreWhatATopicsOwnListsShow(t *testing.T) {
	sink := sinkWithLists(t, "topics=t,u exclude=a,b,c never=d,e topic.override.t.exclude=b,d topic.override.t.never=e")
	for topic, want := range map[string]string{"t": "map[bronze.columns.exclude:[d] silver.columns.exclude:[a c]]", "u": "map[]"} {
		if got := fmt.Sprint(PolicyOf(sink, topic).Lapses()); got != want {
			t.Errorf("the lapses of %s are %s, want %s", topic, got, want)
		}
	}
}

func TestAHoldRecordsWhetherBronzeHasExcludedItsValues(t *testing.T) {
	t.Parallel()

	p := PolicyOf(sinkWithLists(t, "never=a.pin exclude=c"), "t")
	expect.Equal(t, p.Exposed(p, succession.Mapping{{Old: "a", Now: "b"}, {Old: "c", Now: "d"}}, nil), []Hold{
		{Column: "b", Topic: "t", Paths: []string{"b.pin"}, NeverStored: true},
		{Column: "d", Topic: "t", Paths: []string{"d"}},
	})
}

func TestOnlyASinkWithBronzeAndWithoutAModeGuesses(t *testing.T) {
	t.Parallel()

	for _, settings := range []string{"", "columns.new=allow", "columns.new=review", "cdc.format=append bronze.enabled=false"} {
		expect.Equal(t, Guesses(sinkWithSettings(t, settings)), settings == "", settings)
	}
}

func TestOfTheTypedColumnsOnlyThatOfTheRetentionPassesAReview(t *testing.T) {
	t.Parallel()

	sink := sinkWithSettings(t, "cdc.format=append silver.retention.ms=86400000 silver.retention.column=at silver.columns.types=n:long")
	expect.Equal(t, PolicyOf(sink, "t").Naming("at", nil), config.RetentionColumnKey)
	expect.Equal(t, PolicyOf(sink, "t").Naming("n", nil), "")
}

func TestAnIncludeListNeitherLapsesNorGainsColumnsFromPartitions(t *testing.T) {
	t.Parallel()

	sink := sinkWithLists(t, "include=id,at silver.partition.by=day(at)")
	expect.Prints(t, PolicyOf(sink, "t").Lapses(), "map[]")
	expect.Prints(t, withOriginals(sink, []string{"id"}), "[id]")
}
