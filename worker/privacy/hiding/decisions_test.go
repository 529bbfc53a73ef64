package hiding

import (
	"fmt"
	"testing"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/privacy/succession"
)

const salted = "silver.columns.mask.salt=s "

func TestEveryHiddenPartOfEverySuccessorIsHeld(t *testing.T) {
	t.Parallel()

	migration := succession.Mapping{{Old: "id", Now: "id"}, {Old: "a", Candidates: []string{"b", "c"}}}
	const members = salted + "silver.columns.mask=a.m,a.n silver.columns.exclude=a.e"

	for _, c := range []struct{ former, now, key, want string }{
		{members, members, "", "[[b.m b.n b.e] [c.m c.n c.e]]"},
		{members, members + ",b,c.m", "", "[[c.n c.e]]"},
		{"silver.columns.exclude=a", "", "b", "[[c]]"},
		{salted + "silver.columns.mask=a", "", "b", "[[b] [c]]"},
		{"silver.columns.include=id", "silver.columns.include=id,c", "", "[[c]]"},
		{"silver.columns.include=id,a.m", "silver.columns.include=id,c.m", "", "[]"},
		{"silver.columns.include=id,a.m", "", "", "[[b] [c]]"},
	} {
		former, now := PolicyOf(sinkWithSettings(t, c.former), "t"), PolicyOf(sinkWithSettings(t, c.now), "t")

		var got [][]string
		for _, hold := range now.Exposed(former, migration, []string{c.key}) {
			got = append(got, hold.Paths)
		}
		expect.Prints(t, got, c.want, c)
	}
}

func TestAllEntriesOfTheListsCount(t *testing.T) {
	t.Parallel()

	p := PolicyOf(sinkWithSettings(t, salted+"silver.columns.mask=a.m,b silver.columns.exclude=a.e"), "t")
	expect.Prints(t, p.Members("a"), "[a.m a.e]")
	expect.Prints(t, p.Members("b"), "[]")
	expect.Prints(t, p.Named(), "[a b a]")
	expect.Prints(t, Moved([]string{"a.m", "b", "a.e"}, "a", "c"), "[c.m c.e]")
	expect.Prints(t, Moved([]string{"b"}, "a", "c"), "[c]")
	expect.Prints(t, Narrow([]string{"a.m", "b", "c"}, []string{"a", "b.m"}), "[c]")
	expect.Prints(t, withOriginals(sinkWithSettings(t, "silver.partition.by=k,day(at)"), []string{"at_day", "k"}),
		"[at_day k at_day_original]")
}

func TestATransformHidesOnlyInTheTopicsOfItsPredicate(t *testing.T) {
	t.Parallel()

	const drops = "topics=t,u transforms=d transforms.d.type=ReplaceField$Value transforms.d.exclude=a "
	const inT = "transforms.d.predicate=p predicates=p predicates.p.type=TopicNameMatches predicates.p.pattern=t "

	for _, c := range []struct {
		settings, topic string
		want            Cover
		isSelected      bool
	}{
		{drops, "t", Omitted, false},
		{drops + inT, "t", Omitted, true},
		{drops + inT, "u", Visible, false},
		{drops + inT + "transforms.d.negate=true", "u", Omitted, false},
	} {
		cfg := sinkWithSettings(t, c.settings)
		got, _ := PolicyOf(cfg, c.topic).Cover("a", nil)
		expect.Equal(t, got, c.want, c)
		expect.Equal(t, IsSelected(cfg, c.topic), c.isSelected, c)
	}
}

func TestEachOfSeveralTransformsCounts(t *testing.T) {
	t.Parallel()

	twice := func(class, option, first, second string) *config.Sink {
		const settings = "transforms=a,b transforms.a.type=%[1]s transforms.b.type=%[1]s transforms.a.%[2]s=%[3]s transforms.b.%[2]s=%[4]s"
		return sinkWithSettings(t, "cdc.format=append "+fmt.Sprintf(settings, class+"$Value", option, first, second))
	}

	expect.Prints(t, Wrappers(twice("ExtractField", "field", "a", "b")), "[a.b]")
	expect.Prints(t, Wrappers(twice("HoistField", "field", "a", "b")), "[b.a]")

	for column, want := range map[string]bool{"a": true, "b": false, "c": true} {
		expect.Equal(t, PolicyOf(twice("ReplaceField", "include", "a,b", "b,c"), "t").Discards(column), want, column)
	}

	// Unlike silver.columns.renames, a transform does not declare that two names are one column.
	expect.Equal(t, len(ForRebuild(twice("ReplaceField", "renames", "a:b", "c:d"), []Hold{{Column: "b"}})), 1)
}

func TestAKeyIsHeldOnlyIfNoTopicHasChosenIt(t *testing.T) {
	t.Parallel()

	for settings, want := range map[string]bool{
		"silver.columns.include=a":                                            true,
		"silver.columns.include=a columns.approved=*.id":                      false,
		"silver.columns.include=a topic.override.t.silver.columns.include=id": false,
		"silver.columns.include=a topic.override.u.silver.columns.include=id": false,
		"silver.columns.exclude=id":                                           false,
	} {
		held := NewHeld(sinkWithSettings(t, "topics=t,u columns.new=review "+settings), []string{"t", "u"}, nil)
		expect.Equal(t, held.HasKey("id"), want, settings)
	}
}

func TestAHeldNamePassesNoApprovalOn(t *testing.T) {
	t.Parallel()

	cfg := sinkWithSettings(t, "columns.new=review columns.approved=t.a,t.b")
	held := NewHeld(cfg, []string{"t"}, []Hold{{Column: "b"}})

	expect.Equal(t, held.WasApproved([]string{"a"}, nil), true)
	expect.Equal(t, held.WasApproved([]string{"b"}, nil), false)
	expect.Equal(t, NewHeld(cfg, nil, nil).WasApproved([]string{"a"}, nil), false)
	expect.Equal(t, held.Has("other.member", nil), true)
}

func TestTheAdviceCoversAllHolds(t *testing.T) {
	t.Parallel()

	cfg := sinkWithSettings(t, "bronze.columns.exclude=z")
	holds := []Hold{
		{Topic: "t", Column: "a", Paths: []string{"a"}, NeverStored: true, Reason: "of z"},
		{Topic: "t", Column: "b", Paths: []string{"b"}, NeverStored: true, Reason: "of z"},
		{Topic: "t", Column: "c"},
		{Topic: "t", Column: "*"},
		{Topic: "t", Column: "d"},
	}

	for _, part := range []string{"bronze.columns.exclude=z,a,b\n", "silver.columns.exclude=c,d\n", "--approve t.a,t.b,t.c,t.d"} {
		expect.Contains(t, commands(cfg, nil, holds), part)
	}
	expect.Contains(t, KeyAdvice(cfg, []string{"a", "c", "*", "d"}, holds), "--approve t.c,t.d`")

	text, _ := explain("s", holds)
	expect.Contains(t, text, "The column a is awaiting review")
	expect.Contains(t, text, "the columns c, *, d are awaiting review.")
}
