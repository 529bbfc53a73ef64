package access

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
)

// OIDC identifies the provider whose tokens are accepted. The zero value accepts none.
type OIDC struct {
	// Issuer is the provider's URL, as in the tokens' iss.
	Issuer string
	// Audience must be in the tokens' aud.
	Audience string
	// Keys is the URL of the provider's keys (JWKS); empty: the one that its discovery document names.
	Keys string
	// Name and Groups are the claims with the caller's name and groups; empty: sub and groups.
	Name, Groups string
}

// provider verifies tokens of an OpenID provider. Its keys are fetched for the first token, and again if a token names
// an unknown key.
type provider struct {
	OIDC
	client *http.Client

	mu       sync.Mutex
	verifier *oidc.IDTokenVerifier
	failed   error     // result of the last attempt to fetch the keys
	looked   time.Time // when it ended
}

func newProvider(o OIDC) *provider {
	if o.Name == "" {
		o.Name = "sub"
	}
	if o.Groups == "" {
		o.Groups = "groups"
	}
	return &provider{OIDC: o, client: &http.Client{Timeout: 10 * time.Second}}
}

// unreachableError means that the provider's keys could not be fetched, so the token may be valid.
type unreachableError struct {
	issuer string
	err    error
}

func (e *unreachableError) Error() string {
	return fmt.Sprintf("the keys of %s, which issued the token, can't be fetched: %v", e.issuer, e.err)
}

func (e *unreachableError) Unwrap() error { return e.err }

// keys distinguishes a failed request from a bad signature.
type keys struct {
	oidc.KeySet
	issuer string
}

// VerifySignature implements oidc.KeySet.
func (k keys) VerifySignature(ctx context.Context, jwt string) ([]byte, error) {
	payload, err := k.KeySet.VerifySignature(ctx, jwt)
	if err != nil && strings.HasPrefix(err.Error(), "fetching keys") {
		return nil, &unreachableError{k.issuer, err}
	}
	return payload, err
}

// ready returns the verifier for tokens. If another caller tries to fetch the keys and fails, those who waited for it
// do not try again.
func (p *provider) ready(ctx context.Context) (*oidc.IDTokenVerifier, error) {
	began := time.Now()
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.verifier == nil && !began.Before(p.looked) {
		p.verifier, p.failed = p.find(context.WithoutCancel(ctx)) // a cancelled request does not mean that the provider fails
		p.looked = time.Now()
	}
	return p.verifier, p.failed
}

func (p *provider) find(ctx context.Context) (*oidc.IDTokenVerifier, error) {
	ctx = oidc.ClientContext(ctx, p.client)
	url := p.Keys
	if url == "" {
		found, err := oidc.NewProvider(ctx, p.Issuer)
		if err != nil {
			return nil, &unreachableError{p.Issuer, err}
		}
		var doc struct {
			Keys string `json:"jwks_uri"`
		}
		if err := found.Claims(&doc); err != nil || doc.Keys == "" {
			return nil, &unreachableError{p.Issuer, errors.New("its discovery document names no jwks_uri")}
		}
		url = doc.Keys
	}
	// The set outlives this request, so it may not have its context.
	set := oidc.NewRemoteKeySet(oidc.ClientContext(context.Background(), p.client), url)
	return oidc.NewVerifier(p.Issuer, keys{set, p.Issuer}, &oidc.Config{
		ClientID: p.Audience, SkipExpiryCheck: true, // checked below, with both clocks in the message
		SupportedSigningAlgs: []string{oidc.RS256, oidc.RS384, oidc.RS512, oidc.ES256, oidc.ES384, oidc.ES512, oidc.PS256, oidc.PS384, oidc.PS512,
			oidc.EdDSA},
	}), nil
}

// leeway is the accepted difference between clocks.
const leeway = 30 * time.Second

// who verifies a token and returns its owner.
func (p *provider) who(ctx context.Context, token string, now time.Time) (Caller, error) {
	verifier, err := p.ready(ctx)
	if err != nil {
		return Caller{}, err
	}
	checked, err := verifier.Verify(ctx, token)
	if err != nil {
		return Caller{}, err
	}
	var claims map[string]any
	if err := checked.Claims(&claims); err != nil {
		return Caller{}, fmt.Errorf("read the token's claims: %w", err)
	}
	clock := now.UTC().Format(time.RFC3339)
	if now.After(checked.Expiry.Add(leeway)) {
		return Caller{}, fmt.Errorf("the token expired at %s, and the clock of this node is at %s",
			checked.Expiry.UTC().Format(time.RFC3339), clock)
	}
	if from, ok := claims["nbf"].(float64); ok && now.Add(leeway).Before(time.Unix(int64(from), 0)) {
		return Caller{}, fmt.Errorf("the token is valid from %s, and the clock of this node is at %s",
			time.Unix(int64(from), 0).UTC().Format(time.RFC3339), clock)
	}
	name, _ := claims[p.Name].(string)
	if name == "" {
		return Caller{}, fmt.Errorf("the token has no claim %s (access.oidc.name)", p.Name)
	}
	c := Caller{Name: "oidc:" + name, By: "oidc"}
	switch groups := claims[p.Groups].(type) {
	case string:
		c.Groups = []string{"group:" + groups}
	case []any:
		for _, g := range groups {
			if s, ok := g.(string); ok {
				c.Groups = append(c.Groups, "group:"+s)
			}
		}
	}
	return c, nil
}
