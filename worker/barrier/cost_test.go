package barrier

import (
	"testing"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestARoundPaysTheHigherOfItsUsualAndItsRealCost(t *testing.T) {
	t.Parallel()
	writePerSecond := &config.Sink{CommitCostLimit: 24 * 60 * 60}
	var b Budget
	expect.Equal(t, b.Spacing(&config.Sink{}, 1, 0, 100), 0, "without a limit")

	for _, step := range []struct {
		name            string
		tables, vectors int
		written         int64
		want            time.Duration
	}{
		{"earlier writes are free", 1, 0, 100, 7 * time.Second},
		{"the usual writes", 1, 0, 106, 7 * time.Second},
		{"many writes", 1, 0, 152, 40 * time.Second},
		{"no writes", 1, 0, 152, 7 * time.Second},
		{"no writes again", 1, 0, 152, 7 * time.Second},
		{"only one round is paid ahead, and vectors cost extra", 1, 3, 178, 23 * time.Second},
		{"more tables", 3, 0, 187, 19 * time.Second},
		{"too many writes", 1, 0, 9000, MaxSpacing},
	} {
		if got := b.Spacing(writePerSecond, step.tables, step.vectors, step.written); got != step.want {
			t.Errorf("%s: the spacing is %v, want %v", step.name, got, step.want)
		}
	}
}

type testAccounts struct {
	spent Counters
	noted CommitLoad
}

func (a *testAccounts) Spent(string) Counters { return a.spent }

func (a *testAccounts) NoteRound(_ string, load CommitLoad) { a.noted = load }

func TestRoundsAreAMinuteApartWhileTheGrantsPayForThem(t *testing.T) {
	t.Parallel()
	sink := &config.Sink{CommitCostLimit: 200_000, CommitCostPerTable: true}
	accounts := &testAccounts{}
	b := Budget{Accounts: accounts}

	var written int64
	for _, step := range []struct {
		name                      string
		tables, vectors           int
		commitWrites, otherWrites int64
		seconds                   int
	}{
		{"a small sink", 3, 0, 15, 0, 8},
		{"many tables", 300, 0, 1500, 0, 60},
		{"a rebuild", 300, 0, 1500, 9000, 60},
		{"the rebuild goes on", 300, 0, 1500, 9000, 60},
		{"the late writes of a larger round", 40, 0, 1500, 0, 60},
		{"one expensive round", 40, 0, 960, 0, 60},
		{"many partitions in each round", 40, 0, 960, 0, 180},
		{"large vectors", 40, 400, 200, 0, 120},
		{"more tables than grants", 1000, 0, 5000, 0, 90},
	} {
		accounts.spent.CommitWrites += step.commitWrites
		written += step.commitWrites + step.otherWrites
		expect.Equal(t, int(b.Spacing(sink, step.tables, step.vectors, written).Seconds()), step.seconds, step.name)
		expect.Equal(t, int(accounts.noted.Tables), step.tables, step.name)
	}

	for range 4 {
		accounts.spent = accounts.spent.Plus(Counters{Commits: 160, CommitWrites: 800})
		expect.Equal(t, b.Spacing(sink, 40, 0, written), time.Minute, "full buffers commit early")
	}
}
