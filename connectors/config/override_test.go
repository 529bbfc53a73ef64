package config

import (
	"slices"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/internal/testkit/expect"
)

func shopWith(pairs ...string) (*Sink, error) {
	props := map[string]string{"name": "shop", "connector.class": LakehouseClass, "lake.url": "s3://lake", "topics.regex": `shop\..*`}
	for i := 0; i < len(pairs); i += 2 {
		props[pairs[i]] = pairs[i+1]
	}
	return Parse(props, Defaults{})
}

func mustShop(t *testing.T, pairs ...string) *Sink {
	t.Helper()
	s, err := shopWith(pairs...)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func TestOverridesApplyToTheirTopic(t *testing.T) {
	const a, b, other = "shop.silver.tokens", "shop.schema", "shop.other" // names that resemble keys
	s := mustShop(t, "silver.keys", "id", "silver.filter", "after.n > 1",
		OverrideKey(a, "silver.keys"), "x, y", OverrideKey(a, "commit.interval.ms"), "200", OverrideKey(a, "silver.filter"), "",
		OverrideKey(b, "schema.evolution"), "reject", OverrideKey(b, "silver.path"), "history/b", OverrideKey(b, "silver.scd.type"), "2")
	if c := s.For(a); !slices.Equal(c.SilverKeys, []string{"x", "y"}) || c.Raw["silver.keys"] != "x, y" || c.SilverFilter != "" ||
		c.stages["silver.filter"] != "" || c.CommitInterval != 200*time.Millisecond || c.CommitCostLimit != 0 {
		t.Errorf("%+v", c)
	}
	if c := s.For(a).For(b); c.EvolveAdd != "reject" || c.SilverSCDType != 2 || c.SilverKeys[0] != "id" || c != s.ForTable("history/b") {
		t.Errorf("%+v", c)
	}
	if c := s.For(a).For(other); c.SilverKeys[0] != "id" || c.CommitCostLimit == 0 || !c.Reads(other) {
		t.Errorf("%+v", c)
	}

	var claims []string
	for _, c := range s.Claims(nil) {
		claims = append(claims, c.Path)
		if c.Covers != nil && c.Covers("silver/"+b, "silver") {
			t.Errorf("%s claims the usual path of a topic that has its own", c.Path)
		}
	}

	if !slices.Contains(claims, "history/b") {
		t.Errorf("claims %v", claims)
	}
	if key := OverrideKey(a, "silver.keys"); Hide(key, "x") != "x" || MayRefer(key) {
		t.Errorf("%s counts as a secret", key)
	}
	if key := OverrideKey(b, "silver.columns.mask.salt"); Hide(key, "x") == "x" || !MayRefer(key) {
		t.Errorf("%s does not count as a secret", key)
	}
}

func TestEveryKeyOfTablesCanBeOverridden(t *testing.T) {
	for _, d := range lakehouseDefs(Defaults{}) {
		whole := slices.Contains([]string{"lake.url", "topics.exclude", "commit.cost.limit", costModeKey, VersionsMaxKey, VersionsRetentionKey,
			TransactionsSourceKey, TransactionsWaitKey}, d.Name) || slices.Contains(catalogKeys, d.Name) ||
			hasAnyPrefix(d.Name, "columns.", "debezium.", "verify.")
		if topic, key, ok := SplitOverride(OverrideKey("a.b.c", d.Name)); ok == whole || (ok && (topic != "a.b.c" || key != d.Name)) {
			t.Errorf("%s: topic %q, key %q, %v", d.Name, topic, key, ok)
		}
	}
}

func TestWrongOverridesAreRefused(t *testing.T) {
	const p = "topic.override.shop.a."
	for want, pairs := range map[string][]string{
		"lake.url applies to the whole connector":         {p + "lake.url", "s3://other"},
		"errors.tolerance applies to the whole connector": {p + "errors.tolerance", "none"},
		"did you mean " + p + "silver.keys?":              {p + "silver.key", "id"},
		"no such key for one topic":                       {p + "colour", "red"},
		"TopicNameMatches":                                {p + "transforms.x.type", "Filter"},
		"the topic is missing":                            {"topic.override.silver.keys", "id"},
		"Value must be 1 or 2":                            {p + "silver.scd.type", "3"},
		"cannot refer to one":                             {p + "silver.keys", "${env:HOME}"},
		"needs a salt":                                    {p + "silver.columns.mask", "email"},
		"configuration silver.filter":                     {p + "silver.filter", "after.("},
		"always keeps deleted rows":                       {"silver.delete.mode", "soft", p + "silver.scd.type", "2"},
		"does not read the topic crm.a":                   {"topic.override.crm.a.silver.keys", "id"},
		"since topics.exclude matches it":                 {"topics.exclude", ".*a", p + "silver.keys", "id"},
		"did you mean shop.aa?":                           {"topics.regex", "", "topics", "shop.aa", p + "silver.keys", "id"},
		"would share bronze/shop.b":                       {"topics.regex", "", "topics", "shop.a,shop.b", p + "bronze.path", "bronze/shop.b"},
		"also set topic.override.shop.b.silver.keys=id": {"topics.regex", "", "topics", "shop.a,shop.b", "silver.path", "silver/all",
			p + "silver.keys", "id"},
		"missing closing )":     {"topics.exclude", "shop.(a"},
		"nothing would be read": {"topics.regex", "", "topics", "shop.a", "topics.exclude", "shop.*"},
	} {
		if _, err := shopWith(pairs...); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v: got %v, want %s", pairs, err, want)
		}
	}
}

