package silver_test

import (
	"fmt"
	"sort"
	"strings"
	"testing"
	"unicode"

	"pgregory.net/rapid"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/cdc/generic"
	"sluice.io/sluice/connectors/cdc/generic/mapping"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver"
)

// A mapping may order changes by a value that several changes of a row share, such as a time or a transaction number. The last
// one wins, even if a restarted producer repeats some.
func TestOrderWithTies(t *testing.T) {
	t.Parallel()
	const m = `{"op":{"path":"op","map":{"I":"insert","U":"update","D":"delete"}},"table":{"const":"t"},"key":{"columns":["id"]},` +
		`"before":"old","after":"new",
		"order":[{"path":"scn","type":"uint"}]}`
	rapid.Check(t, func(t *rapid.T) {
		d, err := generic.Format().New(cdc.Options{Config: map[string]string{mapping.Key: m}})
		if err != nil {
			t.Fatal(err)
		}

		rows, past := map[int]int64{}, 0
		toggle := rapid.Bool().Draw(t, "toggle") // values recur: a change equal to an earlier one still counts
		var batches []silver.Batch
		var cur []connectors.Change
		scn := 1
		var said []string
		offset := int64(0)
		say := func(text string) {
			cs, err := d.Decode(nil, &connectors.Record{Topic: "t", Offset: offset, TimestampMs: offset, Value: []byte(text)})
			if err != nil {
				t.Fatal(err)
			}

			offset++
			cur = append(cur, cs...)
			if rapid.IntRange(0, 3).Draw(t, "cut") == 0 {
				batches = append(batches, silver.Batch{ProgressKey: "f", Version: int64(len(batches)), Changes: cur})
				cur = nil
			}
		}

		for n := range rapid.Int64Range(1, 30).Draw(t, "events") {
			k := rapid.IntRange(1, 3).Draw(t, "k")
			_, there := rows[k]
			if toggle {
				n %= 2
			}

			text := fmt.Sprintf(`{"op":"I","scn":%d,"new":{"id":%d,"v":%d}}`, scn, k, n)
			switch {
			case there && rapid.Bool().Draw(t, "delete"):
				text = fmt.Sprintf(`{"op":"D","scn":%d,"old":{"id":%d}}`, scn, k)
				delete(rows, k)
				past++
			case there:
				past++
				text = fmt.Sprintf(`{"op":"U","scn":%d,"new":{"id":%d,"v":%d}}`, scn, k, n)
				fallthrough
			default:
				rows[k] = n
			}

			said = append(said, text)
			say(text)
			scn += rapid.IntRange(0, 2).Draw(t, "next") / 2
			if rapid.IntRange(0, 9).Draw(t, "restart") == 0 { // the producer resends unacknowledged events
				for _, text := range said[rapid.IntRange(0, len(said)-1).Draw(t, "from"):] {
					say(text)
				}
			}
		}

		batches = append(batches, silver.Batch{ProgressKey: "f", Version: int64(len(batches)), Changes: cur})
		b := mem.New("lake")
		conf := sinkConfig()
		conf.Format = "generic"
		history := rapid.Bool().Draw(t, "history")
		if history {
			conf.SilverSCDType = 2
		}

		mergeEach(fataler{t}, b, conf, batches)
		var want, got []string
		for k, v := range rows {
			want = append(want, fmt.Sprintf(`{"id":%d,"v":%d}`, k, v))
		}
		sort.Strings(want)

		for _, line := range canonicalRows(fataler{t}, b, "silver/t") {
			if history && !strings.Contains(line, `"__END_AT":null`) {
				past--
				continue
			}
			got = append(got, dataOnly(fataler{t}, line))
		}

		sort.Strings(got)
		if history && past != 0 && !toggle {
			t.Fatalf("%d versions are missing:\n%s\n%s", past, strings.Join(canonicalRows(fataler{t}, b, "silver/t"), "\n"), said)
		}
		if fmt.Sprint(got) != fmt.Sprint(want) {
			t.Fatalf("the table has %v, not %v", got, want)
		}
	})
}

// D7: a row names the first record of a change that was sent twice, wherever a batch ends. The updates share a position, as in MySQL.
func TestARepeatAmongTiesKeepsItsFirstRecord(t *testing.T) {
	t.Parallel()
	for values, want := range map[string]string{"aa": "t-0-2", "aaa": "t-0-2", "ab": "t-0-3", "abb": "t-0-3", "aba": "t-0-4"} {
		changes := []connectors.Change{rec(cOp, 1, 7, "v", connectors.Text("a"))}
		for i, value := range values {
			update := rec(connectors.Update, int64(2+i), 7, "v", connectors.Text(string(value)))
			update.Position, update.PosQuality = benchPosition(100, 1), connectors.TieMayHappen
			changes = append(changes, update)
		}

		for cut := range changes {
			lake := mem.New("lake")
			mergeEach(t, lake, sinkConfig(),
				[]silver.Batch{{ProgressKey: "f", Changes: changes[:cut]}, {ProgressKey: "f", Version: 1, Changes: changes[cut:]}})
			expect.Contains(t, canonicalRows(t, lake, "silver/t")[0], want, values, cut)
		}
	}
}

// D7: changes that share a position and are sent again add no versions to a history, even if a batch ends among the repeats. A capital
// letter inserts that value, a small one updates to it, ? is an update that omits the large column, and - deletes the row.
func TestResentTiesAddNoVersions(t *testing.T) {
	t.Parallel()
	conf := sinkConfig()
	conf.SilverSCDType = 2

	for sent, versions := range map[string]int{"Abc Abc": 3, "Ab b Ab": 2, "A-B -B": 2, "Ab- Ab-": 2, "A?b ?b": 3, "Abcbd": 5} {
		var changes []connectors.Change
		for i, letter := range strings.ReplaceAll(sent, " ", "") {
			c := rec(connectors.Update, int64(1+i), 7, "large", connectors.Text(string(letter)), "v", connectors.Text(string(letter)))
			switch {
			case letter == '-':
				c = rec(connectors.Delete, int64(1+i), 7)
			case letter == '?':
				c.After.Values[1] = connectors.UnavailableValue()
			case unicode.IsUpper(letter):
				c.Op = connectors.Insert
			}

			c.Position, c.PosQuality = benchPosition(100, 1), connectors.TieMayHappen
			changes = append(changes, c)
		}

		for cut := range changes {
			lake := mem.New("lake")
			mergeEach(t, lake, conf,
				[]silver.Batch{{ProgressKey: "f", Changes: changes[:cut]}, {ProgressKey: "f", Version: 1, Changes: changes[cut:]}})
			if rows := canonicalRows(t, lake, "silver/t"); len(rows) != versions {
				t.Errorf("%s, cut at %d: the history has %d versions, want %d", sent, cut, len(rows), versions)
			}
		}
	}
}
