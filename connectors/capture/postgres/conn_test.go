package postgres

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/internal/sys/guard"
	"sluice.io/sluice/internal/testkit/pgserver"
	"sluice.io/sluice/internal/testkit/ports"
	"sluice.io/sluice/internal/testkit/proc"
)

func testWrongConnection(f *fixture) {
	f.sql("CREATE ROLE app LOGIN PASSWORD 'right'")
	f.Setenv("PGPASSWORD", "right")
	refused := func(want string, change func(*capture.Options)) {
		f.Helper()
		o := *f.options
		change(&o)
		_, err := Open(f.Context(), &o)
		f.equal(strings.Contains(fails[*capture.Finding](f, err, want).Error(), "hunter2"), false)
	}

	refused("database.password", func(o *capture.Options) { o.User, o.Password = "app", "hunter2" })
	refused(`user "app"`, func(o *capture.Options) { o.User = "app" })
	refused(`no database "sh'p\\`, func(o *capture.Options) { o.Database = `sh'p\` })
	refused("(connect: connection refused): start the server", func(o *capture.Options) { o.Port = ports.Free(f) })
	refused("ssl=on", func(o *capture.Options) { o.TLS.Mode = "require" })
	refused("no such file", func(o *capture.Options) { o.TLS = capture.TLS{Mode: "verify-full", RootCert: f.TempDir() + "/absent"} })
	refused("set all three", func(o *capture.Options) { o.Database = "" })

	f.options.User = "app"
	f.options.Password = "right"
	_, err := connect(f.Context(), f.options, true)
	fails[*capture.Finding](f, err, "does not have the replication privilege", `ALTER ROLE "app" REPLICATION;`)
	f.sql("REVOKE CONNECT ON DATABASE postgres FROM PUBLIC")
	refused(`GRANT CONNECT ON DATABASE "postgres" TO "app";`, func(*capture.Options) {})
	f.sql("GRANT CONNECT ON DATABASE postgres TO PUBLIC; ALTER ROLE app NOLOGIN")
	refused("Correct database.user", func(*capture.Options) {})

	f.sql("ALTER ROLE app LOGIN CONNECTION LIMIT 0")
	_, err = Open(f.Context(), f.options)
	fails[*pgconn.PgError](f, err, "too many connections") // this passes by itself, so it is not a Finding

	ctx, cancel := context.WithCancel(f.Context())
	cancel()
	_, err = Open(ctx, f.options)
	f.equal(errors.Is(err, context.Canceled), true)
}

func TestAdviceForFailedConnections(t *testing.T) {
	for want, cause := range map[string]error{
		"(no such host): start":   &net.DNSError{Err: "no such host"},
		"database.sslrootcert":    &tls.CertificateVerificationError{Err: errors.New("expired")},
		"the CA certificate file": x509.UnknownAuthorityError{},
		"Add a line for this cli": &pgconn.PgError{Code: "28000", Message: "no pg_hba.conf entry for host"},
	} {
		f, ok := errors.AsType[*capture.Finding](explainConnect(optionsFor(1, "shop"), false, cause))
		if !ok || !strings.Contains(f.Text, want) {
			t.Errorf("got %v for %v, want %q", f, cause, want)
		}
	}
}

func TestOnlyTheConnectorSuppliesCredentials(t *testing.T) {
	passwords := filepath.Join(t.TempDir(), "pgpass")
	if err := os.WriteFile(passwords, []byte("*:*:*:*:from the file\n"), 0o600); err != nil {
		t.Fatal(err)
	}

	ca, cert, key := proc.NewAuthority(t, "authority").Issue(t, "app", nil)
	t.Setenv("PGPASSFILE", passwords)
	t.Setenv("PGPASSWORD", "from the environment")
	t.Setenv("PGSSLCERT", cert+".absent") // configure would fail if it read these
	t.Setenv("PGSSLKEY", key+".absent")
	o := optionsFor(1, "shop")
	config := must(configure(o, false))
	if config.Password != "" || config.TLSConfig == nil {
		t.Errorf("the password is %q, and the settings of TLS are %+v", config.Password, config.TLSConfig)
	}

	o.Password = "secret"
	o.TLS = capture.TLS{Mode: "verify-full", RootCert: ca, Cert: cert, Key: key}
	config = must(configure(o, false))
	secure := config.TLSConfig
	if config.Password != "secret" || secure.InsecureSkipVerify || secure.RootCAs == nil {
		t.Errorf("the password is %q, and the settings of TLS are %+v", config.Password, secure)
	}

	o.TLS.Key = ca
	if _, err := configure(o, false); !strings.Contains(fmt.Sprint(err), "PEM format") {
		t.Errorf("got the error %v for a file that contains no key", err)
	}
}

// A slot is only taken from a session with the same name, so the server must keep the name exactly.
func TestApplicationNamesFitTheServer(t *testing.T) {
	for name, want := range map[string]string{"café": `sluice caf\u00e9`, strings.Repeat("x", 99): "sluice " + strings.Repeat("x", 56)} {
		if got := applicationName(&capture.Options{Name: name}); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

// answerWithVersion accepts a session, and answers its first query as a server of that version does.
func answerWithVersion(listener net.Listener, version string) error {
	socket, err := listener.Accept()
	if err != nil {
		return err
	}
	defer socket.Close()

	_ = socket.SetDeadline(time.Now().Add(30 * time.Second)) // if this fails, so does Receive
	backend := pgproto3.NewBackend(socket, socket)
	_, err = backend.ReceiveStartupMessage()
	backend.Send(&pgproto3.AuthenticationOk{})

	for err == nil {
		backend.Send(&pgproto3.ReadyForQuery{TxStatus: 'I'})
		_ = backend.Flush() // if this fails, so does Receive
		_, err = backend.Receive()
		backend.Send(&pgproto3.RowDescription{Fields: make([]pgproto3.FieldDescription, 2)})
		backend.Send(&pgproto3.DataRow{Values: [][]byte{[]byte(version), []byte("2")}})
		backend.Send(&pgproto3.CommandComplete{})
	}

	if errors.Is(err, os.ErrDeadlineExceeded) {
		return errors.New("the client has left its session open")
	}
	return nil
}

func TestOldestVersion(t *testing.T) {
	for version, want := range map[string]string{"13": "is PostgreSQL 13, but the source requires 14", "14": "<nil>"} {
		listener := must(net.Listen("tcp", "127.0.0.1:0"))
		server := guard.New()
		server.Go(func() error { return answerWithVersion(listener, version) })
		o := optionsFor(listener.Addr().(*net.TCPAddr).Port, "shop")
		o.TLS.Mode = "disable"
		db, err := Open(t.Context(), o)
		if err == nil {
			db.Close()
		}

		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("version %s: got the error %v, want %s", version, err, want)
		}
		if err := errors.Join(listener.Close(), server.Wait()); err != nil {
			t.Error(err)
		}
	}
}

// distantSocket is a connection to this machine that claims to lead to another one.
type distantSocket struct{ net.Conn }

func (distantSocket) RemoteAddr() net.Addr {
	return &net.TCPAddr{IP: net.IPv4(192, 0, 2, 1), Port: 5432}
}

func TestAPlainPasswordCrossesNoNetworkWithoutTLS(t *testing.T) {
	server := pgserver.Start(t)
	server.Exec(t, "postgres", "CREATE ROLE plain LOGIN PASSWORD 'right'; CREATE ROLE scram LOGIN PASSWORD 'right'")
	server.WriteFile(t, "pg_hba.conf", "host all plain all password\nhost all scram all scram-sha-256\nhost all all all trust\n")
	server.Stop(t)
	server.Restart(t)

	connects := func(user, mode string, distant bool) bool {
		t.Helper()
		o := optionsFor(server.Port, "postgres")
		o.User = user
		o.Password = "right"
		o.TLS.Mode = mode
		config := must(configure(o, false))

		if distant {
			config.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
				socket, err := new(net.Dialer).DialContext(ctx, network, address)
				return distantSocket{socket}, err
			}
		}

		pg, err := pgconn.ConnectConfig(t.Context(), config)
		if err == nil {
			return pg.Close(t.Context()) == nil
		}
		if f, ok := errors.AsType[*capture.Finding](explainConnect(o, false, err)); !ok || !f.PasswordWithheld {
			t.Errorf("got the error %v", err)
		}
		return false
	}

	if connects("plain", "", true) {
		t.Error("another machine has got the password without TLS")
	}
	if !connects("plain", "prefer", true) || !connects("plain", "", false) || !connects("scram", "", true) {
		t.Error("a chosen mode, this machine or SCRAM is refused")
	}

	_, cert, key := proc.NewAuthority(t, "authority").Issue(t, "server", nil)
	server.WriteFile(t, "server.crt", string(must(os.ReadFile(cert))))
	server.WriteFile(t, "server.key", string(must(os.ReadFile(key))))
	server.Exec(t, "postgres", "ALTER SYSTEM SET ssl = on")
	server.Stop(t)
	server.Restart(t)
	if !connects("plain", "", true) {
		t.Error("the password is refused with TLS")
	}
}
