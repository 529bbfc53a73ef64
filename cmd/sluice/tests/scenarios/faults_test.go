package scenarios

import (
	"bytes"
	"context"
	"errors"
	"regexp"
	"strings"
	"sync"
	"time"

	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/internal/testkit/expect"
)

// This file has the commands that delay the node's requests to the lake, or make them fail.

// moment is a kind of request, by a pattern for its key below a silver table and a part of its content.
type moment struct {
	ops          storetest.Op
	key, content string
}

// includes reports whether a request is of this kind, whatever its key.
func (m moment) includes(r storetest.Request) bool {
	return r.Is(m.ops) && bytes.Contains(r.Data, []byte(m.content))
}

// moments are those at which a story can hold the node.
var moments = map[string]moment{
	"stop":   {storetest.PutIfAbsent, `_delta_log/`, `"` + lakeformat.PropRebuilding + `"`},
	"begin":  {storetest.Write, regexp.QuoteMeta(lakeformat.Rebuild), ""},
	"copy":   {storetest.PutIfAbsent, `[^/]+/_delta_log/`, `{"add":`},
	"switch": {storetest.PutIfAbsent, `_delta_log/`, `"operation":"REBUILD"`},
	"append": {storetest.PutIfAbsent, `_delta_log/`, `{"add":`},
	"list":   {storetest.PutIfAbsent, "", lakeformat.ProgressTable},
	"read":   {storetest.Read, `.*\.parquet$`, ""},
	"any":    {storetest.Any, "", ""},
	"write":  {storetest.Write, "", ""},
}

// gate holds the requests of a moment until it is opened.
type gate struct {
	moment
	keys *regexp.Regexp
	// isLate means that a request arrives when the gate opens, even if its sender has given up or died by then.
	isLate bool
	// passes is the number of requests that may still go through.
	passes int
	// earlier is a gate that stays closed as long as this one, or nil.
	earlier *gate
	reached chan struct{}
	opened  chan struct{}
}

// faults is safe for concurrent use.
type faults struct {
	mu   sync.Mutex
	gate *gate
	// kind is the argument of at-any-write, and countdown the number of writes until it strikes.
	kind      string
	countdown int
	// The requests of the moment slow take the time latency.
	slow    moment
	latency time.Duration
}

// replaceGate opens the present gates, unless the next one keeps them. next may be nil.
func (s *faults) replaceGate(next *gate) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for g := s.gate; g != nil && (next == nil || next.earlier == nil); g = g.earlier {
		close(g.opened)
	}
	s.gate = next
}

// gateFor returns the gate at which a request must wait, or nil.
func (s *faults) gateFor(r storetest.Request) *gate {
	s.mu.Lock()
	defer s.mu.Unlock()

	g := s.gate
	for g != nil && (!g.includes(r) || !g.keys.MatchString(r.Key)) {
		g = g.earlier
	}
	if g == nil {
		return nil
	}

	g.passes--
	isFirst := g.passes == -1
	if isFirst {
		close(g.reached)
	}
	if g.passes >= 0 || (g.isLate && !isFirst) {
		return nil
	}
	return g
}

// faultFor returns the kind of fault that strikes a request, or "".
func (s *faults) faultFor(r storetest.Request) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.countdown == 0 || !r.Changes() {
		return ""
	}

	s.countdown--
	if s.countdown > 0 {
		return ""
	}
	return s.kind
}

func (s *faults) arm(kind string, countdown int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.kind = kind
	s.countdown = countdown
}

func (s *faults) hasStruck() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.kind != "" && s.countdown == 0
}

func (s *faults) end() {
	s.arm("", 0)
	s.replaceGate(nil)
}

