package postgres

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"

	"sluice.io/sluice/connectors/capture"
)

const (
	connectTimeout = 15 * time.Second
	queryTimeout   = time.Minute
	closeTimeout   = 2 * time.Second
	// lockTimeout is above the default of deadlock_timeout, after which an autovacuum gives way.
	lockTimeout = 2 * time.Second
)

// The values of SQLSTATE that are told apart.
const (
	codeProtocol        = "08P01"
	codeNotAuthorized   = "28000"
	codeWrongPassword   = "28P01"
	codeNoDatabase      = "3D000"
	codeNoSchema        = "3F000"
	codeDeadlock        = "40P01"
	codeNoPrivilege     = "42501"
	codeNoColumn        = "42703"
	codeNoTable         = "42P01"
	codeLockNotObtained = "55P03"
)

// conn is a session.
type conn struct {
	pg      *pgconn.PgConn
	version int // the major version
	// moneyScale is the number of digits after the point that lc_monetary gives.
	moneyScale int
	// zone is the time zone that sessions of the database start with. This one has UTC.
	zone  string
	types map[uint32]*pgType
	// anyBytes means that the database's encoding is SQL_ASCII, so that its texts may not be UTF-8.
	anyBytes bool
	// provider is the managed service that runs the server. It is nil until leavesToProvider has needed it.
	provider *capture.Provider
}

func address(o *capture.Options) string { return net.JoinHostPort(o.Host, strconv.Itoa(o.Port)) }

// applicationName tells this connector's sessions from others. The server keeps 63 bytes of printable ASCII.
func applicationName(o *capture.Options) string {
	name := strconv.QuoteToASCII("sluice " + o.Name)
	return name[1:min(len(name)-1, 64)]
}

