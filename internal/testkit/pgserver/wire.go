package pgserver

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"io"
	"maps"
	"net"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"

	"sluice.io/sluice/internal/sys/guard"
)

// Wire is a port that speaks PostgreSQL's protocol without TLS. Record puts it in front of a real server, and Replay answers from
// a recording. In both cases the test sees the status updates of replication clients, and fails if a client leaves a session open.
//
// A recording has the requests of all sessions in one order, so a test that is replayed must send them from one goroutine.
type Wire struct {
	Port int

	tb       testing.TB
	listener net.Listener
	accepter *guard.Group
	sessions *guard.Group

	mu       sync.Mutex
	clients  map[*client]bool // those that are still connected
	statuses []Status
	tape     []entry
}

// Status is a standby status update. The server may discard its log before Flushed.
type Status struct {
	Written, Flushed, Applied uint64
}

// client is a connection to a Wire.
type client struct {
	*net.TCPConn
	reader *bufio.Reader
}

// listen calls serve for each session with its startup message.
func listen(tb testing.TB, tape []entry, serve func(*Wire, *client, *pgproto3.StartupMessage)) *Wire {
	tb.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		tb.Fatal(err)
	}

	w := &Wire{
		Port:     listener.Addr().(*net.TCPAddr).Port,
		tb:       tb,
		listener: listener,
		accepter: guard.New(),
		sessions: guard.New(),
		clients:  map[*client]bool{},
		tape:     tape,
	}

	w.accepter.Go(func() error {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return nil
			}
			w.accept(&client{TCPConn: conn.(*net.TCPConn), reader: bufio.NewReader(conn)}, serve)
		}
	})

	tb.Cleanup(w.Close)
	return w
}

func (w *Wire) accept(c *client, serve func(*Wire, *client, *pgproto3.StartupMessage)) {
	w.mu.Lock()
	defer w.mu.Unlock()

	w.clients[c] = true
	w.sessions.Go(func() error {
		if startup := c.startup(); startup != nil {
			serve(w, c, startup)
		}
		_ = c.Close()
		w.mu.Lock()
		defer w.mu.Unlock()
		delete(w.clients, c)
		return nil
	})
}

// Close waits until the clients have closed their sessions. It is also called at the end of the test.
func (w *Wire) Close() {
	_ = w.listener.Close()
	limit := 30 * time.Second
	if w.tb.Failed() {
		limit = 0
	}

	giveUp := time.AfterFunc(limit, func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		for c := range w.clients {
			if limit > 0 {
				w.tb.Error("a client has left a session of PostgreSQL open")
			}
			_ = c.Close()
		}
	})
	defer giveUp.Stop()

	for _, group := range []*guard.Group{w.accepter, w.sessions} {
		if err := group.Wait(); err != nil {
			w.tb.Error(err)
		}
	}
}

// Statuses returns the status updates of all sessions so far.
func (w *Wire) Statuses() []Status {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.statuses)
}

// startup refuses TLS, and returns the startup message. It returns nil if the client does not start a session.
func (c *client) startup() *pgproto3.StartupMessage {
	const sslRequest = "\x04\xd2\x16\x2f"
	for {
		body, err := readBody(c.reader)
		if err != nil {
			return nil
		}
		if string(body) == sslRequest {
			_, _ = io.WriteString(c, "N") // if this fails, so does the next read
			continue
		}

		var startup pgproto3.StartupMessage
		if startup.Decode(body) != nil {
			return nil
		}
		return &startup
	}
}

// receive returns the client's next message, and notes it if it is a status update.
func (w *Wire) receive(c *client) (string, error) {
	message, err := readMessage(c.reader)
	const statusLength = 35 // the types of CopyData and of its content, three positions, the time, and a flag
	if strings.HasPrefix(message, "dr") && len(message) == statusLength {
		positions := []byte(message[2:])
		w.mu.Lock()
		defer w.mu.Unlock()
		w.statuses = append(w.statuses, Status{
			Written: binary.BigEndian.Uint64(positions),
			Flushed: binary.BigEndian.Uint64(positions[8:]),
			Applied: binary.BigEndian.Uint64(positions[16:]),
		})
	}

	return message, err
}

// terminate is the message with which a client ends its session.
const terminate = "X"

// readMessage returns the type of the next message, followed by its body.
func readMessage(r *bufio.Reader) (string, error) {
	kind, err := r.ReadByte()
	if err != nil {
		return "", err
	}
	body, err := readBody(r)
	return string(kind) + string(body), err
}

func readBody(r io.Reader) ([]byte, error) {
	var length uint32
	if err := binary.Read(r, binary.BigEndian, &length); err != nil {
		return nil, err
	}
	if length < 4 || length > 1<<26 {
		return nil, fmt.Errorf("a message has the impossible length %d", length)
	}

	body := make([]byte, length-4)
	_, err := io.ReadFull(r, body)
	return body, err
}

// frame is the reverse of readMessage.
func frame(message string) []byte {
	b := binary.BigEndian.AppendUint32([]byte{message[0]}, uint32(len(message)+3))
	return append(b, message[1:]...)
}

func startupRequest(m *pgproto3.StartupMessage) string {
	var text strings.Builder
	text.WriteString("startup")
	for _, name := range slices.Sorted(maps.Keys(m.Parameters)) {
		text.WriteString(" " + name + "=" + m.Parameters[name])
	}
	return text.String()
}

// randomName matches the names of the temporary slots of snapshots, which differ in each run.
var randomName = regexp.MustCompile(`sluice_cut_[a-z2-7]+`)

// requestOf returns the form in which a message of a client is recorded and compared, which does not depend on the layout of SQL.
// It returns "" for messages that are not recorded: passwords, the data of COPY, and status updates, whose number depends on time.
func requestOf(message string) string {
	switch message[0] {
	case 'Q':
		sql := strings.TrimSuffix(message[1:], "\x00")
		return randomName.ReplaceAllString(strings.Join(strings.Fields(sql), " "), "sluice_cut_random")
	case 'c':
		return "end of COPY"
	}
	return ""
}
