package cli

import (
	"slices"
	"strings"
	"testing"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lakeformat/sortorder"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestPropertiesThatAreIgnoredForOneReasonShareALine(t *testing.T) {
	got := joinIgnored([]string{"rows differ", "a is ignored: why", "b is ignored: else", "c is ignored: why", "columns differ"})
	want := []string{"rows differ", "each of a, c is ignored: why", "b is ignored: else", "columns differ"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestTopicThatReturnsWithoutItsMaskCausesAWarning(t *testing.T) {
	t.Parallel()
	s := newShop(t, "shop.a", "shop.b", "shop.c", "shop.d")
	const (
		all     = " topics=shop.a,shop.b,shop.c,shop.d silver.columns.mask.salt=s commit.interval.ms=50"
		mask    = " topic.override.shop.a.silver.columns.mask="
		exclude = " topic.override.shop.b.silver.columns.exclude="
		include = " topic.override.shop.c.silver.columns.include="
		hidden  = mask + "mail,other" + exclude + "code" + include + "id,code"
		warning = "warning: .* hide mail in silver/shop.a; code in silver/shop.b; mail in silver/shop.c, but"
	)

	s.run(0, "connector create shop --reveal"+all+hidden, "!become readable")
	for _, table := range []string{"a", "b", "c"} {
		s.awaitRows("silver/shop."+table, 3)
	}

	s.run(0, "connector validate name=shop"+all, warning)
	s.run(0, "connector put shop --reveal --patch topics=shop.d"+mask+exclude+include, "!become readable")
	s.run(0, "connector validate name=shop"+all, warning)
	s.run(0, "connector validate name=shop"+all+hidden, "!become readable")
	s.run(0, "connector validate name=shop"+all+" silver.columns.exclude=mail,code", "!become readable")
	s.run(0, "connector validate name=shop"+all+" columns.new=review", "!become readable")
	s.run(0, "connector put shop --reveal --patch topics=shop.a,shop.b,shop.c", warning)

	s.run(0, "connector delete shop")
	s.run(0, "connector create other --reveal"+all, warning)
}

const validationRoute = "PUT /connector-plugins/LakehouseSink/config/validate"

// validatingNode has the sink shop. Each validation has warnings, suggestions, and notes about three properties.
func validatingNode() *scriptedNode {
	var entries []any
	for _, e := range config.Validate(map[string]string{"connector.class": "LakehouseSink"}).Entries {
		if name := e.Definition.Name; name == "topics" || name == config.RetentionKey || name == sortorder.Key {
			entries = append(entries, map[string]map[string]string{
				"definition": {"documentation": e.Definition.Doc + " about " + name},
				"value":      {"name": name},
			})
		}
	}

	return newScriptedNode(script{
		shopConfigRoute: {`{"connector.class":"LakehouseSink","topics":"t","a":"old"}`},
		validationRoute: {map[string]any{
			"name":     "LakehouseSink",
			"configs":  entries,
			"warnings": []string{"a has no effect", apitypes.RevealWarning + "mail", "b has no effect", cluster.RollbackWarningPrefix + "0.8"},
			"effects": []apitypes.Effect{
				{Kind: apitypes.EffectReveal, Text: apitypes.RevealWarning + "mail"},
				{Kind: apitypes.EffectRollback, Text: cluster.RollbackWarningPrefix + "0.8"},
				{Kind: apitypes.EffectRetention, Text: "about " + config.RetentionKey},
				{Kind: "of-a-later-release", Text: "about " + sortorder.Key},
			},
			"suggestions": []string{"one", "two"},
		}},
	})
}

func TestTheLimitOfANewLakeIsAnnouncedOnceAndIsNoWarning(t *testing.T) {
	t.Parallel()
	o, br := newOperator(t)
	br.Topic("orders", 2)

	out := o.run(0, "connector create shop topics=orders filter=true", "(?m)^Time travel .{1,68}$", "did you mean silver.filter")
	expect.Equal(t, strings.Count(out, "Time travel and undo"), 1, out)
	o.run(0, "connector put shop topics=orders tasks.max=2", "!Time travel")
}

func TestAChangeOfASinkIsValidatedAsItWouldBeStored(t *testing.T) {
	t.Parallel()

	for line, want := range map[string]string{
		"put shop --patch a= b=1":    `{"b":"1","connector.class":"LakehouseSink","name":"shop","topics":"t"}`,
		"put shop topics.regex=u b=": `{"b":"","connector.class":"LakehouseSink","name":"shop","topics.regex":"u"}`,
		"create shop topics=u":       `{"connector.class":"LakehouseSink","name":"shop","topics":"u"}`,
		"put shop --patch topics=":   `{"a":"old","connector.class":"LakehouseSink","name":"shop"}`,
	} {
		n := validatingNode()
		out := n.run(t, exitFailure, "connector "+line) // The node refuses the change, so the warnings have come before it.
		expect.Equal(t, n.bodies[validationRoute], want, line)
		wantParts(t, out, "warning: this ends the rollback to 0.8")

		expect.Contains(t, n.queries[validationRoute], "reach=false&connector=shop", line)
		wantParts(t, out, "readable: mail", "warning: about silver.retention.ms", "warning: about silver.sort.by", "!about topics", "!no effect")
	}
}

func TestAValidConfigurationHasAllWarningsAndSuggestions(t *testing.T) {
	t.Parallel()

	out := validatingNode().run(t, exitOK, "connector validate name=shop topics=t")
	wantParts(t, out, "each of a, b has no effect", "readable: mail", "suggestion: one suggestion: two valid")
}

func TestAChangeIsNotSilentIfItCannotBeValidated(t *testing.T) {
	t.Parallel()

	put := func(answers script) string {
		answers[shopConfigRoute] = []any{`{"connector.class":"LakehouseSink","topics":"t"}`}
		answers["PATCH /connectors/shop/config"] = []any{"{}"}
		return newScriptedNode(answers).run(t, exitOK, "connector put shop --patch silver.columns.mask=")
	}

	wantParts(t, put(script{}), "warning: not checked", "changed")
}

func TestAChangeOfASourcesListsIsComparedWithTheDatabase(t *testing.T) {
	t.Parallel()
	const (
		route   = "PUT /connector-plugins/MySQLSource/config/validate"
		stored  = `{"connector.class":"MySQLSource","name":"shop","database.password":"[hidden]","table.exclude.list":"tokens"}`
		info    = `{"name":"shop","config":` + stored + `}`
		warning = "tokens in a list matches nothing"
	)

	for line, want := range map[string]int{
		"create shop connector.class=MySQLSource table.exclude.list=tokens": 1,
		"put shop connector.class=MySQLSource database.include.list=tokens": 1,
		"put shop --patch table.exclude.list=tokens":                        1,
		"put shop --patch database.port=3307":                               0,
	} {
		n := newScriptedNode(script{
			shopConfigRoute:                 {stored},
			"POST /connectors":              {info},
			"PUT /connectors/shop/config":   {info},
			"PATCH /connectors/shop/config": {info},
			route:                           {`{"effects":[],"warnings":["` + warning + `"]}`},
		})

		out := n.run(t, exitOK, "connector "+line)
		expect.Equal(t, strings.Count(n.queries[route], "reach=true&connector=shop"), want, line)
		expect.Equal(t, strings.Count(out, "warning: "+warning), want, line, out)
	}
}

func TestAChangeNamesTheTablesThatWillBeRebuilt(t *testing.T) {
	t.Parallel()
	s := newShop(t, "shop.a", "shop.b")
	const sink = " topics=shop.a,shop.b silver.columns.mask.salt=s commit.interval.ms=50 topic.override.shop.b.silver.scd.type=2"
	s.run(0, "connector create shop"+sink)
	s.awaitRows("silver/shop.a", 3)
	s.awaitRows("silver/shop.b", 3)

	const rebuilt = `will be rebuilt .*: silver/shop.a\. Half an hour later, the earlier versions of silver/shop.a expire`
	const kept = "silver/shop.b is not rebuilt automatically, because it is a history"
	s.run(0, "connector validate name=shop"+sink+" silver.columns.mask=mail", rebuilt, kept)
	s.run(0, "connector validate name=shop"+sink+" silver.columns.mask=mail silver.rebuild.automatic=false", "!will be rebuilt")
	s.run(0, "connector validate name=shop"+sink+" silver.columns.types=other:long", "!will be rebuilt")
	s.run(0, "connector put shop --patch silver.columns.mask=mail", rebuilt, kept)
}
