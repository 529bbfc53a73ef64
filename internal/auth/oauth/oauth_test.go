package oauth

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"sluice.io/sluice/internal/testkit/idp"
)

func TestRenewsInTimeAndOutlastsAnOutage(t *testing.T) {
	p := idp.Start(t, time.Hour)
	p.FormOnly.Store(true)
	s, wrong := New(Config{URL: p.URL, ClientID: idp.Client, Secret: idp.Secret, URLKey: "the.url"})
	if wrong != nil {
		t.Fatal(wrong)
	}

	start := time.Now()
	at := func(minutes int) (string, error) {
		s.now = func() time.Time { return start.Add(time.Duration(minutes) * time.Minute) }
		return s.Token(t.Context())
	}
	first, err := at(0)
	if again, _ := at(40); err != nil || again != first {
		t.Fatalf("a young token is not kept: %v", err)
	}

	p.Down.Store(true)
	if got, err := at(50); got != first {
		t.Errorf("a valid token is not used while the provider is down: %v", err)
	}
	if _, err := at(61); err == nil || errors.Is(err, ErrRefused) || !strings.Contains(err.Error(), "the.url") {
		t.Errorf("after its end: %v", err)
	}

	p.Down.Store(false)
	second, err := at(51)
	if err != nil || second == first {
		t.Errorf("an old token is not renewed: %v", err)
	}
	s.Forget()
	if got, err := at(51); err != nil || got == second {
		t.Errorf("a refused token is not renewed: %v", err)
	}
}

func TestOutlastsARotationOfSecrets(t *testing.T) {
	p := idp.Start(t, time.Hour)
	s, _ := New(Config{URL: p.URL, ClientID: idp.Client, Secret: "other", SecretKey: "the.secret"})
	if _, err := s.Token(t.Context()); !errors.Is(err, ErrRefused) {
		t.Errorf("a secret that has never worked: %v", err)
	}

	s.c.Secret = idp.Secret
	if _, err := s.Token(t.Context()); err != nil {
		t.Fatal(err)
	}
	s.c.Secret, s.expires = "other", time.Time{}
	if _, err := s.Token(t.Context()); err == nil || errors.Is(err, ErrRefused) || !strings.Contains(err.Error(), "the.secret") {
		t.Errorf("a secret that has worked: %v", err)
	}
}

func TestCatalogTokenWithoutExpiryIsKeptUntilRefused(t *testing.T) {
	var issued atomic.Int64
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = fmt.Fprintf(w, `{"access_token":"token%d"}`, issued.Add(1))
	}))
	defer provider.Close()

	s, wrong := New(Config{URL: provider.URL, Secret: "secret", Iceberg: true})
	if wrong != nil {
		t.Fatal(wrong)
	}

	for _, later := range []time.Duration{0, 24 * time.Hour} {
		s.now = func() time.Time { return time.Now().Add(later) }
		token, err := s.Token(t.Context())
		if token != "token1" {
			t.Errorf("after %s, the token is %q: %v", later, token, err)
		}
	}

	token, err := s.Replace(t.Context(), "token1")
	if token != "token2" {
		t.Errorf("after a refusal, the token is %q: %v", token, err)
	}
}
