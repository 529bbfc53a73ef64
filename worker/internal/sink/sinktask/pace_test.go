package sinktask

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/delta"
	"sluice.io/sluice/connectors/store/mem"
	"sluice.io/sluice/connectors/store/storetest"
	"sluice.io/sluice/internal/cores"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/internal/source/round"
)

// takeTurn queues a commit, and returns the time of its turn.
func takeTurn(a *account, now time.Time) time.Time {
	return a.queue.timeOf(a.queue.join(a.commitWrites(), now, now), now)
}

// TestPaceKeepsTheBudget checks that the commits of a day stay within the request budget for any number of tables, and
// that they are on time if the budget is sufficient.
func TestPaceKeepsTheBudget(t *testing.T) {
	t.Parallel()
	const limit = 200_000
	for _, tables := range []int{1, 10, 300} {
		a := &account{part: 1, perDay: limit}
		a.updateRate()
		now := time.Unix(1_790_000_000, 0)
		begin, next := now, make([]time.Time, tables)
		for i := range next {
			next[i] = now.Add(time.Duration(i) * time.Second / time.Duration(tables))
		}

		commits := 0
		for range 200 * tables { // each table has one record per second; the oldest chunk is committed first
			i := 0
			for k := range next {
				if next[k].Before(next[i]) {
					i = k
				}
			}

			now = next[i]
			turn := now.Add(time.Second / 2)
			if free := takeTurn(a, now); free.After(turn) {
				turn = free
			}
			next[i] = turn.Add(time.Second / 2)
			commits++
		}

		last := now
		for _, n := range next {
			if n.After(last) {
				last = n
			}
		}

		share := float64(last.Sub(begin)) / float64(day)
		if got, most := float64(firstWrites*commits), limit*(share+1.0/savedOfDay)*1.05+firstWrites; got > most {
			t.Errorf("%d tables: %.0f requests in %s, of %.0f", tables, got, last.Sub(begin), most)
		}
	}
}

// TestTurnsComeBack checks that chunks that are full before their turn do not cost others theirs.
func TestTurnsComeBack(t *testing.T) {
	t.Parallel()
	p := &pacer{}
	p.setPrice(time.Minute)
	now := time.Unix(1_790_000_000, 0)
	first := p.take(now)

	for range 100 {
		p.take(now)
		p.giveBack()
	}
	if got := p.take(now).Sub(first); got != time.Minute {
		t.Errorf("the next turn is %s later, want a minute", got)
	}
}

// TestWhoseCommitsAreSpaced checks that an explicit interval or limit is used. Without one only connectors that were
// created with this release or later are limited.
func TestWhoseCommitsAreSpaced(t *testing.T) {
	t.Parallel()
	parse := func(more ...string) *config.Sink {
		props := map[string]string{"connector.class": "LakehouseSink", "name": "c", "topics": "t", "lake.url": "s3://lake"}
		for i := 0; i < len(more); i += 2 {
			props[more[i]] = more[i+1]
		}
		cfg, err := config.Parse(props, config.Defaults{})
		if err != nil {
			t.Fatal(err)
		}
		return cfg
	}

	for _, c := range []struct {
		cfg         *config.Sink
		early, want bool
	}{
		{parse(), false, true},
		{parse(), true, false},
		{parse("commit.interval.ms", "1000"), false, false},
		{parse("commit.cost.limit", "0"), false, false},
		{parse("commit.cost.limit", "1000"), true, true},
		{parse("commit.cost.limit", "1000", "commit.interval.ms", "5000"), true, true},
	} {
		a := &account{part: 1}
		a.early.Store(c.early)
		if got := a.limited(c.cfg, nil); got != c.want || a.Spaced() != c.want {
			t.Errorf("limit %d (given: %t), an older connector: %t: spaced %t, want %t", c.cfg.CommitCostLimit, c.cfg.CommitCostGiven, c.early,
				got, c.want)
		}
	}
}

// TestTablesKeepTheirPace checks that a connector with tables from a release without the limit keeps its pace,
// even for new topics.
func TestTablesKeepTheirPace(t *testing.T) {
	t.Parallel()
	lake := mem.New("lake")
	table := func(topic string, before bool) *delta.Table {
		o := bronze.TableOptions(topic)
		if before {
			delete(o.Configuration, bronze.PropPace)
		}

		out, err := delta.Create(t.Context(), lake, "bronze/"+topic, o)
		if err == nil {
			_, err = out.Snapshot(t.Context())
		}
		if err != nil {
			t.Fatal(err)
		}
		return out
	}

	cfg := &config.Sink{CommitCostLimit: 1000}
	a, b := &account{part: 1}, &account{part: 1}
	if !a.limited(cfg, table("new", false)) {
		t.Error("a connector of this release is not limited")
	}
	if b.limited(cfg, table("old", true)) || b.limited(cfg, nil) || b.limited(cfg, table("later", false)) {
		t.Error("a connector of an earlier release has lost its pace")
	}
}

// TestRequestsADay checks the estimate of the daily requests from those of the last minutes, on stores that charge for
// them.
func TestRequestsADay(t *testing.T) {
	t.Parallel()
	a := &account{part: 1}
	now := time.Unix(1_790_000_000, 0)
	for range 30 {
		a.measure(now)
		now = now.Add(time.Minute)
		a.writes.Add(100)
		a.reads.Add(1000)
	}

	r := a.total(now)
	if r.WritesADay != 144_000 || r.ReadsADay != 1_440_000 || r.DollarsADay != 0 {
		t.Errorf("on a disk: %+v", r)
	}
	a.Billed.Store(true)
	if r := a.total(now); r.DollarsADay < 1.29 || r.DollarsADay > 1.30 {
		t.Errorf("on an object store: %+v", r)
	}
}

