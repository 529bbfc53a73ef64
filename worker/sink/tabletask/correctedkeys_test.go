package tabletask

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/worker/silver/lifecycle"
	"sluice.io/sluice/worker/sink/sinktest"
)

func TestATableFollowsAKeyThatGainsAColumn(t *testing.T) {
	for name, former := range map[string]string{"from a key": `"id":%d`, "from none": ""} {
		t.Run(name, func(t *testing.T) {
			withBothRouters(t, "", func(_ *testing.T, r *rig) {
				var s source
				old := func(op string, id int, before, after string) string {
					key := strings.ReplaceAll(former, "%d", fmt.Sprint(id))
					return s.event(op, key, before, after)
				}

				r.send("t", 0, old("c", 1, "", `"id":1,"org":"a","n":1`)+old("c", 2, "", `"id":2,"org":"a","n":2`)+
					old("c", 3, "", `"id":3,"org":"a","n":3`))
				r.send("t", 0, old("u", 2, `"id":2,"org":"a","n":2`, `"id":2,"org":"a","n":6`)+old("d", 3, `"id":3,"org":"a","n":3`, ""))
				r.mergeAll("")

				r.MayRollBack.Store(true)
				r.send("t", 1, s.event("u", `"org":"a","id":1`, "", `"id":1,"org":"a","n":4`)+
					s.event("c", `"org":"b","id":1`, "", `"id":1,"org":"b","n":5`))
				r.mergeAll("")
				r.wantLive("s/a", 0)

				r.MayRollBack.Store(false)
				r.mergeAll("")
				const want = "a:1:4 a:2:6 b:1:5"
				r.WantRows("s/a", want, "org", "id", "n")
				r.WantOpenLetters("")
				r.WantNotices("")

				r.submit("s/a", lifecycle.Rebuild)
				r.mergeAll("")
				r.WantRows("s/a", want, "org", "id", "n")
				r.wantLive("s/a", 2)
			})
		})
	}
}

func TestACorrectionResolvesTheDeadLettersThatHaveCausedIt(t *testing.T) {
	withBothRouters(t, "", func(_ *testing.T, r *rig) {
		r.send("t", 0, `a1,"org":"a"`)
		r.start("")
		r.settle()

		r.send("t", 0, new(source).event("c", `"org":"b","id":1`, "", `"id":1,"org":"b"`))
		r.settle()
		r.WantRows("s/a", "a b", "org")
		r.WantOpenLetters("")
		r.WantNotices("")
	})
}

func TestANewKeyIsLeftToTheOperatorIfEarlierEventsDoNotFit(t *testing.T) {
	var s source
	for name, c := range map[string]struct{ words, reason string }{
		"a delete lacks the column": {`a1,"org":"a" a2,"org":"a" -a2`, "would become a dead letter"},
		"no row has the column":     {`a1`, "lack the key column org"},
		"an update moves the row":   {`a1,"org":"a" +a1,"org":"c"`, "would return"},
	} {
		simulateCase(t, name, "", func(_ *testing.T, r *rig) {
			r.send("t", 0, c.words)
			r.send("t", 1, s.event("c", `"org":"b","id":1`, "", `"id":1,"org":"b"`))
			r.mergeAll("")
			r.wantNotCorrected(c.reason)
			r.WantRows("s/a", "1")
			r.WantOpenLetters("t/1@0")
		})
	}

	simulateCase(t, "only the key's type changes", "", func(_ *testing.T, r *rig) {
		r.send("t", 0, `a1 `+s.event("c", `"id":"x"`, "", `"id":"x"`))
		r.mergeAll("")
		r.wantLive("s/a", 0)
	})

	simulateCase(t, "the column is excluded", "silver.columns.exclude=org", func(_ *testing.T, r *rig) {
		r.send("t", 0, `a1,"org":"a" `+s.event("c", `"org":"b","id":1`, "", `"id":1,"org":"b"`))
		r.mergeAll("")
		r.wantLive("s/a", 0)
	})
}

