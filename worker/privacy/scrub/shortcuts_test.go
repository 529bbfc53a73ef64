package scrub

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/demo/ordertable"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/internal/text/jsontext"
	"sluice.io/sluice/internal/text/spelling"
)

// plainlyWithout is path.inJSON without its shortcuts.
func plainlyWithout(p path, value string) string {
	if !strings.HasPrefix(value, "{") {
		return editInner(value, func(inner string) string { return plainlyWithout(p, inner) })
	}

	parts, _ := partsOf(value)
	hasExactName := slices.ContainsFunc(parts, func(member part) bool { return member.name == p.text })
	return replaceParts(value, parts, func(name, member string) string {
		_, isInside := spelling.Within(withoutIndexes(name), p.text)
		if name == p.text || (isInside && !hasExactName) {
			return null
		}
		if rest, ok := p.below(name, nil); ok && !hasExactName {
			return plainlyWithout(rest, member)
		}
		return member
	})
}

var trickyNames = []string{"k", "K", "\u212a", "b", "k.b", "K_b", "0.k", "k.0.b", ".k", "_x006B_", "k b", "k_x0020_b", "", "é", "É", "1",
	"__k", "__x006B_", "_x005F__k", "_"}

func anyObject(t *rapid.T, depth int) string {
	var members []string
	for _, name := range rapid.SliceOfN(rapid.SampledFrom(trickyNames), 0, 5).Draw(t, "names") {
		value := "NaN"
		if depth > 0 {
			inner := anyObject(t, depth-1)
			value = rapid.SampledFrom([]string{"1", inner, "[" + inner + "]", string(jsontext.Quote(inner))}).Draw(t, "value")
		}
		members = append(members, fmt.Sprintf("%+q: %s", name, value))
	}

	return "{" + strings.Join(members, ",") + "}"
}

func TestOnePassRemovesWhatEachPathWould(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		column := Column{Names: rapid.SliceOfN(rapid.SampledFrom(trickyNames), 1, 3).Draw(t, "paths"), Separator: "_"}
		row := anyObject(t, 2)
		want := row
		for _, p := range column.paths() {
			want = plainlyWithout(p, want)
		}

		if got := (envelope{paths: column.paths()}).inRow(row); got != want {
			t.Fatalf("%s became %s, want %s", row, got, want)
		}
	})
}

// anyEvent returns an object with the members of envelopes, and declares some of the objects in it to be images.
func anyEvent(t *rapid.T, depth int, images map[string]bool) string {
	names := rapid.SampledFrom([]string{"k", "after", "source", "b", "query", "x", "old", "K", "patch", "schema", "payload", `\u006b`, "0.k"})
	var members []string
	for _, name := range rapid.SliceOfN(names, 0, 4).Draw(t, "names") {
		values := []string{`"text"`, "1", null, "NaN"}
		if depth > 0 {
			inner := anyEvent(t, depth-1, images)
			values = []string{inner, `"text"`, inner, "[" + inner + "]", string(jsontext.Quote(inner))}
		}
		members = append(members, `"`+name+`": `+rapid.SampledFrom(values).Draw(t, "value"))
	}

	event := "{" + strings.Join(members, " ,") + "}"
	if rapid.IntRange(0, 3).Draw(t, "image") == 3 {
		images[event] = true
	}
	return event
}

func TestSplicingGivesWhatTheGeneralCodeDoes(t *testing.T) {
	edits := 0
	rapid.Check(t, func(t *rapid.T) {
		for range 30 {
			column := Column{Names: rapid.SliceOfN(rapid.SampledFrom([]string{"k", "b", "K", "x.k", "\u212a"}), 1, 2).Draw(t, "paths")}
			e := envelope{paths: column.paths(), images: map[string]bool{}}
			text := anyEvent(t, rapid.IntRange(1, 3).Draw(t, "depth"), e.images)
			text = rapid.SampledFrom([]string{text, text, text, text + "\n" + text, text[:len(text)/2]}).Draw(t, "text")

			want := editValues(text, func(value string) string { return editPayload(value, e.inPayload) })
			got, ok := e.spliced(text)
			if ok && string(got) != want {
				t.Fatalf("%s became %s, want %s", text, got, want)
			}
			if ok && want != text {
				edits++
			}
		}
	})

	if edits == 0 {
		t.Error("the shortcut has edited no event")
	}
}

func BenchmarkExcludingAColumn(b *testing.B) {
	for name, format := range map[string]string{"json": "auto", "append": "append"} {
		generator := ordertable.New(expect.Must(ordertable.Named(name)))
		records := make([]connectors.Record, 5000)
		for i := range records {
			order := generator.Next()
			records[i] = connectors.Record{Key: order.Key, Value: order.Value}
		}

		b.Run(name, func(b *testing.B) {
			s, column := newScrubber(b, "cdc.format="+format), &Column{Names: []string{"email"}}
			for i := 0; b.Loop(); i++ {
				expect.Must(s.WithoutUnlessInKey(&records[i%len(records)], column))
			}
		})
	}
}

func TestNoMemberOfAColumnIsSkippedForItsFirstLetter(t *testing.T) {
	for _, listed := range trickyNames {
		column := Column{Names: []string{listed}, Separator: "_"}
		for _, name := range trickyNames {
			if column.Touches(name, []string{name}) && !column.paths()[0].mayTouch(name) {
				t.Errorf("%q skips %q", listed, name)
			}
		}
	}
}

func TestAPayloadIsFoundHoweverItsWrapperIsWritten(t *testing.T) {
	for _, text := range []string{`{ "schema":1,"payload":2}`, `{"payload" :2,"schema":1}`, `{"\u0073chema":1,"payload":2}`} {
		expect.Equal(t, editPayload(text, func(string) string { return null }), strings.Replace(text, "2", null, 1))
	}
}

func TestExcludingAColumnTakesFewAllocationsAtAnyWidth(t *testing.T) {
	for name, limit := range map[string]float64{"json": 10, "wide": 10} {
		order := ordertable.New(expect.Must(ordertable.Named(name))).Next()
		s, column := newScrubber(t), &Column{Names: []string{"email"}}
		var clean *connectors.Record
		allocations := testing.AllocsPerRun(100, func() {
			clean = expect.Must(s.WithoutUnlessInKey(&connectors.Record{Key: order.Key, Value: order.Value}, column))
		})

		expect.Contains(t, string(clean.Value), `"email":null`)
		if allocations > limit {
			t.Errorf("an order as %s takes %v allocations, want at most %v", name, allocations, limit)
		}
	}
}
