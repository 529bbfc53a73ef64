package postgres

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/internal/sys/guard"
)

// sender plays the server's end of a stream in simulated time, for behavior that depends on time and so cannot be recorded.
type sender struct {
	*testing.T
	log    capture.Log
	socket net.Conn
	outbox chan pgproto3.BackendMessage

	mu         sync.Mutex
	statuses   []status
	terminated bool
	// answer, if it is set, is called for each status.
	answer func(status)
}

// status is a standby status update.
type status struct {
	written, flushed, applied uint64
	clock                     time.Time
	wantsAnswer               bool
}

// year2000 is the time from which the protocol counts.
var year2000 = time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)

// withSender runs a test with a log that starts at the position 100.
func withSender(t *testing.T, test func(*sender)) {
	synctest.Test(t, func(t *testing.T) {
		client, server := net.Pipe()
		s := &sender{T: t, socket: server, outbox: make(chan pgproto3.BackendMessage, 2*maxSkipped)}
		s.log = newLog(client, pgproto3.NewFrontend(client, client), newDecoder(&capture.Options{Slot: "slot"}, 100, nil),
			lineage{1, 2, 3}, lastSent{commit: 100})
		reader, writer := guard.New(), guard.New()
		reader.Go(s.read)
		writer.Go(s.write)
		defer func() {
			s.log.Close()
			_ = reader.Wait() // both end with the error of the closed socket
			close(s.outbox)
			_ = writer.Wait()
		}()

		test(s)
	})
}

func (s *sender) read() error {
	defer s.socket.Close()

	backend := pgproto3.NewBackend(s.socket, s.socket)
	for {
		message, err := backend.Receive()
		if err != nil {
			return err
		}
		if !s.take(message) {
			return nil
		}
	}
}

// take reports whether the session continues after a message of the client.
func (s *sender) take(message pgproto3.FrontendMessage) bool {
	s.mu.Lock()
	defer s.mu.Unlock()

	data, ok := message.(*pgproto3.CopyData)
	if !ok {
		_, s.terminated = message.(*pgproto3.Terminate)
		return false
	}
	if len(data.Data) != 34 || data.Data[0] != 'r' {
		s.Errorf("%q is not a status update", data.Data)
		return false
	}

	field := func(i int) uint64 { return binary.BigEndian.Uint64(data.Data[1+8*i:]) }
	got := status{
		written:     field(0),
		flushed:     field(1),
		applied:     field(2),
		wantsAnswer: data.Data[33] == 1,
		clock:       year2000.Add(time.Duration(field(3)) * time.Microsecond),
	}

	s.statuses = append(s.statuses, got)
	if s.answer != nil {
		s.answer(got)
	}
	return true
}

func (s *sender) write() error {
	for message := range s.outbox {
		if _, err := s.socket.Write(must(message.Encode(nil))); err != nil {
			return err
		}
	}
	return nil
}

func (s *sender) send(messages ...pgproto3.BackendMessage) {
	for _, message := range messages {
		s.outbox <- message
	}
}

func (s *sender) onStatus(answer func(status)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.answer = answer
}

// received returns the statuses that have arrived since the last call.
func (s *sender) received() []status {
	synctest.Wait()
	s.mu.Lock()
	defer s.mu.Unlock()
	statuses := s.statuses
	s.statuses = nil
	return statuses
}

// wantStatus checks that there are new statuses, and that all have these positions.
func (s *sender) wantStatus(written, flushed uint64) {
	s.Helper()
	statuses := s.received()
	other := func(got status) bool {
		return got.written != written || got.flushed != flushed || got.applied != flushed
	}
	if len(statuses) == 0 || slices.ContainsFunc(statuses, other) {
		s.Fatalf("got the statuses %+v, want %d written and %d flushed", statuses, written, flushed)
	}
}

func (s *sender) wantEvent(kind capture.Kind, position uint64) {
	s.Helper()
	event, err := s.log.Next(s.Context())
	if err != nil || event.Kind != kind || s.log.Position().Commit != position || (kind == capture.Boundary && event.Commit != position) {
		s.Fatalf("got %+v, %v at %d, want an event of kind %d at %d", event, err, s.log.Position().Commit, kind, position)
	}
}

// pack returns the fields of a message in the byte order of the protocol.
func pack(fields ...any) []byte {
	var b []byte
	for _, field := range fields {
		b = must(binary.Append(b, binary.BigEndian, field))
	}
	return b
}

func keepalive(end uint64, wantsAnswer bool) *pgproto3.CopyData {
	return &pgproto3.CopyData{Data: pack(byte('k'), end, int64(0), wantsAnswer)}
}

func logData(kind byte, fields ...any) *pgproto3.CopyData {
	return &pgproto3.CopyData{Data: append(pack(byte('w'), [3]uint64{}, kind), pack(fields...)...)}
}

