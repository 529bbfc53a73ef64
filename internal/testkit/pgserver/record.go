package pgserver

import (
	"bufio"
	"net"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"

	"sluice.io/sluice/internal/sys/guard"
)

// Record returns a Wire that passes all sessions on to the server, also after a Restart, and records them for Save.
func (s *Server) Record(tb testing.TB) *Wire {
	tb.Helper()
	var sessions atomic.Int32
	return listen(tb, nil, func(w *Wire, c *client, startup *pgproto3.StartupMessage) {
		server, err := net.Dial("tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(s.Port)))
		if err != nil {
			return
		}

		r := &relay{wire: w, session: int(sessions.Add(1)), client: c, server: server}
		answers := guard.New()
		answers.Go(r.passAnswers)
		r.passRequests(startup)
		r.ended.Store(true)
		_ = server.Close()
		_ = answers.Wait() // it ends with the error of the closed connection
	})
}

// Save writes the recording of a Wire that is closed.
func (w *Wire) Save(path string) {
	w.tb.Helper()
	if err := writeTape(path, w.tape); err != nil {
		w.tb.Fatal(err)
	}
}

// relay is a session that is being recorded. Each message is recorded before it is passed on, so that causes precede their effects.
type relay struct {
	wire    *Wire
	session int
	client  *client
	server  net.Conn
	// ended means that the client has ended the session, so that nothing more is recorded.
	ended atomic.Bool
}

func (r *relay) note(kind, text string) {
	r.wire.mu.Lock()
	defer r.wire.mu.Unlock()
	if !r.ended.Load() {
		r.wire.tape = append(r.wire.tape, entry{session: r.session, kind: kind, text: text})
	}
}

// passRequests returns when the client has closed its connection. It ignores errors of the server, which passAnswers notices.
func (r *relay) passRequests(startup *pgproto3.StartupMessage) {
	r.note(kindRequest, startupRequest(startup))
	encoded, _ := startup.Encode(nil) // it was decoded from such bytes
	_, _ = r.server.Write(encoded)

	for {
		message, err := r.wire.receive(r.client)
		if err != nil {
			return
		}
		if request := requestOf(message); request != "" {
			r.note(kindRequest, request)
		}
		if message == terminate {
			r.ended.Store(true)
		}
		_, _ = r.server.Write(frame(message))
	}
}

func (r *relay) passAnswers() error {
	const authenticated = "R\x00\x00\x00\x00"
	reader := bufio.NewReader(r.server)
	for {
		message, err := readMessage(reader)
		if err != nil {
			r.note(kindHangUp, "")
			_ = r.client.CloseWrite()
			return err
		}

		// Challenges differ in each run, so a recording contains only the outcome of authentication.
		if message == authenticated || !strings.HasPrefix(message, "R") {
			r.note(kindAnswer, message)
		}
		_, _ = r.client.Write(frame(message)) // passRequests notices a client that is gone
	}
}
