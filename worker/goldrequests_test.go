package worker

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/worker/gold"
)

// goldNode runs a gold table on object storage, while another node merges its source.
type goldNode struct {
	*simNode
	shared objstore.Bucket
	id     cluster.TaskID
}

func startGoldNode(t *testing.T, isNewLake bool, props map[string]string) *goldNode {
	const url = "s3://bucket/lake"
	lake := mem.New("lake")
	startSimNode(t, lake, sinkEverySecond()).own(1, tableTask())
	appendFiles(t, lake, 0, 0)
	awaitRows(t, lake, "silver/"+topic, 10)

	view := configured("g", "LakehouseGold lake.url="+url)
	view.Config["gold.query"] = `SELECT id FROM silver."` + topic + `" UNION ALL SELECT -count(*) FROM silver."` + topic + `"`
	maps.Copy(view.Config, props)
	n := &goldNode{startSimNode(t, lake, view), lake, cluster.TaskID{Connector: "g", Kind: cluster.TableTask, Table: "gold/g"}}
	n.stop()
	n.lake.WithURL(url)
	n.start(func(o *Options) {
		o.Defaults.LakeURL = url
		o.Defaults.NewLake = func() bool { return isNewLake }
	})

	n.own(1, cluster.Task{ID: n.id})
	awaitRows(t, lake, n.id.Table, 11)
	return n
}

func (n *goldNode) computations() int { return n.log.count("computed from all rows") }

// goldRequests are the kinds of requests that a step makes. An outage may begin at each.
var goldRequests = map[string]func(storetest.Request) bool{
	"poll":   anyRequest,
	"scan":   readsRows,
	"file":   func(r storetest.Request) bool { return r.Changes() && strings.HasSuffix(r.Key, ".parquet") },
	"vector": func(r storetest.Request) bool { return r.Changes() && strings.HasSuffix(r.Key, ".bin") },
	"commit": func(r storetest.Request) bool { return r.Changes() && strings.HasSuffix(r.Key, ".json") },
}

func TestGoldKeepsItsStateThroughAnOutage(t *testing.T) {
	t.Parallel()
	for name, start := range goldRequests {
		for _, timeout := range []time.Duration{0, 40 * time.Second, time.Hour} {
			t.Run(name+"/"+timeout.String(), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					n := startGoldNode(t, false, nil)
					n.breakStore(start, 100*time.Second, timeout)
					appendFiles(t, n.shared, 1, 1)
					pass(90 * time.Second)
					if status := n.c.status(n.id); status.Health() != cluster.HealthStalled {
						t.Errorf("the status during the outage is %+v", status)
					}

					pass(time.Minute)
					appendFiles(t, n.shared, 2, 2)
					awaitRows(t, n.shared, n.id.Table, 31)
					if trace := n.c.status(n.id).Trace; n.computations() != 1 || trace != "" {
						t.Errorf("the table was computed %d times, and has the trace %q", n.computations(), trace)
					}
				})
			})
		}
	}
}

// The leader takes a task that keeps failing from its node, which must not wait for the lake to release it.
func TestGoldStopsAtOnceDuringAnOutage(t *testing.T) {
	t.Parallel()
	for name, start := range goldRequests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := startGoldNode(t, false, nil)
				n.breakStore(start, time.Hour, 0)
				appendFiles(t, n.shared, 1, 1)
				pass(45 * time.Second)
				if status := n.c.status(n.id); !status.KeepsFailing() {
					t.Errorf("the status during the outage is %+v", status)
				}

				began := time.Now()
				n.stop()
				if took := time.Since(began); took > time.Second {
					t.Errorf("the node stops after %v of simulated time", took)
				}
			})
		})
	}
}

// breakStore makes all requests hang from the first one that matches, and fail after a timeout. Commits take effect nevertheless.
func (n *goldNode) breakStore(matches func(storetest.Request) bool, length, timeout time.Duration) {
	var mu sync.Mutex
	var end time.Time
	n.lake.Around(storetest.Any, func(ctx context.Context, r storetest.Request, do func() error) error {
		mu.Lock()
		if end.IsZero() && matches(r) {
			end = time.Now().Add(length)
		}
		left := time.Until(end)
		mu.Unlock()

		switch {
		case !delay.Sleep(ctx, min(left, timeout)):
			return ctx.Err()
		case left <= timeout:
			return do()
		case r.Is(storetest.PutIfAbsent):
			_ = do() // The answer is lost.
			return objstore.ErrUnknownOutcome
		}

		return errors.New("no answer")
	})
}

func TestGoldIsRestartedIfARequestNeverEnds(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := startGoldNode(t, false, nil)
		n.lake.Block(readsRows)
		appendFiles(t, n.shared, 1, 1)
		pass(10 * time.Second)
		n.lake.Unhook()

		awaitRows(t, n.shared, n.id.Table, 21)
		if n.computations() != 2 {
			t.Errorf("the table was computed %d times, want 2", n.computations())
		}
	})
}

