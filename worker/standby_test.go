package worker

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/sink/sinktask"
)

const ordersTable = "silver/" + topic

// pair is a node that owns a table task, and one that may follow it.
type pair struct {
	t               *testing.T
	lake            objstore.Bucket
	task            cluster.Task
	owner, follower *simNode
}

func newPair(t *testing.T, c cluster.Connector, task cluster.Task) *pair {
	p := &pair{t: t, lake: mem.New("lake"), task: task}
	p.owner = startSimNode(t, p.lake, c)
	p.follower = startSimNode(t, p.lake, c)
	p.owner.own(1, task)
	return p
}

// withPair runs a test in simulated time, with a table of 100 rows that is not followed yet.
func withPair(t *testing.T, test func(*testing.T, *pair)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t, sinkEverySecond(), tableTask())
		appendToBronze(t, p.lake, inserts("orders", 1, 100)...)
		awaitRows(t, p.lake, ordersTable, 100)
		test(t, p)
	})
}

func sinkEverySecond(extra ...string) cluster.Connector {
	return connector("c", append(extra, "commit.interval.ms", "1000")...)
}

func (p *pair) standBy() { p.follower.follow(cluster.Standby{Task: p.task}) }

// report returns what the follower reports about the task, or the zero value.
func (p *pair) report() cluster.KeyIndex {
	for _, x := range p.follower.rt.KeyIndexes() {
		if x.Task == p.task.ID {
			return x
		}
	}
	return cluster.KeyIndex{}
}

func (p *pair) wantReport(when string, want cluster.KeyIndex) {
	p.t.Helper()
	want.Task = p.task.ID
	if got := p.follower.rt.KeyIndexes(); !slices.Equal(got, []cluster.KeyIndex{want}) {
		p.t.Fatalf("%s the node reports %+v, want %+v", when, got, want)
	}
}

func (p *pair) wantNoReport(when string) {
	p.t.Helper()
	if got := p.follower.rt.KeyIndexes(); len(got) > 0 {
		p.t.Fatalf("%s the node still reports %+v", when, got)
	}
}

func (p *pair) wantProblem(cause string) {
	p.t.Helper()
	if x := p.report(); x.Ready || !x.Following || x.Percent != 0 || !strings.Contains(x.Problem, cause) {
		p.t.Fatalf("the node reports %+v, want a follower that is not ready because of %q", x, cause)
	}
}

// handOver moves the task to the follower.
func (p *pair) handOver() {
	p.owner.own(1)
	p.follower.change(func() {
		p.follower.c.standbys = nil
		p.follower.c.mine = own(2, p.task)
	})
}

// wantWarmTakeOver moves the task, and checks that the new owner starts without reading any keys.
func (p *pair) wantWarmTakeOver() {
	p.t.Helper()
	p.follower.lake.TakeRequests()
	p.handOver()
	if len(p.follower.rt.Stats().Tables) == 0 {
		p.t.Fatalf("the new owner has not opened the table: %+v", p.follower.c.status(p.task.ID))
	}
	if i := slices.IndexFunc(p.follower.lake.TakeRequests(), readsRows); i >= 0 {
		p.t.Fatal("the new owner has read rows of the table although it had followed it")
	}
}

var (
	reportsBuilding = cluster.KeyIndex{Following: true}
	reportsReady    = cluster.KeyIndex{Following: true, Ready: true, Percent: 100}
)

func failWith(text string) func(context.Context, storetest.Request) error {
	return func(context.Context, storetest.Request) error { return errors.New(text) }
}

// delayBy returns a hook that makes each request take some time, and then end with err.
func delayBy(d time.Duration, err error) func(context.Context, storetest.Request) error {
	return func(ctx context.Context, _ storetest.Request) error {
		delay.Sleep(ctx, d)
		return err
	}
}

func TestFollowerIsReadyOnceItHasReadTheKeys(t *testing.T) {
	withPair(t, func(t *testing.T, p *pair) {
		p.wantNoReport("before it is asked to follow")
		release := p.follower.lake.Block(readsRows)
		p.standBy()
		pass(time.Minute)
		p.wantReport("while it reads the keys", reportsBuilding)
		release()
		synctest.Wait()
		p.wantReport("after it has read them", reportsReady)

		appendToBronze(t, p.lake, inserts("orders", 101, 110)...)
		pass(time.Minute)
		p.wantReport("after further commits", reportsReady)
		for _, r := range p.follower.lake.TakeRequests() {
			if r.Changes() {
				t.Errorf("the follower has written %s", r.Key)
			}
		}
	})
}

