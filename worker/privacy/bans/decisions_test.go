package bans

import (
	"context"
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"github.com/zeebo/xxh3"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc/formats"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/privacy/scrub"
)

func banOf(names ...string) *ColumnBan { return &ColumnBan{Names: names} }

func TestAKeyIsBannedInEachTableUntilItsOwnTime(t *testing.T) {
	t.Parallel()

	b := New()
	b.BanKey([]byte("k"), "a", time.UnixMilli(5))
	b.BanKey([]byte("k"), "b", time.UnixMilli(9))

	for table, until := range map[string]int64{"a": 5, "b": 9, "c": 0} {
		for _, ms := range []int64{5, 6, 9, 10} {
			change := &connectors.Change{Source: &connectors.Source{Table: table}}
			expect.Equal(t, b.Has(&connectors.Record{Key: []byte("k"), TimestampMs: ms}, change), ms <= until, table, ms)
		}
	}
}

func TestWhichStoredBansMayHaveRemovedAKey(t *testing.T) {
	t.Parallel()

	selection := &scrub.Selection{UntilMs: map[string]int64{"h": 1}}
	byKey := storedBans{Version: bansVersion, Keys: []keyBan{{Key: xxh3.HashString("k")}}}

	for _, c := range []struct {
		stored  storedBans
		key     string
		want    bool
		problem string
	}{
		{byKey, "k", true, ""},
		{byKey, "", true, ""},
		{byKey, "other", false, ""},
		{storedBans{Version: bansVersion, Events: []uint64{1}}, "k", true, ""},
		{storedBans{Version: editingBanVersion, Selection: selection}, "k", true, ""},
		{storedBans{Version: editingBanVersion, Column: banOf("a")}, "", false, ""},
		{storedBans{Version: editingBanVersion, Selection: &scrub.Selection{}}, "", false, "damaged"},
		{storedBans{Version: 99, Selection: selection}, "", false, "newer release"},
		{storedBans{Version: 99, Column: banOf("a")}, "", false, "newer release"},
	} {
		lake := mem.New("lake")
		expect.NoError(t, banOf("other").Save(t.Context(), lake, "t", "0"))
		expect.NoError(t, lake.Put(t.Context(), bansFolder("t")+"1.json", expect.Must(json.Marshal(c.stored))))

		got, err := MayBeErased(t.Context(), lake, "t", c.key)
		expect.Error(t, err, c.problem, c)
		expect.Equal(t, got, c.want, c)
	}
}

// guardOf returns the guard of a topic of plain events.
func guardOf(b *Bans, excluded ...string) *Guard {
	props := map[string]string{"name": "c", "connector.class": config.LakehouseClass, "topics": "t", "cdc.format": "append"}
	cfg := expect.Must(config.Parse(props, config.Defaults{LakeURL: "mem://lake"}))

	return &Guard{
		topic:    &Topic{opts: Options{Topic: "t", Excluded: scrub.Column{Names: excluded}}},
		bans:     b,
		scrubber: expect.Must(scrub.New(formats.Default(), cfg)),
	}
}

func TestTheErasuresOfEachColumnKeepTheirEventsOut(t *testing.T) {
	t.Parallel()

	b := New()
	for i, column := range []string{"a", "b", "c", "b"} {
		until := map[string]int64{scrub.Hash(fmt.Sprint("v", i)): []int64{5, 9, 7, 6}[i]}
		b.addSelection(&scrub.Selection{Column: banOf(column).Column, UntilMs: until, BySourceTime: i == 0})
		expect.Equal(t, b.HasValue(scrub.Hash(fmt.Sprint("v", i))), true, i)
	}
	g := guardOf(b)

	for event, until := range map[string]int64{`{"a":"v0"}`: 5, `{"b":"v1"}`: 9, `{"c":"v2"}`: 7, `{"b":"v3"}`: 6, `{"a":"v1"}`: 1} {
		for ms := int64(5); ms <= 10; ms++ {
			kept := expect.Must(g.withoutErasedEvents(&connectors.Record{Value: []byte(event), TimestampMs: ms}))
			expect.Equal(t, kept == nil, ms <= until, event, ms)
		}
	}

	// Only an event that is later than all of them by both of its times needs no check.
	for times, want := range map[[2]int64]int{{10, 10}: 1, {9, 10}: 0, {10, 9}: 0} {
		g.decode = func(r *connectors.Record) ([]connectors.Change, error) {
			return []connectors.Change{{Record: r, SourceTsNs: times[1] * 1e6}}, nil
		}
		expect.Equal(t, len(g.changesAfterErasures(&connectors.Record{TimestampMs: times[0]})), want, times)
	}
}