func TestGoldObeysItsCostLimit(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		isNewLake bool
		props     map[string]string
		limit     int64
		delay     time.Duration
	}{
		"new lake":      {true, nil, 25_000, 15 * time.Second},
		"old lake":      {false, nil, 0, 4 * time.Second},
		"own interval":  {true, map[string]string{"gold.interval.ms": "1000"}, 0, 4 * time.Second},
		"lifted":        {true, map[string]string{"commit.cost.limit": "0"}, 0, 4 * time.Second},
		"own low limit": {false, map[string]string{"commit.cost.limit": "8000", "gold.interval.ms": "1000"}, 8000, 90 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := startGoldNode(t, c.isNewLake, c.props)
				pass(10 * time.Second)
				n.lake.TakeRequests()

				began := time.Now()
				for i := 1; time.Since(began) < min(24*c.delay, 6*time.Minute); i++ {
					appendFiles(t, n.shared, i, i)
					pass(2 * time.Second)
					age := time.Since(time.UnixMilli(n.rt.Figures("g")[0].LastCommitMs))
					if trace := n.c.status(n.id).Trace; (i > 5 && age > c.delay) || trace != "" {
						t.Fatalf("the last commit is %v old, and the trace is %q", age, trace)
					}
				}

				writes := int64(n.lake.Count(storetest.Write|storetest.List)) * int64(24*time.Hour/time.Since(began))
				if c.limit > 0 && (writes > c.limit*11/10 || writes < c.limit*8/10) {
					t.Errorf("the table makes %d writes a day, want about %d", writes, c.limit)
				}
				if f := n.rt.Figures("g")[0]; f.DollarsADay == 0 || !strings.Contains(f.Pace, "reads a day") {
					t.Errorf("the figures are %+v", f)
				}
			})
		})
	}
}

func TestFailingGoldQueryIsNotComputedForEachChange(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const source = ` FROM silver."` + topic + `"`
		failsOnMoreRows := "SELECT id" + source + " UNION ALL SELECT CAST(12 * count(*) AS tinyint)" + source
		n := startGoldNode(t, true, map[string]string{"gold.query": failsOnMoreRows})

		attempts := 0
		for i := 1; i <= 15; i++ {
			n.lake.TakeRequests()
			appendFiles(t, n.shared, i, i)
			pass(4 * time.Second)
			if slices.ContainsFunc(n.lake.TakeRequests(), readsRows) {
				attempts++
			}
		}

		if trace := n.c.status(n.id).Trace; attempts < 3 || attempts > 8 || !strings.Contains(trace, "tries again") {
			t.Errorf("the query was tried after %d of 15 changes, and has the trace %q", attempts, trace)
		}
	})
}

func TestNewGoldTableExplainsItsRateAndFollowsSoonWhenIdle(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := startGoldNode(t, true, nil)
		pass(2 * time.Second)
		if f := n.rt.Figures("g")[0]; f.CostLimit != 0 || !strings.Contains(f.Pace, "does not delay a start") {
			t.Errorf("the figures are %+v, want the gold table's explanation and no CostLimit, which prints that of a sink", f)
		}

		for i, quiet := range []time.Duration{time.Minute, 0, 0, 5 * time.Second, 13 * time.Second} {
			pass(quiet)
			appendFiles(t, n.shared, i+1, i+1)
			rows := int64(10 * (i + 2))
			awaitRows(t, n.shared, "silver/"+topic, rows)

			merged := time.Now()
			awaitRows(t, n.shared, n.id.Table, rows+1)
			if late := time.Since(merged); late > 15*time.Second {
				t.Errorf("after %v without changes, the table is %v late", quiet, late)
			}
		}
	})
}

func TestErasureDoesNotWaitForTheCostLimitOfGold(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const source = "silver/" + topic
		n := startGoldNode(t, false, map[string]string{"commit.cost.limit": "10"})
		appendFiles(t, n.shared, 1, 1)
		pass(10 * time.Second) // This commit uses up the limit for hours.
		appendFiles(t, n.shared, 2, 2)
		pass(10 * time.Second)

		n.own(2, cluster.Task{ID: n.id}) // An erasure restarts the task.
		awaitRows(t, n.shared, n.id.Table, 31)

		// The new run sees the erasure only in its second step, and after a write of maintenance.
		lake, err := n.rt.lakes.get(t.Context(), n.lake.URL())
		if err != nil {
			t.Fatal(err)
		}
		if err := lake.Put(n.rt.sinks.Pays(t.Context(), "g"), "other", nil); err != nil {
			t.Fatal(err)
		}

		s := newestOf(t, n.shared, source)
		metadata := s.Metadata.Clone()
		metadata.Configuration[delta.PropErasedVersions] = delta.ErasedVersions{First: s.Version, Successor: s.Version + 1}.String()
		c := s.Table().NewCommit(s)
		c.SetMetadata(metadata)
		if err := c.Do(t.Context()).Err; err != nil {
			t.Fatal(err)
		}

		pass(70 * time.Second) // A version that changes no row is recorded once a minute, with or without a limit.
		if got := gold.Sources(newestOf(t, n.shared, n.id.Table))[source]; got <= s.Version {
			t.Errorf("the table reflects version %d of its source, which precedes the erasure", got)
		}
	})
}
