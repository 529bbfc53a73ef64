package catalog

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lakeformat"
)

const icebergScheme = "iceberg+"

// These properties mark the Iceberg tables that Sluice has created.
const (
	// LocationProperty is the URL of the Delta table that an entry shows.
	LocationProperty = lakeformat.EntryLocation
	// CopyProperty replaces it in an entry that lists copies of the table's files.
	CopyProperty = lakeformat.EntryCopyOf
	// TableProperty is the ID of that table.
	TableProperty = idProperty
)

// KeptMetadataFiles is the number of earlier metadata files that a catalog keeps for each table.
const KeptMetadataFiles = 20

// probeName is the table about which Check asks. It is never created.
const probeName = "sluice_doctor_probe"

// ErrNoTransactions means that a catalog cannot change several tables at once, and has changed none.
var ErrNoTransactions = errors.New("the catalog has no transactions across tables")

// ErrCopy means that an entry shows the original of a table that was copied. It wraps ErrTaken.
var ErrCopy = fmt.Errorf("%w by the original of this table", ErrTaken)

// ErrChanged means that another writer has changed a table that Sluice was about to continue.
var ErrChanged = errors.New("the table cannot be continued")

// Identifier is the name of a table in an Iceberg catalog.
type Identifier struct {
	Namespace []string `json:"namespace"`
	Name      string   `json:"name"`
}

// String returns the name as SQL has it.
func (id Identifier) String() string {
	return strings.Join(slices.Concat(id.Namespace, []string{id.Name}), ".")
}

// Entry is a table in an Iceberg catalog.
type Entry struct {
	Metadata json.RawMessage `json:"metadata"`
	// File is the URL of the metadata, if a REST catalog reports it.
	File string `json:"metadata-location"`
	// Existed reports whether Create has found the entry instead of creating it.
	Existed bool `json:"-"`
	glue    *glueEntry
}

// IsInGlue reports whether Sluice writes the entry's metadata files itself, which it does only in the lake's directory for catalogs.
func (e *Entry) IsInGlue() bool { return e.glue != nil }

// NewTable describes an entry without partitions or snapshots. The catalog may assign other field IDs than those of the Schema.
type NewTable struct {
	Name Identifier
	// Location is empty if the catalog chooses it.
	Location     string
	Schema       json.RawMessage
	LastColumnID int
	Properties   map[string]string
	// FormatVersion is 0 for the default.
	FormatVersion int
}

func (t NewTable) formatVersion() int { return max(t.FormatVersion, 2) }

// Change is a commit to one table, in the terms of Iceberg's REST API.
type Change struct {
	Name         Identifier       `json:"identifier"`
	Requirements []map[string]any `json:"requirements"`
	Updates      []map[string]any `json:"updates"`
	// Base is the entry from which the change was derived.
	Base *Entry `json:"-"`
}

// Iceberg is a client of a catalog of Iceberg tables. It is safe for concurrent use, and its errors contain no secrets. After an error of a
// commit, only the next Load tells whether the commit has happened.
type Iceberg interface {
	// Check returns an error unless the catalog answers, allows Sluice to write tables in a namespace, and lets engines read them. It changes
	// nothing. location is where such a table would be in the lake. The error may be ErrUnchecked.
	Check(ctx context.Context, namespace []string, location string) error
	// Load returns an entry, or nil if there is none.
	Load(ctx context.Context, name Identifier) (*Entry, error)
	// Create creates an entry, and its namespace if that is missing. The entry may get another location.
	Create(ctx context.Context, t NewTable) (*Entry, error)
	// DisableCompaction turns off the compaction of an entry in S3 Tables. It does nothing in other catalogs.
	DisableCompaction(ctx context.Context, name Identifier) error
	// MayVend reports whether engines may get credentials from the catalog that depend on the DataPathProperty of an entry.
	MayVend(ctx context.Context, name Identifier) (bool, error)
	// CheckVended returns ErrNotVended if the credentials that the catalog vends cannot read the current snapshot of an entry.
	CheckVended(ctx context.Context, name Identifier) error
	// Storage opens the location of an entry with vended credentials, which it renews, or else with the AWS identity of the client. The
	// bucket outlives ctx, and need not be closed.
	Storage(ctx context.Context, name Identifier, location string) (objstore.Bucket, error)
	// Commit changes one table.
	Commit(ctx context.Context, c Change) error
	// CommitAll changes several tables at once, or returns ErrNoTransactions.
	CommitAll(ctx context.Context, changes []Change) error
}

// Files gives access to the lake by URLs, for the metadata files that a catalog does not write, or has lost.
type Files interface {
	// Read returns nil if the lake has no such file.
	Read(ctx context.Context, url string) ([]byte, error)
	Write(ctx context.Context, url string, data []byte) error
	Delete(ctx context.Context, url string) error
}

// OpenIceberg returns the client of an Iceberg catalog. It sends no request, and does not apply the prefix to names. files may be nil if
// only Check is called.
func OpenIceberg(c Config, files Files) (Iceberg, error) {
	u, err := url.Parse(c.URL)
	switch {
	case err != nil:
		return nil, errUnknownCatalog
	case u.User != nil:
		return nil, errors.New("catalog.url has a user or password: remove them, and set catalog.credential or catalog.token")
	case u.Scheme == icebergScheme+"https", u.Scheme == icebergScheme+"http":
		return openREST(u, c, files)
	case u.Scheme != icebergScheme+"glue":
		return nil, errUnknownCatalog
	}

	g, err := newGlue(u, c)
	if err != nil {
		return nil, err
	}
	return &glueIceberg{glue: g, files: files}, nil
}

// unusable is an error that every request to the catalog would have.
type unusable struct{ error }

// Unwrap returns the cause.
func (e unusable) Unwrap() error { return e.error }

// AffectsAll reports whether an error concerns the whole catalog, so that no other table would fare better now.
func AffectsAll(err error) bool {
	_, isUnusable := errors.AsType[unusable](err)
	general := []int{http.StatusUnauthorized, http.StatusTooManyRequests, http.StatusBadGateway, http.StatusServiceUnavailable,
		http.StatusGatewayTimeout}
	return isUnanswered(err) || isUnusable || slices.Contains(general, statusOf(err)) || refusedAs(err, "Throttling")
}

// RefusesUpdate reports whether a catalog may have refused a commit because it does not allow or implement one of its updates.
func RefusesUpdate(err error) bool { return RefusesProperty(err) || isUnimplemented(err) }

// Refuses reports whether an error is the catalog's decision about one table, which a second attempt would not change.
func Refuses(err error) bool {
	final := []int{http.StatusBadRequest, http.StatusForbidden, http.StatusNotFound, http.StatusUnprocessableEntity}
	isOfEntry := errors.Is(err, ErrTaken) || errors.Is(err, ErrUnreadable) || errors.Is(err, ErrChanged) || errors.Is(err, ErrUnsupported)
	return isOfEntry || (slices.Contains(final, statusOf(err)) && !AffectsAll(err))
}
