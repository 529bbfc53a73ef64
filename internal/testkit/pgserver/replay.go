package pgserver

import (
	"fmt"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"

	"sluice.io/sluice/internal/sys/guard"
)

// Replay returns a Wire that answers from a recording, and needs no server. The clients must send exactly the recorded requests in
// the recorded order, because only a real server can tell what another statement does. Each request releases everything that the
// server sent, in any session, before the next request.
func Replay(tb testing.TB, path string) *Wire {
	tb.Helper()
	tape := mustReadTape(tb, path)
	p := &player{path: path, outboxes: map[int]chan entry{}}
	tb.Cleanup(func() { // this runs after the Wire is closed
		if p.next < len(tape) && !tb.Failed() {
			tb.Errorf("%s has a request that was not sent:\n%s\n%s", path, tape[p.next].text, recordAgain)
		}
	})
	return listen(tb, tape, p.serve)
}

// InjectedError is the message of the error that ReplayWithErrors sends.
const InjectedError = "the test has made this request fail"

// ReplayWithErrors runs a subtest for each request of a recording, in which that request fails. The first session is taken for the
// test's own, and never fails. After the error, requests that the recording does not contain fail with another message.
func ReplayWithErrors(t *testing.T, path string, test func(*testing.T, *Wire)) {
	t.Helper()
	tape := mustReadTape(t, path)
	for i, e := range tape {
		if e.kind == kindRequest && e.session != 1 {
			t.Run(fmt.Sprintf("line %d", i+1), func(t *testing.T) {
				p := &player{path: path, failing: i, outboxes: map[int]chan entry{}}
				test(t, listen(t, tape, p.serve))
			})
		}
	}
}

func mustReadTape(tb testing.TB, path string) []entry {
	tb.Helper()
	tape, err := readTape(path)
	if err != nil {
		tb.Fatalf("%v\n%s", err, recordAgain)
	}
	return tape
}

const recordAgain = "This may be a bug. If you have changed the statement on purpose, record again with two versions of PostgreSQL, " +
	"as Tests in connectors/capture/postgres/DESIGN.md describes."

// player is the state of a replay. The mutex of its Wire protects it.
type player struct {
	path string
	// next is the index of the request that is expected.
	next int
	// failing is the index of the request that gets an error instead of its answer, or 0 for none.
	failing  int
	diverged bool
	// outboxes has what is still to be sent in each session. They never fill up, so a client that does not read blocks no other.
	outboxes map[int]chan entry
}

func (p *player) serve(w *Wire, c *client, startup *pgproto3.StartupMessage) {
	outbox := make(chan entry, len(w.tape))
	session := p.play(w, 0, outbox, startupRequest(startup))
	if session == 0 {
		return
	}

	sender := guard.New()
	sender.Go(func() error {
		for e := range outbox {
			if e.kind == kindHangUp {
				return c.CloseWrite()
			}
			if _, err := c.Write(frame(e.text)); err != nil {
				return err
			}
		}
		return nil
	})

	for {
		message, err := w.receive(c)
		if err != nil || message == terminate {
			break
		}
		if request := requestOf(message); request != "" && p.play(w, session, outbox, request) == 0 {
			break
		}
	}

	w.mu.Lock()
	delete(p.outboxes, session)
	w.mu.Unlock()
	close(outbox)
	_ = c.Close()
	_ = sender.Wait() // a client may leave before it has read everything
}

// play answers a request of a session, which is 0 for a new one. It returns the number of the session, or 0 if the recording has
// another request at this place.
func (p *player) play(w *Wire, session int, outbox chan entry, request string) int {
	w.mu.Lock()
	defer w.mu.Unlock()

	if p.diverged {
		return 0
	}
	want := entry{text: "(the end of the recording)"}
	if p.next < len(w.tape) {
		want = w.tape[p.next]
	}

	if request != want.text || (session != 0 && session != want.session) {
		if 0 < p.failing && p.failing < p.next {
			refuse(outbox, "the recording does not contain this request")
			return session
		}
		p.diverge(w, fmt.Sprintf("got  in session %d: %s\nwant in session %d: %s", session, request, want.session, want.text))
		return 0
	}

	p.outboxes[want.session] = outbox
	fails := p.failing > 0 && p.failing == p.next
	if fails {
		refuse(outbox, InjectedError)
	}
	p.next++

	for ; p.next < len(w.tape) && w.tape[p.next].kind != kindRequest; p.next++ {
		e := w.tape[p.next]
		if to := p.outboxes[e.session]; to != nil && !(fails && to == outbox) {
			to <- e
		}
	}

	return want.session
}

// refuse sends an ErrorResponse and ReadyForQuery.
func refuse(outbox chan entry, message string) {
	outbox <- entry{kind: kindAnswer, text: "ESERROR\x00CXX000\x00M" + message + "\x00\x00"}
	outbox <- entry{kind: kindAnswer, text: "ZI"}
}

// diverge fails the test, and ends all sessions so that no client waits for an answer.
func (p *player) diverge(w *Wire, difference string) {
	p.diverged = true
	w.tb.Errorf("the request differs from line %d of %s:\n%s\n%s", p.next+1, p.path, difference, recordAgain)
	for c := range w.clients {
		_ = c.Close()
	}
}
