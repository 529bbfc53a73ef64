package health

import (
	"testing"
	"time"

	"sluice.io/sluice/internal/testkit/expect"
)

type positions = map[string]int64

func TestTheOldestRecordIsDatedByTheEndsOfItsInput(t *testing.T) {
	t.Parallel()

	b := backlog{}
	for i, round := range []struct {
		what          string
		ends, reached positions
		oldest        int64 // the number of its round, from 1
	}{
		{"the task starts", positions{"a": 100, "b": 7}, nil, 0},
		{"records arrive meanwhile", positions{"a": 150, "b": 7}, nil, 2},
		{"it takes some", positions{"a": 200, "b": 9}, positions{"a": 149, "b": 7}, 2},
		{"it moves", positions{"a": 250, "b": 9}, nil, 2},
		{"one input stands still", positions{"a": 300, "b": 9}, positions{"a": 250, "b": 7}, 3},
		{"that one is recreated", positions{"a": 300, "b": 2}, positions{"a": 250, "b": 2}, 5},
		{"the other is removed", positions{"b": 2}, positions{"b": 2}, 0},
	} {
		b.note(round.ends, round.reached, time.Unix(int64(i+1), 0))
		expect.Equal(t, max(b.oldest().Unix(), 0), round.oldest, round.what)
	}
}

func TestAWeekOfWaitingTakesLittleMemory(t *testing.T) {
	t.Parallel()

	var a arrivals
	for second := int64(0); second < 7*24*3600; second += 5 {
		a.add(second, time.Unix(second, 0))
	}
	if len(a.waiting) >= 100 {
		t.Errorf("there are %d arrivals", len(a.waiting))
	}

	const day = 24 * 3600
	a.end = 7 * day
	a.reach(day)
	if dated := (backlog{"a": &a}).oldest().Unix(); dated < day || dated > day*1.2 {
		t.Errorf("the record of second %d is dated at %d", day, dated)
	}
}
