// Package sinkcatalog describes the Iceberg catalog in which one sink publishes its silver tables.
//
// The configuration of a sink has the result of Of in config.Sink.Catalog, with its secrets resolved.
package sinkcatalog

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"sluice.io/sluice/internal/lakeformat"
)

// The properties of a sink that describe its catalog.
const (
	URLKey        = "catalog.url"
	CredentialKey = "catalog.credential"
	TokenKey      = "catalog.token"
	HeadersKey    = "catalog.headers"
	AWSKeysKey    = "catalog.aws.credential"
	IntervalKey   = "catalog.interval"
	TablesKey     = "catalog.tables"

	StorageKey       = "catalog.storage"
	FormatVersionKey = "catalog.format.version"
)

// TableProperty is true in a Delta table that a sink with a catalog of its own has written. It outlasts the sink.
const TableProperty = lakeformat.PropOwnCatalog

// DefaultInterval is the default of catalog.interval.
const DefaultInterval = "1m"

// Config is the catalog of a sink.
type Config struct {
	// URL is iceberg+https://HOST/PATH?warehouse=NAME, the same with iceberg+http, or iceberg+glue://?region=REGION.
	URL string
	// Credential has OAuth2 client credentials as ID:SECRET, or only the secret. Token is a fixed bearer token. Both may be empty.
	Credential, Token string
	// Headers and AWSKeys are for ParseHeaders and ParseAWSKeys. Both may be empty.
	Headers, AWSKeys string
	// Interval is the time between two publications of a changing table.
	Interval time.Duration
	// Entries has the properties that the sink sets. In the node's catalog, the node's settings are the defaults of the others.
	Entries Entries
	// Name returns the namespace levels and the name of the silver table at a path of the lake, such as silver/shop.orders.
	Name func(path string) (namespace []string, table string)
}

// Of returns the catalog in the properties of a sink, whose references have been resolved. It returns nil if they name no catalog.
func Of(props map[string]string) (*Config, error) {
	get := func(key string) string { return strings.TrimSpace(props[key]) }
	if get(URLKey) == "" {
		return nil, nil
	}

	interval, intervalErr := ParseInterval(cmp.Or(get(IntervalKey), DefaultInterval))
	names, namesErr := ParseNames(get(TablesKey))
	storage, storageErr := ParseStorage(get(StorageKey))
	version, versionErr := ParseFormatVersion(get(FormatVersionKey))
	if err := errors.Join(CheckURL(get(URLKey)), intervalErr, namesErr, storageErr, versionErr); err != nil {
		return nil, err
	}

	return &Config{
		URL:        get(URLKey),
		Credential: get(CredentialKey),
		Token:      get(TokenKey),
		Headers:    get(HeadersKey),
		AWSKeys:    get(AWSKeysKey),
		Interval:   interval,
		Entries:    Entries{storage, version},
		Name:       names.Of,
	}, nil
}

// CheckURL returns an error unless a value of catalog.url has the form of an Iceberg catalog's address.
func CheckURL(address string) error {
	u, err := url.Parse(address)
	switch {
	case err != nil || !slices.Contains([]string{"iceberg+https", "iceberg+http", "iceberg+glue"}, u.Scheme):
		return errors.New("write iceberg+https://HOST/PATH?warehouse=NAME or iceberg+glue://?region=REGION")
	case u.User != nil:
		return errors.New("the address contains a user or password: remove them, and set " + CredentialKey + " or " + TokenKey)
	case u.Host == "" && u.Scheme != "iceberg+glue":
		return errors.New("the host is missing: write " + u.Scheme + "://HOST/PATH")
	}

	return nil
}

// ParseInterval parses a value of catalog.interval.
func ParseInterval(text string) (time.Duration, error) {
	interval, err := time.ParseDuration(text)
	if err != nil || interval <= 0 {
		return 0, errors.New("write a positive duration with its unit, such as 30s or 5m")
	}
	return interval, nil
}

// Names is a value of catalog.tables. The first entry that matches a path decides.
type Names []entry

// entry is PATH:NAME. If both end with an asterisk, the rest of a table's path is the rest of its name.
type entry struct{ path, name string }

// ParseNames parses a value of catalog.tables.
func ParseNames(text string) (Names, error) {
	if strings.TrimSpace(text) == "" {
		return nil, nil
	}

	var names Names
	for item := range strings.SplitSeq(text, ",") {
		path, name, _ := strings.Cut(item, ":")
		e := entry{strings.TrimSpace(path), strings.TrimSpace(name)}
		if !e.valid() {
			return nil, fmt.Errorf("%q is not PATH:NAMESPACE.TABLE: write silver/orders:shop.orders, or silver/*:shop.* for many tables", item)
		}
		if slices.ContainsFunc(names, func(other entry) bool { return other.path == e.path || other.name == e.name }) {
			return nil, fmt.Errorf("%q repeats the path or the name of an earlier entry: remove one of the two", item)
		}
		names = append(names, e)
	}

	return names, nil
}

func (e entry) valid() bool {
	path, manyPaths := strings.CutSuffix(e.path, "*")
	name, manyNames := strings.CutSuffix(e.name, "*")
	if e.path == "" || manyPaths != manyNames || strings.Contains(path+name, "*") {
		return false
	}
	levels := strings.Split(e.name, ".")
	return !slices.Contains(levels, "") && (manyNames || len(levels) > 1)
}

// Of returns the namespace levels and the name of the table at a path. A table that no entry matches gets the name from
// lakeformat.CatalogNameOf, even if another table has it too. A name without a dot is in the namespace default.
func (n Names) Of(path string) (namespace []string, table string) {
	for _, e := range n {
		name, ok := e.nameOf(path)
		if !ok {
			continue
		}
		levels := strings.Split(name, ".")
		if len(levels) == 1 {
			return []string{"default"}, name
		}
		return levels[:len(levels)-1], levels[len(levels)-1]
	}

	name := lakeformat.CatalogNameOf(path)
	return []string{name.Namespace}, name.Table
}

func (e entry) nameOf(path string) (name string, ok bool) {
	prefix, many := strings.CutSuffix(e.path, "*")
	if !many {
		return e.name, path == e.path
	}
	rest, ok := strings.CutPrefix(path, prefix)
	return strings.TrimSuffix(e.name, "*") + Unescape(strings.ReplaceAll(rest, "/", ".")), ok
}

// Unescape returns the name from which a part of a path was made. A path has ~XX for each byte that a store might not accept.
func Unescape(part string) string {
	name, err := url.PathUnescape(strings.ReplaceAll(part, "~", "%"))
	if err != nil {
		return part
	}
	return name
}
