// Package catalog registers Delta tables in AWS Glue or Unity Catalog, and has the clients of Iceberg catalogs.
//
// The entry of a Delta table names the table's folder, so commits need no update. It has the id of the table as a property: an entry
// without that is never changed, and no entry is ever deleted.
package catalog

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"regexp"
	"strings"
	"time"

	"sluice.io/sluice/internal/auth/awsid"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/lakeformat/sinkcatalog"
)

// Table is a Delta table to register.
type Table struct {
	Name lakeformat.CatalogName
	// ID, Schema and PartitionColumns are as in the table's log.
	ID, Schema       string
	PartitionColumns []string
	Location         string
	// UpdatesOnly means that the table gets no entry unless it has one.
	UpdatesOnly bool
}

// Catalog is a client of a catalog, for one goroutine.
type Catalog interface {
	// Check returns an error unless the catalog answers and accepts the credentials. It changes nothing.
	Check(ctx context.Context) error
	// Has reports whether there is an entry with a name.
	Has(ctx context.Context, name lakeformat.CatalogName) (bool, error)
	// Register creates the entry of a table, or brings it up to date.
	Register(ctx context.Context, t Table) error
}

// Errors of Register that concern only one table.
var (
	// ErrTaken means that the name of a table is that of somebody else's entry.
	ErrTaken = errors.New("the name is taken")
	// ErrColumns means that an entry has other columns than its table and cannot be updated. Engines take the columns from the table.
	ErrColumns = errors.New("the entry has other columns than the table")
)

// idProperty marks our entries.
const idProperty = lakeformat.EntryTable

// Config has the settings catalog.url, catalog.token, catalog.credential and catalog.prefix.
type Config struct {
	URL, Token, Credential, Prefix string
	// Headers and AWSKeys are catalog.headers and catalog.aws.credential, which only sinks have.
	Headers, AWSKeys string
	// StorageEndpoint is that of the lake, if it is not the provider's. It applies if the catalog names none.
	StorageEndpoint string
	// Checked is the kind of entry that Iceberg.Check tries.
	Checked sinkcatalog.Entries
	// CacheBytes limits the metadata that the client of a REST catalog remembers.
	CacheBytes int64
}

// awsIdentity returns the identity that signs requests: that of AWSKeys, or else the node's.
func (c Config) awsIdentity(region string) (*awsid.Identity, error) {
	keys, err := sinkcatalog.ParseAWSKeys(c.AWSKeys)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", sinkcatalog.AWSKeysKey, err)
	}

	return awsid.New(awsid.Config{
		Region:       region,
		AccessKey:    keys.ID,
		SecretKey:    keys.Secret,
		SessionToken: keys.SessionToken,
		KeysSetting:  sinkcatalog.AWSKeysKey,
	}), nil
}

// IsIceberg reports whether the URL names an Iceberg catalog.
func (c Config) IsIceberg() bool { return strings.HasPrefix(c.URL, icebergScheme) }

var validPrefix = regexp.MustCompile(`^[a-z0-9_]*$`)

// Open checks a Config, and returns the client of a catalog of Delta tables. It returns nil if c names no catalog, or one of Iceberg
// tables. It sends no request.
func Open(c Config) (Catalog, error) {
	u, err := url.Parse(c.URL)
	switch {
	case c == Config{}:
		return nil, nil
	case c.URL == "":
		return nil, errors.New("catalog.token, catalog.credential and catalog.prefix have no effect without catalog.url: set it, or remove them")
	case !validPrefix.MatchString(c.Prefix):
		return nil, fmt.Errorf("catalog.prefix is %q: use only a-z, 0-9 and _, as in prod_", c.Prefix)
	case c.IsIceberg():
		_, err := OpenIceberg(c, nil)
		return nil, err
	case err == nil && u.User != nil:
		return nil, errors.New("catalog.url has a user or password: remove them, and set catalog.token or the node's AWS identity")
	case err == nil && u.Scheme == "glue":
		return openGlue(u, c)
	case err == nil && (u.Scheme == "unity+https" || u.Scheme == "unity+http"):
		return openUnity(u, c)
	}

	return nil, errUnknownCatalog
}

var errUnknownCatalog = errors.New("catalog.url names no catalog that Sluice knows: write iceberg+https://HOST/PATH?warehouse=NAME, " +
	"iceberg+glue://?region=REGION, glue://?region=REGION or unity+https://HOST/CATALOG")

