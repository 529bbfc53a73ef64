package bans

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/config/approval"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/worker/privacy/scrub"
)

func TestAColumnThatIsNeverStoredAwaitsNoDecision(t *testing.T) {
	w := &columnWatch{o: &Options{Topic: "t", Excluded: scrub.Column{Names: []string{"ssn"}}}}
	if left := w.withoutApproved([]string{"ssn", "phone"}); len(left) != 1 || w.o.verdict(left[0]) != approval.Undecided {
		t.Errorf("the columns %v wait", left)
	}
}

func TestDecisionsChangeOnlyTheBansThatTheyMean(t *testing.T) {
	stored := map[string]ColumnBan{
		"confirmed": {Inherited: "old", Confirmed: true},
		"copied":    {Origin: "users"},
		"finished":  {Finished: true},
		"renamed":   {Inherited: "old"},
		"running":   {},
	}

	for _, c := range []struct{ approved, extended, lifted, excluded, wantHeld, wantLifted, wantGaps string }{
		{approved: "other.*", extended: "other.*", wantHeld: "copied renamed"},
		{approved: "t.*", wantLifted: "copied renamed", wantGaps: "copied renamed"},
		{approved: "t.*", excluded: "copied", wantLifted: "copied renamed", wantGaps: "renamed"},
		{approved: "t.*", extended: "t.renamed", wantLifted: "copied", wantGaps: "copied"},
		{extended: "t.copied", wantHeld: "renamed"},
		{lifted: "running,finished,renamed", wantHeld: "copied renamed", wantLifted: "finished", wantGaps: "finished"},
		{extended: "t.*", lifted: "confirmed", wantLifted: "confirmed", wantGaps: "confirmed"},
	} {
		o := Options{Topic: "t", Bucket: mem.New("lake"), Now: time.Now, Excluded: scrub.Column{Names: strings.Fields(c.excluded)}}
		for name, ban := range stored {
			ban.Names = []string{name}
			if err := ban.Save(t.Context(), o.Bucket, "t", name); err != nil {
				t.Fatal(err)
			}
		}

		// The result is stored, so it remains when the decisions are repeated, and when they are removed.
		decisions := map[string]string{approval.ApprovedKey: c.approved, approval.ExtendedKey: c.extended, approval.LiftedKey: c.lifted}
		for _, props := range []map[string]string{decisions, decisions, nil} {
			var gaps []string
			o.Decisions = approval.Read(props)
			o.Emptied = func(_ context.Context, column Lifted) error {
				gaps = append(gaps, column.Name)
				return nil
			}

			bans, err := NewTopic(o).loadDecidedBans(t.Context())
			if err != nil {
				t.Fatal(err)
			}

			byFate := map[string][]string{}
			for _, name := range slices.Sorted(maps.Keys(stored)) {
				fate := Fate(bans.Columns(), name)
				byFate[fate] = append(byFate[fate], name)
			}
			if fmt.Sprint(byFate["held"], byFate[""], gaps) != fmt.Sprintf("[%s] [%s] [%s]", c.wantHeld, c.wantLifted, c.wantGaps) {
				t.Errorf("%+v: the columns are %v, and %v have gaps", c, byFate, gaps)
			}
		}
	}
}

func TestARecordWaitsUntilAllItsColumnsAreDecided(t *testing.T) {
	doubts := []doubt{{&ColumnBan{}, []string{"a", "b"}}, {&ColumnBan{}, []string{"c"}}}
	for approved, want := range map[string]string{"": "abc", "t.a": "bc", "t.a,t.b": "c", "t.a,t.c": "b", "t.*": ""} {
		w := &columnWatch{o: &Options{Topic: "t", Decisions: approval.Read(map[string]string{approval.ApprovedKey: approved})}}
		var waiting string
		if undecided, waits := errors.AsType[*Undecided](w.checkDecided(doubts)); waits {
			for _, n := range undecided.Notices {
				waiting += n.Subject
			}
		}

		if waiting != want {
			t.Errorf("with the approvals %q, the columns %q wait, want %q", approved, waiting, want)
		}
	}
}

func TestWhichBansOfAnotherTableMayConcernANewOne(t *testing.T) {
	o := origin{
		topic: "old",
		table: "shop/public/users",
		bans: []*ColumnBan{
			{Table: "a", Source: "first"},
			{Table: "b"},
			{Table: "c", Source: "first", Existing: Existing{"new": {"shop/public/items", "shop/public/staff"}}},
		},
	}

	for _, c := range []struct{ topics, source, table, want string }{
		{"new", "first", "hr/public/people", "abc"},
		{"new", "", "hr/public/people", "abc"},
		{"new", "first", "shop/public/staff", "ab"},
		{"new", "second", "shop/public/users", "abc"},
		{"new", "second", "shop/public/people", "b"},
		{"new old", "second", "shop/public/people", "abc"},
		{"new old", "second", "hr/public/people", "b"},
	} {
		to := &Options{Topic: "new", Sink: &config.Sink{Topics: strings.Fields(c.topics)}}
		var got string
		for _, ban := range o.bansFor(to, &sighting{source: c.source, table: c.table}) {
			got += ban.Table
		}
		if got != c.want {
			t.Errorf("%+v: the bans are %q", c, got)
		}
	}
}

func TestOnlyACertainBanOfTheSameTableErasesAHeldColumn(t *testing.T) {
	column := func(name string, tables ...string) scrub.Column {
		return scrub.Column{Names: []string{name}, Tables: tables}
	}
	held := &ColumnBan{Column: column("phone", "users"), Inherited: "mobile"}
	for other, want := range map[*ColumnBan]bool{
		{Column: column("phone")}:                  true,
		{Column: column("phone", "users")}:         true,
		{Column: column("phone", "staff")}:         false,
		{Column: column("fax", "users")}:           false,
		{Column: column("phone"), Origin: "staff"}: false,
	} {
		if held.isErasedBy(other) != want || other.Erases("users", "phone", approval.Decisions{}) != want {
			t.Errorf("%+v erases the column: %t", other, !want)
		}
		if fate := Fate([]*ColumnBan{held, other, held}, "phone"); want && fate != "erased" {
			t.Errorf("beside %+v, the column is %s", other, fate)
		}
	}
}
