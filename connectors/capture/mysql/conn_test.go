package mysql

import (
	"bufio"
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"net"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/internal/testkit/recording"
)

// certificate is a certificate with its key, in memory and in PEM files.
type certificate struct {
	tls.Certificate
	file, keyFile string
}

// newCertificate returns an authority, or with addresses a certificate for a server or a client. Without an issuer it signs itself.
func newCertificate(f *fixture, name string, issuer *certificate, addresses ...net.IP) *certificate {
	key := must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))(f)
	template := &x509.Certificate{
		Subject:               pkix.Name{CommonName: name},
		NotAfter:              time.Now().Add(24 * time.Hour),
		IPAddresses:           addresses,
		IsCA:                  addresses == nil,
		BasicConstraintsValid: true,
	}
	if issuer == nil {
		issuer = &certificate{Leaf: template, PrivateKey: key}
	}

	der := must(x509.CreateCertificate(rand.Reader, template, issuer.Leaf, key.Public(), issuer.PrivateKey))(f)
	dir := f.TempDir()
	c := &certificate{
		file:    filepath.Join(dir, "cert.pem"),
		keyFile: filepath.Join(dir, "key.pem"),
		Certificate: tls.Certificate{
			Certificate: append([][]byte{der}, issuer.Certificate.Certificate...),
			Leaf:        must(x509.ParseCertificate(der))(f),
			PrivateKey:  key,
		},
	}

	f.ok(os.WriteFile(c.file, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), 0o600))
	f.ok(os.WriteFile(c.keyFile, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: must(x509.MarshalPKCS8PrivateKey(key))(f)}), 0o600))
	return c
}

func TestTLSModes(t *testing.T) {
	f := &fixture{T: t}
	root, stranger := newCertificate(f, "root", nil), newCertificate(f, "stranger", nil)
	intermediate := newCertificate(f, "intermediate", root)
	named := newCertificate(f, "named", intermediate, net.IPv4(127, 0, 0, 1))
	misnamed := newCertificate(f, "misnamed", intermediate, net.IPv6loopback)
	with := func(c *certificate) *tls.Config { return &tls.Config{Certificates: []tls.Certificate{c.Certificate}} }
	mutual := with(named)
	mutual.ClientAuth = tls.RequireAnyClientCert

	const plain, secure, unverified = "plain", "secure", "has a certificate that is not accepted"
	for name, test := range map[string]struct {
		server *fakeServer
		client capture.TLS
		want   string
	}{
		"disabled":              {&fakeServer{tls: with(named)}, capture.TLS{Mode: "disable"}, plain},
		"disabled but needed":   {&fakeServer{tls: with(named), onlyTLS: true}, capture.TLS{Mode: "disable"}, "accepts only TLS"},
		"allowed":               {&fakeServer{tls: with(named)}, capture.TLS{Mode: "allow"}, plain},
		"allowed and needed":    {&fakeServer{tls: with(named), onlyTLS: true}, capture.TLS{Mode: "allow"}, secure},
		"default":               {&fakeServer{tls: with(misnamed)}, capture.TLS{}, secure},
		"default, not offered":  {&fakeServer{}, capture.TLS{}, plain},
		"preferred":             {&fakeServer{tls: with(misnamed)}, capture.TLS{Mode: "prefer", RootCert: stranger.file}, secure},
		"preferred, no offer":   {&fakeServer{}, capture.TLS{Mode: "prefer"}, plain},
		"required":              {&fakeServer{tls: with(misnamed)}, capture.TLS{Mode: "require"}, secure},
		"required, no offer":    {&fakeServer{}, capture.TLS{Mode: "require"}, "offers no TLS"},
		"required, other root":  {&fakeServer{tls: with(named)}, capture.TLS{Mode: "require", RootCert: stranger.file}, unverified},
		"authority":             {&fakeServer{tls: with(misnamed)}, capture.TLS{Mode: "verify-ca", RootCert: root.file}, secure},
		"other authority":       {&fakeServer{tls: with(named)}, capture.TLS{Mode: "verify-ca", RootCert: stranger.file}, unverified},
		"any authority":         {&fakeServer{tls: with(misnamed)}, capture.TLS{Mode: "verify-ca"}, "is valid for ::1, not 127.0.0.1"},
		"full":                  {&fakeServer{tls: with(named)}, capture.TLS{Mode: "verify-full", RootCert: root.file}, secure},
		"full, other name":      {&fakeServer{tls: with(misnamed)}, capture.TLS{Mode: "verify-full", RootCert: root.file}, unverified},
		"full, no offer":        {&fakeServer{}, capture.TLS{Mode: "verify-full", RootCert: root.file}, "offers no TLS"},
		"client certificate":    {&fakeServer{tls: mutual}, capture.TLS{Mode: "require", Cert: named.file, Key: named.keyFile}, secure},
		"certificate, no key":   {&fakeServer{}, capture.TLS{Cert: named.file}, "database.sslkey"},
		"root is no PEM":        {&fakeServer{}, capture.TLS{RootCert: root.keyFile}, "it has no certificate"},
		"root file is not here": {&fakeServer{}, capture.TLS{RootCert: root.file + ".gone"}, "database.sslrootcert"},
	} {
		t.Run(name, func(t *testing.T) {
			f, o := &fixture{T: t}, test.server.options(t)
			o.TLS = test.client
			db, err := Open(t.Context(), o)
			if err == nil {
				defer db.Close()
			}
			if test.want != plain && test.want != secure {
				wantError[*capture.Finding](f, err, test.want)
				return
			}

			f.ok(err)
			used, _ := test.server.lastSession()
			f.equal(used, test.want == secure)
		})
	}
}

