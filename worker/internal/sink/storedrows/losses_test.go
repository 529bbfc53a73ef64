package storedrows

import (
	"fmt"
	"testing"

	"sluice.io/sluice/connectors/delta"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/letter"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/internal/taskkit/letters"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/progress"
)

func TestWhichRecordsCanHaveBeenInALostFile(t *testing.T) {
	t.Parallel()
	table := emptyTable(t).Table()
	commit, merged := table.NewCommit(table.Cached()), progress.New("c")
	commit.Progress(merged.StateID(), -1, 1)
	merged.Put(commit, map[string]int64{progress.AppendedFeed("t", 0): 9, progress.AppendedFeed("t", 1): 3})
	if err := commit.Do(t.Context()).Err; err != nil {
		t.Fatal(err)
	}

	between := func(first, last int) *delta.Add {
		const stats = `{"numRecords":2,"minValues":{%q:"1970-01-01T00:00:%d.000Z"},"maxValues":{%q:"1970-01-01T00:00:%d.000Z"}}`
		return &delta.Add{Stats: fmt.Sprintf(stats, evolve.ColTimestamp, first, evolve.ColTimestamp, last)}
	}

	audit := Audit{Old: table.Cached(), DeadLetters: letters.Set{}}
	audit.DeadLetters.Add(letter.Place{Topic: "t", Offset: 2})
	fits, err := audit.fitting([]*delta.Add{between(10, 20), between(30, 40)})
	if err != nil {
		t.Fatal(err)
	}

	for name, c := range map[string]struct {
		partition      int32
		offset, second int64
		want           bool
	}{
		"the start of one file": {0, 8, 10, true},
		"the end of the other":  {1, 2, 40, true},
		"between the files":     {0, 8, 25, false},
		"a newer record":        {1, 3, 15, false},
		"a dead letter":         {0, 2, 15, false},
	} {
		if got := fits(letter.Place{Topic: "t", Partition: c.partition, Offset: c.offset}, c.second*1e6); got != c.want {
			t.Errorf("%s fits: %t", name, got)
		}
	}
}

func TestAChangeIsFinalIfItIsNewToAnyOfTheRows(t *testing.T) {
	t.Parallel()
	now := smt.Recipe{Types: "user.id:long", Masks: []string{"zip"}}
	unsure := now
	unsure.Unsure = true

	for name, c := range map[string]struct {
		had  []smt.Recipe
		want int
	}{
		"all have had it":        {[]smt.Recipe{now, now}, 0},
		"some may be older":      {[]smt.Recipe{now, unsure}, 1},
		"some have another type": {[]smt.Recipe{{Types: "user.id:double", Masks: now.Masks}, now}, 1},
		"two eras lack both":     {[]smt.Recipe{now, {}, {}}, 2},
	} {
		if got := finalChanges(storedColumns, "", c.had, now); len(got) != c.want {
			t.Errorf("%s: the final changes are %q, want %d", name, got, c.want)
		}
	}
}

// Statistics cut times off after the millisecond.
func TestALostFileCoversAllOfItsLastMillisecond(t *testing.T) {
	t.Parallel()

	table := emptyTable(t).Table()
	commit, merged := table.NewCommit(table.Cached()), progress.New("c")
	commit.Progress(merged.StateID(), -1, 1)
	merged.Put(commit, map[string]int64{progress.AppendedFeed("t", 0): 9})
	expect.NoError(t, commit.Do(t.Context()).Err)

	lost := &delta.Add{Stats: fmt.Sprintf(`{"numRecords":2,"maxValues":{%q:"1970-01-01T00:00:00.005Z"}}`, evolve.ColTimestamp)}
	fits := expect.Must(Audit{Old: table.Cached()}.fitting([]*delta.Add{lost}))
	expect.Equal(t, fits(letter.Place{Topic: "t"}, 5999), true)
	expect.Equal(t, fits(letter.Place{Topic: "t"}, 6000), false)
}
