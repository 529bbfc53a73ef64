package mysql

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/go-mysql-org/go-mysql/client"
	gomysql "github.com/go-mysql-org/go-mysql/mysql"

	"sluice.io/sluice/connectors/capture"
)

const (
	connectTimeout = 10 * time.Second
	// queryTimeout is how long the server may be silent after a request.
	queryTimeout = time.Minute
	// pollInterval is how often a waiting read looks at its context.
	pollInterval = 100 * time.Millisecond
	maxPacket    = 1<<24 - 1
	// keptBuffer is the size above which a buffer is not reused.
	keptBuffer = 1 << 20
)

// session makes the server print values as this package reads them, and lifts limits that a reader would run into.
const session = "SET NAMES utf8mb4, SESSION time_zone='+00:00', SESSION sql_mode='ALLOW_INVALID_DATES', SESSION lock_wait_timeout=5, " +
	"SESSION sql_select_limit=18446744073709551615, SESSION sql_big_selects=1, SESSION autocommit=1, " +
	"SESSION wait_timeout=2147483, SESSION net_write_timeout=2147483"

// Numbers of the server's errors.
const (
	errDatabaseDenied = 1044
	errAccessDenied   = 1045
	errNoDatabase     = 1049
	errNoColumn       = 1054
	errSyntax         = 1064
	errHostDenied     = 1130
	errTableDenied    = 1142
	errNoTable        = 1146
	errNoIndex        = 1176
	errLockTimeout    = 1205
	errDeadlock       = 1213
	errNeedsRight     = 1227
	errReadingBinlog  = 1236
	errOptionPrevents = 1290
	errTableChanged   = 1412
	errNoPassword     = 1698
	errReadOnly       = 1836
	errInsecure       = 3159
)

// isError reports whether err is an error of the server with one of the numbers.
func isError(err error, numbers ...uint16) bool {
	var e *gomysql.MyError
	return errors.As(err, &e) && slices.Contains(numbers, e.Code)
}

// conn is a session. The library signs in; from then on packets are read here, in place and without converting their values.
type conn struct {
	net     net.Conn
	in      *bufio.Reader
	mariaDB bool
	// version is that of the greeting.
	version string
	// ctx and patience limit the reads of the current request. A read that times out can be repeated.
	ctx     context.Context
	timeout time.Duration
	packet  []byte
	row     [][]byte
	// columns has the names of the columns of the last query.
	columns []string
}

// dial opens a session in a database, or in none.
func dial(ctx context.Context, o *capture.Options, database string) (*conn, error) {
	if capture.AtRDSProxy(o.Host) {
		return nil, pooler(o, "RDS Proxy")
	}
	secure, err := tlsConfig(o)
	if err != nil {
		return nil, err
	}

	first := secure
	if o.TLS.Mode == "allow" {
		first = nil
	}

	c, err := login(ctx, o, database, first)
	if first != secure && isError(err, errAccessDenied, errInsecure) {
		c, err = login(ctx, o, database, secure)
	}

	if err != nil {
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		return nil, explainDial(o, database, err)
	}

	if strings.Contains(c.version, "Vitess") || strings.Contains(c.version, "PlanetScale") {
		c.close()
		return nil, &capture.Finding{Text: "the database at " + address(o) + " is Vitess or PlanetScale, whose gateway pools connections " +
			"and offers no binary log: read it with Debezium's Vitess connector"}
	}

	limit := ", SESSION max_execution_time=0"
	if c.mariaDB {
		limit = ", SESSION max_statement_time=0"
	}
	if err := c.exec(ctx, session+limit); err != nil {
		c.close()
		return nil, fmt.Errorf("set up a session at %s: %w", address(o), err)
	}
	return c, nil
}

// network returns unix if the host is the path of a socket.
func network(o *capture.Options) string {
	if strings.HasPrefix(o.Host, "/") {
		return "unix"
	}
	return "tcp"
}

func address(o *capture.Options) string {
	if network(o) == "unix" {
		return o.Host
	}
	return net.JoinHostPort(o.Host, strconv.Itoa(o.Port))
}

var errNoTLS = errors.New("the server offers no TLS")

// greeted is a socket whose first packet has been looked at.
type greeted struct {
	net.Conn
	in *bufio.Reader
}

