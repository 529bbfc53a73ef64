package cli

import (
	"bytes"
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
func (a *app) restFlag(c *cobra.Command) func() (*restClient, error) {
	var address string
	c.PersistentFlags().StringVar(&address, "url", "",
		"REST address of any node (default $SLUICE_URL, the chosen context, or http://localhost:8083)")
	return func() (*restClient, error) {
		at := address
		if at == "" {
			at = lookup(a.environ, "SLUICE_URL")
		}
		if at == "" {
			var err error
			if at, err = a.savedAddress(); err != nil {
				return nil, err
			}
		}
		if at == "" {
			at = "http://localhost:8083"
		}
		if !strings.Contains(at, "://") {
			at = "http://" + at
		}
		u, err := url.Parse(at)
		if err != nil || u.Host == "" {
			return nil, usagef("the node's address (--url, $SLUICE_URL or the chosen context) is invalid: use http://host:port")
		}
		own, transport, err := credentialsOf(a.environ)
		if err != nil {
			return nil, err
		}
		if password, _ := u.User.Password(); own == (credentials{}) {
			own.user, own.password = u.User.Username(), password
		}
		u.User = nil // errors and views show the address
		return &restClient{base: strings.TrimSuffix(u.String(), "/"), http: &http.Client{Timeout: 100 * time.Second, Transport: transport},
			own: own}, nil
	}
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
	resp, err := r.open(ctx, method, path, body, map[string]string{"Accept": "application/json"})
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
			return resp.StatusCode, fmt.Errorf("%s%s returned a response that is not JSON: %w (is that a Sluice or Kafka Connect address?)",
				r.base, path, err)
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
	resp, err := r.http.Do(req)
	if err != nil {
		return nil, fmt.Errorf("no node answers at %s: %w (is it running? --url names another)", r.base, unwrapURL(err))
	}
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
	} else {
		e.Message = strings.TrimSpace(string(text))
	}
	return nil, e
}

func unwrapURL(err error) error {
	var u *url.Error
	if errors.As(err, &u) {
		return u.Err
	}
	return err
}

// connectorPath returns /connectors/{name} followed by tail.
func connectorPath(name, tail string) string { return "/connectors/" + url.PathEscape(name) + tail }