func begin(commit uint64) *pgproto3.CopyData { return logData('B', commit, int64(0), uint32(7)) }

func commit(commit, end uint64) *pgproto3.CopyData {
	return logData('C', byte(0), commit, end, int64(0))
}

func TestOnlyTheCallerConfirms(t *testing.T) {
	withSender(t, func(s *sender) {
		time.Sleep(statusEvery)
		s.wantStatus(100, 0)

		s.send(begin(190), commit(190, 200), keepalive(300, false))
		s.wantEvent(capture.Boundary, 200)
		first := s.log.Position()
		s.wantEvent(capture.Boundary, 300)
		time.Sleep(statusEvery)
		s.wantStatus(300, 0)

		s.log.Confirm(first)
		s.wantStatus(300, 200)
		s.log.Confirm(capture.Position{Commit: 150}) // the slot never goes back
		s.send(keepalive(400, false))
		s.wantEvent(capture.Boundary, 400)
		s.log.Close()
		s.wantStatus(400, 200)
		if !s.terminated {
			s.Error("the session was not ended in order")
		}
	})
}

func TestKeepalivesAreBoundariesOnlyBetweenTransactions(t *testing.T) {
	withSender(t, func(s *sender) {
		s.send(keepalive(50, false), keepalive(100, false), begin(190), keepalive(195, false), commit(190, 200), keepalive(201, false))
		for _, want := range []uint64{200, 201} {
			event := must(s.log.Next(s.Context()))
			for i := 0; event.Kind == capture.Idle && i < 10; i++ {
				event = must(s.log.Next(s.Context()))
			}
			if event.Kind != capture.Boundary || event.Commit != want {
				s.Fatalf("got %+v, want the boundary %d", event, want)
			}
		}

		s.wantEvent(capture.Idle, 201)
		want := capture.Position{
			Commit: 201,
			Text:   "0/C9",
			Resume: fmt.Sprintf("system 1 timeline 2 publication 3 last 190 xid 7 time %d", year2000.UnixMicro()),
		}
		if got := s.log.Position(); got != want || s.log.Renumbered() {
			s.Errorf("got the position %+v, want %+v in the same log", got, want)
		}
	})
}

func TestOtherMessagesAreNotTakenForKeepalives(t *testing.T) {
	withSender(t, func(s *sender) {
		unknown, short := keepalive(500, false), keepalive(600, false)
		unknown.Data[0] = '?'
		short.Data = short.Data[:17]
		s.send(unknown, short, keepalive(200, false))
		s.wantEvent(capture.Boundary, 200)
	})
}

func TestAKeepaliveIsAnsweredIfTheServerAsks(t *testing.T) {
	withSender(t, func(s *sender) {
		s.send(keepalive(200, false), keepalive(300, true))
		s.wantEvent(capture.Boundary, 200)
		if statuses := s.received(); len(statuses) > 0 {
			s.Errorf("got %+v without a request", statuses)
		}

		s.wantEvent(capture.Boundary, 300)
		statuses := s.received()
		if len(statuses) != 1 || statuses[0].flushed != 0 || statuses[0].wantsAnswer || !statuses[0].clock.Equal(time.Now()) {
			s.Errorf("got the answers %+v", statuses)
		}
	})
}

// A server that shuts down answers each status with a keepalive until its whole log is confirmed, and refuses connections meanwhile.
func TestTheCallerCanConfirmWhileTheServerShutsDown(t *testing.T) {
	withSender(t, func(s *sender) {
		s.onStatus(func(got status) {
			if got.flushed == 200 {
				s.send(&pgproto3.CommandComplete{CommandTag: []byte("COPY 0")})
			} else {
				s.send(keepalive(200, true))
			}
		})

		s.send(begin(190), commit(190, 200), keepalive(200, true))
		s.wantEvent(capture.Boundary, 200)
		s.wantEvent(capture.Idle, 200)
		statuses := s.received()
		if len(statuses) > 10 || slices.ContainsFunc(statuses, func(got status) bool { return got.flushed != 0 }) {
			s.Fatalf("%d statuses were sent before the caller could confirm, the last being %+v", len(statuses), statuses[len(statuses)-1])
		}
		s.log.Confirm(s.log.Position())
		s.wantError("the server is shutting down")
	})
}

