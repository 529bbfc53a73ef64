// Package oauth gets bearer tokens for brokers, schema registries and catalogs: from an identity provider for client credentials
// (RFC 6749, section 4.4), or from a file that another program keeps fresh. Its errors contain no secret and no token.
package oauth

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"os"
	"regexp"
	"strings"
	"sync/atomic"
	"time"
)

const (
	// mostBytes limits a file and an answer.
	mostBytes = 1 << 20
	// unknownLife is assumed for a token that does not say when it expires.
	unknownLife = time.Minute
	// longestLife limits the life of any token.
	longestLife = 100 * 24 * time.Hour
	// pause is the time after a failed renewal in which the old token is used without another attempt.
	pause = 5 * time.Second
)

var (
	// ErrRefused means that the identity provider refuses a Source that has never had a token, so that asking again is of no use.
	ErrRefused = errors.New("the identity provider refuses to issue a token")
	// ErrScope accompanies ErrRefused if the scope is the reason.
	ErrScope = errors.New("correct the scope")
	// ErrNoAnswer means that the identity provider cannot be reached.
	ErrNoAnswer = errors.New("no answer from the identity provider")
	// ErrFile means that the file holds no valid token at the moment.
	ErrFile = errors.New("the token file cannot be used")
)

// Config says where tokens come from.
type Config struct {
	// URL is that of the token endpoint, or a file: URL.
	URL                       string
	ClientID, Secret          string
	Scope, Audience, Resource string
	// URLEncode reports whether the ID and the secret are escaped in the header, as the RFC wants and Java does not by default.
	URLEncode bool
	// Iceberg selects the conventions of Iceberg's REST catalogs. The credentials are always in the form, ClientID may be empty, and a
	// token may have any printable characters, as those of Snowflake do.
	Iceberg bool
	// Header has further headers for the requests.
	Header http.Header
	TLS    *tls.Config
	// Timeout limits a request. The default is 10 s.
	Timeout time.Duration
	// URLKey, IDKey and SecretKey are the names of the settings, for errors. IDKey is empty if SecretKey sets both.
	URLKey, IDKey, SecretKey string
}

// Source returns valid tokens. It is safe for concurrent use, and has no goroutine and no open connection.
type Source struct {
	c    Config
	file string
	http *http.Client
	now  func() time.Time

	refused atomic.Bool   // Forget was called
	turn    chan struct{} // whoever holds it owns the fields below
	token   string
	renew   time.Time
	expires time.Time
}

// SettingError is the error for a setting that is missing or wrong.
type SettingError struct{ Key, Problem string }

// Error implements error.
func (e *SettingError) Error() string { return e.Key + ": " + e.Problem }

// File returns the path in a file: URL, or "".
func File(address string) string {
	u, err := url.Parse(strings.TrimSpace(address))
	if err != nil || u.Scheme != "file" || (u.Host != "" && u.Host != "localhost") {
		return ""
	}
	return cmp.Or(u.Path, u.Opaque)
}

