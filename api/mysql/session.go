package mysql

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"sluice.io/sluice/internal/sql"
	"sluice.io/sluice/internal/sql/syntax"
)

// session is one connection. It is owned by its goroutine, except for stopQuery.
type session struct {
	wire
	server   *Server
	id       uint32
	can      uint32 // abilities of both sides
	status   uint16
	user     string
	database string
	caller   Caller // without Reads it may read everything
	limit    int64  // sql_select_limit; 0: none
	mode     mode
	prepared map[uint32]*prepared
	lastID   uint32
	// warning is the one about the state that the last query of tables has read, for SHOW WARNINGS.
	warning string
	// warnings is the number of warnings of the answer that is being sent.
	warnings byte

	cancel    context.CancelFunc // ends the connection
	stopQuery context.CancelFunc // guarded by server.mu
}

// The commands.
const (
	comQuit, comInitDB, comQuery, comFieldList           = 1, 2, 3, 4
	comStatistics, comPing                               = 9, 14
	comPrepare, comExecute, comLongData                  = 22, 23, 24
	comClose, comReset, comSetOption, comResetConnection = 25, 26, 27, 31
)

// commands answers until the client leaves.
func (c *session) commands(ctx context.Context) error {
	for {
		if err := c.conn.SetReadDeadline(time.Now().Add(idleLimit)); err != nil {
			return err
		}

		p, err := c.read(maxCommand)
		if errors.Is(err, errTooLarge) {
			if err := c.fail(failure(1153, "08S01", "the command exceeds %d bytes", maxCommand)); err != nil {
				return err
			}
			continue
		}

		if err != nil {
			return err
		}
		if len(p) == 0 {
			return errors.New("the command packet is empty")
		}
		if p[0] == comQuit {
			return nil
		}
		if err := c.attended(ctx, func(ctx context.Context) error { return c.command(ctx, p[0], p[1:]) }); err != nil {
			return err
		}
	}
}

// command answers one command. Its error is one of the connection; others go to the client.
func (c *session) command(ctx context.Context, letter byte, p []byte) error {
	switch letter {
	case comPing, comSetOption:
		return c.ok()
	case comInitDB:
		if err := c.enterDatabase(ctx, string(p)); err != nil {
			return c.fail(err)
		}
		return c.ok()
	case comQuery:
		return c.query(ctx, string(p), nil, false)
	case comPrepare:
		return c.prepare(ctx, string(p))
	case comExecute:
		text, params, err := c.bound(p)
		if err != nil {
			return c.fail(err)
		}
		return c.query(ctx, text, params, true)
	case comLongData:
		c.longData(p)
		return nil // this command has no answer
	case comClose:
		in := cursor{rest: p}
		delete(c.prepared, uint32(in.whole(4)))
		return nil // nor has this
	case comReset:
		in := cursor{rest: p}
		if s := c.prepared[uint32(in.whole(4))]; s != nil {
			s.long, s.held = nil, 0
		}
		return c.ok()
	case comResetConnection:
		c.prepared, c.limit, c.mode = nil, 0, mode{}
		c.warning = ""
		return c.ok()
	case comStatistics:
		return c.send([]byte("Sluice " + c.server.Version))
	case comFieldList:
		table, _, _ := strings.Cut(string(p), "\x00")
		return c.fields(ctx, table)
	}

	return c.fail(failure(1047, "08S01", "command %d is not supported: send queries", letter))
}

// query runs a statement and sends the result.
func (c *session) query(ctx context.Context, text string, params []syntax.Literal, binary bool) error {
	c.server.Logger.Debug("asked", "client", c.id, "user", c.user, "statement", text[:min(len(text), 16<<10)])
	ctx, stop := context.WithTimeout(ctx, queryLimit)
	defer stop()

	c.server.mu.Lock()
	c.stopQuery = stop
	c.server.mu.Unlock()
	done, err := c.admit(ctx, text)
	if err != nil {
		return c.fail(err)
	}
	defer done()

	q, do, err := c.plan(ctx, text, params)
	if err == nil && do != nil { // KILL does not wait for the query that it stops
		err = do()
	}
	if err != nil {
		return c.fail(err)
	}
	if q == nil {
		return c.ok()
	}

	if !slight(q, text) {
		select {
		case c.server.slots <- struct{}{}:
			defer func() { <-c.server.slots }()
		case <-ctx.Done():
			return c.fail(ctx.Err())
		}
	}

	c.noteWarning(q, text)
	defer func() { c.warnings = 0 }()
	return c.rows(ctx, q, binary)
}

