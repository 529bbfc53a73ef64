package smt

import (
	"maps"
	"strings"
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

func TestNarrowerFilters(t *testing.T) {
	for _, c := range []struct {
		filter, than string
		want         bool
	}{
		{"after.n > 1", "", true},
		{"", "after.n > 1", false},
		{`after.a=="x" && has(after.b)`, "after.a == 'x'", true},
		{"after.a == 'x'", "after.a == 'x' && has(after.b)", false},
		{"after.a == 'x'", "after.a == 'x' || has(after.b)", true},
		{"after.a == 'x' || has(after.b)", "after.a == 'x'", false},
		{"after.n > 100", "after.n > 10.5", true},
		{"after.n > 10", "after.n >= 10", true},
		{"after.n >= 10", "after.n > 10", false},
		{"after.n < -5", "after.n <= 3", true},
		{"after.n < 5", "after.n > 3", false},
		{"after.m > 100", "after.n > 10", false},
		{"after.n > 5", "after.n != 5", true},
		{"after.n != 5", "after.n != 6", false},
		{"after.k in ['a', 'b']", "after.k != 'c'", true},
		{"after.k in ['a', 'c']", "after.k in ['a', 'b']", false},
		{"kafka_time > timestamp('2025-02-01T00:00:00Z')", "kafka_time > timestamp('2025-01-01T00:00:00Z')", true},
		{"after.l.exists(x, x > 1)", "after.l.exists(x, x > 2)", false},
	} {
		if got := isNarrower(c.filter, c.than); got != c.want {
			t.Errorf("%s is narrower than %s: %t", c.filter, c.than, got)
		}
	}
}

func TestMissingInputs(t *testing.T) {
	masks := []string{"email", "user.phone"}
	for _, c := range []struct {
		had, now TransformConfig
		want     string // a part of the only missing input, or empty
		isFatal  bool
	}{
		{had: TransformConfig{Masks: masks}, now: TransformConfig{Masks: masks[1:]}, want: "hashes of email"},
		{had: TransformConfig{Masks: masks}, now: TransformConfig{Excluded: []string{"EMAIL", "user"}}},
		{had: TransformConfig{Masks: masks[:1]}, now: TransformConfig{Masks: []string{"mail"}, Renames: "email:mail"}},
		{had: TransformConfig{Excluded: masks[:1]}, now: TransformConfig{Masks: masks[:1]}, want: "excluded column email"},
		{had: TransformConfig{Included: masks}, now: TransformConfig{Included: masks[:1]}},
		{had: TransformConfig{Included: masks[:1]}, now: TransformConfig{Included: masks}, want: "silver.columns.include"},
		{had: TransformConfig{Masks: masks}, now: TransformConfig{Masks: masks[:1]}, want: "hashes of user.phone"},
		{had: TransformConfig{Masks: masks}, now: TransformConfig{Included: []string{"id", "user"}}, want: "hashes of user.phone"},
		{had: TransformConfig{Excluded: masks}, now: TransformConfig{Excluded: masks[:1]}, want: "excluded column user.phone"},
		{had: TransformConfig{Included: masks}, want: "silver.columns.include"},
		{had: TransformConfig{Included: []string{"email", "user"}}, now: TransformConfig{Included: masks}},
		{
			had:     TransformConfig{Included: masks},
			now:     TransformConfig{Included: masks, Filter: "after.email != '' && after.n > 1"},
			want:    "of n",
			isFatal: true,
		},
		{
			had: TransformConfig{Included: masks[:1]},
			now: TransformConfig{Included: []string{"mail"}, Renames: "email:mail", Filter: "after.mail != ''"},
		},
		{
			had: TransformConfig{Masks: masks, Filter: "after.email != ''", Unsure: true},
			now: TransformConfig{Masks: masks, Filter: "after.email != ''"},
		},
		{had: TransformConfig{Masks: masks}, now: TransformConfig{Masks: masks, Partitions: masks[:1]}},
		{
			had:     TransformConfig{Masks: masks},
			now:     TransformConfig{Masks: masks, Partitions: []string{"id", "day(email)"}},
			want:    "of email",
			isFatal: true,
		},
		{
			had:  TransformConfig{Types: "a:timestamp(s),b:timestamp(ms)"},
			now:  TransformConfig{Types: "b:timestamp(s),a:timestamp(s)"},
			want: "b as timestamp(ms)",
		},
		{now: TransformConfig{Decoding: "b"}},
		{had: TransformConfig{Decoding: "a"}, now: TransformConfig{Decoding: "b"}, want: "other transforms"},
		{now: TransformConfig{Metadata: "timestamp,offset"}},
		{had: TransformConfig{Metadata: "timestamp"}, now: TransformConfig{Metadata: "key:k"}, want: "column k of"},
		{had: TransformConfig{Filter: "after.n > 1"}, want: "earlier silver.filter"},
		{had: TransformConfig{Types: "at:timestamp(s)"}, now: TransformConfig{Types: "at:timestamp(ms)"}, want: "timestamp(s)"},
		{had: TransformConfig{Computed: "{'n': int(after.n) * 2}"}, want: "computed values of n"},
		{
			had:     TransformConfig{Computed: "{'n': int(after.n) * 2}"},
			now:     TransformConfig{Computed: "{'n': int(after.n) * 3}"},
			want:    "values of n",
			isFatal: true,
		},
		{had: TransformConfig{Masks: masks}, now: TransformConfig{Masks: masks, Filter: "after.user.name == 'a' && after.?n.orValue(0) > 1"}},
		{
			had:     TransformConfig{Masks: masks},
			now:     TransformConfig{Masks: masks, Filter: "after['user'].phone == 'a'"},
			want:    "user.phone",
			isFatal: true,
		},
		{
			had:     TransformConfig{Masks: masks},
			now:     TransformConfig{Masks: masks, Filter: "after.l.exists(x, x == after.email)"},
			want:    "email",
			isFatal: true,
		},
		{now: TransformConfig{Filter: "headers.kind == 'a'"}, want: "variable headers", isFatal: true},
		{
			had:     TransformConfig{Excluded: masks},
			now:     TransformConfig{Excluded: masks, Partitions: []string{"day(email)"}},
			want:    "of email",
			isFatal: true,
		},
	} {
		got := c.had.MissingInputs(c.now)
		isExpected := len(got) == 1 && c.want != "" && strings.Contains(got[0].Text, c.want) && got[0].Fatal == c.isFatal
		if !isExpected && (len(got) > 0 || c.want != "") {
			t.Errorf("from %+v to %+v: %+v, want %q", c.had, c.now, got, c.want)
		}
	}
}

func TestNoMissingInputHidesAnother(t *testing.T) {
	had := TransformConfig{
		Decoding: "a",
		Filter:   "after.n > 1",
		Masks:    []string{"a", "b"},
		Excluded: []string{"c", "d"},
		Types:    "at:timestamp(s)",
	}

	now := TransformConfig{
		Metadata:   "key",
		Types:      "at:timestamp(ms)",
		Computed:   "{'e': after.a, 'f': after.c}",
		Partitions: []string{"day(d)"},
	}
	if got := had.MissingInputs(now); len(got) != 11 {
		t.Errorf("%d missing inputs, want 11: %+v", len(got), got)
	}
}

func TestEachPropertyThatOnlyRecordsCanBeGivenChangesTheTransformConfig(t *testing.T) {
	before := map[string]string{"transforms.a.field": "x", "predicates.p.name": "x", "format.append.split": "x", "schema.evolution.add": "x"}
	for key := range before {
		after := maps.Clone(before)
		after[key] = "y"
		if TransformConfigOf(before).Decoding == TransformConfigOf(after).Decoding {
			t.Errorf("%s does not count", key)
		}
	}
}

func TestATransformConfigHasEachPropertyThatShapesRows(t *testing.T) {
	got := TransformConfigOf(settingsOf("renames=a:b; types=t.u:long; computed={'c': 1}; mask=m,n; exclude=e; include=i; silver.filter=true;" +
		"silver.partition.by=day(p.at); silver.keys=id,k.id; silver.json.nested=Struct; format.append.metadata=topic"))
	expect.Equal(t, got, TransformConfig{
		Decoding:   TransformConfigOf(nil).Decoding,
		Metadata:   "topic",
		Renames:    "a:b",
		Types:      "t.u:long",
		Computed:   "{'c': 1}",
		Filter:     "true",
		Partitions: []string{"day(p.at)"},
		Masks:      []string{"m", "n"},
		Excluded:   []string{"e"},
		Included:   []string{"i"},
		Lifted:     []string{"k.id", "p.at", "t.u"},
		Structs:    true,
	})
}

func TestAMissingInputNamesItsColumn(t *testing.T) {
	had := TransformConfigOf(settingsOf("mask=m; exclude=e; computed={'c': after.c * 2}; types=at:timestamp(s)"))

	var got []string
	for _, s := range had.MissingInputs(TransformConfigOf(settingsOf("types=at:timestamp(ms)"))) {
		got = append(got, s.Column)
	}
	expect.Equal(t, got, []string{"m", "e", "c", "at"})
}