func TestFollowerThatFailsIsNotReady(t *testing.T) {
	for name, fault := range map[string]func(context.Context, storetest.Request) error{
		"an error":      failWith("access denied"),
		"a slow error":  delayBy(2*sinktask.ShortStep, errors.New("access denied")),
		"a lake panics": func(context.Context, storetest.Request) error { panic("access denied") },
	} {
		t.Run(name, func(t *testing.T) {
			withPair(t, func(t *testing.T, p *pair) {
				for outage := 1; outage <= 2; outage++ { // first before it has an index, then after it was ready
					p.follower.lake.Before(storetest.Any, fault)
					p.standBy()
					passUntil(t, "a problem", func() bool { return p.report().Problem != "" })
					for range 120 {
						p.wantProblem("access denied")
						pass(time.Second)
					}

					if n := p.follower.log.count("cannot update the standby"); n != outage {
						t.Errorf("%d outages were logged %d times", outage, n)
					}
					p.follower.lake.Unhook()
					pass(time.Minute)
					p.wantReport("after the lake has recovered", reportsReady)
				}

				p.wantWarmTakeOver()
			})
		})
	}
}

// The owner goes on merging during a long step, so the follower is behind again at its end.
func TestFollowerIsReadyOnlyAfterAShortStep(t *testing.T) {
	withPair(t, func(t *testing.T, p *pair) {
		const latency = sinktask.ShortStep + time.Second
		caughtUpOnce := cluster.KeyIndex{Following: true, Percent: 100}
		p.follower.lake.Before(storetest.Any, delayBy(latency, nil))
		p.standBy()
		passUntil(t, "the end of the first step", func() bool { return p.report().Percent == 100 })
		p.wantReport("after a long step", caughtUpOnce)
		p.follower.lake.Unhook()
		pass(latency) // the step that has begun ends, and the next one follows without a pause
		p.wantReport("after a short step", reportsReady)

		p.follower.lake.Before(storetest.Any, delayBy(latency, nil))
		passUntil(t, "a follower that has fallen behind", func() bool { return !p.report().Ready })
		p.wantReport("after another long step", caughtUpOnce)
	})
}

// A move must not wait forever for a follower that cannot come any closer.
func TestFollowerOfASlowLakeIsReadyInTheEnd(t *testing.T) {
	withPair(t, func(t *testing.T, p *pair) {
		p.follower.lake.Before(storetest.Any, delayBy(sinktask.ShortStep, nil))
		p.standBy()
		passUntil(t, "a follower that is ready", func() bool { return p.report().Ready })
		for range 60 {
			pass(time.Second)
			p.wantReport("while the lake stays slow", reportsReady)
		}
	})
}

func TestNextOwnerPollsMoreOftenThanAStandby(t *testing.T) {
	withPair(t, func(t *testing.T, p *pair) {
		requestsInAMinute := func() int {
			p.follower.lake.TakeRequests()
			pass(time.Minute)
			return len(p.follower.lake.TakeRequests())
		}

		p.standBy()
		asStandby := requestsInAMinute()
		p.follower.follow(cluster.Standby{Task: p.task, Next: true})
		requests := p.follower.lake.TakeRequests()
		if !slices.ContainsFunc(requests, func(r storetest.Request) bool { return strings.HasPrefix(r.Key, "bronze/") }) {
			t.Errorf("a standby that becomes the next owner does not read the log of bronze at once: %v", requests)
		}
		if asNext := requestsInAMinute(); asStandby == 0 || asNext < 4*asStandby {
			t.Errorf("a standby makes %d requests a minute, and a next owner %d", asStandby, asNext)
		}

		p.follower.follow(cluster.Standby{Task: p.task})
		pass(time.Minute)
		if again := requestsInAMinute(); again != asStandby {
			t.Errorf("a standby makes %d requests a minute, but %d after a move was called off", asStandby, again)
		}
	})
}

func TestNewOwnerContinuesWithTheFollowersIndex(t *testing.T) {
	withPair(t, func(t *testing.T, p *pair) {
		p.standBy()
		appendToBronze(t, p.lake, append(inserts("orders", 101, 110), routed("orders", 'd', 1, 5000))...)
		awaitRows(t, p.lake, ordersTable, 109)
		pass(time.Minute)
		p.wantWarmTakeOver()
		p.wantNoReport("as the owner")

		// The index has the old rows, the new ones and the tombstone, so only the two deletes and the last insert change the count.
		appendToBronze(t, p.lake, routed("orders", 'd', 2, 6000), routed("orders", 'd', 105, 6001), routed("orders", 'c', 1, 4000),
			routed("orders", 'c', 3, 6002), routed("orders", 'c', 200, 6003))
		awaitRows(t, p.lake, ordersTable, 108)

		p.standBy() // the leader's last answer may still name it
		p.wantNoReport("as the owner that is named a standby")
	})
}

// A follower that spins after its long step keeps simulated time from passing, so this test then does not end.
func TestNewOwnerWaitsForTheStepOfItsFollower(t *testing.T) {
	withPair(t, func(t *testing.T, p *pair) {
		release := p.follower.lake.Block(readsRows)
		p.standBy()
		p.handOver()
		pass(2 * sinktask.UnwantedFor)
		release()
		appendToBronze(t, p.lake, inserts("orders", 100, 101)...)
		awaitRows(t, p.lake, ordersTable, 101)
		built, resumed := p.follower.log.count("key index built"), p.follower.log.count("key index resumed")
		if built != 1 || resumed != 1 {
			t.Errorf("the index was built %d times and resumed %d times, want once each", built, resumed)
		}

		pass(time.Minute)
		p.wantNoReport("as the owner")
	})
}

