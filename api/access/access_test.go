package access

import (
	"context"
	"crypto/rand"
	"crypto/rsa"
	"encoding/json"
	"errors"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"golang.org/x/crypto/bcrypt"
)

func write(t *testing.T, name, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func hash(t *testing.T, password string) string {
	t.Helper()
	b, err := bcrypt.GenerateFromPassword([]byte(password), bcrypt.MinCost)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

func request(set func(*http.Request)) *http.Request {
	r := httptest.NewRequest(http.MethodGet, "/connectors", nil)
	set(r)
	return r
}

func TestRules(t *testing.T) {
	t.Parallel()
	r, err := ParseRules([]byte("roles:\n  admin: ops\n  operator: [ana, 'group:data']\n  reader: ['*']\n" +
		"data:\n  gold/*: ['*']\n  silver/shop.*.orders: [ana]\n"))
	if err != nil {
		t.Fatal(err)
	}

	for _, c := range []struct {
		who   Caller
		role  Role
		reads string
		not   string
	}{
		{Caller{Name: "ops"}, Admin, "gold/revenue", "silver/shop.public.orders"},
		{Caller{Name: "ana"}, Operator, "silver/shop.public.orders", "silver/shop.public.orders2"},
		{Caller{Name: "oidc:ana"}, Reader, "gold/x/y", "silver/shop.public.orders"},
		{Caller{Name: "oidc:x", Groups: []string{"group:data"}}, Operator, "gold/", "bronze/x"},
	} {
		if got := r.Role(c.who); got != c.role {
			t.Errorf("%s is %s, want %s", c.who.Name, got, c.role)
		}
		if !r.Reads(c.who, c.reads) || r.Reads(c.who, c.not) {
			t.Errorf("%s must read %s and not %s", c.who.Name, c.reads, c.not)
		}
	}
}

func TestRulesErrors(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"":                                   "line 1: the file is empty",
		"roles:\n  boss: [ana]\n":            `line 2: unknown role "boss"; the roles are reader, operator, admin`,
		"rolls: {}\n":                        `line 1: unknown key "rolls"; the keys are roles, data`,
		"roles:\n  admin: [user:ana]\n":      `line 2: "user:ana" is not a valid name`,
		"roles:\n  admin: {a: b}\n":          "line 2: expected names",
		"data:\n  s3://lake/gold: [ana]\n":   "line 2: \"s3://lake/gold\" is not a table of the lake",
		"roles:\n  admin: [a]\n  admin: [b]": "line 3",
		"roles: [admin]\n":                   "line 1: expected a mapping",
		"roles:\n\tadmin: a\n":               "line 2",
	} {
		if _, err := ParseRules([]byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
	}
}

func TestPasswordsAndTokens(t *testing.T) {
	t.Parallel()
	g, err := New(Config{
		Users:  write(t, "users", "# people\r\nana:"+hash(t, "correct horse")+"\r\n\r\n"),
		Tokens: write(t, "tokens", "\ufeffci:"+HashToken("slc_1")+"\n"),
		Rules:  everybody(t),
	})
	if err != nil {
		t.Fatal(err)
	}

	for _, c := range []struct {
		name string
		set  func(*http.Request)
		who  string
		why  string
	}{
		{"right password", func(r *http.Request) { r.SetBasicAuth("ana", "correct horse") }, "ana", ""},
		{"the same again, from memory", func(r *http.Request) { r.SetBasicAuth("ana", "correct horse") }, "ana", ""},
		{"wrong password", func(r *http.Request) { r.SetBasicAuth("ana", "wrong") }, "", "the name or the password is wrong"},
		{"unknown name", func(r *http.Request) { r.SetBasicAuth("bob", "correct horse") }, "", "the name or the password is wrong"},
		{"token", func(r *http.Request) { r.Header.Set("Authorization", "bearer slc_1") }, "ci", ""},
		{"token as a password", func(r *http.Request) { r.SetBasicAuth("", "slc_1") }, "ci", ""},
		{"token under a user's name", func(r *http.Request) { r.SetBasicAuth("ana", "slc_1") }, "ci", ""},
		{"token as a name", func(r *http.Request) { r.SetBasicAuth("slc_1", "") }, "", "send the token as the password"},
		{"unknown token as a password", func(r *http.Request) { r.SetBasicAuth("ci", "slc_2") }, "", "the name or the password is wrong"},
		{"unknown token", func(r *http.Request) { r.Header.Set("Authorization", "Bearer a.b.c") }, "", "the token is unknown"},
		{"nobody", func(*http.Request) {}, "", "authentication required"},
	} {
		who, err := g.Who(request(c.set))
		if who.Name != c.who || (err == nil) != (c.why == "") || (err != nil && !strings.Contains(err.Error(), c.why)) {
			t.Errorf("%s: %q, %v", c.name, who.Name, err)
		}
	}

	if err := g.Can(Caller{Name: "ana"}, Administer); err != nil {
		t.Errorf("without rules everybody who is known may do everything: %v", err)
	}
}

func TestWrongPasswordsBecomeSlow(t *testing.T) {
	t.Parallel()
	var th throttle
	now := time.Now()
	for range free + 1 {
		if d := th.delay("ana", now); d != 0 {
			t.Fatalf("the first mistakes wait %s", d)
		}
		th.note("ana", false, now)
	}

	first := th.delay("ana", now)
	th.note("ana", false, now)
	if second := th.delay("ana", now); first <= 0 || second <= first {
		t.Errorf("waits of %s and %s do not grow", first, second)
	}
	for range 100 {
		th.note("ana", false, now)
	}

	if d := th.delay("ana", now); d != longest {
		t.Errorf("the longest wait is %s", d)
	}
	if d := th.delay("bob", now); d != 0 {
		t.Errorf("somebody else waits %s", d)
	}

	th.note("ana", true, now)
	if d := th.delay("ana", now); d != 0 {
		t.Errorf("after the right password the next answer waits %s", d)
	}
}

func TestAFileWithAMistakeChangesNothing(t *testing.T) {
	t.Parallel()
	path := write(t, "rules", "roles: {admin: [ana]}\n")
	var log strings.Builder
	f, err := open(path, newLog(&log), ParseRules)
	if err != nil {
		t.Fatal(err)
	}

	change := func(text string) {
		t.Helper()
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		f.mu.Lock()
		f.checked = time.Time{}
		f.mu.Unlock()
	}

	ana, bob := Caller{Name: "ana"}, Caller{Name: "bob"}
	change("roles: {boss: [bob]}\n")
	for range 2 {
		if r := f.current(); r.Role(ana) != Admin {
			t.Fatal("an invalid file disabled the rules")
		}
		f.checked = time.Time{}
	}

	if n := strings.Count(log.String(), "unknown role"); n != 1 {
		t.Errorf("the mistake is logged %d times:\n%s", n, log.String())
	}
	change("roles: {admin: [bob], reader: [ana]}\n")
	if r := f.current(); r.Role(bob) != Admin || r.Role(ana) != Reader {
		t.Error("the corrected file is not in effect")
	}
}

func TestTokensOfAProvider(t *testing.T) {
	t.Parallel()
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	foreign, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}

	up := true
	var server *httptest.Server
	server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case !up:
			http.Error(w, "down", http.StatusBadGateway)
		case r.URL.Path == "/.well-known/openid-configuration":
			_ = json.NewEncoder(w).Encode(map[string]any{
				"issuer":                 server.URL,
				"jwks_uri":               server.URL + "/keys",
				"authorization_endpoint": server.URL,
				"token_endpoint":         server.URL,
			})
		default:
			_ = json.NewEncoder(w).Encode(jose.JSONWebKeySet{
				Keys: []jose.JSONWebKey{{Key: &key.PublicKey, KeyID: "k1", Algorithm: "RS256", Use: "sig"}}})
		}
	}))
	defer server.Close()

	now := time.Now()
	sign := func(k *rsa.PrivateKey, claims map[string]any) string {
		t.Helper()
		s, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.RS256, Key: jose.JSONWebKey{Key: k, KeyID: "k1"}}, nil)
		if err != nil {
			t.Fatal(err)
		}
		all := map[string]any{"iss": server.URL, "aud": "sluice", "sub": "u1", "groups": []string{"data"}, "exp": now.Add(time.Hour).Unix()}
		maps.Copy(all, claims)

		text, err := json.Marshal(all)
		if err != nil {
			t.Fatal(err)
		}
		signed, err := s.Sign(text)
		if err != nil {
			t.Fatal(err)
		}

		out, err := signed.CompactSerialize()
		if err != nil {
			t.Fatal(err)
		}
		return out
	}

	g, err := New(Config{OIDC: OIDC{Issuer: server.URL, Audience: "sluice"}, Rules: everybody(t), Now: func() time.Time { return now }})
	if err != nil {
		t.Fatal(err)
	}

	ask := func(token string) (Caller, error) {
		return g.Who(request(func(r *http.Request) { r.Header.Set("Authorization", "Bearer "+token) }))
	}
	up = false
	if _, err := ask(sign(key, nil)); refusal(err) != http.StatusServiceUnavailable {
		t.Errorf("without the provider: %v", err)
	}

	up = true
	c, err := ask(sign(key, nil))
	if err != nil || c.Name != "oidc:u1" || len(c.Groups) != 1 || c.Groups[0] != "group:data" {
		t.Errorf("a good token: %+v, %v", c, err)
	}

	for name, c := range map[string]struct{ token, why string }{
		"expired":          {sign(key, map[string]any{"exp": now.Add(-time.Hour).Unix()}), "the token expired at"},
		"not yet":          {sign(key, map[string]any{"nbf": now.Add(time.Hour).Unix()}), "the token is valid from"},
		"another service":  {sign(key, map[string]any{"aud": "other"}), "audience"},
		"another issuer":   {sign(key, map[string]any{"iss": "https://example.org"}), "issue"},
		"another key":      {sign(foreign, nil), "signature"},
		"without its name": {sign(key, map[string]any{"sub": ""}), "no claim sub"},
	} {
		if _, err := ask(c.token); refusal(err) != http.StatusUnauthorized || !strings.Contains(err.Error(), c.why) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestNobodyToAskFor(t *testing.T) {
	t.Parallel()
	if g, err := New(Config{}); g != nil || err != nil {
		t.Errorf("%v, %v", g, err)
	}
	for _, c := range []Config{{Rules: "x"}, {Users: "/nowhere/at/all"}, {OIDC: OIDC{Issuer: "https://id.example.org"}}} {
		if _, err := New(c); err == nil {
			t.Errorf("%+v is taken", c)
		}
	}

	var open *Guard
	if open.Can(Caller{}, Administer) != nil || open.Reads(Caller{}, "gold/x") != nil {
		t.Error("without a guard everything is allowed")
	}
}

func TestCanceledRequestDoesNotWait(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := sleep(ctx, time.Hour); err == nil {
		t.Error("it waited")
	}
}

// While the provider is down its callers get one answer together, instead of waiting for each other's.
func TestAProviderThatIsDown(t *testing.T) {
	t.Parallel()
	var asked atomic.Int64
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		asked.Add(1)
		w.WriteHeader(http.StatusBadGateway)
	}))
	defer server.Close()

	p := newProvider(OIDC{Issuer: server.URL, Audience: "sluice"})
	gone, cancel := context.WithCancel(t.Context())
	cancel()
	before := p.keys.Load()
	for range 5 {
		if err := p.renew(gone, before, time.Now()).failed; err == nil || errors.Is(err, context.Canceled) {
			t.Errorf("after one caller left, the others get %v", err)
		}
	}

	if n := asked.Load(); n != 1 {
		t.Errorf("the provider was asked %d times", n)
	}
	if err := p.renew(t.Context(), p.keys.Load(), time.Now()).failed; err == nil || asked.Load() != 2 {
		t.Errorf("later it is asked again: %v, %d times", err, asked.Load())
	}
}
