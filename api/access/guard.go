package access

import (
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/crypto/bcrypt"
)

// Config selects the files and services that a Guard uses. For the zero value New returns no Guard.
type Config struct {
	// Users and Tokens are files of names with hashes, Rules the file of roles and tables.
	Users, Tokens, Rules string
	OIDC                 OIDC
	// Certificates reports that the server verifies client certificates.
	Certificates bool
	Logger       *slog.Logger
	// Now is the clock; nil: the system's.
	Now func() time.Time
	// LookAgain is the interval in which Watch checks a caller; 0: 10 s.
	LookAgain time.Duration
}

// Authenticates reports whether there is any way to identify callers.
func (c Config) Authenticates() bool {
	return c.Users != "" || c.Tokens != "" || c.OIDC.Issuer != "" || c.Certificates
}

// Guard identifies callers and knows their rights. Its methods are safe for concurrent use. A nil Guard permits
// everything.
type Guard struct {
	c      Config
	users  *file[map[string][]string]
	tokens *file[map[string]string]
	rules  *file[*Rules]
	oidc   *provider
	// ofSoleAccount are the rules if there is no file of them.
	ofSoleAccount *Rules

	throttle throttle
	hashing  chan struct{} // limits the processors that checking passwords may use

	mu     sync.Mutex
	secret [32]byte        // of this process, for proven
	proven map[line]string // sums of hash and password that were found to match, since bcrypt takes 50 ms of CPU
}

// line identifies one of the passwords of a user.
type line struct {
	name  string
	index int
}

// New reads the files. Without users, tokens, provider and certificates it returns nil.
func New(c Config) (*Guard, error) {
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	if c.Now == nil {
		c.Now = time.Now
	}

	if !c.Authenticates() {
		if c.Rules != "" {
			return nil, errors.New("access.rules is set, but authentication is not configured: also set access.users, access.tokens, " +
				"access.oidc.issuer or rest.tls.client.ca")
		}
		return nil, nil
	}

	g := &Guard{c: c, hashing: make(chan struct{}, 1), proven: map[line]string{}}
	if _, err := rand.Read(g.secret[:]); err != nil {
		return nil, err
	}
	var err error

	if c.Users != "" {
		g.users, err = open(c.Users, c.Logger, ParseUsers)
		if err != nil {
			return nil, fmt.Errorf("access.users: %w", err)
		}
	}

	if c.Tokens != "" {
		g.tokens, err = open(c.Tokens, c.Logger, ParseTokens)
		if err != nil {
			return nil, fmt.Errorf("access.tokens: %w", err)
		}
	}

	if c.Rules != "" {
		g.rules, err = open(c.Rules, c.Logger, ParseRules)
		if err != nil {
			return nil, fmt.Errorf("access.rules: %w", err)
		}
	}

	if c.OIDC.Issuer != "" {
		if c.OIDC.Audience == "" {
			return nil, errors.New("access.oidc.issuer is set without access.oidc.audience: tokens for any other service would be accepted")
		}
		g.oidc = newProvider(c.OIDC)
	}

	if c.Rules == "" {
		g.ofSoleAccount, err = g.soleAccountRules()
		if err != nil {
			return nil, err
		}
	}
	return g, nil
}

// Refusal is the error for a request that is refused.
type Refusal struct {
	// Status is 401 for unknown callers, 403 for a missing right, and 503 if the caller cannot be identified at the
	// moment.
	Status int
	// Reason is sent to the caller, and Detail only appears in the log.
	Reason, Detail string
}

// Error implements error.
func (r *Refusal) Error() string { return r.Reason }

func unknown(reason, detail string) error {
	return &Refusal{Status: http.StatusUnauthorized, Reason: reason, Detail: detail}
}

// Who returns the caller of a request, or a *Refusal.
func (g *Guard) Who(r *http.Request) (Caller, error) {
	if name, password, ok := r.BasicAuth(); ok {
		// Browsers and many Kafka Connect clients can send only a name and a password. The token's own name counts.
		if c, ok := g.byStaticToken(strings.TrimSpace(password)); ok {
			return c, nil
		}
		// The name of a refused caller is logged.
		if _, ok := g.byStaticToken(name); ok {
			return Caller{}, unknown("send the token as the password, not as the name", "a token as the name")
		}
		return g.byPassword(r, name, password)
	}

	if kind, token, ok := strings.Cut(r.Header.Get("Authorization"), " "); ok && strings.EqualFold(kind, "Bearer") {
		return g.byToken(r.Context(), strings.TrimSpace(token))
	}
	if g.c.Certificates && r.TLS != nil && len(r.TLS.VerifiedChains) > 0 {
		if name := r.TLS.PeerCertificates[0].Subject.CommonName; name != "" {
			return Caller{Name: "cert:" + name, By: "certificate", until: r.TLS.PeerCertificates[0].NotAfter}, nil
		}
		return Caller{}, unknown("the client certificate has no common name to identify the caller", "")
	}

	return Caller{}, unknown("authentication required: this node accepts "+g.asks(), "no credentials")
}

func (g *Guard) asks() string {
	var ways []string
	if g.users != nil {
		ways = append(ways, "a name and a password (basic authentication)")
	}
	if g.tokens != nil {
		ways = append(ways, "a bearer token (also as the password, with any name)")
	} else if g.oidc != nil {
		ways = append(ways, "a bearer token")
	}

	if g.c.Certificates {
		ways = append(ways, "a client certificate")
	}
	return strings.Join(ways, " or ")
}

