package access

import (
	"context"
	"crypto/ed25519"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
)

func TestRemovedCallersAreNoticed(t *testing.T) {
	t.Parallel()
	users, tokens := write(t, "users", "ana:"+hash(t, "a")+"\nbob:"+hash(t, "b")), write(t, "tokens", "ci:"+HashToken("slc_1"))
	g, err := New(Config{Users: users, Tokens: tokens, Rules: everybody(t), LookAgain: time.Millisecond})
	if err != nil {
		t.Fatal(err)
	}

	var callers []Caller
	for _, set := range []func(*http.Request){
		func(r *http.Request) { r.SetBasicAuth("ana", "a") }, func(r *http.Request) { r.SetBasicAuth("bob", "b") },
		func(r *http.Request) { r.Header.Set("Authorization", "Bearer slc_1") },
	} {
		c, err := g.Who(request(set))
		if err != nil || g.Still(t.Context(), c) != nil {
			t.Fatal(c.Name, err)
		}
		callers = append(callers, c)
	}

	for path, text := range map[string]string{users: "bob:" + hash(t, "new"), tokens: "ci:" + HashToken("slc_2") + "\n"} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	for _, c := range callers {
		if err := g.Watch(t.Context(), c, nil); refusal(err) != http.StatusUnauthorized {
			t.Errorf("%s: %v", c.Name, err)
		}
	}
}

func TestKeysOfAProviderChange(t *testing.T) {
	t.Parallel()
	var published atomic.Pointer[jose.JSONWebKey] // nil: the provider is down
	var asked atomic.Int64
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		asked.Add(1)
		if published.Load() == nil {
			w.WriteHeader(http.StatusBadGateway)
			return
		}
		_ = json.NewEncoder(w).Encode(map[string]any{"keys": []any{map[string]string{"kty": "other"}, published.Load()}})
	}))
	defer server.Close()

	now := time.Now()
	issue := func() (string, *jose.JSONWebKey) {
		public, private, _ := ed25519.GenerateKey(nil)
		signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.EdDSA, Key: private}, nil)
		if err != nil {
			t.Fatal(err)
		}
		signed, _ := signer.Sign(fmt.Appendf(nil, `{"iss":"id","aud":"sluice","sub":"u","exp":%d}`, now.Add(24*time.Hour).Unix()))
		token, _ := signed.CompactSerialize()
		return token, &jose.JSONWebKey{Key: public}
	}

	g, err := New(Config{
		OIDC:  OIDC{Issuer: "id", Audience: "sluice", Keys: server.URL},
		Rules: everybody(t),
		Now:   func() time.Time { return now },
	})
	if err != nil {
		t.Fatal(err)
	}

	first, firstKey := issue()
	second, secondKey := issue()
	for _, c := range []struct {
		name     string
		key      *jose.JSONWebKey
		later    time.Duration
		token    string
		status   int
		requests int64
	}{
		{"down from the start", nil, 0, first, 503, 1},
		{"up", firstKey, 0, first, 0, 1},
		{"from memory", firstKey, time.Second, first, 0, 0},
		{"withdrawn", secondKey, keysFresh, first, 401, 1},
		{"its successor", secondKey, 0, second, 0, 0},
		{"down, with a known key", nil, keysFresh, second, 0, 1},
		{"not asked again at once", nil, time.Second, second, 0, 0},
		{"down, with another key", nil, 0, first, 503, 1},
		{"down for long", nil, keysLast, second, 503, 1},
	} {
		published.Store(c.key)
		asked.Store(0)
		now = now.Add(c.later)
		err := g.Still(t.Context(), Caller{By: "oidc", proof: c.token})
		if (err == nil) != (c.status == 0) || (err != nil && refusal(err) != c.status) || asked.Load() != c.requests {
			t.Errorf("%s: %v, after %d requests", c.name, err, asked.Load())
		}
	}
}

func TestTheRightPasswordWaitsLikeWrongOnes(t *testing.T) {
	t.Parallel()
	g, err := New(Config{Users: write(t, "users", "ana:"+hash(t, "right"))})
	if err != nil {
		t.Fatal(err)
	}

	try := func(password, from string, patient bool) error {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		if !patient {
			cancel()
		}
		_, err := g.Who(request(func(r *http.Request) { r.SetBasicAuth("ana", password); r.RemoteAddr = from }).WithContext(ctx))
		return err
	}

	const here, there = "192.0.2.1:1", "192.0.2.2:1"
	if err := try("right", here, true); err != nil {
		t.Fatal(err)
	}
	for range free + 1 {
		_ = try("wrong", here, true)
	}

	if try("right", here, false) == nil {
		t.Error("the right password is accepted without waiting")
	}
	if err := errors.Join(try("right", there, false), try("right", here, true), try("right", here, false)); err != nil {
		t.Errorf("from another address, after the delay, and after that: %v", err)
	}
}
