package barriercoordinator

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/lake/consistent"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/barrier"
)

var topics = []string{"a", "b", "c"}

// model is a source whose transactions add one record to each of some topics, and tables that merge them. The version of a table is the
// number of its records.
type model struct {
	t       *testing.T
	lake    objstore.Bucket
	notices notice.List
	props   map[string]string

	mu       sync.Mutex
	rand     *rand.Rand
	ends     []map[string]int64 // after each transaction
	merged   map[string]int64
	stuck    map[string]bool // tables that merge nothing
	down     map[string]bool // tables whose task does not run
	copying  map[string]bool
	session  int64
	noMarks  bool
	finished bool
	doubts   int
	marks    int
	ahead    []string
	vectors  float64 // what the deletion vectors of each merge cost, in writes
	// With faults, nodes ignore limits, answers are lost, and marks are old or within transactions.
	faults bool
}

func newModel(t *testing.T, seed uint64) *model {
	return &model{
		t:       t,
		lake:    mem.New("lake"),
		rand:    rand.New(rand.NewPCG(seed, 0)),
		ends:    []map[string]int64{{}},
		merged:  map[string]int64{},
		stuck:   map[string]bool{},
		down:    map[string]bool{},
		copying: map[string]bool{},
		props: map[string]string{
			"name":                "lake",
			"topics":              strings.Join(topics, ","),
			"lake.url":            "mem://lake",
			"transactions.source": "db",
			"connector.class":     config.LakehouseClass,
		},
	}
}

func (m *model) do(f func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	f()
}

func (m *model) commit(to ...string) {
	m.do(func() {
		next := maps.Clone(m.ends[len(m.ends)-1])
		for _, topic := range to {
			next[topic]++
		}
		m.ends = append(m.ends, next)
	})
}

// write commits ten transactions to all tables in each second.
func (m *model) write(d time.Duration) {
	for range d / (100 * time.Millisecond) {
		m.commit(topics...)
		time.Sleep(100 * time.Millisecond)
	}
}

func (m *model) sometimes() bool { return m.faults && m.rand.IntN(6) == 0 }

func (m *model) Session() int64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.session
}

func (m *model) Sent() int64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return int64(len(m.ends))
}

func (m *model) Mark(_ context.Context, _ string, doubt bool) (barrier.Mark, error) {
	m.mu.Lock()
	defer m.mu.Unlock()

	switch {
	case m.finished:
		return barrier.Mark{}, barrier.ErrFinished
	case m.noMarks:
		return barrier.Mark{}, errors.New("the database is down")
	case doubt:
		m.doubts++
	}

	m.marks++
	commit := len(m.ends) - 1
	mark := barrier.Mark{
		Whole:    true,
		Position: consistent.Position{Commit: uint64(commit)},
		Time:     time.Now(),
		Session:  m.session,
		Ends:     barrier.Ends{},
		LeftOut:  map[string]barrier.Omission{},
	}

	for _, topic := range topics {
		end := m.ends[commit][topic]
		if commit > 0 && m.sometimes() {
			end = m.ends[commit-1][topic]
			mark.Whole = false
		}

		if m.copying[topic] {
			mark.LeftOut[topic] = barrier.Omission{Reason: "it is being copied"}
		} else {
			mark.Ends[topic] = map[int32]kafka.Offsets{0: {End: end}}
		}
	}

	return mark, nil
}

func (m *model) ask(_ context.Context, q barrier.Request) []barrier.Report {
	time.Sleep(20 * time.Millisecond)
	var reports []barrier.Report
	waits := false
	m.do(func() {
		for _, topic := range topics {
			limit := min(q.Limits.Limit(topic, 0), m.ends[len(m.ends)-1][topic])
			if m.sometimes() {
				limit = m.ends[len(m.ends)-1][topic]
			}
			if !m.stuck[topic] && !m.down[topic] && !m.sometimes() {
				m.merged[topic] = max(m.merged[topic], limit)
			}

			merged := barrier.Offsets{topic: {0: m.merged[topic]}}
			a := barrier.Answer{Progress: merged.Compare(q.Limits), Merged: merged, Table: consistent.Table{ID: topic, Version: m.merged[topic]}}
			a.VectorWrites = m.vectors
			waits = waits || (m.stuck[topic] && a.Progress == barrier.Behind && slices.Contains(q.Await, "silver/"+topic))
			if !m.down[topic] && !m.sometimes() {
				reports = append(reports, barrier.Report{Tables: map[string]barrier.Answer{"silver/" + topic: a}, Ahead: m.ahead})
			}
		}
	})

	if waits {
		time.Sleep(q.Wait)
	}
	return reports
}