func TestANodeKnowsWhichTopicsItReadsAlone(t *testing.T) {
	p := newPaces()
	p.places(map[topicKey]bool{{"c", "a"}: true, {"c", "b"}: true, {"c", "d"}: true, {"c", "e"}: false}, nil)
	shared := p.places(map[topicKey]bool{{"c", "a"}: true}, map[topicKey]writers{{"c", "a"}: {nodes: 1}, {"c", "b"}: {nodes: 3}})

	expect.Prints(t, slices.Sorted(slices.Values(shared)), "[b d]")
	expect.Equal(t, []bool{p.IsSoleWriter("c", []string{"a"}), p.IsSoleWriter("c", []string{"a", "b"})}, []bool{true, false})
	expect.Equal(t, p.CountWriters("c", []string{"a", "b"}), 4)
}

func TestThePriceOfACommitFollowsItsProcessorTimeWithinLimits(t *testing.T) {
	p := newPaces()
	wantWork := func(want time.Duration) {
		t.Helper()
		expect.Equal(t, time.Duration(float64(p.work.price)*busyShare*float64(cores.Count())).Round(minWork/10), want)
	}

	wantWork(firstWork)
	for range 10 * smoothing {
		p.measure(0)
	}
	wantWork(firstWork)

	for range 10 * smoothing {
		p.measure(p.commits + 1e9)
	}
	wantWork(minWork)
}

// limitedSchedules returns a node, and a function that starts a schedule on it. Its budget is used up, and allows a commit in 5 seconds.
func limitedSchedules(t *testing.T, cfg config.Sink) (*Runner, func() *schedule) {
	r := newRunner(t)
	r.Bills.Of("c").queue.paidUntil = time.Now().Add(5 * time.Second)
	cfg.Name = "c"
	cfg.CommitInterval = time.Second
	cfg.CommitCostLimit = 86_400

	lake := storetest.Wrap(mem.New("lake")).WithURL("s3://bucket")
	expect.Must(r.Tables.OpenOrCreate(t.Context(), lake, "bronze/t", bronze.TableOptions("t")))
	return r, func() *schedule { return r.schedule(&cfg, lake, "t", "bronze/t") }
}

func TestAChunkKeepsItsTurnUntilItIsReleased(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, newSchedule := limitedSchedules(t, config.Sink{})
		first, second, began := newSchedule(), newSchedule(), time.Now()
		for range 2 {
			expect.Equal(t, first.due(began).Sub(began), 5*time.Second)
			expect.Equal(t, second.due(began).Sub(began), 10*time.Second)
		}
		expect.Equal(t, second.wait(), 10*time.Second)
		expect.Equal(t, second.nextCheck(second.at), began.Add(turnRecheck))
		expect.Equal(t, second.nextCheck(began), began)

		time.Sleep(time.Microsecond)
		expect.Equal(t, first.due(time.Now()).Sub(began), 10*time.Second, "the chunk after one that was full before its turn")
		expect.Equal(t, second.due(began).Sub(began), 5*time.Second)

		first.release()
		first.release()
		expect.Equal(t, r.Paces.work.free, began.Add(r.Paces.work.price))
		expect.Equal(t, first.nextCheck(second.at), second.at)
	})
}

func TestRecordsThatWereReadBeforeGoAheadInTheQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, newSchedule := limitedSchedules(t, config.Sink{})
		quiet, dropped := newSchedule(), newSchedule()
		time.Sleep(2 * resumeWindow)
		began := time.Now()
		r.Bills.Of("c").queue.paidUntil = began.Add(5 * time.Second)

		quiet.due(began)
		expect.Equal(t, dropped.due(began).Sub(began), 10*time.Second)
		dropped.resume()
		expect.Equal(t, dropped.due(began).Sub(began), 5*time.Second)
		expect.Equal(t, newSchedule().due(began).Sub(began), 10*time.Second, "a new owner")
	})
}

func TestAChunkTakesNoTurnWhileRoundsPaceItsTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, newSchedule := limitedSchedules(t, config.Sink{TransactionsSource: "db"})
		s, began := newSchedule(), time.Now()
		expect.Equal(t, s.due(began).Sub(began), 5*time.Second)

		r.Round(t.Context(), round.Request{Sink: "c", Limits: round.Ends{"t": {}}})
		expect.Equal(t, s.due(began).Sub(began), 2*time.Second)
		expect.Equal(t, s.wait(), 0)
	})
}

func TestOnlyTheFirstHoursExcessOverTheLimitIsNotExtrapolated(t *testing.T) {
	for name, c := range map[string]struct {
		minutes      int
		ofOthers     int64
		isEarly      bool
		perDay, want int64
	}{
		"a burst":                         {minutes: 20, want: 72_000},
		"a burst of two nodes":            {minutes: 20, ofOthers: 100, want: 36_000},
		"a lasting excess":                {minutes: 80, want: 144_000},
		"an old sink that keeps its pace": {minutes: 20, isEarly: true, want: 144_000},
		"an old sink with a limit":        {minutes: 20, isEarly: true, perDay: 72_000, want: 72_000},
	} {
		a, now := &account{perDay: c.perDay}, someTime
		a.Billed.Store(true)
		a.Limit.Store(72_000)
		a.early.Store(c.isEarly)
		a.Observe(map[string]round.Spending{"other": {}}, true, now)

		for minute := range int64(c.minutes) {
			a.measure(now)
			now = now.Add(time.Minute)
			a.writes.Add(100)
			a.charged.Add(100)
			a.Observe(map[string]round.Spending{"other": {Commits: (minute + 1) * c.ofOthers, Writes: (minute + 1) * c.ofOthers}}, true, now)
		}
		expect.Equal(t, (a.total(now).WritesADay+5)/10*10, c.want, name)
	}
}
