package catalog

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"sync/atomic"

	"sluice.io/sluice/internal/auth/awsid"
	"sluice.io/sluice/internal/auth/oauth"
	"sluice.io/sluice/internal/lakeformat/sinkcatalog"
)

// statusTokenExpired is Iceberg's answer to a token that has expired.
const statusTokenExpired = 419

// restAuth sends requests to a REST catalog with a token, a signature, or both.
type restAuth struct {
	// token is catalog.token. It is sent until the catalog refuses it, if there is also a source.
	token        string
	tokenRefused atomic.Bool
	// source is nil without catalog.credential. tokenSetting names the setting from which its address comes.
	source       *oauth.Source
	tokenSetting string

	identity *awsid.Identity // nil: requests are not signed
	service  string
	headers  http.Header
	// secrets are removed from the catalog's answers.
	secrets []string
	// permissions says what the catalog must allow.
	permissions string
}

func newRESTAuth(address string, q url.Values, c Config) (*restAuth, error) {
	headers, err := sinkcatalog.ParseHeaders(c.Headers)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", sinkcatalog.HeadersKey, err)
	}

	a := &restAuth{token: c.Token, service: q.Get("sigv4"), headers: headers, tokenSetting: "catalog.url"}
	a.permissions = "create namespaces, and to create, load and update tables"
	for _, values := range headers {
		for _, value := range values {
			a.secrets = append(a.secrets, value, strings.TrimPrefix(value, "Bearer "))
		}
	}

	if q.Has("sigv4") && (a.service == "" || a.service == "true") {
		return nil, errors.New("sigv4 in catalog.url must name the AWS service: write sigv4=glue or sigv4=execute-api")
	}
	if a.service != "" {
		a.identity, err = c.awsIdentity(q.Get("region"))
		if err != nil {
			return nil, err
		}
	}

	return a, a.useCredential(address, q, c.Credential)
}

// useCredential checks the address of the token endpoint, and sets the source of tokens unless the credential is empty.
func (a *restAuth) useCredential(address string, q url.Values, credential string) error {
	tokenURL := cmp.Or(q.Get("oauth2-server-uri"), address+"/v1/oauth/tokens")
	if q.Get("oauth2-server-uri") != "" {
		a.tokenSetting = "oauth2-server-uri of catalog.url"
	}

	server, err := url.Parse(tokenURL)
	if err != nil || server.User != nil || (server.Scheme != "https" && server.Scheme != "http") {
		return errors.New("oauth2-server-uri in catalog.url must begin with https:// or http://, and contain no user or password")
	}
	if credential == "" {
		return nil
	}

	c := oauth.Config{
		URL:       tokenURL,
		Secret:    credential,
		Scope:     "catalog",
		Audience:  q.Get("audience"),
		Resource:  q.Get("resource"),
		Iceberg:   true,
		Timeout:   timeout,
		URLKey:    "oauth2-server-uri in catalog.url",
		SecretKey: "catalog.credential",
	}
	if id, secret, hasID := strings.Cut(credential, ":"); hasID {
		c.ClientID, c.Secret = id, secret
	}

	if q.Has("scope") {
		c.Scope = q.Get("scope")
	}

	// The catalog's own token endpoint may need a header such as Polaris-Realm. Another server must not see the headers.
	if strings.HasPrefix(address+"/", server.Scheme+"://"+server.Host+"/") {
		c.Header = a.headers
	}

	source, problem := oauth.New(c)
	if problem != nil {
		return problem
	}
	a.source = source
	a.secrets = append(a.secrets, c.Secret)
	return nil
}

// call is like the function call. If the catalog refuses a token that can be renewed, it tries once more with a new one.
func (a *restAuth) call(ctx context.Context, method, address string, in, out any) error {
	token, err := a.currentToken(ctx, "")
	if err != nil {
		return err
	}

	err = a.send(ctx, method, address, token, in, out)
	if refusesToken(err) && a.source != nil {
		a.tokenRefused.Store(true)
		token, err = a.currentToken(ctx, token)
		if err != nil {
			return err
		}
		err = a.send(ctx, method, address, token, in, out)
	}

	switch {
	case refusesToken(err):
		return unusable{fmt.Errorf("%w; %s", err, a.advice())}
	case isUnanswered(err):
		return fmt.Errorf("%w; %s", err, addressAdvice("catalog.url"))
	case a.identity != nil && refusesAWSKey(err):
		return unusable{fmt.Errorf("%w; %s, and sigv4 and region in catalog.url", err, keyAdvice(a.identity))}
	case statusOf(err) == http.StatusForbidden:
		return fmt.Errorf("%w; allow Sluice to %s", err, a.permissions)
	}

	return err
}