// testShutdown is the same with a real server, and a caller that confirms only when the log is idle.
func testShutdown(f *fixture) {
	from := f.start(simple)
	f.log.Confirm(from)
	f.sql("INSERT INTO t VALUES (1)")
	f.expect("insert t (*id=1 v=null)")

	start := len(f.wire.Statuses())
	reader := guard.New()
	reader.Go(func() error {
		defer f.log.Close()

		for {
			event, err := f.log.Next(f.Context())
			if err != nil {
				return err
			}
			if event.Kind == capture.Idle && len(f.wire.Statuses()) > start+100 { // only a shutdown causes so many
				f.log.Confirm(f.log.Position())
			}
		}
	})

	f.server.Stop(f)
	f.equal(strings.Contains(fmt.Sprint(reader.Wait()), "shutting down"), true)
	if n := len(f.wire.Statuses()) - start; n > 1000 {
		f.Errorf("the shutdown has taken %d round trips", n)
	}
}

// wantError checks that the log fails within twice the timeout of the server.
func (s *sender) wantError(want string) {
	s.Helper()
	ctx, cancel := context.WithTimeout(s.Context(), 2*senderTimeout)
	defer cancel()

	var err error
	for err == nil {
		_, err = s.log.Next(ctx)
	}
	if !strings.Contains(err.Error(), want) || errors.As(err, new(*capture.Finding)) {
		s.Fatalf("got the error %v, want %q and another attempt", err, want)
	}
}

func TestErrorsOfTheStream(t *testing.T) {
	for want, message := range map[string]pgproto3.BackendMessage{
		"slot slot of PostgreSQL": &pgproto3.ErrorResponse{},
		"out of memory":           &pgproto3.ErrorResponse{Message: "out of memory"},
		"shutting down":           &pgproto3.CopyDone{},
		"does not follow":         logData('?'),
	} {
		withSender(t, func(s *sender) {
			s.send(&pgproto3.CopyData{}, &pgproto3.NoticeResponse{}, message)
			s.wantError(want)
		})
	}

	withSender(t, func(s *sender) {
		_ = s.socket.Close()
		s.wantError("slot slot")
	})

	withSender(t, func(s *sender) {
		ctx, cancel := context.WithCancel(s.Context())
		cancel()
		if _, err := s.log.Next(ctx); !errors.Is(err, context.Canceled) {
			s.Errorf("got the error %v after the context has ended", err)
		}
	})
}

func TestAServerIsGivenUpOnlyIfItDoesNotAnswer(t *testing.T) {
	withSender(t, func(s *sender) {
		s.onStatus(func(got status) {
			if got.wantsAnswer {
				s.send(keepalive(100, false))
			}
		})
		for start := time.Now(); time.Since(start) < 3*senderTimeout; {
			s.wantEvent(capture.Idle, 100)
		}

		statuses := s.received()
		requests := slices.DeleteFunc(slices.Clone(statuses), func(got status) bool { return !got.wantsAnswer })
		if len(requests) > len(statuses)/2 {
			s.Errorf("%d of %d statuses ask an idle server for an answer", len(requests), len(statuses))
		}
		s.onStatus(nil)
		s.wantError("has not answered")
	})
}

func TestTheSessionLivesWhileNobodyReads(t *testing.T) {
	withSender(t, func(s *sender) {
		s.send(keepalive(200, false), keepalive(300, false))
		s.wantEvent(capture.Boundary, 200)
		for range 5 {
			time.Sleep(senderTimeout / 2)
			s.wantStatus(200, 0)
		}
		s.wantEvent(capture.Boundary, 300)
	})
}

func TestAServerThatTakesNoStatusFailsTheLog(t *testing.T) {
	withSender(t, func(s *sender) {
		resume := make(chan struct{})
		defer close(resume)
		s.onStatus(func(status) { <-resume })
		time.Sleep(2 * senderTimeout)
		s.send(keepalive(200, false))
		if event, err := s.log.Next(s.Context()); err == nil {
			s.Errorf("got %+v from a session that the server has given up", event)
		}
	})
}

func TestExpectAsksAnIdleServerForItsPosition(t *testing.T) {
	withSender(t, func(s *sender) {
		end := uint64(100)
		s.onStatus(func(got status) {
			if got.wantsAnswer {
				end += 100
				s.send(keepalive(end, false))
			}
		})

		s.log.Expect(300)
		s.log.Expect(200)
		for start := time.Now(); s.log.Position().Commit < 300; {
			must(s.log.Next(s.Context()))
			if time.Since(start) >= idleAfter {
				s.Fatal("a caller that expects a position waits as long as any other")
			}
		}

		s.received()
		s.wantEvent(capture.Idle, 300)
		if statuses := s.received(); len(statuses) > 0 {
			s.Errorf("got %+v although the position is reached", statuses)
		}
	})
}

func TestNextReturnsWithinALargeTransactionWithoutEvents(t *testing.T) {
	withSender(t, func(s *sender) {
		s.send(begin(190))
		s.send(slices.Repeat([]pgproto3.BackendMessage{logData('Y')}, maxSkipped)...)
		s.send(commit(190, 200))
		s.wantEvent(capture.Idle, 100)
		s.wantEvent(capture.Boundary, 200)
	})
}