func TestOnlyLiveNamesakesGetShards(t *testing.T) {
	var s source
	insert := func(schema string, id int) string {
		return s.eventIn(schema, "c", fmt.Sprintf(`"id":%d`, id), "", fmt.Sprintf(`"id":%d,"in":%q`, id, schema))
	}

	for name, c := range map[string]struct {
		next func() string
		want string
	}{
		"the first writes again":  {func() string { return insert("eu", 2) }, "1:eu 1:us 2:eu 3:us"},
		"the first is retired":    {func() string { return "" }, "1:us 3:us"},
		"the first gives the row": {func() string { return s.eventIn("eu", "d", `"id":1`, `"id":1`, "") + insert("eu", 2) }, ""},
	} {
		simulateCase(t, name, "", func(_ *testing.T, r *rig) {
			r.send("t", 0, insert("eu", 1))
			r.send("u", 0, insert("us", 1)+insert("us", 3))
			r.mergeAll("")
			r.send("t", 0, c.next())
			r.start("")
			sinktest.Pass(time.Minute)

			if c.want != "" {
				r.WantRows("s/a", c.want, "id", "in")
			}
			r.wantLive("s/a", strings.Count(c.want, "1:eu"))
		})
	}
}

func TestATableWithDuplicatesGainsAKey(t *testing.T) {
	// Each event is an operation, and its rows before and after as the digits of id and n.
	for name, c := range map[string]struct{ events, want string }{
		"an update that the snapshot has too":  {"r::12 u:11:12", "1:2"},
		"a stale row that was updated":         {"r::12 u:11:12 u:12:13", "1:3"},
		"a stale row that was deleted":         {"r::12 u:11:12 d:12:", ""},
		"an equal row was deleted":             {"c::11 c::11 c::11 d:11: d:11:", "1:1"},
		"the older row was deleted":            {"c::11 c::12 d:11:", "1:2"},
		"the newer row was deleted":            {"c::11 c::12 u:12:13 d:13:", "1:1"},
		"the newer row got another id":         {"c::11 c::12 u:12:22", "1:1 2:2"},
		"a row got the id, and was deleted":    {"c::11 c::22 u:22:12 d:12:", "1:1"},
		"a row is left beside a stale one too": {"r::22 u:21:22 d:22: c::11 c::11 d:11:", "1:1"},
	} {
		t.Run(name, func(t *testing.T) {
			withBothRouters(t, "", func(_ *testing.T, r *rig) {
				row := func(digits string) string {
					if digits == "" {
						return ""
					}
					return fmt.Sprintf(`"id":%c,"n":%c`, digits[0], digits[1])
				}

				var s source
				for event := range strings.FieldsSeq(c.events) {
					parts := strings.Split(event, ":")
					r.send("t", 0, s.event(parts[0], "", row(parts[1]), row(parts[2])))
				}
				r.mergeAll("")

				r.send("t", 0, s.event("c", `"id":9`, "", row("99")))
				r.mergeAll("")
				want := strings.TrimSpace(c.want + " 9:9")
				r.WantRows("s/a", want, "id", "n")
				r.WantOpenLetters("")
				r.WantNotices("")

				r.submit("s/a", lifecycle.Rebuild)
				r.mergeAll("")
				r.WantRows("s/a", want, "id", "n")
				r.wantLive("s/a", 2)
			})
		})
	}
}

func TestATableWithTooManyDeletedDuplicatesKeepsItsRows(t *testing.T) {
	simulate(t, "", func(_ *testing.T, r *rig) {
		var s source
		var words strings.Builder
		words.WriteString(s.event("c", "", "", `"id":1,"n":0`))
		for range 1001 {
			words.WriteString(s.event("c", "", "", `"id":1,"n":1`) + s.event("d", "", `"id":1,"n":1`, ""))
		}

		r.send("t", 0, words.String()+s.event("c", `"id":9`, "", `"id":9,"n":9`))
		r.mergeAll("")
		r.wantNotCorrected("1 rows would vanish")
		r.WantRows("s/a", "1")
	})
}