// start runs a Coordinator until stop is called or the test ends.
func (m *model) start() (c *Coordinator, stop func()) {
	sink, err := config.Parse(m.props, config.Defaults{})
	if err != nil {
		m.t.Fatal(err)
	}

	c = New(Options{
		Sink:    sink,
		Source:  m,
		Ask:     m.ask,
		Notices: &m.notices,
		Log:     slog.New(slog.DiscardHandler),
		Lake:    func(context.Context) (objstore.Bucket, error) { return m.lake, nil },
	})

	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		if err := c.Run(ctx); err != nil {
			m.t.Error(err)
		}
	})

	stop = func() {
		cancel()
		running.Wait()
	}
	m.t.Cleanup(stop)
	return c, stop
}

func (m *model) states() consistent.Store { return consistent.Store{Lake: m.lake, Connector: "lake"} }

func (m *model) newest() *consistent.Object {
	m.t.Helper()
	o, err := m.states().Newest(m.t.Context())
	if err != nil {
		m.t.Fatal(err)
	}
	return o
}

// expectBehind checks by how many transactions the newest state with some tables is behind the database.
func (m *model) expectBehind(tables string, least, most int) {
	m.t.Helper()
	var paths []string
	for topic := range strings.SplitSeq(tables, "") {
		paths = append(paths, "silver/"+topic)
	}

	s := m.newest().Choose(paths)
	if s == nil {
		m.t.Fatalf("no state has the tables %s", tables)
	}
	m.mu.Lock()
	defer m.mu.Unlock()

	if behind := len(m.ends) - 1 - int(s.Position.Commit); behind < least || behind > most {
		m.t.Errorf("the tables %s are %d transactions behind, and not %d to %d", tables, behind, least, most)
	}
}

func (m *model) expectNotices(tables ...string) {
	m.t.Helper()
	var got []string
	for _, k := range m.notices.Keys(barrier.KindBehind) {
		got = append(got, k.Table)
	}
	if slices.Sort(got); !slices.Equal(got, tables) {
		m.t.Errorf("the notices are about %q, and not %q", got, tables)
	}
}

// Nodes ignore limits or do not answer, barrier coordinators die, and several run at once. That can cost states, but none may be false or
// go back.
func TestNoStateIsFalse(t *testing.T) {
	for seed := range uint64(100) {
		synctest.Test(t, func(t *testing.T) {
			m := newModel(t, seed)
			m.faults = true
			random := rand.New(rand.NewPCG(seed, 1))

			_, stop := m.start()
			for range 60 {
				m.commit(topics[random.IntN(3)], topics[random.IntN(3)])
				time.Sleep(time.Duration(random.IntN(400)) * time.Millisecond)
				topic := topics[random.IntN(3)]
				switch random.IntN(25) {
				case 0:
					stop()
					_, stop = m.start()
				case 1:
					_, stop = m.start()
				case 2:
					m.do(func() { m.stuck[topic] = !m.stuck[topic] })
				case 3:
					m.do(func() { m.copying[topic] = !m.copying[topic] })
				case 4:
					m.do(func() { m.session++ })
				}
			}

			m.do(func() {
				m.faults = false
				clear(m.stuck)
				clear(m.copying)
			})

			m.write(10 * time.Second)
			time.Sleep(2 * time.Second)
			m.expectBehind("abc", 0, 0)
			if err := m.checkStates(); err != nil {
				t.Fatalf("seed %d: %v", seed, err)
			}
		})
	}
}

func (m *model) checkStates() error {
	var before consistent.Position
	for number := range m.newest().Number {
		o, err := m.states().Read(m.t.Context(), number+1)
		if err != nil {
			return err
		}
		if o.Position.Before(before) {
			return fmt.Errorf("state %d goes back from %v to %v", o.Number, before, o.Position)
		}

		before = o.Position
		for _, s := range append(o.Earlier, o.State) {
			for _, table := range s.Tables {
				if want := m.ends[s.Position.Commit][table.ID]; table.Version != want {
					return fmt.Errorf("in state %d, table %s has %d records and not %d", s.Number, table.ID, table.Version, want)
				}
			}
		}
	}

	return nil
}

func TestAMarkEndsWithItsSession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newModel(t, 1)
		m.start()
		m.write(time.Second)
		time.Sleep(time.Second)
		last := m.newest().Number
		m.do(func() { m.stuck["a"] = true })
		m.commit("a")
		time.Sleep(time.Second)
		m.do(func() { // the table reaches the offset of the mark, but with a record of the next session
			m.session++
			m.noMarks = true
			m.stuck["a"] = false
		})

		time.Sleep(5 * time.Second)
		if now := m.newest().Number; now != last {
			t.Errorf("state %d was written for the mark of a session that has ended", now)
		}
	})
}

func TestAStuckTableDelaysTheOthersOnlyOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newModel(t, 1)
		m.start()
		m.write(2 * time.Second)
		m.do(func() { m.stuck["c"] = true })
		m.write(7 * time.Second)
		for range 20 {
			m.write(time.Second)
			m.expectBehind("ab", 0, 6)
		}

		m.expectNotices()
		m.write(20 * time.Second)
		m.expectBehind("ac", 460, 480)
		m.expectNotices("silver/c")
		m.do(func() { m.stuck["c"] = false })
		m.write(2 * time.Second)
		m.expectBehind("abc", 0, 6)
		m.expectNotices()
	})
}