// New returns a Source without asking for a token.
func New(c Config) (*Source, *SettingError) {
	s := &Source{c: c, file: File(c.URL), now: time.Now, turn: make(chan struct{}, 1)}
	switch u, err := url.Parse(c.URL); {
	case s.file != "":
		return s, nil
	case err != nil || u.Host == "" || u.User != nil || (u.Scheme != "https" && u.Scheme != "http"):
		return nil, &SettingError{c.URLKey, "set the token endpoint of the identity provider as https://host/path, or a file with a token as " +
			"file:///path"}
	case c.ClientID == "" && !c.Iceberg:
		return nil, &SettingError{c.IDKey, "set the id under which the identity provider knows this client"}
	case c.Secret == "":
		return nil, &SettingError{c.SecretKey, "set the secret of the client " + c.ClientID}
	}

	s.http = &http.Client{
		Transport: &http.Transport{TLSClientConfig: c.TLS, Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true},
		Timeout:   cmp.Or(c.Timeout, 10*time.Second),
		// A redirect would send the secret to another address.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	return s, nil
}

// Token returns a token. A file is read each time. A token of the provider is renewed after three quarters of its life,
// which is before Kafka's clients sign in again; if that fails, the old one serves until it expires.
func (s *Source) Token(ctx context.Context) (string, error) {
	return s.Replace(ctx, "")
}

// Replace is like Token, but asks for a new token if the current one is the one that a server has refused. So callers that were refused at
// the same time share one request.
func (s *Source) Replace(ctx context.Context, refused string) (string, error) {
	if s.file != "" {
		return s.read()
	}
	select {
	case s.turn <- struct{}{}:
		defer func() { <-s.turn }()
	case <-ctx.Done():
		return "", ctx.Err()
	}

	now := s.now()
	if !s.refused.Swap(false) && s.token != refused && now.Before(s.renew) && now.Before(s.expires) {
		return s.token, nil
	}

	token, life, err := s.request(ctx)
	switch {
	case err == nil:
		s.token, s.renew, s.expires = token, now.Add(life*3/4), now.Add(life)
	case s.now().Before(s.expires):
		s.renew = s.now().Add(pause)
	case s.token != "" && errors.Is(err, ErrRefused): // the settings have worked, so the provider may accept them again
		return "", errors.New(err.Error())
	default:
		return "", err
	}

	return s.token, nil
}

// Forget makes the next call of Token ask for a new one, after a server has refused the last.
func (s *Source) Forget() { s.refused.Store(true) }

// Origin says where the tokens come from, for errors.
func (s *Source) Origin() string {
	if s.file != "" {
		return fmt.Sprintf("the token in %s (%s)", s.file, s.c.URLKey)
	}
	return fmt.Sprintf("the token that %s has issued for the client %s", s.c.URLKey, s.c.ClientID)
}

// wellFormed is the syntax of a token (RFC 6750, section 2.1). Other text is never sent.
var wellFormed = regexp.MustCompile(`^[A-Za-z0-9._~+/-]+=*$`)

// printable is the syntax of a token under Config.Iceberg.
var printable = regexp.MustCompile(`^[ -~]+$`)

func (s *Source) isToken(text string) bool {
	return wellFormed.MatchString(text) || (s.c.Iceberg && printable.MatchString(text))
}

func (s *Source) read() (string, error) {
	fail := func(format string, args ...any) (string, error) {
		return "", fmt.Errorf("%w: %s names %s, %s", ErrFile, s.c.URLKey, s.file, fmt.Sprintf(format, args...))
	}
	info, err := os.Stat(s.file)
	if err == nil && (!info.Mode().IsRegular() || info.Size() > mostBytes) {
		return fail("which is not a file with a token")
	}

	b, err := os.ReadFile(s.file)
	if err != nil {
		return fail("which cannot be read: %v", err)
	}

	token := strings.TrimSpace(strings.TrimPrefix(string(b), "\ufeff"))
	if !wellFormed.MatchString(token) {
		return fail("which must contain one token and nothing else")
	}
	if at, ok := expiry(token); ok && !s.now().Before(at) {
		return fail("whose token expired at %s; write a new token to the file", at.UTC().Format(time.RFC3339))
	}
	return token, nil
}

// expiry returns the claim exp, if token is a JWT that has it.
func expiry(token string) (time.Time, bool) {
	parts := strings.Split(token, ".")
	if len(parts) != 3 {
		return time.Time{}, false
	}

	var claims struct {
		Exp float64 `json:"exp"`
	}
	b, err := base64.RawURLEncoding.DecodeString(strings.TrimRight(parts[1], "="))
	if err != nil || json.Unmarshal(b, &claims) != nil || claims.Exp <= 0 {
		return time.Time{}, false
	}
	return time.Unix(int64(claims.Exp), 0), true
}

// answer is the answer of a token endpoint.
type answer struct {
	Token   string      `json:"access_token"`
	Seconds json.Number `json:"expires_in"` // some providers quote it
	Error   string      `json:"error"`
	Why     string      `json:"error_description"`
}

// request asks the provider for a token.
func (s *Source) request(ctx context.Context) (token string, life time.Duration, err error) {
	status, a, err := s.post(ctx, !s.c.Iceberg)
	if err == nil && !s.c.Iceberg && (status == http.StatusUnauthorized || status == http.StatusBadRequest) {
		// A provider may know a client by one method only.
		if again, b, err := s.post(ctx, false); err == nil && again == http.StatusOK {
			status, a = again, b
		}
	}

	switch {
	case err != nil:
		return "", 0, fmt.Errorf("%w (%s): %w", ErrNoAnswer, s.c.URLKey, err)
	case status != http.StatusOK:
		return "", 0, s.refusal(status, a)
	case !s.isToken(a.Token):
		return "", 0, fmt.Errorf("the answer has no access_token; is %s the token endpoint of the identity provider?", s.c.URLKey)
	}

	seconds, _ := a.Seconds.Float64()
	switch {
	case seconds > 0:
		life = time.Duration(min(seconds, longestLife.Seconds()) * float64(time.Second))
	case s.c.Iceberg: // A request that a catalog refuses is repeated with a new token, so there is no need to guess.
		life = longestLife
	default:
		life = unknownLife
	}

	if at, ok := expiry(a.Token); ok { // brokers go by this
		left := at.Sub(s.now())
		if left <= 0 {
			return "", 0, fmt.Errorf("%s expired at %s; correct the clock of this machine or of the identity provider", s.Origin(),
				at.UTC().Format(time.RFC3339))
		}
		if seconds <= 0 || left < life {
			life = left
		}
	}

	return a.Token, life, nil
}

// post sends the client's credentials in the header, or else in the form.
func (s *Source) post(ctx context.Context, header bool) (status int, a answer, err error) {
	fields := map[string]string{"grant_type": "client_credentials", "scope": s.c.Scope, "audience": s.c.Audience, "resource": s.c.Resource}
	if !header {
		fields["client_id"] = s.c.ClientID
		fields["client_secret"] = s.c.Secret
	}

	form := url.Values{}
	for name, value := range fields {
		if value != "" {
			form.Set(name, value)
		}
	}

	req, err := http.NewRequestWithContext(ctx, http.MethodPost, s.c.URL, strings.NewReader(form.Encode()))
	if err != nil {
		return 0, a, err
	}

	maps.Copy(req.Header, s.c.Header)
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	req.Header.Set("Accept", "application/json")

	if header && s.c.URLEncode {
		req.SetBasicAuth(url.QueryEscape(s.c.ClientID), url.QueryEscape(s.c.Secret))
	} else if header {
		req.SetBasicAuth(s.c.ClientID, s.c.Secret)
	}

	resp, err := s.http.Do(req)
	if err != nil {
		return 0, a, errors.Unwrap(err) // without the URL
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, mostBytes))
	_ = json.Unmarshal(body, &a) // the caller notices what is missing
	return resp.StatusCode, a, err
}