// noteWarning records the warning of a query that cannot read the newest state. As in MySQL, a statement without tables keeps the warning
// of an earlier one. So does SHOW.
func (c *session) noteWarning(q *sql.Query, text string) {
	if len(q.Tables()) == 0 || slight(q, text) {
		return
	}
	c.warning = q.Choice().Warning(time.Now())
	if c.warning != "" {
		c.warnings = 1
	}
}

// slight reports whether a statement need not wait for queries: it is short, reads no rows of the lake, and has no inner queries,
// whose joins could make any number of rows.
func slight(q *sql.Query, text string) bool {
	if len(text) > longQuery {
		return false
	}
	words := scan(text)
	if slices.ContainsFunc(words[1:], func(w word) bool { return w.is("SELECT") }) {
		return false
	}
	return !words[0].is("SELECT", "(", "WITH") || len(q.Tables()) == 0
}

// admit waits until a statement may be parsed, and returns the function to call when it is not needed any more.
func (c *session) admit(ctx context.Context, text string) (done func(), err error) {
	if len(text) <= longQuery {
		return func() {}, nil
	}
	select {
	case c.server.long <- struct{}{}:
		return func() { <-c.server.long }, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// ok reports that a command was done.
func (c *session) ok() error { return c.send(c.done(0)) }

// done returns the payload that ends an answer. With header 0xfe it follows rows.
func (c *session) done(header byte) []byte {
	return []byte{header, 0, 0, byte(c.status), byte(c.status >> 8), c.warnings, 0}
}

// endOfRows ends an answer that has rows.
func (c *session) endOfRows() error {
	if c.can&deprecatesEOF != 0 {
		return c.send(c.done(0xfe))
	}
	if err := c.endOfColumns(); err != nil {
		return err
	}
	return c.out.Flush()
}

// endOfColumns sends the packet that older clients expect after the columns.
func (c *session) endOfColumns() error {
	if c.can&deprecatesEOF != 0 {
		return nil
	}
	return c.write([]byte{0xfe, c.warnings, 0, byte(c.status), byte(c.status >> 8)})
}

// fail sends an error to the client.
func (c *session) fail(err error) error {
	f, ok := errors.AsType[*Failure](err)
	if !ok {
		f = &Failure{Code: 1105, State: "HY000", Text: err.Error()}
	}

	switch {
	case ok:
	case errors.Is(err, context.DeadlineExceeded):
		f = &Failure{3024, "HY000", fmt.Sprintf("the query took longer than %s: make it read less data", queryLimit)}
	case errors.Is(err, context.Canceled):
		f = &Failure{1317, "70100", "the query was stopped"}
	case sql.AtFault(err):
		f.Code, f.State = 1064, "42000"
	}

	return c.send(f.packet())
}

// enterDatabase selects the default database for names without one.
func (c *session) enterDatabase(ctx context.Context, name string) error {
	have, err := c.databases(ctx)
	if err != nil {
		return err
	}

	for _, d := range have {
		if strings.EqualFold(d, name) {
			c.database = d
			return nil
		}
	}

	return failure(1049, "42000", "there is no database %q; the available databases are: %s", name, strings.Join(have, ", "))
}

// prepared is a statement that is run with other values each time.
type prepared struct {
	text   string
	params int
	types  []byte // two bytes for each parameter, from the last time that they were sent
	long   map[uint64][]byte
	held   int // bytes in long; more than maxCommand: there were too many
}

func (c *session) prepare(ctx context.Context, text string) error {
	if len(c.prepared) >= maxPrepared {
		return c.fail(failure(1461, "42000", "%d statements are prepared: close some", maxPrepared))
	}
	done, err := c.admit(ctx, text)
	if err != nil {
		return c.fail(err)
	}
	defer done()

	n := parameters(scan(text))
	if n > math.MaxUint16 {
		return c.fail(failure(1390, "HY000", "a statement can have at most %d parameters", math.MaxUint16))
	}

	held := len(text)
	for _, s := range c.prepared {
		held += len(s.text)
	}
	if held > maxHeld {
		return c.fail(failure(1461, "42000", "the prepared statements have more than %d bytes: close some", maxHeld))
	}
	s := &prepared{text: text, params: n}

	// The columns are sent now if they are known. Clients use those that are sent with the rows.
	q, _, err := c.plan(ctx, text, make([]syntax.Literal, n))
	if err != nil && n == 0 {
		return c.fail(err)
	}
	if c.prepared == nil {
		c.prepared = map[uint32]*prepared{}
	}

	c.lastID++
	c.prepared[c.lastID] = s
	var cols []column
	if err == nil && q != nil {
		cols = columnsOf(q.Schema())
	}

	id := c.lastID
	if err := c.write([]byte{0, byte(id), byte(id >> 8), byte(id >> 16), byte(id >> 24), byte(len(cols)), byte(len(cols) >> 8),
		byte(n), byte(n >> 8), 0, 0, 0}); err != nil {
		return err
	}

	for range n {
		if err := c.write(column{name: "?", kind: typeVarString, charset: anyText}.packet()); err != nil {
			return err
		}
	}

	if n > 0 {
		if err := c.endOfColumns(); err != nil {
			return err
		}
	}

	for _, col := range cols {
		if err := c.write(col.packet()); err != nil {
			return err
		}
	}

	if len(cols) > 0 {
		if err := c.endOfColumns(); err != nil {
			return err
		}
	}
	return c.out.Flush()
}

// longData appends to a parameter that is sent in several parts.
func (c *session) longData(p []byte) {
	in := cursor{rest: p}
	s := c.prepared[uint32(in.whole(4))]
	n := in.whole(2)
	if s == nil || in.bad || n >= uint64(s.params) {
		return // the execution reports it
	}
	if s.long == nil {
		s.long = map[uint64][]byte{}
	}

	held := len(in.rest)
	for _, p := range c.prepared {
		held += p.held
	}

	s.held += len(in.rest)
	if s.held > maxCommand || held > maxHeld {
		s.long, s.held = nil, maxCommand+1
		return
	}
	s.long[n] = append(s.long[n], in.rest...)
}

// bound reads a request to run a prepared statement.
func (c *session) bound(p []byte) (string, []syntax.Literal, error) {
	in := cursor{rest: p}
	s := c.prepared[uint32(in.whole(4))]
	if s == nil {
		return "", nil, failure(1243, "HY000", "there is no such prepared statement")
	}
	if s.held > maxCommand {
		s.long, s.held = nil, 0
		return "", nil, failure(1153, "08S01", "the parameters of the statement exceed %d bytes", maxCommand)
	}

	in.take(1 + 4) // cursors are not supported, so all rows are sent at once
	if s.params == 0 {
		return s.text, nil, nil
	}

	nulls := in.take(uint64(s.params+7) / 8)
	if in.whole(1) == 1 {
		s.types = append([]byte(nil), in.take(2*uint64(s.params))...)
	}
	if in.bad || len(s.types) != 2*s.params {
		return "", nil, failure(1210, "HY000", "the parameters cannot be read")
	}

	out := make([]syntax.Literal, s.params)
	for i := range out {
		if long, ok := s.long[uint64(i)]; ok {
			out[i] = syntax.Literal{Kind: syntax.String, Text: string(long)}
			continue
		}
		if nulls[i/8]>>(i%8)&1 == 1 {
			continue // the zero literal is NULL
		}

		var err error
		out[i], err = literal(&in, s.types[2*i], s.types[2*i+1]&0x80 != 0)
		if err != nil {
			return "", nil, fmt.Errorf("parameter %d: %w", i+1, err)
		}
	}

	s.long, s.held = nil, 0
	if in.bad {
		return "", nil, failure(1210, "HY000", "the parameters cannot be read")
	}
	return s.text, out, nil
}

func number(text string) syntax.Literal { return syntax.Literal{Kind: syntax.Number, Text: text} }

// signed returns the number that the lowest bits of x are.
func signed(x uint64, bits int) int64 { return int64(x<<(64-bits)) >> (64 - bits) }

func whole(in *cursor, bytes int, unsigned bool) syntax.Literal {
	x := in.whole(uint64(bytes))
	if unsigned {
		return number(strconv.FormatUint(x, 10))
	}
	return number(strconv.FormatInt(signed(x, 8*bytes), 10))
}
