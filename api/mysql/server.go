package mysql

import (
	"context"
	"crypto/rsa"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"sync"
	"time"

	"sluice.io/sluice/internal/sql"
	"sluice.io/sluice/internal/sys/delay"
)

// Login has the credentials of a client.
type Login struct {
	User, Password string
	// Remote is the client's address.
	Remote string
	// TLS is nil if the connection does not use it.
	TLS *tls.ConnectionState
}

// Caller is a client that was let in.
type Caller struct {
	Name string
	// Reads returns nil if the caller may read a table, given by its path in the lake, and otherwise the reason.
	Reads func(table string) error
	// Refused is called when a statement fails because of Reads, unless it is nil.
	Refused func(reason error)
	// Watch waits until the caller may no longer be connected and returns the reason, or until ctx ends. It may be nil.
	Watch func(ctx context.Context) error
}

// Options configure a Server.
type Options struct {
	Catalog sql.Catalog
	// Tables lists the paths of the lake's tables.
	Tables func(context.Context) ([]string, error)
	// Enter authenticates a client. If it is nil clients are not authenticated and may read everything, which is only
	// for addresses that other machines cannot reach.
	Enter func(context.Context, Login) (Caller, error)
	// CheckConn returns the reason why a connection is refused before its login. If it is nil, none is.
	CheckConn func(net.Conn) error
	// TLS is offered to clients unless it is nil.
	TLS *tls.Config
	// Version is the version of Sluice. Clients see it after that of MySQL.
	Version string
	// Memory limits the memory of each query. The default is that of package sql.
	Memory int64
	// Shared limits the memory of all queries together, including those of other APIs, unless it is nil.
	Shared *sql.Budget
	// Find returns the position of the row with a key. If it is nil queries search the files.
	Find sql.Finder
	// States chooses the versions that show whole transactions. If it is nil, queries read the newest versions.
	States *sql.States
	Logger *slog.Logger
}

const (
	maxClients   = 200
	maxQueries   = 4       // at once; others wait
	longQuery    = 4 << 10 // bytes from which a query waits before it is parsed, which takes hundreds of times its size
	loginLimit   = 10 * time.Second
	idleLimit    = 30 * time.Minute
	queryLimit   = 10 * time.Minute
	maxLogin     = 64 << 10
	maxCommand   = 2 << 20
	maxPrepared  = 1000    // statements of one client
	maxHeld      = 8 << 20 // bytes of their texts
	protocolName = "8.0.40-sluice-"
)

// Server answers clients. New creates it, and Serve runs it.
type Server struct {
	Options
	slots  chan struct{}
	long   chan struct{}                   // long queries that are parsed
	secret func() (*rsa.PrivateKey, error) // the key to encrypt passwords without TLS

	mu       sync.Mutex
	sessions map[uint32]*session
	last     uint32
}

// New makes a Server.
func New(o Options) *Server {
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}

	s := &Server{
		Options:  o,
		slots:    make(chan struct{}, maxQueries),
		long:     make(chan struct{}, maxQueries),
		sessions: map[uint32]*session{},
		secret:   sync.OnceValues(newSecret),
	}
	return s
}

// Serve accepts connections until ctx ends, and returns when all are closed.
func (s *Server) Serve(ctx context.Context, ln net.Listener) error {
	stop := context.AfterFunc(ctx, func() { _ = ln.Close() }) // Accept then returns an error
	defer stop()
	defer ln.Close()
	var open sync.WaitGroup
	defer open.Wait()
	until := ctx // it ends before ln is closed; contexts derived from it may end a moment later
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	for {
		conn, err := ln.Accept()
		if until.Err() != nil {
			if err == nil {
				_ = conn.Close()
			}
			return nil
		}

		if errors.Is(err, net.ErrClosed) {
			return err
		}
		if err != nil { // too many open files, or a client that has gone
			s.Logger.Warn("cannot accept a connection", "error", err)
			delay.Sleep(ctx, 100*time.Millisecond)
			continue
		}
		open.Go(func() { s.serve(ctx, conn) })
	}
}

// serve is the life of one connection.
func (s *Server) serve(ctx context.Context, conn net.Conn) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })() // pending reads and writes then fail
	defer conn.Close()
	defer func() {
		if r := recover(); r != nil {
			s.Logger.Error("a connection ended with a panic; other connections are not affected", "client", conn.RemoteAddr(), "panic", r)
		}
	}()

	c := &session{server: s, cancel: cancel, stopQuery: func() {}, status: autocommit | plainBackslashes}
	c.use(conn)
	if !s.enlist(c) {
		_ = c.send((&Failure{1040, "08004", "too many connections are open: close some"}).packet()) // it is refused anyway
		return
	}
	defer s.drop(c)

	if err := c.enter(ctx); err != nil {
		s.Logger.Debug("a client was refused", "client", conn.RemoteAddr(), "user", c.user, "error", err)
		return
	}

	if c.caller.Watch != nil {
		var watching sync.WaitGroup
		defer watching.Wait()
		defer cancel()
		watching.Go(func() {
			if c.caller.Watch(ctx) != nil {
				cancel()
			}
		})
	}

	if err := c.commands(ctx); err != nil && ctx.Err() == nil {
		s.Logger.Debug("a connection ended", "client", conn.RemoteAddr(), "user", c.user, "error", err)
	}
}

// enlist returns the number of a new session, or false if there are too many.
func (s *Server) enlist(c *session) bool {
	s.mu.Lock()
	defer s.mu.Unlock()

	if len(s.sessions) >= maxClients {
		return false
	}
	for s.last++; s.last == 0 || s.sessions[s.last] != nil; s.last++ {
	}
	c.id = s.last
	s.sessions[c.id] = c
	return true
}

func (s *Server) drop(c *session) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.sessions, c.id)
}

// kill ends the query of a session, or the session, for a client with the same name.
func (s *Server) kill(by *session, id uint32, all bool) error {
	s.mu.Lock()
	defer s.mu.Unlock()

	c := s.sessions[id]
	if c == nil || c.user != by.user {
		return failure(1094, "HY000", "connection %d does not exist, or belongs to another user", id)
	}
	if all {
		c.cancel()
	}
	c.stopQuery()
	return nil
}
