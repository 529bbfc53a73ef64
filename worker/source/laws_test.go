package source

import (
	"context"
	"strconv"
	"testing"
	"time"

	"pgregory.net/rapid"

	"sluice.io/sluice/connectors/capture"
)

// history is a random sequence of things that happen to a source.
type history struct {
	*rig
	t          *rapid.T
	zombies    []*owner
	mayLoseLog bool
	created    int
	rekeyed    map[*simTable]bool
}

// Whatever happens to the database, to Kafka and to the owners: each stored progress is sound, and once the source says that it has
// caught up, each topic gives its table.
func TestTopicsEqualTablesThroughKillsZombiesAndGaps(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		rapid.SyncTest(t, func(t *rapid.T) {
			h := &history{rig: newRig(t, rapid.Uint64().Draw(t, "seed")), t: t, rekeyed: map[*simTable]bool{}}
			h.options.Readers = rapid.IntRange(1, 3).Draw(t, "readers")
			h.options.Hold = rapid.SampledFrom([]time.Duration{0, 0, 5 * time.Millisecond, time.Second}).Draw(t, "hold")
			h.db.early = rapid.Bool().Draw(t, "the log starts early")
			h.db.create("a", true, rapid.SampledFrom([]int{30, 18, 7, 1, 0}).Draw(t, "rows of a"))
			h.db.create("b", true, rapid.SampledFrom([]int{12, 4, 0}).Draw(t, "rows of b"))
			h.db.create("bag", false, rapid.IntRange(0, 8).Draw(t, "equal rows"))
			h.db.busy = 6
			h.start()

			for range rapid.IntRange(4, 14).Draw(t, "steps") {
				// Most pauses are shorter than a copy, and some are longer than the intervals of the source.
				ms := rapid.SampledFrom([]int{23, 7, 41, 2, 0, 110, 600, 2500, 11000}).Draw(t, "pause")
				h.sleep(time.Duration(ms) * time.Millisecond)
				h.step()
			}

			h.wake()
			h.do(func() { h.hooks = nil })
			h.db.transact() // an owner only learns that it is fenced when it writes
			h.expectEqual()
			if gap := h.owner.Status().LastGap; gap != "" && !h.mayLoseLog {
				t.Fatalf("the source has confirmed what it had not stored: %s", gap)
			}
		})
	})
}

func (h *history) step() {
	d := h.db
	name := rapid.SampledFrom(d.names()).Draw(h.t, "table")
	switch rapid.SampledFrom([]string{"move", "fault", "write", "kill", "snapshot", "busy", "suspend", "key", "gap", "default", "exchange",
		"restart", "wake", "create", "replace", "drop", "rename", "rewrite", "truncate", "unpublish"}).Draw(h.t, "step") {
	case "move": // between two cuts, and the next one may fail
		nth := rapid.IntRange(1, 3).Draw(h.t, "cut")
		h.before("Cut", nth, func() { d.moveToFront("a") })
		if rapid.Bool().Draw(h.t, "blocked") {
			h.failAt("Cut", nth, errBlocked)
		}
	case "fault":
		call := rapid.SampledFrom([]string{anyCall, "Flush", "Next", "Read", "ReadRef", "Cut", "Scan", "Tables", "Publish", "Attach",
			"Open"})
		h.failAt(call.Draw(h.t, "call"), rapid.IntRange(1, 12).Draw(h.t, "nth"), errLost)
	case "write":
		d.transact()
		d.transact()
		h.do(func() { d.busy = 6 })
	case "kill":
		h.killAndStart()
	case "restart":
		h.owner.stop()
		h.start()
	case "snapshot":
		_ = h.owner.Snapshot(h.ctxFor(time.Second), []string{"public." + name}) // the source may be down
	case "busy":
		h.failAt("Cut", 1, errBlocked)
		h.failAt("Publish", 1, errBlocked)
	case "suspend":
		h.owner.process.suspend()
		h.zombies = append(h.zombies, h.owner)
		h.mayLoseLog = true // one that wakes up in Attach replaces the slot
		h.start()
	case "wake":
		h.wake()
	case "gap":
		d.transact()
		d.loseLog()
		d.transact()
		h.mayLoseLog = true
	case "key":
		if t := d.tables[name]; t.keyed() && !h.rekeyed[t] {
			h.rekeyed[t] = true
			d.setKey(name)
		}
	case "default":
		d.addDefault(name)
	case "exchange":
		d.exchangePartition(name)
	case "create":
		d.create(h.newName(), rapid.Bool().Draw(h.t, "keyed"), 8)
	case "replace":
		d.create(name, rapid.Bool().Draw(h.t, "keyed"), 5)
	case "drop":
		if name != "a" {
			d.drop(name)
		}
	case "rename":
		if name != "a" {
			h.do(func() { h.mayWithhold = true })
			d.rename(name, h.newName())
		}
	case "rewrite":
		d.rewrite(name)
	case "truncate":
		d.truncate(name)
	case "unpublish":
		if len(h.zombies) == 0 { // an owner that is about to publish would hide it
			h.owner.stop()
			d.setPublished(name, false)
			d.transact()
			h.start()
		}
	}
}

