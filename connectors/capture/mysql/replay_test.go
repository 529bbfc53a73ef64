package mysql

import (
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"

	gomysql "github.com/go-mysql-org/go-mysql/mysql"

	"sluice.io/sluice/internal/testkit/recording"
)

// This file records the conversation of a scenario with a real server, and replays it. A server's answers depend on everything that it
// was asked before, so a recording is valid only for the same requests in the same order.

// exchange is a request, with all that the server sent in that session until the next request.
type exchange struct {
	// Session counts the connections of a scenario from 1.
	Session int
	Request string
	Answer  []byte
	// Closes means that the server closed the connection after the answer.
	Closes bool
}

// connectRequest stands for a new connection, which the server answers with its greeting.
const connectRequest = "connect"

// recordings has the conversations with one kind of server, by the names of the scenarios.
type recordings map[string][]exchange

// readPacket returns the next packet of a client with its header, or nil if the client has left.
func readPacket(client io.Reader) []byte {
	p := make([]byte, 4)
	if _, err := io.ReadFull(client, p); err != nil {
		return nil
	}
	p = append(p, make([]byte, int(p[0])|int(p[1])<<8|int(p[2])<<16)...)
	if _, err := io.ReadFull(client, p[4:]); err != nil {
		return nil
	}
	return p
}

func isQuit(p []byte) bool { return p == nil || string(p[3:]) == string([]byte{0, gomysql.COM_QUIT}) }

// requestText describes a packet of a client, without the parts that differ between runs.
func requestText(p []byte) string {
	switch sequence, body := p[3], p[4:]; {
	case sequence == 1: // The client's attributes follow the first two texts, which contain the user, the password's hash and the database.
		user, rest, _ := strings.Cut(string(body[32:]), "\x00")
		hash, rest := rest[1:1+rest[0]], rest[1+rest[0]:]
		next, _, _ := strings.Cut(rest, "\x00")
		return fmt.Sprintf("authenticate %s %x %s", user, hash, next)
	case sequence > 1: // The password may be encrypted with random padding.
		return "continue to authenticate"
	case body[0] == gomysql.COM_QUERY:
		return string(body[1:])
	default:
		return fmt.Sprintf("command %q", body)
	}
}

func packet(sequence int, body []byte) []byte {
	return append(binary.LittleEndian.AppendUint32(nil, uint32(len(body))|uint32(sequence)<<24), body...)
}

func errorPacket(sequence int, number uint16, message string) []byte {
	return packet(sequence, append(binary.LittleEndian.AppendUint16([]byte{gomysql.ERR_HEADER}, number), "#HY000"+message...))
}

// recorder is a proxy in front of a real server.
type recorder struct {
	t      *testing.T
	server string

	mu        sync.Mutex
	exchanges []exchange
}

func (r *recorder) serve(session int, client net.Conn) {
	server, err := net.Dial("tcp", r.server)
	if err != nil {
		r.t.Error(err)
		return
	}

	var current int
	begin := func(request string) {
		r.mu.Lock()
		defer r.mu.Unlock()
		current = len(r.exchanges)
		r.exchanges = append(r.exchanges, exchange{Session: session, Request: request})
	}

	begin(connectRequest)
	var answering sync.WaitGroup
	answering.Go(func() {
		defer client.Close()

		buf := make([]byte, 64<<10)
		for {
			n, err := server.Read(buf)
			r.mu.Lock()
			r.exchanges[current].Answer = append(r.exchanges[current].Answer, buf[:n]...)
			r.exchanges[current].Closes = err == io.EOF
			r.mu.Unlock()
			if _, failed := client.Write(buf[:n]); err != nil || failed != nil {
				return
			}
		}
	})

	for p := readPacket(client); !isQuit(p); p = readPacket(client) {
		begin(requestText(p))
		_, _ = server.Write(p) // The other goroutine notices a lost connection.
	}
	_ = server.Close()
	answering.Wait()
}

// player answers in place of the server.
type player struct {
	t         *testing.T
	exchanges []exchange

	mu     sync.Mutex
	played int
}

// play starts a player. The test fails unless it makes all the recorded requests.
func play(t *testing.T, exchanges []exchange) (p *player, port int) {
	p = &player{t: t, exchanges: exchanges}
	t.Cleanup(func() {
		if !t.Failed() && !t.Skipped() && p.played < len(exchanges) {
			t.Errorf("the recorded request %.500q was not made", exchanges[p.played].Request)
		}
	})
	return p, recording.Listen(t, p.serve).Port
}

func (p *player) position() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.played
}

func (p *player) next(session int, request string) exchange {
	p.mu.Lock()
	defer p.mu.Unlock()

	want := exchange{Request: "nothing more"}
	if p.played < len(p.exchanges) {
		want = p.exchanges[p.played]
	}
	if want.Session != session || want.Request != request {
		p.t.Errorf("session %d asks\n%.1000q\nbut in the recording session %d asks\n%.1000q\nIf that is intended, record again as DESIGN.md "+
			"describes.", session, request, want.Session, want.Request)
		return exchange{Closes: true}
	}

	p.played++
	return want
}

func (p *player) serve(session int, client net.Conn) {
	for request := connectRequest; ; {
		e := p.next(session, request)
		if _, err := client.Write(e.Answer); err != nil || e.Closes {
			return
		}
		next := readPacket(client)
		if isQuit(next) {
			return
		}
		request = requestText(next)
	}
}

// failingAt returns the start of a conversation up to exchange n, which is answered with an error. Sessions are numbered from 1 again.
func failingAt(exchanges []exchange, n int, message string) []exchange {
	const queryInterrupted = 1317
	out := slices.Clone(exchanges[:n+1])
	for i := range out {
		out[i].Session -= exchanges[0].Session - 1
	}
	sequence := int(out[n].Answer[3])
	out[n].Answer = errorPacket(sequence, queryInterrupted, message)
	return out
}