func isUnanswered(err error) bool {
	_, unanswered := errors.AsType[noAnswer](err)
	return unanswered
}

func addressAdvice(setting string) string {
	return "check that the server runs, and the host, the port and the scheme (http or https) in " + setting
}

func refusesToken(err error) bool {
	return statusOf(err) == http.StatusUnauthorized || statusOf(err) == statusTokenExpired
}

// refusesAWSKey reports whether AWS has refused a signature, an access key or a session token. It does so with the same statuses as for a
// missing permission, and API Gateway sends only a message.
func refusesAWSKey(err error) bool {
	r, ok := errors.AsType[*refusal](err)
	return ok && (r.status == http.StatusBadRequest || r.status == http.StatusForbidden) && wrongAWSKey.MatchString(r.code+" "+r.message)
}

var wrongAWSKey = regexp.MustCompile(`InvalidSignature|SignatureDoesNotMatch|UnrecognizedClient|InvalidClientTokenId|ExpiredToken|` +
	`request signature|security token|Credential should be scoped|Signature expired`)

func keyAdvice(identity *awsid.Identity) string {
	return "check the access key of " + identity.Origin()
}

func (a *restAuth) advice() string {
	switch {
	case a.source != nil:
		return "check catalog.credential, and the scope in catalog.url"
	case a.identity != nil:
		return "check " + a.identity.Origin()
	case a.token == "" && len(a.headers) > 0:
		return "check " + sinkcatalog.HeadersKey + ", or set catalog.token or catalog.credential"
	}
	return "set a valid catalog.token or catalog.credential"
}

func (a *restAuth) send(ctx context.Context, method, address, token string, in, out any) error {
	err := call(ctx, method, address, in, out, func(r *http.Request, body []byte) error {
		maps.Copy(r.Header, a.headers)
		r.Header.Set("Content-Type", "application/json")
		if ctx.Value(vendKey{}) != nil {
			r.Header.Set("X-Iceberg-Access-Delegation", "vended-credentials")
		}
		if token != "" {
			r.Header.Set("Authorization", "Bearer "+token)
		}
		if a.identity == nil {
			return nil
		}

		if given := r.Header.Get("Authorization"); given != "" { // Iceberg's clients move it there to make room for the signature.
			r.Header.Set("Original-Authorization", given)
			r.Header.Del("Authorization")
		}

		err := a.identity.Sign(r, body, a.service)
		if errors.Is(err, awsid.ErrNoRegion) {
			err = fmt.Errorf("%w: add region=REGION to catalog.url", err)
		}
		if err != nil {
			return unusable{err}
		}
		return nil
	})
	return withoutSecrets(err, append([]string{token}, a.secrets...)...)
}

// currentToken returns the token to send. It gets a new one if the present one is the refused one, or is about to expire.
func (a *restAuth) currentToken(ctx context.Context, refused string) (string, error) {
	if a.source == nil || (a.token != "" && !a.tokenRefused.Load()) {
		return a.token, nil
	}

	token, err := a.source.Replace(ctx, refused)
	switch {
	case err == nil:
		return token, nil
	case ctx.Err() != nil:
		return "", ctx.Err()
	case errors.Is(err, oauth.ErrNoAnswer):
		err = fmt.Errorf("%w; %s", err, addressAdvice(a.tokenSetting))
	case errors.Is(err, oauth.ErrScope):
		err = fmt.Errorf("%w; check the scope in catalog.url, whose default is catalog, or all-apis for unity+https", err)
	}

	return "", unusable{fmt.Errorf("get a token for the catalog: %w", err)}
}

// withoutSecrets removes secrets from a refusal, since servers may repeat what they were sent.
func withoutSecrets(err error, secrets ...string) error {
	r, ok := errors.AsType[*refusal](err)
	if !ok {
		return err
	}

	for _, secret := range secrets {
		if secret != "" {
			hide := strings.NewReplacer(secret, "[hidden]", url.QueryEscape(secret), "[hidden]")
			r.code, r.message = hide.Replace(r.code), hide.Replace(r.message)
		}
	}

	return err
}