func TestIdleTablesKeepTheirVersionsAndCauseNoWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newModel(t, 1)
		c, _ := m.start()
		m.write(5 * time.Second)
		time.Sleep(time.Second)
		m.do(func() { m.down["c"] = true })
		m.commit("a")
		time.Sleep(time.Second)
		m.expectBehind("abc", 0, 0)
		last := m.newest().Number
		time.Sleep(consistent.Keep + 2*expireEvery)
		if now := m.newest().Number; now != last || c.Age() > time.Second {
			t.Errorf("state %d has followed %d, and the age is %v", now, last, c.Age())
		}

		if _, err := m.states().Read(t.Context(), last-1); !errors.Is(err, consistent.ErrNone) {
			t.Errorf("an old state is left: %v", err)
		}
		m.expectNotices()
	})
}

func TestASourceWithoutMarksIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newModel(t, 1)
		c, _ := m.start()
		m.write(time.Second)
		m.do(func() { m.noMarks = true })
		m.write(40 * time.Second)
		m.expectNotices("")
		if c.Age() < 40*time.Second {
			t.Errorf("the age is %v", c.Age())
		}

		m.do(func() { m.noMarks = false })
		time.Sleep(time.Second)
		m.expectNotices()
		m.do(func() { m.finished = true })
		time.Sleep(time.Minute)
		if _, err := m.states().Newest(t.Context()); !errors.Is(err, consistent.ErrNone) {
			t.Errorf("a source that has finished keeps readers at a state: %v", err)
		}
		m.expectNotices()
	})
}

func TestRecordsOfOthersMakeTheSourceAskTheBroker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newModel(t, 1)
		m.ahead = []string{"a"}
		m.start()
		doubts := func() (n int) {
			m.do(func() { n = m.doubts })
			return n
		}

		m.write(20 * time.Second)
		if doubts() != 0 {
			t.Error("the source's own records have caused doubts")
		}
		time.Sleep(5 * time.Second)
		if doubts() != 1 {
			t.Errorf("there were %d doubts", doubts())
		}
	})
}

func TestRoundsInAnObjectStoreFitTheCostLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newModel(t, 1)
		m.props["lake.url"] = "s3://bucket/lake"
		m.props["commit.cost.limit"] = fmt.Sprint(19 * 24 * 60) // three tables and a state in each minute
		c, _ := m.start()
		m.write(3 * time.Minute)
		before := m.newest().Number
		m.write(10 * time.Minute)
		if rounds := m.newest().Number - before; rounds < 9 || rounds > 11 {
			t.Errorf("there were %d rounds in ten minutes", rounds)
		}

		m.do(func() { m.vectors = 19 }) // each of the three tables adds a minute
		m.write(5 * time.Minute)
		before = m.newest().Number
		m.write(20 * time.Minute)
		if rounds := m.newest().Number - before; rounds < 4 || rounds > 6 {
			t.Errorf("there were %d rounds in 20 minutes with large deletion vectors", rounds)
		}
		c.Finish(t.Context())
		m.expectBehind("abc", 0, 0)
	})
}

func TestEmptyRangesOfAllNodesArePassedOn(t *testing.T) {
	var asked barrier.Request
	gap := kafka.Offsets{Start: 3, End: 5}
	c := New(Options{
		Sink: &config.Sink{},
		Ask: func(_ context.Context, q barrier.Request) []barrier.Report {
			asked = q
			return []barrier.Report{{Empty: barrier.Ends{"a": {0: gap}}}, {Empty: barrier.Ends{"a": {1: gap}}}}
		},
	})

	c.ask(t.Context(), nil, 0)
	c.ask(t.Context(), nil, 0)
	if !asked.Empty.Equal(barrier.Ends{"a": {0: gap, 1: gap}}) {
		t.Errorf("the second request has %v", asked.Empty)
	}
}

func TestStateFromBeforeARestoreIsReportedWithAFix(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newModel(t, 1)
		later := (&consistent.Object{Connector: "lake"}).Next(consistent.State{Position: consistent.Position{Commit: 1 << 20}}, nil)
		if err := m.states().Write(t.Context(), later); err != nil {
			t.Fatal(err)
		}

		m.start()
		m.write(40 * time.Second)
		if open := m.notices.All(); len(open) != 1 || !strings.Contains(open[0].Text, "delete the directory _sluice/states/lake") {
			t.Errorf("notices: %+v", open)
		}
		if err := m.states().Remove(t.Context()); err != nil {
			t.Fatal(err)
		}

		time.Sleep(2 * time.Second)
		m.expectBehind("abc", 0, 0)
		m.expectNotices()
	})
}