func TestFollowerEndsWhenTheLeaderStopsNamingIt(t *testing.T) {
	withPair(t, func(t *testing.T, p *pair) {
		p.follower.follow(cluster.Standby{Task: p.task, Next: true})
		pass(time.Minute)
		p.follower.follow()
		p.follower.lake.TakeRequests()
		pass(sinktask.UnwantedFor - time.Second)
		p.wantReport("while a new leader may name it again", reportsReady)
		if requests := p.follower.lake.TakeRequests(); len(requests) > 0 {
			t.Errorf("a follower that is not named has made requests: %v", requests)
		}

		p.standBy()
		if len(p.follower.lake.TakeRequests()) == 0 {
			t.Error("a follower that is named again does not catch up at once")
		}
		pass(time.Minute)
		p.wantReport("after it was named again", reportsReady)

		p.follower.lake.Block(anyRequest)
		pass(time.Minute)
		p.follower.follow()
		pass(time.Minute)
		p.wantNoReport("a minute after it was last named")
		if p.follower.log.has("cannot update the standby") {
			t.Error("the end of a follower was logged as a failure")
		}

		p.follower.lake.Unhook()
		p.standBy()
		p.wantReport("as a new follower", reportsReady)
	})
}

func TestNodeStopsWhileAFollowerWaitsForTheLake(t *testing.T) {
	withPair(t, func(t *testing.T, p *pair) {
		p.follower.lake.Block(readsRows)
		p.standBy()
		began := time.Now()
		p.follower.stop()
		if waited := time.Since(began); waited > 0 {
			t.Errorf("the node has waited %s for its follower", waited)
		}
	})
}

func TestFollowersThatHaveNothingToRead(t *testing.T) {
	t.Parallel()
	paused := sinkEverySecond()
	paused.Target = cluster.TargetPaused

	goldTask := cluster.Task{ID: cluster.TaskID{Connector: "g", Kind: cluster.TableTask, Table: "gold/g"}}
	for name, tc := range map[string]struct {
		connector cluster.Connector
		standby   cluster.Standby
		reads     bool
	}{
		"the next owner of a gold table":   {configured("g", "LakehouseGold"), cluster.Standby{Task: goldTask, Next: true}, false},
		"the next owner of a paused table": {paused, cluster.Standby{Task: tableTask(), Next: true}, false},
		"the standby of a paused table":    {paused, cluster.Standby{Task: tableTask()}, true},
		"a table that does not exist yet":  {sinkEverySecond(), cluster.Standby{Task: tableTask(), Next: true}, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := &pair{t: t, task: tc.standby.Task, follower: startSimNode(t, mem.New("lake"))}
				p.follower.follow(tc.standby)
				p.wantNoReport("before it knows the connector")
				p.follower.configure(connector("another"), tc.connector)
				p.wantReport("at once", reportsReady)
				if requests := p.follower.lake.TakeRequests(); len(requests) > 0 != tc.reads {
					t.Errorf("requests to the lake: %v", requests)
				}
			})
		})
	}
}

func TestFollowerUsesTheCurrentConfiguration(t *testing.T) {
	withPair(t, func(t *testing.T, p *pair) {
		p.standBy()
		for i, tc := range []struct{ property, value, problem string }{
			{"silver.scd.type", "seven", "silver.scd.type"},
			{"silver.scd.type", "1", ""},
			{"silver.scd.type", "2", "does not match the silver table"},
			{"silver.scd.type", "1", ""},
		} {
			c := sinkEverySecond(tc.property, tc.value)
			c.Version = uint64(2 + i)
			p.follower.configure(c)
			if tc.problem != "" { // a follower examines the table when it changes
				appendToBronze(t, p.lake, inserts("orders", 101+i, 101+i)...)
			}

			pass(time.Minute)
			if tc.problem == "" {
				p.wantReport("with a valid configuration", reportsReady)
			} else {
				p.wantProblem(tc.problem)
			}
		}
	})
}

func TestFollowerOfATableThatIsReplaced(t *testing.T) {
	for name, replace := range map[string]func(*pair){
		"deleted": func(p *pair) { (&world{t: p.t, lake: p.lake}).deleteFolder(ordersTable + "/") },
		"rebuilt": func(p *pair) {
			if _, err := admin.BeginRebuild(p.t.Context(), p.lake, ordersTable, nil); err != nil {
				p.t.Fatal(err)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			withPair(t, func(t *testing.T, p *pair) {
				p.standBy()
				p.owner.own(1)
				replace(p)
				appendToBronze(t, p.lake, append(inserts("orders", 101, 120), routed("orders", 'd', 1, 5000))...)
				p.owner.own(2, p.task)
				awaitRows(t, p.lake, ordersTable, 119)
				pass(time.Minute)
				p.wantReport("after the table was replaced", reportsReady)
				p.wantWarmTakeOver()
				appendToBronze(t, p.lake, routed("orders", 'd', 2, 6000), routed("orders", 'd', 120, 6001))
				awaitRows(t, p.lake, ordersTable, 117)
			})
		})
	}
}