// checkOurs returns ErrTaken unless an entry with this id and location is that of t: of the table itself, wherever it was, or of an earlier
// table in its folder.
func checkOurs(t Table, name, id, location string) error {
	switch {
	case id == "":
		return fmt.Errorf("%w: %s was not made by Sluice", ErrTaken, name)
	case id != t.ID && !sameLocation(location, t.Location):
		return fmt.Errorf("%w: %s is a table of another lake", ErrTaken, name)
	}
	return nil
}

func sameLocation(a, b string) bool { return strings.TrimSuffix(a, "/") == strings.TrimSuffix(b, "/") }

// refusal is an answer of a catalog that is not a success.
type refusal struct {
	status        int
	code, message string
}

// Error implements error.
func (r *refusal) Error() string {
	explanation := strings.Trim(fmt.Sprintf("%s: %.300s", r.code, r.message), ": .")
	return fmt.Sprintf("status %d: %s", r.status, explanation)
}

// noAnswer is the error of a request that the catalog has not answered.
type noAnswer struct{ error }

// Unwrap returns the cause.
func (e noAnswer) Unwrap() error { return e.error }

// parseRefusal reads the error formats of Glue, Unity Catalog, Iceberg and OAuth2.
func parseRefusal(status int, body []byte) *refusal {
	var e struct {
		Type        string `json:"__type"`
		Code        string `json:"error_code"`
		Description string `json:"error_description"`
		Message     string
		Error       json.RawMessage
	}

	if len(body) == 0 { // That is how many servers refuse a token.
		return &refusal{status: status, message: http.StatusText(status)}
	}
	if json.Unmarshal(body, &e) != nil {
		return &refusal{status: status, message: "the answer is not that of a catalog"}
	}

	var iceberg struct{ Type, Message string }
	if json.Unmarshal(e.Error, &iceberg) != nil {
		_ = json.Unmarshal(e.Error, &iceberg.Type) // OAuth2 has only a code there, and the other formats have nothing.
	}

	// AWS explains a wrong signature by repeating the request, including its session token.
	message, _, _ := strings.Cut(e.Message+e.Description+iceberg.Message, "\n")
	return &refusal{status, e.Type + e.Code + iceberg.Type, message}
}

// statusOf returns the HTTP status of a refusal, or 0 for other errors.
func statusOf(err error) int {
	if r, ok := errors.AsType[*refusal](err); ok {
		return r.status
	}
	return 0
}

// refusedAs reports whether err is a refusal whose code contains part.
func refusedAs(err error, part string) bool {
	r, ok := errors.AsType[*refusal](err)
	return ok && strings.Contains(r.code, part)
}

const (
	timeout   = 20 * time.Second
	maxAnswer = 16 << 20
	// timePerTable extends the timeout of a transaction, since some catalogs write the metadata of its tables one by one.
	timePerTable = 500 * time.Millisecond
)

// client follows no redirects, which would take credentials elsewhere.
var client = &http.Client{Timeout: timeout, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}

// call sends in as JSON, and reads the answer into out. Both may be nil. prepare adds headers and credentials.
func call(ctx context.Context, method, address string, in, out any, prepare func(r *http.Request, body []byte) error) (err error) {
	var body []byte
	if in != nil {
		body, err = json.Marshal(in)
		if err != nil {
			return err
		}
	}

	req, err := http.NewRequestWithContext(ctx, method, address, bytes.NewReader(body))
	if err != nil {
		return err
	}
	if err := prepare(req, body); err != nil {
		return err
	}

	sender := *client
	if t, ok := in.(transaction); ok {
		sender.Timeout += time.Duration(len(t.Changes)) * timePerTable
	}

	resp, err := sender.Do(req)
	if os.IsTimeout(err) { // With HTTP/2, the next request would use the same connection, which may be dead.
		sender.CloseIdleConnections()
	}
	if err != nil {
		return noAnswer{err}
	}
	defer resp.Body.Close()

	body, err = io.ReadAll(io.LimitReader(resp.Body, maxAnswer))
	if err != nil {
		return noAnswer{err}
	}
	if resp.StatusCode/100 != 2 {
		return parseRefusal(resp.StatusCode, body)
	}

	_, isOptional := out.(*commitAnswer)
	if out != nil && json.Unmarshal(body, out) != nil && !isOptional {
		return errors.New("the answer is not that of a catalog")
	}
	return nil
}

type object = map[string]any