// hold takes a moment and optionally a table. It releases what was held before, except with --also.
func (f *fixture) hold(args []string) {
	options, args := cutOptions(args)
	m, isKnown := moments[args[0]]
	if !isKnown {
		f.t.Fatalf("there is no moment %s", args[0])
	}

	pattern := "^silver/[^/]+/" + m.key
	if len(args) > 1 {
		pattern = "^silver/" + args[1] + "/" + m.key
	} else if m.key == "" { // Such a moment concerns the whole lake.
		pattern = ""
	}

	var earlier *gate
	if options["also"] != "" {
		earlier = f.faults.gate
	}

	f.faults.replaceGate(&gate{
		earlier: earlier,
		moment:  m,
		keys:    regexp.MustCompile(pattern),
		isLate:  options["late"] != "",
		passes:  numberIn(options, "after"),
		reached: make(chan struct{}),
		opened:  make(chan struct{}),
	})
}

// delay takes a moment and the time that each of its requests takes from now on.
func (f *fixture) delay(args []string) {
	f.faults.mu.Lock()
	defer f.faults.mu.Unlock()
	f.faults.slow = moments[args[0]]
	f.faults.latency = expect.Must(time.ParseDuration(args[1]))
}

func (s *faults) latencyOf(r storetest.Request) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.latency == 0 || !s.slow.includes(r) {
		return 0
	}
	return s.latency
}

func (f *fixture) awaitHold([]string) {
	select {
	case <-f.faults.gate.reached: // Only the story replaces a gate, unless it has asked for at-any-write release.
		pass(100 * time.Millisecond)
	case <-time.After(patience):
		f.faults.end()
		f.t.Fatalf("the node has not reached the hold. The command in the background has printed:\n%s", f.finish(nil).output)
	}
}

func (f *fixture) release([]string) { f.faults.replaceGate(nil) }

func (f *fixture) atAnyWrite(args []string) { f.faults.arm(strings.Join(args, " "), f.faultAt) }

func (f *fixture) endFaults([]string) {
	if !f.faults.hasStruck() {
		f.faults.arm("", 0)
	}
	f.background.Wait()
}

// sharedLake stays open when one of its users closes it.
type sharedLake struct{ objstore.Bucket }

func (sharedLake) Close() error { return nil }

// lakeOf returns the lake as a process sees it.
func (f *fixture) lakeOf(p *process) objstore.Bucket {
	return storetest.Wrap(sharedLake{f.lake}).Before(storetest.Any, func(ctx context.Context, r storetest.Request) error {
		if p.isDead.Load() {
			return errDead
		}

		f.commitReads.add(r)
		if latency := f.faults.latencyOf(r); r.Changes() {
			time.Sleep(latency)
		} else if latency > 0 && !delay.Sleep(ctx, latency) {
			return ctx.Err()
		}

		if err := f.awaitGate(ctx, r); err != nil {
			return err
		}
		if p.isDead.Load() {
			return errDead
		}
		return f.strike(p, r)
	})
}

func (f *fixture) awaitGate(ctx context.Context, r storetest.Request) error {
	g := f.faults.gateFor(r)
	if g == nil {
		return nil
	}

	select {
	case <-g.opened:
		return nil
	case <-ctx.Done():
	}

	if !g.isLate {
		return ctx.Err()
	}

	data := bytes.Clone(r.Data)
	f.background.Go(func() {
		<-g.opened
		if err := f.lake.PutIfAbsent(f.ctx, r.Key, data); err != nil {
			f.t.Log("the late commit has lost:", err)
		}
	})
	return objstore.ErrUnknownOutcome
}

// strike carries out at-any-write, if this is its request.
func (f *fixture) strike(p *process, r storetest.Request) error {
	switch kind := f.faults.faultFor(r); kind {
	case "":
	case "fail":
		return errors.New("the lake has refused a write")
	case "restart":
		p.isDead.Store(true)
		f.background.Go(func() { f.restart(nil) })
		return errDead
	case "release":
		f.release(nil)
		time.Sleep(time.Millisecond) // The released request arrives first.
	default:
		f.t.Errorf("there is no fault %q", kind)
	}

	return nil
}
