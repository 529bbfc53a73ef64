package gold

import (
	"slices"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/sql"
	"sluice.io/sluice/worker/class"
)

func TestTableBehindItsSourcesChecksSoonForAState(t *testing.T) {
	poll := newStatePoll(mem.New("lake"))
	first, second := sql.Choice{BehindSince: time.Unix(1, 0)}, sql.Choice{BehindSince: time.Unix(2, 0)}
	var got []time.Duration
	for _, c := range []sql.Choice{{}, first, first, first, first, second, {}, second} {
		got = append(got, poll.next(c, 5*localStatePoll)/localStatePoll)
	}
	if want := []time.Duration{5, 1, 2, 4, 5, 1, 5, 1}; !slices.Equal(got, want) {
		t.Errorf("pauses %d, want %d", got, want)
	}
}

// reports records what a task reports about its progress.
type reports struct {
	class.Status
	alive   bool
	waiting string
}

func (r *reports) Done(time.Duration)    { r.alive = true }
func (r *reports) Alive(time.Duration)   { r.alive = true }
func (r *reports) Waiting(reason string) { r.waiting = reason }

func TestHeldTableIsNotStalledButReportsTheReason(t *testing.T) {
	long := time.Now().Add(-time.Hour)
	holds := []sql.Hold{{Table: "silver/b", Reason: "it has failed"}}
	for _, c := range []struct {
		choice  sql.Choice
		current time.Time
		want    string
	}{
		{sql.Choice{}, long, ""},
		{sql.Choice{BehindSince: long}, time.Now().Add(time.Hour), ""},
		{sql.Choice{BehindSince: long}, long, "no newer state"},
		{sql.Choice{BehindSince: long, Holds: holds}, long, "silver/b is missing from newer states: it has failed"},
	} {
		var r reports
		reportProgress(&r, c.choice, c.current, time.Second)
		if !r.alive || !strings.Contains(r.waiting, c.want) || (c.want == "" && r.waiting != "") {
			t.Errorf("%+v: %+v", c, r)
		}
	}
}

func TestTableWithoutItsStateHasANotice(t *testing.T) {
	var reporter notice.List
	noteLostState(&reporter, "g", "gold/g", sql.Choice{Lost: "silver/a was erased"})
	if all := reporter.All(); len(all) != 1 || all[0].Table != "gold/g" || !strings.Contains(all[0].Text, "silver/a was erased") {
		t.Errorf("notices: %+v", all)
	}
	noteLostState(&reporter, "g", "gold/g", sql.Choice{})
	if all := reporter.All(); len(all) > 0 {
		t.Errorf("notices at the next state: %+v", all)
	}
}