func (s *Source) refusal(status int, a answer) error {
	said := fmt.Sprintf("%d %s %s", status, a.Error, a.Why)
	secrets := []string{s.c.Secret, url.QueryEscape(s.c.Secret)}
	for _, values := range s.c.Header {
		secrets = append(secrets, values...)
	}

	for _, secret := range secrets {
		said = strings.ReplaceAll(said, secret, "[hidden]")
	}

	said = strings.Join(strings.Fields(said), " ")
	said = fmt.Sprintf("%.300s", said)
	switch {
	case status >= 500 || status == http.StatusTooManyRequests || status == http.StatusRequestTimeout:
		return fmt.Errorf("the identity provider (%s) answers %s", s.c.URLKey, said)
	case a.Error == "invalid_scope":
		return fmt.Errorf("%w (%s): %w %q, or grant it to the client %s", ErrRefused, said, ErrScope, s.c.Scope, s.c.ClientID)
	case a.Error == "" && status != http.StatusUnauthorized && status != http.StatusForbidden:
		return fmt.Errorf("%w (%s): set %s to its token endpoint", ErrRefused, said, s.c.URLKey)
	case s.c.IDKey == "":
		return fmt.Errorf("%w (%s): correct %s", ErrRefused, said, s.c.SecretKey)
	}

	return fmt.Errorf("%w (%s): correct %s and %s", ErrRefused, said, s.c.IDKey, s.c.SecretKey)
}