func (g greeted) Read(p []byte) (int, error) { return g.in.Read(p) }

// offersTLS looks at the greeting. To try TLS and connect again would count as an error, for which a server may block this machine.
func (g greeted) offersTLS() (bool, error) {
	head, err := g.in.Peek(5)
	if err != nil {
		return false, err
	}
	if head[2] != 0 || head[3] != 0 {
		return false, errors.New("it does not use the MySQL protocol")
	}

	p, err := g.in.Peek(4 + int(littleEndian(head[:3])))
	if err != nil {
		return false, err
	}
	if len(p) > 7 && p[4] == gomysql.ERR_HEADER {
		return false, &gomysql.MyError{Code: binary.LittleEndian.Uint16(p[5:]), Message: string(p[7:])}
	}

	_, afterVersion, _ := bytes.Cut(p[4:], []byte{0})
	r := reader{rest: afterVersion}
	r.take(13) // the session's number and a part of the salt
	return uint32(r.fixed(2))&gomysql.CLIENT_SSL != 0, r.err()
}

func handshake(ctx context.Context, socket greeted, o *capture.Options, database string, secure *tls.Config) (*client.Conn, error) {
	switch offered, err := socket.offersTLS(); {
	case err != nil:
		return nil, err
	case !offered && secure != nil && !slices.Contains([]string{"", "allow", "prefer"}, o.TLS.Mode):
		return nil, errNoTLS
	case !offered:
		secure = nil
	}

	open := func(context.Context, string, string) (net.Conn, error) { return socket, nil }
	return client.ConnectWithDialer(ctx, "tcp", address(o), o.User, o.Password, database, open, func(c *client.Conn) error {
		c.UnsetCapability(gomysql.CLIENT_QUERY_ATTRIBUTES | gomysql.CLIENT_DEPRECATE_EOF)
		c.SetAttributes(map[string]string{"program_name": "sluice"})
		c.SetTLSConfig(secure)
		if o.TLS.AllowsPlainPassword(socket.RemoteAddr()) {
			c.AllowCleartextPasswords()
		}
		return nil
	})
}

func login(ctx context.Context, o *capture.Options, database string, secure *tls.Config) (*conn, error) {
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()

	socket, err := new(net.Dialer).DialContext(ctx, network(o), address(o))
	if err != nil {
		return nil, err
	}

	stop := context.AfterFunc(ctx, func() { _ = socket.Close() })
	library, err := handshake(ctx, greeted{socket, bufio.NewReader(socket)}, o, database, secure)
	if !stop() {
		err = fmt.Errorf("no greeting within %s", connectTimeout)
	}
	if err != nil {
		_ = socket.Close()
		return nil, err
	}

	version := library.GetServerVersion()
	c := &conn{net: library.Conn.Conn, version: version, mariaDB: strings.Contains(version, "MariaDB")}
	c.in = bufio.NewReaderSize(c, 64<<10)
	return c, nil
}

// explainDial turns the failure to sign in into advice.
func explainDial(o *capture.Options, database string, err error) *capture.Finding {
	var (
		server     *gomysql.MyError
		unverified *tls.CertificateVerificationError
	)
	text := func(format string, args ...any) *capture.Finding {
		return &capture.Finding{Text: "the database at " + address(o) + " " + fmt.Sprintf(format, args...)}
	}
	errors.As(err, &server)

	switch {
	case isError(err, errAccessDenied, errNoPassword):
		return text("rejected the login of user %q (%s): correct database.user and database.password", o.User, server.Message)
	case isError(err, errNoDatabase):
		return text("has no database %q: specify one that SHOW DATABASES lists", database)
	case isError(err, errDatabaseDenied):
		f := text("has no database %q that user %q may read", database, o.User)
		f.Repair = fmt.Sprintf("-- with the host of the user's account in place of %%\nGRANT SELECT, LOCK TABLES ON %s.* TO %s@'%%';",
			quoteName(database), quoteText(o.User))
		return f
	case isError(err, errHostDenied):
		f := text("has no account for this machine (%s)", server.Message)
		f.Repair = fmt.Sprintf("-- with a password of your own:\n-- CREATE USER %s@'%%' IDENTIFIED BY 'the password';", quoteText(o.User))
		return f
	case isError(err, errInsecure):
		return text("accepts only TLS: set database.ssl.mode=required")
	case server != nil:
		return text("refuses the session: %s", server.Message)
	case errors.Is(err, errNoTLS):
		return text("offers no TLS: give the server a certificate (ssl_cert and ssl_key), or set database.ssl.mode=preferred")
	case errors.Is(err, gomysql.ErrClearPasswordNotSecure):
		f := text("asks for a plain password without TLS, so it was not sent: give the server a certificate (ssl_cert and ssl_key). To send " +
			"it anyway, add ssl-mode=preferred to the URL (database.ssl.mode)")
		f.PasswordWithheld = true
		return f
	case errors.As(err, &unverified):
		return text("has a certificate that is not accepted (%v): set database.sslrootcert to the PEM file of its certificate authority, and "+
			"database.hostname to a name in the certificate", unverified.Err)
	}

	return text("cannot be reached as MySQL or MariaDB (%v): correct database.hostname and database.port", err)
}

