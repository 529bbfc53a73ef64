package schemaregistry

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	"sluice.io/sluice/connectors/cdc/serde"
)

const (
	// maxAnswer limits the size of an answer.
	maxAnswer = 32 << 20
	// maxReferences limits the number of schemas that a schema needs.
	maxReferences = 1000
)

// client talks to one registry. The sources of all partitions share its connections and its answers. It is safe for
// concurrent use.
type client struct {
	o            *options
	http         *http.Client
	retryTimeout time.Duration

	mu    sync.Mutex
	known map[serde.Ref]*entry
	first int // the URL to ask first
}

// entry is the last answer for a schema.
type entry struct {
	turn chan struct{} // whoever holds it may ask the registry, and use the members below
	at   time.Time     // when the answer arrived
	doc  serde.Document
	err  error
}

func newClient(o *options) *client {
	t := &http.Transport{TLSClientConfig: o.tls, Proxy: http.ProxyFromEnvironment, MaxIdleConnsPerHost: 2, IdleConnTimeout: 30 * time.Second}
	if o.proxy != nil {
		t.Proxy = http.ProxyURL(o.proxy)
	}

	return &client{
		o:            o,
		retryTimeout: defaultRetryTimeout,
		known:        map[serde.Ref]*entry{},
		http: &http.Client{
			Transport: t,
			Timeout:   o.timeout,
			// A redirect would send the password to another address.
			CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		},
	}
}

// schema returns a schema that the registry has sent after since, and asks for it if there is none. An error is shared
// only with those who have waited for that very request.
func (c *client) schema(ctx context.Context, ref serde.Ref, since time.Time, say func(string)) (serde.Document, error) {
	began := time.Now()
	c.mu.Lock()
	e := c.known[ref]
	if e == nil {
		if len(c.known) >= maxAnswers {
			clear(c.known)
		}
		e = &entry{turn: make(chan struct{}, 1)}
		c.known[ref] = e
	}
	c.mu.Unlock()
	if err := e.take(ctx, ref, say); err != nil {
		return serde.Document{}, err
	}
	defer func() { <-e.turn }()

	if e.at.After(began) || (e.err == nil && e.at.After(since)) {
		return e.doc, e.err
	}
	doc, err := c.fetch(ctx, ref)
	if ctx.Err() == nil {
		e.at, e.doc, e.err = time.Now(), doc, err
	}
	return doc, err
}

