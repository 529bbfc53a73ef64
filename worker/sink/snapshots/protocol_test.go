package snapshots

import (
	"cmp"
	"slices"
	"strings"
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

// historyOf returns a notification for each word, at the times 1, 2 and so on, and alternately in two partitions. A snapshot is enclosed in
// brackets, and TABLE=ROWS[:STATUS] is a scan.
func historyOf(words string) (h history) {
	types := map[string]string{"[": started, "]": completed, "abort": aborted, "restart": restarted}
	for i, word := range strings.Fields(words) {
		n := notification{Type: cmp.Or(types[word], scanned), Ms: int64(i + 1), partition: int32(i % 2), offset: int64(i / 2)}
		if table, result, isScan := strings.Cut(word, "="); isScan {
			rows, status, _ := strings.Cut(result, ":")
			n.Data.Table = table
			n.Data.Rows = rows
			n.Data.Status = cmp.Or(status, "SUCCEEDED")
		}
		h = append(h, n)
	}

	return h
}

func (h history) times() (all []int64) {
	for _, n := range h {
		all = append(all, n.Ms)
	}
	return all
}

func TestATableHasTheLastCompletedSnapshotThatHasReadIt(t *testing.T) {
	for words, want := range map[string]map[string]scan{
		"":                                    {},
		"[ ]":                                 {},
		"[ a=5 b=0 c=7 ]":                     {"a": {1, 5, 5}, "b": {1, 5, 0}, "c": {1, 5, 7}},
		"[ a=5 b=6 ] [ b=7 c=8 ]":             {"a": {1, 4, 5}, "b": {5, 8, 7}, "c": {5, 8, 8}},
		"[ a=5 ] [ a=6 b=7":                   {"a": {1, 3, 5}},
		"[ a=5 ] [ a=6 b=7 abort ]":           {"a": {1, 3, 5}},
		"[ a=5 restart b=6 ] [ c=7 ]":         {"c": {6, 8, 7}},
		"[ a=5 [ b=6 ]":                       {"b": {3, 5, 6}},
		"a=5 ] [ b=6 ]":                       {"b": {3, 5, 6}},
		"[ a=5 ] a=6 b=7 ]":                   {"a": {1, 3, 5}},
		"[ a=5 ] [ a=2:SQL_EXCEPTION b=6 ]":   {"a": {1, 3, 5}, "b": {4, 7, 6}},
		"[ a= b=6 cc=7 ] restart [ c=1 abort": {"b": {1, 5, 6}},
	} {
		got := map[string]scan{}
		for _, table := range []string{"a", "b", "c"} {
			if found, ok := historyOf(words).scanOf(table); ok {
				got[table] = found
			}
		}
		expect.Equal(t, got, want, words)
	}
}

func TestWhatAHistorySaysAboutDebezium(t *testing.T) {
	type answers struct {
		LastStart                            int64
		IsRunning, HasAborted, CouldNotReadA bool
	}

	for words, want := range map[string]answers{
		"":                                  {},
		"[ a=1 ] [":                         {4, true, false, false},
		"[ a=1 abort [ b=1":                 {4, true, true, false},
		"[ a=1 ] [ b=1 restart":             {4, false, false, false},
		"[ a=1 b=0:SQL_EXCEPTION abort":     {1, false, true, false},
		"[ b=1 a=0:SQL_EXCEPTION ] [ b=1 ]": {5, false, false, true},
	} {
		h := historyOf(words)
		expect.Equal(t, answers{h.last(started).Ms, h.isRunning(), h.has(aborted), h.couldNotRead("a")}, want, words)
	}
}

func TestNotificationsAreOrderedByTimeAndSplitByOffset(t *testing.T) {
	h := historyOf("[ a=1 ] restart [ b=2 ]")
	before, after := h.split(offsets{0: 3, 1: 1})
	expect.Equal(t, [][]int64{before.times(), after.times()}, [][]int64{{1, 2, 3, 5}, {4, 6, 7}})

	for i := 3; i < len(h); i++ {
		h[i].Ms = 9
	}
	shuffled := slices.Clone(h)
	slices.Reverse(shuffled)
	shuffled.sort()
	expect.Equal(t, slices.Equal(shuffled, h), true, shuffled)
}

func TestWhichRowsASignalRequests(t *testing.T) {
	const filtered = `,"additional-conditions":[{}]`
	for data, want := range map[string]string{
		`["\\Qp.a\\E","\\Qp.c\\E"]`:        "all - all",
		`["p.*"]`:                          "- - -",
		`["\\Qp.a\\E"]` + filtered:         "some - -",
		`["P.A, p.b"]` + filtered:          "some some -",
		`["p.a","\"p\".\"c\""]` + filtered: "some - some",
		`["(?!java)"]` + filtered:          "some some some",
	} {
		s, ok := parseSignal([]byte(`{"type":"execute-snapshot","data":{"type":"BLOCKING","data-collections":` + data + `}}`))
		expect.Equal(t, ok, true, data)

		got := []string{"-", "-", "-"}
		for i, table := range []string{"p.a", "p.b", "p.c"} {
			if s.mayFilter(table) {
				got[i] = "some"
			}
			if s.asksForAllOf(table) {
				got[i] = "all"
			}
		}

		expect.Equal(t, strings.Join(got, " "), want, data)
	}
}

func TestOnlyARequestForABlockingSnapshotIsASignal(t *testing.T) {
	own := string(expect.Must(encodeSignal("1", []*entry{{Name: "p.a"}, {Name: "p.b"}})))
	expect.Equal(t, own, `{"id":"1","type":"execute-snapshot","data":{"type":"blocking","data-collections":["\\Qp.a\\E","\\Qp.b\\E"]}}`)

	for _, text := range []string{own, strings.Replace(own, "blocking", "incremental", 1), strings.Replace(own, "execute", "stop", 1), "{"} {
		_, ok := parseSignal([]byte(text))
		expect.Equal(t, ok, text == own, text)
	}
}

func TestVersionsBefore33AreTooOld(t *testing.T) {
	for version, want := range map[string]bool{"2.7.4": true, "3.2.9": true, "3.3.0": false, "3.10.0": false, "4.0.0": false, "": false} {
		expect.Equal(t, isTooOld(version), want, version)
	}
}
