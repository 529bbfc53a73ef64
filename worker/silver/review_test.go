package silver_test

import (
	"fmt"
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver"
)

const masksSecret = "silver.columns.mask=secret"

func TestWhichTablesReviewTheirNewColumnsByDefault(t *testing.T) {
	t.Parallel()
	const transform = "transforms=t transforms.t.type="
	for settings, want := range map[string]string{
		masksSecret:                                                  "copy",
		masksSecret + " silver.scd.type=2":                           "copy",
		masksSecret + " silver.columns.renames=a:b":                  "copy",
		"silver.columns.exclude=SECRET":                              "copy",
		transform + "MaskField$Value transforms.t.fields=secret":     "copy",
		transform + "ReplaceField$Value transforms.t.exclude=secret": "copy",
		masksSecret + " columns.new=allow":                           "",
		masksSecret + " columns.approved=*.copy":                     "",
		masksSecret + ",copy":                                        "",
		"silver.columns.mask=other":                                  "",
		"silver.columns.include=a,copy":                              "",
	} {
		events := []pgEvent{rowOf(1, "a *secret"), rowOf(2, "a *secret *copy"), rowOf(3, "a *copy")}
		for split := range events {
			x := newWatched(t, append(strings.Fields(settings), anySalt)...)
			x.play(events[:split]...)
			x.open("silver/t")

			expect.Equal(t, x.heldAfter(x.decode(events[split:]...)), want, settings, split)
			expect.Equal(t, want != "" && x.has("hidden"), false, settings, split)
		}
	}
}

func TestRowsWithoutAKeyOrWithOptionalFieldsAreNotReviewed(t *testing.T) {
	t.Parallel()
	for name, edit := range map[string]func(*connectors.Change){
		"no key": func(c *connectors.Change) { c.Key = connectors.Row{} },
		"optional fields": func(c *connectors.Change) {
			c.After.Shape = &connectors.Shape{Names: c.After.Shape.Names}
			c.Omitted = connectors.OmittedNull
		},
	} {
		x := newWatched(t, masksSecret, anySalt)
		for i, columns := range []string{"a secret", "a secret new"} {
			changes := x.decode(rowOf(i+1, columns))
			edit(&changes[0])
			expect.Equal(t, x.heldAfter(changes), "", name)
		}
	}
}

func TestAReviewBeginsWithThePresentColumns(t *testing.T) {
	t.Parallel()
	events := []pgEvent{rowOf(1, "secret"), rowOf(2, "secret a"), rowOf(3, "secret a b")}
	for _, rebuilds := range []bool{false, true} {
		x := newWatched(t)
		x.play(events[:2]...)
		x.set(masksSecret, anySalt)
		x.open("silver/t")

		if rebuilds {
			x.rebuild(x.decode(events...))
		}
		expect.Equal(t, x.heldAfter(x.decode(events[2])), "b", rebuilds)
	}
}

func TestAColumnThatArrivesWithTheFirstHiddenOneIsReviewed(t *testing.T) {
	t.Parallel()
	x := newWatched(t, masksSecret, anySalt)
	expect.Equal(t, x.heldAfter(x.decode(rowOf(1, "a"), rowOf(2, "a b"), rowOf(3, "a b *secret *copy"))), "copy")
}

func TestARebuildNeitherApprovesNorForgetsColumns(t *testing.T) {
	t.Parallel()
	x := newWatched(t, masksSecret, anySalt)
	x.play(rowOf(1, "a *secret"), rowOf(2, "a *secret *copy"))

	// A replacement begins with the newest shape, which has no hidden column any more.
	for range 2 {
		x.rebuild(x.decode(rowOf(3, "a *copy *other")))
		expect.Equal(t, x.heldAfter(nil), "copy,other")
		x.want(`{"a":"plain","id":3}`)
	}
}

func TestWhatReleasesAColumnFromTheDefaultReview(t *testing.T) {
	t.Parallel()
	for settings, want := range map[string]string{
		masksSecret: "[]",
		masksSecret + " columns.approved=s.p.t.b": "[b]",
		masksSecret + " columns.new=allow":        "[b c]",
		"silver.columns.mask=b":                   "[b]",
		"silver.columns.mask=other":               "[b c]",
	} {
		x := newWatched(t, masksSecret, anySalt)
		x.play(rowOf(1, "a secret"), rowOf(2, "a secret b c"))
		x.set(append(strings.Fields(settings), anySalt)...)
		x.open("silver/t")
		expect.Equal(t, fmt.Sprint(x.m.Released()), want, settings)
	}
}

func TestColumnsThatTheConfigurationMakesPassTheDefaultReview(t *testing.T) {
	t.Parallel()
	for _, settings := range []string{
		"silver.columns.computed={'label':string(after.a)}",
		"transforms=t transforms.t.type=InsertField$Value transforms.t.topic.field=label",
		"transforms=t transforms.t.type=ReplaceField$Value transforms.t.renames=a:label",
	} {
		x := newWatched(t, masksSecret, anySalt)
		x.play(rowOf(1, "a secret"))
		x.set(append(strings.Fields(settings), masksSecret, anySalt)...)
		x.rebuild(x.decode(rowOf(1, "a secret")))
		expect.Contains(t, x.rows(), `"label":`, settings)
	}
}

func TestATableWaitsForANewColumnThatDiffersFromAMaskedOneInCase(t *testing.T) {
	t.Parallel()
	x := newWatched(t, masksSecret, anySalt)
	x.play(rowOf(1, "a *secret"))
	conflict := x.conflictOf(x.decode(rowOf(2, "a *secret *SECRET")))
	expect.Equal(t, conflict != nil, true, "the table waits")
	expect.Equal(t, x.has("hidden"), false)
}

func TestAReviewBeginsWhenTheUpgradeIsOver(t *testing.T) {
	t.Parallel()
	x := newWatched(t, masksSecret, anySalt)
	isUpgrading := true
	x.m = expect.Must(silver.Open(t.Context(), silver.Options{
		Bucket:    x.b,
		Path:      "silver/t",
		Connector: "c",
		Config:    x.conf,
		Upgrading: func() bool { return isUpgrading },
	}))

	x.merge(x.decode(rowOf(1, "secret"))...)
	expect.Equal(t, x.heldAfter(x.decode(rowOf(2, "secret a"))), "")
	isUpgrading = false
	expect.Equal(t, x.heldAfter(x.decode(rowOf(3, "secret a b"))), "b")
}

func TestATableMakesItsOwnSaltOnlyIfItMayUseNewForms(t *testing.T) {
	t.Parallel()
	for _, mayUse := range []bool{false, true} {
		hashes := map[string]bool{}
		for range 2 {
			x := newWatched(t)
			options := silver.Options{Bucket: x.b, Path: "silver/t", Connector: "c", Config: x.conf, MayUseNewForms: func() bool { return mayUse }}

			for _, plan := range []string{"old", "new"} {
				x.m = expect.Must(silver.Open(t.Context(), options))
				changes := x.decode(rowOf(1, "mail "+plan))
				changes[0].Key = connectors.Row{Shape: &connectors.Shape{Names: []string{"mail"}}, Values: []connectors.Value{connectors.Text("ann")}}
				x.merge(changes...)
			}

			rows := canonicalRows(t, x.b, "silver/t")
			expect.Equal(t, len(rows), 1, rows)
			_, hash, _ := strings.Cut(rows[0], `"_cdc_key_hash":`)
			hashes[hash[:20]] = true
		}

		expect.Equal(t, len(hashes) == 2, mayUse, hashes)
	}
}