func TestExcludedTopics(t *testing.T) {
	s := mustShop(t, "topics.exclude", `shop\.tmp_[0-9]{1,3}, shop\.dlq`, "errors.deadletterqueue.topic.name", "shop.dlq")
	for topic, want := range map[string]bool{
		"shop.a":        true,
		"shop.tmp_12":   false,
		"shop.tmp_1234": true,
		"shop.dlq":      false,
		"shop.dlq2":     true,
	} {
		if s.Reads(topic) != want {
			t.Errorf("reads %s: %v", topic, !want)
		}
	}

	if s := mustShop(t, "topics.regex", "", "topics", "a,b", "topics.exclude", "a"); !slices.Equal(s.Topics, []string{"b"}) || s.Reads("a") {
		t.Errorf("topics %v", s.Topics)
	}
}

func TestDigestDependsOnTheTopicsOwnSettings(t *testing.T) {
	before := mustShop(t)
	after := mustShop(t, "topic.override.shop.a.silver.keys", "id", "topics.exclude", "shop.c")
	if before.Digest("shop.a") == after.Digest("shop.a") || before.Digest("shop.b") != after.Digest("shop.b") {
		t.Error("an override must change the digest of its topic alone")
	}
	all := mustShop(t, "topic.override.shop.a.silver.keys", "id", "silver.keys", "k")
	if all.Digest("shop.a") != after.Digest("shop.a") || all.Digest("shop.b") == after.Digest("shop.b") {
		t.Error("a key of the connector must change the digests of the topics that do not override it")
	}
}

func TestAdviceSetsAPropertyForTheTopicsOfOneTable(t *testing.T) {
	t.Parallel()

	cfg := expect.Must(parseSettings("topics=t,u,v topic.override.v.silver.shards=silver/v topic.override.v.silver.keys=id"))
	expect.Prints(t, cfg.Settings("silver.keys", "a"), "[silver.keys=a]")
	expect.Prints(t, cfg.ForTopics("t", "u").Settings("silver.keys", "a"), "[topic.override.t.silver.keys=a topic.override.u.silver.keys=a]")
	expect.Prints(t, cfg.ForTopics("t").Settings(ExcludeKey, "a"), "[silver.columns.exclude=a]")
	expect.Prints(t, cfg.ForTopics("t").Settings("silver.shards", "a"), "[silver.shards=a]")
	expect.Prints(t, cfg.ForTopics("v").Settings("silver.shards", "a"), "[topic.override.v.silver.shards=a]")

	problem, _ := cfg.Disagreement("silver/all", "t", "v")
	expect.Equal(t, problem.Key, "topic.override.v.silver.keys")
}
