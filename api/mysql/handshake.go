package mysql

import (
	"context"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha1"
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"encoding/pem"
	"errors"
	"time"
)

// Capabilities, as client and server announce them.
const (
	foundRows     = 1 << 1
	longFlag      = 1 << 2
	connectWithDB = 1 << 3
	protocol41    = 1 << 9
	offersTLS     = 1 << 11
	transactions  = 1 << 13
	secureConn    = 1 << 15
	multiResults  = 1 << 17
	pluginAuth    = 1 << 19
	connectAttrs  = 1 << 20
	lengthOfAuth  = 1 << 21
	deprecatesEOF = 1 << 24
	abilities     = 1 | foundRows | longFlag | connectWithDB | protocol41 | transactions | secureConn | multiResults | pluginAuth |
		connectAttrs | lengthOfAuth | deprecatesEOF
	anyText          = 255 // utf8mb4_0900_ai_ci
	bytesOnly        = 63
	autocommit       = 0x0002
	plainBackslashes = 0x0200 // in strings a backslash is a character like others
)

// method is MySQL's default authentication method since 8.0. Sluice stores bcrypt hashes, so the server needs the
// password itself. Clients send it over TLS, or otherwise encrypted with the server's key.
const method = "caching_sha2_password"

var errNoPassword = errors.New("the client did not send its password")

// enter greets a client and lets it in.
func (c *session) enter(ctx context.Context) error {
	if err := c.conn.SetReadDeadline(time.Now().Add(loginLimit)); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, loginLimit+5*time.Second) // wrong passwords wait
	defer cancel()

	nonce := make([]byte, 20)
	if _, err := rand.Read(nonce); err != nil {
		return err
	}
	for i := range nonce {
		nonce[i] = nonce[i]%94 + 33 // no zero: it ends the text
	}

	if err := c.send(c.greeting(nonce)); err != nil {
		return err
	}
	hello, err := c.read(maxLogin)
	if err != nil {
		return err
	}

	login := Login{Remote: c.conn.RemoteAddr().String()}
	if flags := binary.LittleEndian.Uint32(append(hello, 0, 0, 0, 0)); flags&offersTLS != 0 && c.server.TLS != nil {
		secure := tls.Server(buffered{c.conn, c.in}, c.server.TLS) // clients begin with TLS at once
		if err := secure.HandshakeContext(ctx); err != nil {
			return err
		}

		state := secure.ConnectionState()
		login.TLS = &state
		c.use(secure)
		hello, err = c.read(maxLogin)
		if err != nil {
			return err
		}
	}

	answer, plugin, err := c.hello(hello)
	if err != nil {
		return c.refuse(err)
	}
	login.User = c.user

	if c.server.CheckConn != nil {
		if err := c.server.CheckConn(c.conn); err != nil {
			return c.refuse(failure(1045, "28000", "%s", err))
		}
	}

	if c.server.Enter != nil {
		if len(answer) > 1 { // up to one byte means that there is no password; a certificate may be sufficient
			login.Password, err = c.password(plugin, nonce, login.TLS != nil)
			if err != nil {
				return err
			}
		}

		caller, err := c.server.Enter(ctx, login)
		if err != nil {
			return c.refuse(failure(1045, "28000", "%s", err))
		}
		c.server.mu.Lock()
		c.user, c.caller = caller.Name, caller
		c.server.mu.Unlock()
	}

	if c.database != "" {
		if err := c.enterDatabase(ctx, c.database); err != nil {
			return c.refuse(err)
		}
	}
	return c.ok()
}

func (c *session) refuse(err error) error {
	if sent := c.fail(err); sent != nil {
		return sent
	}
	return err
}

func (c *session) greeting(nonce []byte) []byte {
	can := uint32(abilities)
	if c.server.TLS != nil {
		can |= offersTLS
	}

	p := append([]byte{10}, protocolName+c.server.Version...)
	p = binary.LittleEndian.AppendUint32(append(p, 0), c.id)
	p = append(append(p, nonce[:8]...), 0)
	p = binary.LittleEndian.AppendUint16(p, uint16(can))
	p = binary.LittleEndian.AppendUint16(append(p, anyText), c.status)
	p = binary.LittleEndian.AppendUint16(p, uint16(can>>16))
	p = append(p, byte(len(nonce)+1))
	p = append(p, make([]byte, 10)...)
	p = append(append(p, nonce[8:]...), 0)
	return append(append(p, method...), 0)
}

// hello parses the client's greeting: its answer to the nonce, and the method that it has used.
func (c *session) hello(p []byte) (answer []byte, plugin string, err error) {
	in := cursor{rest: p}
	flags := uint32(in.whole(4))
	in.take(4 + 1 + 23) // the maximum packet size, the character set, and padding
	if in.bad || flags&protocol41 == 0 {
		return nil, "", failure(1043, "08S01", "this client's protocol is older than MySQL 4.1")
	}

	c.can = flags & abilities
	c.server.mu.Lock() // KILL from other sessions reads it
	c.user = in.ended()
	c.server.mu.Unlock()

	switch {
	case flags&lengthOfAuth != 0:
		answer = in.take(in.length())
	default:
		answer = in.take(in.whole(1))
	}

	if flags&connectWithDB != 0 && len(in.rest) > 0 {
		c.database = in.ended()
	}
	if flags&pluginAuth != 0 && len(in.rest) > 0 {
		plugin = in.ended()
	}
	if in.bad {
		return nil, "", failure(1043, "08S01", "the client's greeting cannot be read")
	}
	return answer, plugin, nil
}

// password asks for the password itself.
func (c *session) password(plugin string, nonce []byte, secure bool) (string, error) {
	if plugin != method {
		p := append(append([]byte{0xfe}, method...), 0)
		if err := c.send(append(append(p, nonce...), 0)); err != nil {
			return "", err
		}
		if p, err := c.read(maxLogin); err != nil || len(p) < 2 {
			return "", err
		}
	}

	if err := c.send([]byte{1, 4}); err != nil { // "I have no hash that fits yours"
		return "", err
	}

	p, err := c.read(maxLogin)
	if err != nil {
		return "", err
	}
	if secure {
		return ended(p)
	}

	key, err := c.server.secret()
	if err != nil {
		return "", err
	}

	if len(p) == 1 && p[0] == 2 { // the client asks for the key
		public, err := x509.MarshalPKIXPublicKey(&key.PublicKey)
		if err != nil {
			return "", err
		}
		if err := c.send(append([]byte{1}, pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: public})...)); err != nil {
			return "", err
		}

		p, err = c.read(maxLogin)
		if err != nil {
			return "", err
		}
	}

	plain, err := rsa.DecryptOAEP(sha1.New(), nil, key, p, nil)
	if err != nil {
		return "", c.refuse(failure(1045, "28000", "the password was not sent as %s requires: connect with TLS", method))
	}
	for i := range plain {
		plain[i] ^= nonce[i%len(nonce)]
	}
	return ended(plain)
}

func ended(p []byte) (string, error) {
	if len(p) == 0 || p[len(p)-1] != 0 {
		return "", errNoPassword
	}
	return string(p[:len(p)-1]), nil
}

func newSecret() (*rsa.PrivateKey, error) { return rsa.GenerateKey(rand.Reader, 2048) }