// nobodysHash is compared for unknown names, so that the time of an answer does not reveal which names exist.
const nobodysHash = "$2a$10$j2/QfSceakVvLcEpIK1n3.ISEf3juyv6t2RlpVN52STdDfvv2m1ma"

func (g *Guard) byPassword(r *http.Request, name, password string) (Caller, error) {
	wrong := unknown("the name or the password is wrong", "user "+name)
	if g.users == nil && g.tokens != nil {
		return Caller{}, unknown("the password is not a known token; this node accepts "+g.asks(), "user "+name)
	}
	if g.users == nil {
		return Caller{}, unknown("this node does not accept passwords; use "+g.asks(), "user "+name)
	}

	hashes, known := g.users.current()[name]
	caller := Caller{Name: name, By: "password", proof: g.provenHash(name, hashes, password)}
	host, _, _ := net.SplitHostPort(r.RemoteAddr)
	key := name + "\x00" + host
	// A quick answer would tell somebody who guesses that the password is right, and the lack of one that it is wrong.
	if g.throttle.skips(key, caller.proof != "", g.c.Now()) {
		return caller, nil
	}
	if err := sleep(r.Context(), g.throttle.delay(key, g.c.Now())); err != nil {
		return Caller{}, err
	}
	if !known {
		hashes = []string{nobodysHash}
	}

	select {
	case g.hashing <- struct{}{}:
	case <-r.Context().Done():
		return Caller{}, r.Context().Err()
	}

	i := slices.IndexFunc(hashes, func(hash string) bool { return bcrypt.CompareHashAndPassword([]byte(hash), []byte(password)) == nil })
	<-g.hashing
	right := i >= 0 && known
	g.throttle.note(key, right, g.c.Now())
	if !right {
		return Caller{}, wrong
	}

	caller.proof = hashes[i]
	g.mu.Lock()
	g.proven[line{name, i}] = g.sum(caller.proof, password)
	g.mu.Unlock()
	return caller, nil
}

func (g *Guard) sum(hash, password string) string {
	m := hmac.New(sha256.New, g.secret[:])
	m.Write([]byte(hash + "\x00" + password))
	return string(m.Sum(nil))
}

// provenHash returns the hash of a user that the password was found to match before, or "".
func (g *Guard) provenHash(name string, hashes []string, password string) string {
	for i, hash := range hashes {
		g.mu.Lock()
		proven := g.proven[line{name, i}]
		g.mu.Unlock()

		if hmac.Equal([]byte(proven), []byte(g.sum(hash, password))) {
			return hash
		}
	}

	return ""
}

// byStaticToken looks a token up in the file of tokens.
func (g *Guard) byStaticToken(token string) (Caller, bool) {
	if g.tokens == nil {
		return Caller{}, false
	}
	hash := HashToken(token)
	name, ok := g.tokens.current()[hash]
	return Caller{Name: name, By: "token", proof: hash}, ok
}

func (g *Guard) byToken(ctx context.Context, token string) (Caller, error) {
	if c, ok := g.byStaticToken(token); ok {
		return c, nil
	}
	if g.oidc == nil || strings.Count(token, ".") != 2 {
		return Caller{}, unknown("the token is unknown", "")
	}

	c, err := g.oidc.who(ctx, token, g.c.Now())
	var away *unreachableError
	switch {
	case errors.As(err, &away):
		return Caller{}, &Refusal{
			Status: http.StatusServiceUnavailable,
			Reason: "the token cannot be verified at the moment; try again",
			Detail: err.Error(),
		}
	case err != nil:
		return Caller{}, unknown("the token is refused: "+err.Error(), "")
	}

	return c, nil
}

// Rules returns the rules that are in force.
func (g *Guard) Rules() *Rules {
	if g.rules == nil {
		return g.ofSoleAccount
	}
	return g.rules.current()
}

// Can returns nil if a caller has a right, and otherwise a *Refusal that names the missing one. Rights to a table or
// event store are checked by Reads and Commands.
func (g *Guard) Can(c Caller, need Right) error {
	if g == nil || c.self || need.granted() {
		return nil
	}

	if g.rules == nil && g.Rules().Role(c) < need.Role {
		return &Refusal{
			Status: http.StatusForbidden,
			Reason: c.Name + " has no permissions, because the account was added while the node was running: set access.rules, and restart it",
		}
	}

	if has := g.Rules().Role(c); has < need.Role {
		return &Refusal{
			Status: http.StatusForbidden,
			Reason: fmt.Sprintf("%s has the role %s, but this request requires the role %s",
				c.Name, has, need.Role),
		}
	}

	return nil
}

// Role returns the highest role of a caller.
func (g *Guard) Role(c Caller) Role {
	if g == nil || c.self {
		return Admin
	}
	return g.Rules().Role(c)
}

// Reads returns nil if a caller may read a table's rows, and otherwise a *Refusal.
func (g *Guard) Reads(c Caller, table string) error {
	if g == nil || c.self || g.Rules().Reads(c, table) {
		return nil
	}
	return &Refusal{Status: http.StatusForbidden, Reason: fmt.Sprintf("%s may not read the table %s", c.Name, table)}
}

// Commands returns nil if a caller may send commands to an event store, and otherwise a *Refusal.
func (g *Guard) Commands(c Caller, store string) error {
	if g == nil || c.self || g.Rules().Commands(c, store) {
		return nil
	}
	return &Refusal{Status: http.StatusForbidden, Reason: fmt.Sprintf("%s may not send commands to the event store %s", c.Name, store)}
}