// tlsConfig returns nil if TLS is disabled.
func tlsConfig(o *capture.Options) (*tls.Config, error) {
	t := o.TLS
	if t.Mode == "disable" {
		return nil, nil
	}
	if t.Mode == "verify-ca" && t.RootCert == "" { // The system's authorities sign for anybody, so only the name identifies the server.
		t.Mode = "verify-full"
	}
	conf := &tls.Config{ServerName: o.Host, MinVersion: tls.VersionTLS12, InsecureSkipVerify: t.Mode != "verify-full"}

	if t.RootCert != "" {
		text, err := os.ReadFile(t.RootCert)
		conf.RootCAs = x509.NewCertPool()
		if err == nil && !conf.RootCAs.AppendCertsFromPEM(text) {
			err = errors.New("it has no certificate")
		}
		if err != nil {
			return nil, &capture.Finding{Text: fmt.Sprintf("database.sslrootcert must be the path of a PEM file, but %s cannot be used: %v",
				t.RootCert, err)}
		}
	}

	if t.Mode == "verify-ca" || (t.Mode == "require" && t.RootCert != "") {
		conf.VerifyConnection = func(s tls.ConnectionState) error {
			chain := x509.VerifyOptions{Roots: conf.RootCAs, Intermediates: x509.NewCertPool()}
			for _, c := range s.PeerCertificates[1:] {
				chain.Intermediates.AddCert(c)
			}
			if _, err := s.PeerCertificates[0].Verify(chain); err != nil {
				return &tls.CertificateVerificationError{Err: err}
			}
			return nil
		}
	}

	if t.Cert != "" || t.Key != "" {
		pair, err := tls.LoadX509KeyPair(t.Cert, t.Key)
		if err != nil {
			return nil, &capture.Finding{Text: fmt.Sprintf("database.sslcert and database.sslkey must be the paths of PEM files, and the key must "+
				"not have a password: %v", err)}
		}
		conf.Certificates = []tls.Certificate{pair}
	}
	return conf, nil
}

// Read fills c.in.
func (c *conn) Read(p []byte) (int, error) {
	for waited := pollInterval; ; waited += pollInterval {
		if err := c.ctx.Err(); err != nil {
			return 0, err
		}
		if err := c.net.SetReadDeadline(time.Now().Add(pollInterval)); err != nil {
			return 0, err
		}

		if n, err := c.net.Read(p); n > 0 {
			return n, nil
		} else if !errors.Is(err, os.ErrDeadlineExceeded) || waited >= c.timeout {
			return 0, err
		}
	}
}

// close ends the session. It may be called again.
func (c *conn) close() {
	if c.net.SetWriteDeadline(time.Now().Add(pollInterval)) == nil {
		_, _ = c.net.Write([]byte{1, 0, 0, 0, gomysql.COM_QUIT}) // else the server logs an aborted connection
	}
	_ = c.net.Close()
}

