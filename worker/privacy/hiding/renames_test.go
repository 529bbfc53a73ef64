package hiding

import (
	"slices"
	"strings"
	"testing"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/testkit/expect"
)

// transform returns the settings of a transform of values. Its options have the form name=value.
func transform(alias, class string, options ...string) string {
	prefix := " transforms." + alias + "."
	return prefix + "type=" + class + "$Value" + prefix + strings.Join(options, prefix) + " "
}

// onlyInU defines the predicate u, which selects the second of two topics.
const onlyInU = "topics=t,u predicates=u predicates.u.type=TopicNameMatches predicates.u.pattern=u "

func TestAnExcludedColumnIsFoundUnderItsPathInTheRecords(t *testing.T) {
	t.Parallel()

	const router = "transforms.r.type=RegexRouter transforms.r.regex=t transforms.r.replacement=u"
	extractsInU := onlyInU + transform("e", "ExtractField", "field=data", "predicate=u")
	for name, c := range map[string]struct {
		settings, topic, path string
		want                  bool
	}{
		"the topic of the predicate": {extractsInU + "transforms=e", "u", "data.pin", true},
		"another topic":              {extractsInU + "transforms=e", "t", "data.pin", false},
		"any topic":                  {extractsInU + "transforms=e", "", "data.pin", true},
		"behind a router":            {extractsInU + "transforms=r,e " + router, "t", "data.pin", true},
		"a rename elsewhere":         {onlyInU + "transforms=n" + transform("n", "ReplaceField", "renames=a:pin", "predicate=u"), "t", "a", true},
		"a declared rename":          {"silver.columns.renames=a:b,t/code:pin", "t", "code", true},
		"an old image":               {"transforms=e" + transform("e", "ExtractField", "field=after"), "t", "before.pin", true},
	} {
		paths := NeverStoredIn(sinkWithSettings(t, "cdc.format=append bronze.columns.exclude=pin "+c.settings), c.topic)
		expect.Equal(t, slices.Contains(paths, c.path), c.want, name, paths)
	}

	got := WithOldImages([]string{"thereafter", "e.after"}, []string{"thereafter.a", "e.after.b", "e.after.c", "e.before.c"})
	expect.Prints(t, got, "[thereafter.a e.after.b e.after.c e.before.c e.before.b]")
}

func TestOnlyAnExclusionFromBronzeFollowsTheRenamesOfTransforms(t *testing.T) {
	t.Parallel()

	sink := sinkWithSettings(t, onlyInU+"bronze.columns.exclude=a,b silver.columns.exclude=c transforms=some,all"+
		transform("some", "ReplaceField", "renames=a:a2", "predicate=u")+transform("all", "ReplaceField", "renames=b:b2,c:c2"))
	expect.Equal(t, Renames(sink), []Rename{{"a", "a2", false}, {"b", "b2", false}, {"c", "c2", false}})
	for column, want := range map[string]bool{"a2": true, "b2": false, "c2": true} {
		expect.Equal(t, PolicyOf(sink, "t").Shows(column), want, column)
	}
}

func TestWhatTheTransformsAndListsOfASinkAmountTo(t *testing.T) {
	t.Parallel()

	type traits struct {
		hides, byTopic, reshapes bool
		separator                string
		cover                    Cover // of the column a in the topic u
	}

	masks, flattens := transform("m", "MaskField", "fields=a"), transform("f", "Flatten", "delimiter=-")
	for settings, want := range map[string]traits{
		"topic.override.t.silver.keys=id":                  {},
		"silver.columns.exclude=b":                         {hides: true},
		"silver.columns.computed={'one':1}":                {reshapes: true},
		"transforms=m" + masks:                             {hides: true, cover: Replaced},
		"transforms=m transforms.m.predicate=u" + masks:    {hides: true, byTopic: true, cover: Replaced},
		"transforms=f transforms.f.predicate=u" + flattens: {reshapes: true, separator: "-"},
		"transforms=f,m" + masks + flattens:                {hides: true, reshapes: true, separator: "-", cover: Replaced},
		"transforms=m,f" + masks + flattens:                {hides: true, reshapes: true, separator: "-", cover: Replaced},
	} {
		sink := sinkWithSettings(t, onlyInU+settings)
		cover, _ := PolicyOf(sink, "u").Cover("a", nil)
		expect.Equal(t, traits{Any(sink), UsesPredicates(sink), Reshapes(sink), Separator(sink), cover}, want, settings)
		expect.Equal(t, IsSelected(sink, "u"), want.byTopic, settings)
		expect.Equal(t, Mentioned(sink.Raw), want.hides, settings)
	}

	expect.Equal(t, Separator(&config.Sink{SilverMongoFlatten: true}), "_")
}