func TestWhichDeadLettersMayConcealExcludedValues(t *testing.T) {
	t.Parallel()

	for value, want := range map[string]bool{"": false, `{"a":`: false, "1,secret": true, "\x00{": true} {
		r := &connectors.Record{Value: []byte(value)}
		expect.Equal(t, guardOf(New(), "a").mayConceal(r, &connectors.DecodeError{}), want, value)
		expect.Equal(t, guardOf(New(), "a").mayConceal(r, &connectors.DecodeError{Stage: connectors.StageTransform}), false, value)
	}
}

func TestExcludedAndErasedColumnsAreKeptOut(t *testing.T) {
	t.Parallel()

	g := guardOf(&Bans{columns: []*ColumnBan{banOf("erased")}}, "excluded")
	for column, want := range map[string]bool{"erased": true, "excluded": true, "other": false} {
		expect.Equal(t, g.KeepsOut(column), want, column)
	}

	for key, want := range map[string]bool{"excluded": true, "listed": true, "other": false} {
		g.topic.opts.Sink = &config.Sink{SilverKeys: []string{"id", key}, BronzeColumnsExclude: []string{"listed"}}
		expect.Equal(t, g.hasExcludedKey(connectors.Change{}), want, key)
	}
}

func TestALiftedBanIsReportedUnlessTheColumnIsErasedAgain(t *testing.T) {
	t.Parallel()

	all := &Bans{columns: []*ColumnBan{banOf("again")}, lifted: []*ColumnBan{banOf("again"), banOf("a.m", "b"), banOf("c"), banOf("d")}}
	for _, ban := range all.lifted {
		ban.Layouts = map[string][]string{"with": {"a", "c", "d"}, "without": {"id"}}
	}
	all.lifted[2].Inherited = "old"
	all.lifted[3].Origin = "old"

	var got []Lifted
	topic := &Topic{opts: Options{Emptied: func(_ context.Context, column Lifted) error {
		got = append(got, column)
		return nil
	}}}

	expect.NoError(t, topic.reportLifted(t.Context(), all))
	expect.Equal(t, got, []Lifted{{Name: "a.m", Needs: []string{"a", "b"}}, {Name: "c"}, {Name: "d"}})
}

func TestAMalformedRecordIsDoubtedForEachUnsettledBan(t *testing.T) {
	t.Parallel()

	existed := banOf("existed")
	existed.Existing = Existing{"t": {"db//t"}}
	suspects := []*ColumnBan{banOf("a"), banOf("own"), banOf("lifted"), existed, banOf("b")}
	w := &columnWatch{o: &Options{Topic: "t"}, bans: suspects[1:2], lifted: suspects[2:3]}
	w.origins = []origin{
		{columnLists: []columnList{{Names: []string{"a", "other"}}}, bans: []*ColumnBan{banOf("other")}},
		{columnLists: []columnList{{Names: []string{"a", "b"}}}, bans: suspects},
	}

	doubts := w.doubtsAboutMalformed(&connectors.Record{Value: []byte(`{"a":1,"b":`)}, &connectors.DecodeError{})
	expect.Equal(t, bansOf(doubts), []*ColumnBan{suspects[0], suspects[4]})
}

func TestEachNewColumnMayHaveAnErasedMember(t *testing.T) {
	t.Parallel()

	got := banOf("a.zip", "former.code").suspectsIn(&sighting{names: []string{"id", "b", "c"}}, columnList{Names: []string{"id", "a"}})
	expect.Prints(t, got, "[b.zip c.zip]")
}

func TestAllHeldColumnsOfATopicAreListed(t *testing.T) {
	t.Parallel()

	var reporter notice.List
	for column, topic := range map[string]string{"a": "t", "b": "t", "": "t", "c": "u"} {
		reporter.Raise(notice.Notice{Key: notice.Key{Kind: kindColumnHeld, Table: topic, Subject: column}})
	}
	expect.Equal(t, HeldIn(&reporter, "t"), []string{"a", "b"})
}

func TestAHeldKeyNeedsAnApprovalAndAnErasedOneALift(t *testing.T) {
	t.Parallel()

	for inherited, want := range map[string]string{"": "--lift-erasure e1`", "old": "--approve t.id`"} {
		ban := banOf("id")
		ban.Inherited = inherited
		ban.object = "e1" + columnBanSuffix
		expect.Error(t, errErasedKey(&Options{Connector: "c", Topic: "t"}, &connectors.Record{}, ban), want)
	}
}
