package cli

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/spf13/cobra"
)

// restClient speaks Kafka Connect REST to any node of a cluster.
type restClient struct {
	base string
	http *http.Client
	own  credentials
	// server is what the clients of one command have learnt about the program at base.
	server *server
	// revealing is nil if the client cannot confirm anything.
	revealing *revealing
	// stalls may be nil.
	stalls *stalls
}

// restError is an answer of 400 and above.
type restError struct {
	Status  int
	Message string
}

func (e *restError) Error() string {
	if e.Message == "" {
		return http.StatusText(e.Status)
	}
	return e.Message
}

// restFlag adds --url to a command and returns a function that creates the client.
func (a *app) restFlag(c *cobra.Command) clientFunc {
	c.PersistentFlags().StringVar(&a.url, "url", "",
		"REST address of any node (default $SLUICE_URL, the chosen context, or http://localhost:8083)")
	return a.client
}

// client returns a client for the node that --url, the environment or the chosen context names.
func (a *app) client() (*restClient, error) {
	at, err := a.namedAddress()
	if err != nil {
		return nil, err
	}
	return a.clientAt(cmp.Or(at, "http://localhost:8083"), a.environ)
}

// namedAddress returns the address in --url, the environment or the chosen context, or "".
func (a *app) namedAddress() (string, error) {
	if at := cmp.Or(a.url, lookup(a.environ, "SLUICE_URL")); at != "" {
		return at, nil
	}
	return a.savedAddress()
}

// clientAt returns a client for the node at an address, with the credentials in an environment.
func (a *app) clientAt(at string, environ []string) (*restClient, error) {
	if !strings.Contains(at, "://") {
		at = "http://" + at
	}
	u, err := url.Parse(at)
	if err != nil || u.Host == "" || (u.Scheme != "http" && u.Scheme != "https") {
		return nil, usagef("the node's address (--url, $SLUICE_URL or the chosen context) is invalid: use http://host:port")
	}

	own, transport, err := credentialsOf(environ)
	if err != nil {
		return nil, err
	}
	if password, _ := u.User.Password(); own == (credentials{}) {
		own.user, own.password = u.User.Username(), password
	}

	u.User = nil // errors and views show the address
	return &restClient{
		base:      strings.TrimSuffix(u.String(), "/"),
		http:      &http.Client{Timeout: 100 * time.Second, Transport: transport},
		own:       own,
		server:    &a.server,
		revealing: &a.revealing,
		stalls:    &a.stalls,
	}, nil
}

func lookup(environ []string, key string) string {
	for _, kv := range environ {
		if k, v, ok := strings.Cut(kv, "="); ok && k == key {
			return v
		}
	}
	return ""
}

// do sends a request and returns the status. body is marshalled unless it is a json.RawMessage, and into may be nil.
func (r *restClient) do(ctx context.Context, method, path string, body, into any) (int, error) {
	resp, err := r.openConfirmed(ctx, method, path, body)
	if no, ok := errors.AsType[*restError](err); ok {
		return no.Status, err
	}
	if err != nil {
		return 0, err
	}
	defer resp.Body.Close()

	text, err := io.ReadAll(resp.Body)
	if err != nil {
		return resp.StatusCode, fmt.Errorf("read the answer of %s: %w", r.base, err)
	}
	if into != nil && len(text) > 0 {
		if err := json.Unmarshal(text, into); err != nil {
			return resp.StatusCode, fmt.Errorf("%s%s does not answer as a Sluice node (%w): specify a node with --url", r.base, path, err)
		}
	}
	return resp.StatusCode, nil
}

// open sends a request and returns the answer, whose body the caller must close. A status of 400 or more is a
// *restError.
func (r *restClient) open(ctx context.Context, method, path string, body any, headers map[string]string) (*http.Response, error) {
	var in io.Reader
	if body != nil {
		b, err := json.Marshal(body)
		if err != nil {
			return nil, err
		}
		in = bytes.NewReader(b)
	}

	req, err := http.NewRequestWithContext(ctx, method, r.base+path, in)
	if err != nil {
		return nil, err
	}
	if body != nil {
		req.Header.Set("Content-Type", "application/json")
	}

	for name, value := range headers {
		if value != "" {
			req.Header.Set(name, value)
		}
	}

	r.own.sign(req)
	answered := r.stalls.note(openRequest{r, req})
	resp, err := r.http.Do(req)
	answered()

	if err != nil {
		if errors.Is(ctx.Err(), context.Canceled) { // the client reports the cause instead, such as a signal
			err = ctx.Err()
		}
		return nil, silenceError{r.base, unwrapURL(err)}
	}

	r.server.observe(r, resp)
	if resp.StatusCode < http.StatusBadRequest {
		return resp, nil
	}
	defer resp.Body.Close()

	text, err := io.ReadAll(resp.Body)
	if err != nil {
		return nil, fmt.Errorf("read the answer of %s: %w", r.base, err)
	}

	e := &restError{Status: resp.StatusCode}
	var shape struct {
		Message string `json:"message"`
	}
	if json.Unmarshal(text, &shape) == nil {
		e.Message = shape.Message
	} else if strings.HasPrefix(resp.Header.Get("Content-Type"), "text/html") {
		e.Message = fmt.Sprintf("%s answers with a web page (%s), not as a Sluice node: specify a node with --url", r.base, resp.Status)
	} else {
		e.Message = strings.TrimSpace(string(text))
	}

	if e.Status == http.StatusUnauthorized && r.own == (credentials{}) {
		e.Message = strings.TrimSuffix(e.Error(), ".") + "; for commands, set SLUICE_USER and SLUICE_PASSWORD, or SLUICE_TOKEN"
	}
	return nil, e
}

func unwrapURL(err error) error {
	if u, ok := errors.AsType[*url.Error](err); ok {
		return u.Err
	}
	return err
}

// connectorPath returns /connectors/{name} followed by tail.
func connectorPath(name, tail string) string { return "/connectors/" + url.PathEscape(name) + tail }