func TestUnusableGreetings(t *testing.T) {
	f := &fixture{T: t}
	refusal := func(number uint16, message string) []byte { // Before a login, an error has no SQL state.
		return packet(0, append([]byte{0xFF, byte(number), byte(number >> 8)}, message...))
	}

	for want, greeting := range map[string][]byte{
		"the MySQL protocol":        []byte("SSH-2.0-server\r\n"),
		"correct database.hostname": nil,
		"ends early":                packet(0, []byte("\x0a8.0\x00")),
		"CREATE USER 'app'@'%'":     refusal(1130, "Host is not allowed"),
		"session: Too many":         refusal(1040, "Too many connections"),
		"database.password":         refusal(1698, "Access denied"),
	} {
		port := recording.Listen(t, func(_ int, client net.Conn) { _, _ = client.Write(greeting) }).Port
		_, err := Open(t.Context(), &capture.Options{Host: "127.0.0.1", Port: port, User: "app"})
		wantError[*capture.Finding](f, err, want)
	}

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	silent := recording.Listen(t, func(_ int, client net.Conn) {
		cancel()
		readPacket(client)
	}).Port
	_, err := Open(ctx, &capture.Options{Host: "127.0.0.1", Port: silent})
	f.equal(errors.Is(err, context.Canceled), true)
}

// distantSocket is a connection that claims to lead to another machine.
type distantSocket struct{ net.Conn }

func (distantSocket) RemoteAddr() net.Addr {
	return &net.TCPAddr{IP: net.IPv4(192, 0, 2, 1), Port: 3306}
}

// MySQL's plugins for PAM and LDAP ask for the password itself, and so could anybody on the way.
func TestAPlainPasswordCrossesNoNetworkWithoutTLS(t *testing.T) {
	for name, test := range map[string]struct {
		mode              string
		isDistant, isSent bool
	}{
		"another machine": {isDistant: true},
		"a chosen mode":   {mode: "prefer", isDistant: true, isSent: true},
		"this machine":    {isSent: true},
	} {
		t.Run(name, func(t *testing.T) {
			f := &fixture{T: t}
			answer := make(chan []byte, 1)
			server := recording.Listen(t, func(_ int, client net.Conn) {
				_, _ = client.Write(new(fakeServer).greeting())
				readPacket(client)
				_, _ = client.Write(packet(2, []byte("\xFEmysql_clear_password\x00")))
				answer <- readPacket(client)
				_, _ = client.Write(packet(4, okBody))
			})

			o := &capture.Options{Host: "127.0.0.1", Port: server.Port, User: "app", Password: "hush", TLS: capture.TLS{Mode: test.mode}}
			socket := expect.Must(new(net.Dialer).DialContext(t.Context(), "tcp", address(o)))
			if test.isDistant {
				socket = distantSocket{socket}
			}
			_, err := handshake(t.Context(), greeted{socket, bufio.NewReader(socket)}, o, "", nil)
			_ = socket.Close()

			f.equal(bytes.Contains(<-answer, []byte(o.Password)), test.isSent)
			f.equal(err == nil, test.isSent)
			if err != nil {
				f.equal(explainDial(o, "", err).PasswordWithheld, true)
			}
		})
	}
}

// Without a last request to quit, the server would log an aborted connection.
func TestCloseSaysQuit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server, client := net.Pipe()
		go (&conn{net: client}).close()
		if p := readPacket(server); p == nil || !isQuit(p) {
			t.Errorf("the last packet is %q", p)
		}
	})
}

// A result that is cut off must not pass for a complete one.
func TestConnectionLostInResult(t *testing.T) {
	server := &fakeServer{}
	for _, missing := range []int{1, len(packet(0, eofBody))} {
		port := recording.Listen(t, func(_ int, client net.Conn) {
			_, _ = client.Write(server.greeting()) // The client reports what is missing.
			readPacket(client)
			_, _ = client.Write(packet(2, okBody))
			readPacket(client)
			result := server.respond([]byte("\x03SHOW BINARY LOGS"))
			_, _ = client.Write(result[:len(result)-missing])
		}).Port

		_, err := Open(t.Context(), &capture.Options{Host: "127.0.0.1", Port: port})
		wantError[error](&fixture{T: t}, err, "set up a session", "connection to the database is lost")
	}
}

// Behind one address there may be several servers. A cut or a log of another one must not be mixed with this one's.
func TestSessionOnAnotherServer(t *testing.T) {
	server := &fakeServer{}
	f := server.connect(t)
	server.answer("SELECT @@server_uuid", table("8"))
	_, err := f.db.Cut(f.ctx, []capture.TableID{f.id("t")}, 1, 0)
	wantError[error](f, err, "pointed to server 7, but now points to server 8")
}