func (h *history) newName() string {
	h.created++
	return "t" + strconv.Itoa(h.created)
}

// wake lets the suspended owners run for a while, which may be long enough to take the source over again.
func (h *history) wake() {
	for _, z := range h.zombies {
		z.process.resume()
		ms := rapid.SampledFrom([]int{150, 5, 5200, 8000}).Draw(h.t, "awake")
		h.sleep(time.Duration(ms) * time.Millisecond)
		z.stop()
	}
	h.zombies = nil
}

var errBlocked = &capture.BusyError{Text: "session 7 holds a lock", Repair: "KILL 7"}

// One history has a first copy with rows that move, a table without a key, changes without events and a lost log. It is run once for
// each of the source's calls, and that call goes wrong.
func TestTheSourceRecoversFromAFailureAtEachCall(t *testing.T) {
	for name, fault := range map[string]func(*process) error{
		"the call fails": func(*process) error { return errLost },
		"the node dies": func(p *process) error {
			p.killed.Store(true)
			return errKilled
		},
		"the node is suspended": func(p *process) error {
			p.suspend()
			return nil
		},
	} {
		t.Run(name, func(t *testing.T) {
			nth := 0
			for reached := true; reached && !t.Failed(); {
				nth++
				simulate(t, func(r *rig) { reached = r.runWithFault(nth, fault) })
			}
			if nth < 50 {
				t.Errorf("the history has only %d calls", nth)
			}
		})
	}
}

// runWithFault reports whether the history has as many calls as nth.
func (r *rig) runWithFault(nth int, fault func(*process) error) (reached bool) {
	r.t.Cleanup(func() {
		if t := r.t.(*testing.T); t.Failed() {
			t.Log("the fault was at call", nth)
		}
	})

	d := r.db
	d.idle = 500 * time.Millisecond
	r.pace.catalogue = 4 * time.Second
	r.createForManyCuts("a", 7)
	d.create("bag", false, 2)
	r.before("Cut", 2, func() { d.moveToFront("a") })
	r.hookAt(anyCall, nth, func(_ context.Context, p *process) error {
		r.do(func() { reached = true })
		return fault(p)
	})

	r.start()
	first := r.owner
	for _, change := range []func(){d.transact, func() { d.exchangePartition("bag") }, d.loseLog} {
		r.sleep(time.Second)
		if r.owner == first && (first.process.killed.Load() || first.process.resumed.Load() != nil) {
			r.start()
		}
		change()
	}

	r.sleep(time.Second)
	r.do(func() { r.hooks = nil })
	if r.owner == first && (first.process.killed.Load() || first.process.resumed.Load() != nil) {
		r.start()
	}

	if r.owner != first {
		first.process.resume()
		r.sleep(time.Second)
		first.stop()
	}

	d.transact()
	r.expectEqual()
	return locked(r.world, func() bool { return reached })
}