// configure returns the settings of a session. Neither the node's environment nor its files supply credentials: they would be sent
// to any host that a connector names.
func configure(o *capture.Options, replication bool) (*pgconn.Config, error) {
	if o.Host == "" || o.User == "" || o.Database == "" {
		return nil, &capture.Finding{Text: "PostgreSQL needs database.hostname, database.user and database.dbname: set all three"}
	}
	var text strings.Builder
	for _, s := range [][2]string{{"host", o.Host}, {"port", strconv.Itoa(o.Port)}, {"sslmode", cmp.Or(o.TLS.Mode, "prefer")},
		{"sslrootcert", o.TLS.RootCert}, {"sslcert", o.TLS.Cert}, {"sslkey", o.TLS.Key}, {"sslpassword", ""}, {"passfile", ""},
		{"user", o.User}, {"dbname", o.Database}, {"target_session_attrs", "any"}} {
		fmt.Fprintf(&text, "%s='%s' ", s[0], strings.NewReplacer(`\`, `\\`, `'`, `\'`).Replace(s[1]))
	}

	config, err := pgconn.ParseConfigWithOptions(text.String(),
		pgconn.ParseConfigOptions{GetSSLPassword: func(context.Context) string { return o.TLS.KeyPassword }})
	if err != nil {
		return nil, &capture.Finding{Text: fmt.Sprintf("the settings for PostgreSQL at %s cannot be used: %v. Correct database.port or the "+
			"database.ssl* properties, whose files must be in PEM format", address(o), cmp.Or(errors.Unwrap(err), err))}
	}

	config.Password, config.ConnectTimeout = o.Password, connectTimeout
	if o.TLS.ChannelBinding != "" && o.TLS.ChannelBinding != "prefer" { // the default does not weaken PGCHANNELBINDING
		config.ChannelBinding = o.TLS.ChannelBinding
	}

	config.RequireAuth = cmp.Or(o.TLS.RequireAuth, config.RequireAuth)
	if config.RequireAuth == "" {
		config.AfterNetConnect = func(_ context.Context, attempt *pgconn.Config, socket net.Conn) (net.Conn, error) {
			attempt.RequireAuth = allowedAuth(o.TLS, socket)
			return socket, nil
		}
	}

	config.BuildFrontend = func(r io.Reader, w io.Writer) *pgproto3.Frontend {
		return pgproto3.NewFrontend(bufio.NewReaderSize(r, 128<<10), w)
	}

	// With these, a value has the same text in the log and in a query.
	config.RuntimeParams = map[string]string{
		"application_name":            applicationName(o),
		"client_encoding":             "UTF8",
		"DateStyle":                   "ISO",
		"IntervalStyle":               "iso_8601",
		"extra_float_digits":          "3",
		"bytea_output":                "hex",
		"standard_conforming_strings": "on",
	}

	// With any other schema on the path, a function or an operator of another user could run with the source's privileges.
	config.RuntimeParams["search_path"] = "pg_catalog"
	if replication {
		config.RuntimeParams["replication"] = "database"
	}
	return config, nil
}

// noPlainPassword is the value of require_auth that allows every method except sending the password itself.
const noPlainPassword = "!password"

// allowedAuth returns the value of require_auth for a connection. It is empty if every method is allowed.
func allowedAuth(t capture.TLS, socket net.Conn) string {
	if _, isEncrypted := socket.(*tls.Conn); isEncrypted || t.AllowsPlainPassword(socket.RemoteAddr()) {
		return ""
	}
	return noPlainPassword
}

// connect opens a session for queries, or one for the commands of replication.
func connect(ctx context.Context, o *capture.Options, replication bool) (*conn, error) {
	if f := knownPooler(o); f != nil {
		return nil, f
	}
	config, err := configure(o, replication)
	if err != nil {
		return nil, err
	}

	pg, err := pgconn.ConnectConfig(ctx, config)
	if err != nil {
		return nil, cmp.Or(ctx.Err(), explainConnect(o, replication, err))
	}
	c := &conn{pg: pg, types: map[uint32]*pgType{}, anyBytes: pg.ParameterStatus("server_encoding") == "SQL_ASCII"}

	// Not every version has all of these. With row_security off, a query fails rather than leave rows out. In version 14.1,
	// memoizing can give a table the key of another.
	setup := fmt.Sprintf(`SELECT set_config(name, value, false) FROM pg_settings JOIN (VALUES ('statement_timeout', '0'),
		('idle_in_transaction_session_timeout', '0'), ('idle_session_timeout', '0'), ('transaction_timeout', '0'), ('jit', 'off'),
		('row_security', 'off'), ('enable_memoize', 'off'), ('max_parallel_workers_per_gather', '0'), ('lock_timeout', '%d'),
		('wal_sender_timeout', '%d')) AS v(name, value) USING (name) WHERE context = 'user';
		SELECT current_setting('server_version_num')::int / 10000, scale(0::money::numeric)`,
		lockTimeout.Milliseconds(), senderTimeout.Milliseconds())
	rows, err := c.execSeveral(ctx, setup)

	c.zone = pg.ParameterStatus("TimeZone")
	if err == nil && c.zone != "UTC" { // so that a time has the same text in the log and in a query
		_, err = c.exec(ctx, "SET TimeZone = 'UTC'")
	}
	if err == nil && c.anyBytes { // otherwise the server refuses to send such a text, and with it the rest of the log
		_, err = c.exec(ctx, "SET client_encoding = 'SQL_ASCII'")
	}
	if err != nil {
		c.close()
		return nil, fmt.Errorf("preparing a session of PostgreSQL at %s: %w", address(o), err)
	}

	c.version, _ = strconv.Atoi(rows[0][0])
	c.moneyScale, _ = strconv.Atoi(rows[0][1])
	return c, nil
}

// explainConnect returns a Finding for a failed attempt to connect, unless it is likely to pass by itself.
func explainConnect(o *capture.Options, replication bool, err error) error {
	at := "PostgreSQL at " + address(o)
	if server, ok := errors.AsType[*pgconn.PgError](err); ok {
		f := &capture.Finding{}
		switch {
		case server.Code == codeProtocol && strings.Contains(server.Message, "unsupported startup parameter"): // PgBouncer
			return pooler(o, usePostgresItself)
		case server.Code == codeWrongPassword:
			f.Text = fmt.Sprintf("%s rejected the password of user %q, or the user does not exist: correct database.password or database.user",
				at, o.User)
		case server.Code == codeNoDatabase:
			f.Text = fmt.Sprintf("%s has no database %q: correct database.dbname", at, o.Database)
		case server.Code == codeNoPrivilege && replication:
			f.Text, f.Repair = fmt.Sprintf("user %q does not have the replication privilege on %s", o.User, at), "ALTER ROLE "+ident(o.User)+
				" REPLICATION;"
		case server.Code == codeNoPrivilege:
			f.Text = fmt.Sprintf("user %q is not allowed to connect to database %q of %s", o.User, o.Database, at)
			f.Repair = fmt.Sprintf("GRANT CONNECT ON DATABASE %s TO %s;", ident(o.Database), ident(o.User))
		case server.Code == codeNotAuthorized && strings.Contains(server.Message, "pg_hba.conf"):
			f.Text = fmt.Sprintf("%s reports: %s. Add a line for this client to pg_hba.conf and reload the server", at, server.Message)
		case server.Code == codeNotAuthorized:
			f.Text = fmt.Sprintf("%s reports: %s. Correct database.user, or the certificate in database.sslcert", at, server.Message)
		default:
			return fmt.Errorf("connecting to %s: %w", at, server)
		}

		return f
	}

	var network *net.OpError
	var name *net.DNSError
	cause := strings.Join(strings.Fields(cmp.Or(errors.Unwrap(err), err).Error()), " ")
	switch {
	case errors.As(err, new(*tls.CertificateVerificationError)) || errors.As(err, new(x509.UnknownAuthorityError)):
		return &capture.Finding{Text: fmt.Sprintf("the certificate of %s is not accepted (%s): set database.sslrootcert to the CA certificate "+
			"file, and database.hostname to a host name that the certificate covers", at, cause)}
	case errors.As(err, &name):
		cause = name.Err
	case errors.As(err, &network) && network.Op == "dial":
		cause = network.Err.Error()
	case strings.Contains(cause, "channel binding"):
		return &capture.Finding{Text: fmt.Sprintf("%s does not offer the channel binding that is required (%s): enable TLS and "+
			"scram-sha-256 in the server, or remove channel_binding from the URL (database.channelBinding)", at, cause)}
	case o.TLS.RequireAuth == "" && strings.Contains(cause, strconv.Quote(noPlainPassword)):
		return &capture.Finding{
			PasswordWithheld: true,
			Text: fmt.Sprintf("%s asks for a plain password without TLS, so it was not sent: set ssl=on in the server, or use scram-sha-256 in "+
				"pg_hba.conf. To send it anyway, add sslmode=prefer to the URL (database.sslmode)", at),
		}
	case strings.Contains(cause, "require_auth"):
		return &capture.Finding{Text: fmt.Sprintf("%s does not use a required authentication method (%s): change the method in pg_hba.conf, or "+
			"correct require_auth in the URL (database.requireAuth)", at, cause)}
	case strings.Contains(cause, "server refused TLS"):
		return &capture.Finding{Text: fmt.Sprintf("%s does not support TLS, which database.sslmode=%s requires: set ssl=on in the server",
			at, o.TLS.Mode)}
	}

	return &capture.Finding{Text: fmt.Sprintf("cannot connect to %s (%s): start the server, or correct database.hostname and database.port",
		at, cause)}
}

func (c *conn) close() {
	ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	_ = c.pg.Close(ctx) // the socket is closed in any case
	select {
	case <-c.pg.CleanupDone():
	case <-ctx.Done():
	}
}

// execSeveral is exec for statements that may go to a replication session, and that have semicolons only between them. Before
// PostgreSQL 14.2, such a session takes a second statement for a syntax error, so version 14 gets one at a time.
func (c *conn) execSeveral(ctx context.Context, sql string) (rows [][]string, err error) {
	if !strings.HasPrefix(c.pg.ParameterStatus("server_version"), "14") {
		return c.exec(ctx, sql)
	}

	for statement := range strings.SplitSeq(sql, ";") {
		rows, err = c.exec(ctx, statement)
		if err != nil {
			return nil, err
		}
	}
	return rows, nil
}

// exec runs statements, and returns the rows of the last one. NULL is an empty text.
func (c *conn) exec(ctx context.Context, sql string) ([][]string, error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()

	results, err := c.pg.Exec(ctx, sql).ReadAll()
	if err != nil || len(results) == 0 {
		return nil, err
	}

	var rows [][]string
	for _, values := range results[len(results)-1].Rows {
		row := make([]string, len(values))
		for i, v := range values {
			row[i] = string(v)
		}
		rows = append(rows, row)
	}

	return rows, nil
}

// query returns the rows of a query as structs, whose fields have the names of its columns. An oid must be cast to int8.
func query[T any](ctx context.Context, c *conn, format string, args ...any) ([]T, error) {
	rows, err := c.exec(ctx, "SELECT coalesce(json_agg(q), '[]') FROM ("+fmt.Sprintf(format, args...)+") q")
	if err != nil {
		return nil, fmt.Errorf("reading PostgreSQL's catalogue: %w", err)
	}
	var result []T
	return result, json.Unmarshal([]byte(rows[0][0]), &result)
}

// hasCode reports whether err is the server's, with one of these values of SQLSTATE.
func hasCode(err error, codes ...string) bool {
	var server *pgconn.PgError
	return errors.As(err, &server) && slices.Contains(codes, server.Code)
}

func ident(name string) string { return `"` + strings.ReplaceAll(name, `"`, `""`) + `"` }

func literal(text string) string { return "'" + strings.ReplaceAll(text, "'", "''") + "'" }

func qualified(id capture.TableID) string { return ident(id.Schema) + "." + ident(id.Name) }

// oidArray returns an SQL array.
func oidArray(oids []uint32) string {
	texts := make([]string, len(oids))
	for i, oid := range oids {
		texts[i] = strconv.FormatUint(uint64(oid), 10)
	}
	return "'{" + strings.Join(texts, ",") + "}'::oid[]"
}