// send starts a request.
func (c *conn) send(ctx context.Context, command byte, body []byte) error {
	if len(body) >= maxPacket-1 {
		return fmt.Errorf("a request of %d bytes is too long", len(body))
	}
	c.ctx, c.timeout = ctx, max(c.timeout, queryTimeout)
	if err := c.net.SetWriteDeadline(time.Now().Add(queryTimeout)); err != nil {
		return err
	}
	_, err := c.net.Write(append(append(binary.LittleEndian.AppendUint32(nil, uint32(len(body)+1)), command), body...))
	return err
}

// receive returns the next packet, which is not empty and is valid until the next call. The server's error is a *gomysql.MyError.
func (c *conn) receive() ([]byte, error) {
	c.packet = c.packet[:0]
	if cap(c.packet) > keptBuffer {
		c.packet = nil
	}

	for n := maxPacket; n == maxPacket; {
		head, err := c.in.Peek(4)
		if err == nil {
			n = int(littleEndian(head[:3]))
			_, _ = c.in.Discard(4) // they are buffered
			at := len(c.packet)
			c.packet = slices.Grow(c.packet, n)[:at+n]
			_, err = io.ReadFull(c.in, c.packet[at:])
		}

		if err != nil {
			_ = c.net.Close()
			return nil, fmt.Errorf("the connection to the database is lost: %w", err)
		}
	}

	p := c.packet
	switch {
	case len(p) == 0:
		return nil, errMalformed
	case p[0] == gomysql.ERR_HEADER && len(p) >= 9:
		return nil, &gomysql.MyError{Code: binary.LittleEndian.Uint16(p[1:]), State: string(p[4:9]), Message: string(p[9:])}
	}
	return p, nil
}

func isEOF(packet []byte) bool { return packet[0] == gomysql.EOF_HEADER && len(packet) < 9 }

// query passes on the rows of a statement as they arrive; NULL is nil. An error of each closes the session.
func (c *conn) query(ctx context.Context, statement string, each func(row [][]byte) error) error {
	if err := c.send(ctx, gomysql.COM_QUERY, []byte(statement)); err != nil {
		return err
	}
	p, err := c.receive()
	if err != nil || p[0] == gomysql.OK_HEADER {
		return err
	}

	c.columns = c.columns[:0]
	for described := false; ; {
		p, err = c.receive()
		switch {
		case err != nil:
			return err
		case isEOF(p) && described:
			return nil
		case isEOF(p):
			described = true
		case !described:
			c.columns = append(c.columns, columnName(p))
		default:
			r := reader{rest: p}
			for c.row = c.row[:0]; len(r.rest) > 0; {
				c.row = append(c.row, r.nullable())
			}

			if err = r.err(); err == nil {
				err = each(c.row)
			}
			if err != nil {
				_ = c.net.Close()
				return err
			}
		}
	}
}

// exec runs statements, and ignores their rows.
func (c *conn) exec(ctx context.Context, statements ...string) error {
	for _, s := range statements {
		if err := c.query(ctx, s, func([][]byte) error { return nil }); err != nil {
			return err
		}
	}
	return nil
}

// texts returns all rows of a statement; NULL is "".
func (c *conn) texts(ctx context.Context, statement string) (rows [][]string, err error) {
	err = c.query(ctx, statement, func(row [][]byte) error {
		values := make([]string, len(row))
		for i, v := range row {
			values[i] = string(v)
		}
		rows = append(rows, values)
		return nil
	})
	return rows, err
}

// columnName returns the name in the definition of a column. It follows those of the catalog, the database, the alias and the table.
func columnName(definition []byte) string {
	r := reader{rest: definition}
	for range 4 {
		r.counted()
	}
	return string(r.counted())
}

// one returns the first row of a statement that has one.
func (c *conn) one(ctx context.Context, statement string) ([]string, error) {
	rows, err := c.texts(ctx, statement)
	if err != nil {
		return nil, err
	}
	if len(rows) == 0 {
		return nil, fmt.Errorf("%s returns no row", statement)
	}
	return rows[0], nil
}

func quoteName(name string) string { return "`" + strings.ReplaceAll(name, "`", "``") + "`" }

func quoteTable(id capture.TableID) string { return quoteName(id.Schema) + "." + quoteName(id.Name) }

var textEscaper = strings.NewReplacer(`'`, `''`, `\`, `\\`)

func quoteText(text string) string { return "'" + textEscaper.Replace(text) + "'" }