// take waits until no other partition is asking for the schema, and reports the wait if it takes a while: when a task
// starts, all its partitions want the same schemas.
func (e *entry) take(ctx context.Context, ref serde.Ref, say func(string)) error {
	slow := time.NewTimer(time.Second)
	defer slow.Stop()

	for {
		select {
		case e.turn <- struct{}{}:
			return nil
		case <-slow.C:
			say("waiting for " + ref.String() + ", which another partition is fetching")
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// tryNextURL makes the next request begin with another URL, whose replica may know more.
func (c *client) tryNextURL() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.first = (c.first + 1) % len(c.o.urls)
}

// missing is the error for what the registry says it does not have.
type missing struct {
	url, text string
	lasting   bool // asking again cannot help
}

func (m *missing) Error() string { return m.url + " answers: " + m.text }

// never returns the error for a schema that this registry cannot have.
func (c *client) never(why string) error { return &missing{url: c.o.urls[0], text: why, lasting: true} }

// answer is a schema in Confluent's API.
type answer struct {
	Schema     string          `json:"schema"`
	SchemaType string          `json:"schemaType"`
	References []reference     `json:"references"`
	Metadata   json.RawMessage `json:"metadata"`
	RuleSet    json.RawMessage `json:"ruleSet"`
}

type reference struct {
	Name    string `json:"name"`
	Subject string `json:"subject"`
	Version int    `json:"version"`
}

// fetch requests a schema and everything that it refers to.
func (c *client) fetch(ctx context.Context, ref serde.Ref) (serde.Document, error) {
	if c.o.glue != nil {
		return c.fetchGlue(ctx, ref)
	}
	if c.o.apicurio {
		return c.fetchApicurio(ctx, ref)
	}

	path := ""
	switch ref.Kind {
	case serde.ByID:
		path = fmt.Sprintf("/schemas/ids/%d", ref.ID)
	case serde.ByGUID:
		path = fmt.Sprintf("/schemas/guids/%x-%x-%x-%x-%x", ref.GUID[:4], ref.GUID[4:6], ref.GUID[6:8], ref.GUID[8:10], ref.GUID[10:])
	default:
		return serde.Document{}, c.never(
			"its ids have 4 bytes, and this one is Apicurio's: use io.apicurio.registry.utils.converter.AvroConverter with apicurio.registry.url")
	}

	var a answer
	err := c.get(ctx, path+"?subject="+url.QueryEscape(ref.Subject), &a)
	if _, ok := errors.AsType[*missing](err); ok { // it may be registered under another subject
		err = c.get(ctx, path, &a)
	}
	if err != nil {
		return serde.Document{}, err
	}

	d := serde.Document{Type: a.SchemaType, Schema: a.Schema}
	if d.Type == "" {
		d.Type = serde.Avro
	}
	if err := c.references(ctx, &d, a.References, map[string]bool{}); err != nil {
		return d, err
	}

	rules := contractOf(a)
	d.Encrypted, d.Masked = rules.encryption(d), rules.maskedFields(d)
	return d, nil
}

// references adds the schemas that a schema refers to; each comes after those that it needs itself.
func (c *client) references(ctx context.Context, d *serde.Document, refs []reference, seen map[string]bool) error {
	for _, r := range refs {
		if seen[r.Name] {
			continue
		}
		seen[r.Name] = true
		if len(seen) > maxReferences {
			return c.never(fmt.Sprintf("the schema refers to more than %d others", maxReferences))
		}

		var a answer
		if err := c.get(ctx, fmt.Sprintf("/subjects/%s/versions/%d?deleted=true", url.PathEscape(r.Subject), r.Version), &a); err != nil {
			return fmt.Errorf("%s, version %d of subject %s, which the schema refers to: %w", r.Name, r.Version, r.Subject, err)
		}
		if err := c.references(ctx, d, a.References, seen); err != nil {
			return err
		}
		d.References = append(d.References, serde.Reference{Name: r.Name, Schema: a.Schema})
	}

	return nil
}

// get requests a JSON object.
func (c *client) get(ctx context.Context, path string, into any) error {
	body, _, from, err := c.ask(ctx, path)
	if err != nil {
		return err
	}
	if err := json.Unmarshal(body, into); err != nil {
		return fmt.Errorf("%s returned a response that is not a schema; is it the URL of a schema registry? %w", from, err)
	}
	return nil
}

// ask tries the URLs in turn, beginning with the one that answered last, until one answers.
func (c *client) ask(ctx context.Context, path string) (body []byte, h http.Header, from string, err error) {
	c.mu.Lock()
	first := c.first
	c.mu.Unlock()

	for i := range c.o.urls {
		at := (first + i) % len(c.o.urls)
		from = c.o.urls[at]
		var again bool
		body, h, again, err = c.askOne(ctx, from, path)
		if !again || ctx.Err() != nil {
			c.mu.Lock()
			c.first = at
			c.mu.Unlock()
			return body, h, from, err
		}
	}

	return nil, nil, from, err
}

// askOne requests path from one URL. again reports whether another URL may do better.
func (c *client) askOne(ctx context.Context, base, path string) (body []byte, h http.Header, again bool, err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, base+path, nil)
	if err != nil {
		return nil, nil, false, err
	}
	req.Header.Set("Accept", "application/vnd.schemaregistry.v1+json, application/json, */*;q=0.5")
	if err := c.o.authorize(req); err != nil {
		return nil, nil, false, err
	}

	resp, err := c.http.Do(req)
	if err != nil {
		return nil, nil, true, fmt.Errorf("no answer from the schema registry: %w", err)
	}
	defer resp.Body.Close()

	body, err = io.ReadAll(io.LimitReader(resp.Body, maxAnswer+1))
	switch {
	case err != nil:
		return nil, nil, true, fmt.Errorf("the answer of the schema registry %s is truncated: %w", base, err)
	case len(body) > maxAnswer:
		return nil, nil, false, fmt.Errorf("the answer of the schema registry %s is larger than %d MiB", base, maxAnswer>>20)
	case resp.StatusCode == http.StatusOK:
		return body, resp.Header, false, nil
	}

	if err := c.o.tokenRefused(base, resp); err != nil {
		return nil, nil, false, err
	}
	again, err = refused(base, resp, body)
	return nil, nil, again, err
}

// refused returns the error for an answer that holds no result.
func refused(base string, resp *http.Response, body []byte) (again bool, err error) {
	var e struct {
		Code    int    `json:"error_code"`
		Message string `json:"message"`
		// members of version 3 of Apicurio's API:
		Status int    `json:"status"`
		Name   string `json:"name"`
		Title  string `json:"title"`
	}

	own := json.Unmarshal(body, &e) == nil && (e.Code != 0 || (e.Status != 0 && e.Name != ""))
	if e.Code == 0 {
		e.Code, e.Message = e.Status, cmp.Or(e.Message, e.Title)
	}

	text := fmt.Sprintf("%s answers %s", base, resp.Status)
	if own && e.Message != "" {
		text += ": " + short(e.Message)
	}

	switch code := resp.StatusCode; {
	case code == http.StatusNotFound && own:
		return false, &missing{url: base, text: fmt.Sprintf("%d %s", e.Code, short(e.Message))}
	case code == http.StatusNotFound:
		return false, fmt.Errorf("%s; is it the URL of a schema registry?", text)
	case code == http.StatusUnauthorized, code == http.StatusForbidden:
		return false, fmt.Errorf("%s; use credentials that may read (basic.auth.user.info or bearer.auth.token)", text)
	case code >= 300 && code < 400:
		return false, fmt.Errorf("%s and redirects to %s; correct the URL of the registry", text, resp.Header.Get("Location"))
	case code == http.StatusRequestTimeout, code == http.StatusTooManyRequests, code >= 500:
		return true, errors.New(text)
	}

	return false, errors.New(text)
}

func short(s string) string {
	if len(s) > 200 {
		s = strings.ToValidUTF8(s[:200], "") + "…"
	}
	return s
}

// check reports whether a registry answers with these credentials.
func (c *client) check(ctx context.Context) error {
	var err error
	switch {
	case c.o.glue != nil:
		_, err = c.fetchGlue(ctx, serde.Ref{Kind: serde.ByGlue})
	case c.o.apicurio:
		_, _, _, err = c.ask(ctx, "/ids/globalIds/1")
	default:
		_, _, _, err = c.ask(ctx, "/schemas/ids/1")
	}

	if _, ok := errors.AsType[*missing](err); ok {
		return nil
	}
	return err
}
