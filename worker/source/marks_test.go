package source

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"pgregory.net/rapid"

	"sluice.io/sluice/worker/barrier"
)

// markCheck asks sources for marks, and compares each whole one with the database as it was at the mark's position.
type markCheck struct {
	*rig
	past   []pastTables
	whole  int
	faults []string
	asking sync.WaitGroup
}

// pastTables has the rows of all tables after a transaction.
type pastTables struct {
	commit uint64
	rows   map[string][]string
}

func newMarkCheck(r *rig) *markCheck {
	c := &markCheck{rig: r}
	r.db.onCommit = func() {
		now := pastTables{commit: r.db.end, rows: map[string][]string{}}
		for name, t := range r.db.tables {
			now.rows[name] = t.rows()
		}
		c.past = append(c.past, now)
	}
	return c
}

// follow checks the marks of the current owner, also after another has taken its place, until ctx ends.
func (c *markCheck) follow(ctx context.Context) {
	owner := c.owner
	c.asking.Go(func() {
		for ctx.Err() == nil {
			if m, err := owner.Mark(ctx, "lake", false); err == nil && m.Whole {
				c.do(func() { c.check(m) })
			}
			time.Sleep(3 * time.Millisecond)
		}
	})
}

func (c *markCheck) check(m barrier.Mark) {
	c.whole++
	var then pastTables
	for _, p := range c.past {
		if p.commit < m.Position.Commit {
			then = p
		}
	}

	for topic, ends := range m.Ends {
		var events []event
		for partition, offsets := range ends {
			for _, record := range c.kafka.topics[topic].partitions[partition].records[:offsets.End] {
				if record.Value != nil {
					e, _ := parseEvent(record) // the broker has checked it
					events = append(events, e)
				}
			}
		}

		name := strings.TrimPrefix(topic, "db.public.")
		if got := consume(events, c.db.tables[name].keyed()); !slices.Equal(got, then.rows[name]) {
			c.faults = append(c.faults, fmt.Sprintf("at commit %d, table %s has %q and not %q", m.Position.Commit, name, got, then.rows[name]))
		}
	}
}

// Owners die within transactions, and suspended ones wake up and write. A whole mark must show the database as it was in spite of that.
func TestWholeMarksShowTheDatabaseBetweenTransactions(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		rapid.SyncTest(t, func(t *rapid.T) {
			r := newRig(t, rapid.Uint64().Draw(t, "seed"))
			c := newMarkCheck(r)
			ctx, cancel := context.WithCancel(context.Background())
			defer c.asking.Wait()
			defer cancel()

			r.options.Hold = rapid.SampledFrom([]time.Duration{0, time.Second}).Draw(t, "hold")
			r.db.create("a", true, 9)
			r.db.create("b", true, 3)
			r.db.create("bag", false, 2)
			r.start()
			c.follow(ctx)

			var zombies []*owner
			for range rapid.IntRange(3, 10).Draw(t, "steps") {
				for range 3 {
					r.db.transact()
				}
				r.sleep(time.Duration(rapid.SampledFrom([]int{9, 2, 23, 60, 300}).Draw(t, "pause")) * time.Millisecond)

				switch rapid.SampledFrom([]string{"kill", "suspend", "wake", "fault", "snapshot"}).Draw(t, "step") {
				case "kill":
					r.killAndStart()
					c.follow(ctx)
				case "suspend":
					if r.storedHead().Position != nil { // one that wakes up in Attach would replace the slot
						r.owner.process.suspend()
						zombies = append(zombies, r.owner)
						r.start()
						c.follow(ctx)
					}
				case "wake":
					wake(r, zombies)
					zombies = nil
				case "fault":
					r.failAt(rapid.SampledFrom([]string{"Flush", "Next"}).Draw(t, "call"), rapid.IntRange(1, 6).Draw(t, "nth"), errLost)
				case "snapshot":
					_ = r.owner.Snapshot(r.ctxFor(time.Second), []string{"public.a"}) // the source may be down
				}
			}

			wake(r, zombies)
			r.do(func() { r.hooks = nil })
			r.db.transact()
			before := locked(r.world, func() int { return c.whole })
			r.await("a whole mark", func() bool { return locked(r.world, func() bool { return c.whole > before }) })
			if faults := locked(r.world, func() []string { return c.faults }); len(faults) > 0 {
				t.Fatalf("%d tables were wrong; the first: %s", len(faults), faults[0])
			}
		})
	})
}

// wake lets suspended owners run for a moment, and ends them.
func wake(r *rig, zombies []*owner) {
	for _, z := range zombies {
		z.process.resume()
		r.sleep(40 * time.Millisecond)
		z.stop()
	}
}

func TestALongTransactionGivesLimitsButNoWholeMark(t *testing.T) {
	simulate(t, func(r *rig) {
		r.db.create("a", true, 3)
		r.run()
		before, err := r.owner.Mark(r.ctx(), "lake", false)
		r.must(err)
		r.do(func() { r.db.stallAt = 3 })
		r.db.insert("a", 5)
		r.sleep(time.Second)
		within, err := r.owner.Mark(r.ctx(), "lake", false)
		r.must(err)
		r.expect("whether the marks are whole", []bool{before.Whole, within.Whole}, []bool{true, false})
		r.expect("whether the limits are the same", within.Ends.Equal(before.Ends), false)
	})
}

func TestAMarkLeavesOutATableThatIsBeingCopied(t *testing.T) {
	simulate(t, func(r *rig) {
		r.db.create("a", true, 3)
		r.db.create("b", true, 3)
		r.run()
		r.refuse("Cut", errBlocked)
		r.snapshot("b")
		m, err := r.owner.Mark(r.ctx(), "lake", false)
		r.must(err)
		r.expect("whether the mark is whole and has the other table", m.Whole && m.Ends.Has([]string{"db.public.a"}), true)
		r.expect("the topics that are left out", m.LeftOut, map[string]barrier.Omission{"db.public.b": {Reason: "it is being copied"}})
	})
}
