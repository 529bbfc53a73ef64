package catalog

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"

	"sluice.io/sluice/internal/auth/awsid"
	"sluice.io/sluice/internal/lakeformat/sinkcatalog"
)

// restCatalog is a catalog with Iceberg's REST API.
type restCatalog struct {
	url, warehouse string
	prefix         string // of the routes, unless the catalog overrides it
	auth           *restAuth
	files          Files
	routes         atomic.Pointer[routes] // nil: the catalog has not been asked yet
	noTransactions atomic.Bool
	checked        sinkcatalog.Entries
	cache          entryCache

	// These are for object storage, unless the catalog names an endpoint or a region, or vends credentials.
	storage, region string
	identity        *awsid.Identity
}

// routes is what a catalog says about its addresses.
type routes struct {
	base         string // the URL below which namespaces are
	separator    string // between the levels of a namespace, escaped
	transactions bool
	vends        bool              // it has a route for credentials or for signatures
	settings     map[string]string // for engines
}

var restParameters = []string{"warehouse", "prefix", "scope", "oauth2-server-uri", "audience", "resource", "sigv4", "region"}

func openREST(u *url.URL, c Config, files Files) (Iceberg, error) {
	q, err := url.ParseQuery(u.RawQuery)
	if err != nil || u.Host == "" {
		return nil, fmt.Errorf("catalog.url is not a complete address: write %s://HOST/PATH?warehouse=NAME", u.Scheme)
	}

	for name := range q {
		if !slices.Contains(restParameters, name) {
			return nil, fmt.Errorf("catalog.url has the unknown parameter %q: use only %s. Secrets belong in catalog.credential or catalog.token",
				name, strings.Join(restParameters, ", "))
		}
	}

	address := strings.TrimPrefix(u.Scheme, icebergScheme) + "://" + u.Host + strings.TrimSuffix(u.EscapedPath(), "/")
	auth, err := newRESTAuth(address, q, c)
	if err != nil {
		return nil, err
	}

	r := &restCatalog{
		url:       address,
		warehouse: q.Get("warehouse"),
		prefix:    strings.Trim(q.Get("prefix"), "/"),
		auth:      auth,
		files:     files,
		checked:   c.Checked,
		cache:     entryCache{room: c.CacheBytes, entries: map[string]cachedEntry{}},
		region:    cmp.Or(q.Get("region"), os.Getenv("AWS_REGION"), os.Getenv("AWS_DEFAULT_REGION"), "us-east-1"),
	}
	if !cloudCatalog.MatchString(address) {
		r.storage = strings.TrimSuffix(c.StorageEndpoint, "/")
	}

	r.identity, err = c.awsIdentity(r.region)
	if err != nil {
		return nil, err
	}
	return r, nil
}

// configure returns the routes of the catalog, for which it asks once.
func (r *restCatalog) configure(ctx context.Context) (*routes, error) {
	if known := r.routes.Load(); known != nil {
		return known, nil
	}
	address := r.url + "/v1/config"
	if r.warehouse != "" {
		address += "?warehouse=" + url.QueryEscape(r.warehouse)
	}

	var config struct {
		Defaults, Overrides map[string]string
		Endpoints           []string
	}

	err := r.auth.call(ctx, http.MethodGet, address, nil, &config)
	if status := statusOf(err); !AffectsAll(err) && (status == http.StatusNotFound || status == http.StatusBadRequest) {
		err = fmt.Errorf("%w; check the path and the warehouse in catalog.url, to which Sluice appends /v1/config", err)
	}
	if err != nil {
		return nil, unusable{fmt.Errorf("read the configuration of the catalog: %w", err)}
	}

	settings := map[string]string{"s3.endpoint": r.storage, "gcs.service.host": r.storage}
	maps.Copy(settings, config.Defaults)
	maps.Copy(settings, config.Overrides)
	prefix := cmp.Or(config.Overrides["prefix"], r.prefix, config.Defaults["prefix"]) // the order of Iceberg's specification
	found := &routes{
		base:      strings.TrimSuffix(r.url+"/v1/"+prefix, "/"),
		separator: cmp.Or(settings["namespace-separator"], "%1F"),
		settings:  settings,
		vends:     slices.ContainsFunc(config.Endpoints, vendingRoute.MatchString),
		// A catalog that lists no endpoints is assumed to have the usual ones.
		transactions: len(config.Endpoints) == 0 || slices.Contains(config.Endpoints, "POST /v1/{prefix}/transactions/commit"),
	}

	r.routes.Store(found)
	return found, nil
}

func (r *restCatalog) namespaceURL(ctx context.Context, namespace []string) (string, error) {
	to, err := r.configure(ctx)
	if err != nil {
		return "", err
	}

	levels := make([]string, len(namespace))
	for i, level := range namespace {
		levels[i] = escape(level)
	}
	return to.base + "/namespaces/" + strings.Join(levels, to.separator), nil
}

// callTables sends a request to the tables of a namespace, or to one of them unless table is empty.
func (r *restCatalog) callTables(ctx context.Context, method string, namespace []string, table string, in, out any) error {
	address, err := r.namespaceURL(ctx, namespace)
	if err != nil {
		return err
	}

	address += "/tables"
	if table != "" {
		address += "/" + escape(table)
	}
	return r.auth.call(ctx, method, address, in, out)
}

// escape also escapes plus signs, which some catalogs would read as spaces.
func escape(name string) string { return strings.ReplaceAll(url.QueryEscape(name), "+", "%20") }

// isMissing reports whether the catalog has answered that a table or a namespace does not exist.
func isMissing(err error) bool { return statusOf(err) == http.StatusNotFound && !AffectsAll(err) }

// isUnimplemented reports whether the catalog has answered that it does not offer an operation.
func isUnimplemented(err error) bool {
	statuses := []int{http.StatusMethodNotAllowed, http.StatusNotAcceptable, http.StatusNotImplemented}
	return slices.Contains(statuses, statusOf(err)) && !AffectsAll(err)
}

// Load implements Iceberg.
func (r *restCatalog) Load(ctx context.Context, name Identifier) (*Entry, error) {
	if cached, err := r.loadCached(ctx, name); cached != nil {
		return cached, nil
	} else if AffectsAll(err) {
		return nil, fmt.Errorf("load %s: %w", name, err)
	}

	var e Entry
	err := r.callTables(ctx, http.MethodGet, name.Namespace, name.Name, nil, &e)
	switch {
	case isMissing(err):
		return nil, nil
	case err != nil:
		return nil, fmt.Errorf("load %s: %w", name, err)
	}

	r.cache.put(name, &e)
	return &e, nil
}

// ErrUnreadable means that an entry exists, but that its metadata cannot be read.
var ErrUnreadable = errors.New("the catalog has an entry with this name, but cannot load it")

// recoverEntry returns an entry that has prevented the creation of a table. If the catalog misses a metadata file in the table's own
// location, as after a restore, it writes the metadata of an empty table there. The entry then keeps its grants.
func (r *restCatalog) recoverEntry(ctx context.Context, t NewTable) (*Entry, error) {
	e := Entry{Existed: true}
	load := func() error { return r.callTables(ctx, http.MethodGet, t.Name.Namespace, t.Name.Name, nil, &e) }
	err := load()
	if file := metadataFileIn(err, t.Location); file != "" {
		if err := r.writeIfLost(ctx, file, t); err != nil {
			return nil, fmt.Errorf("replace the lost metadata of %s: %w", t.Name, err)
		}
		err = load()
	}

	switch {
	case isMissing(err):
		return nil, fmt.Errorf("create %s: %w (%w). If its metadata is lost, note its grants, and call catalog.drop_table(%q) in PyIceberg, "+
			"which deletes no files. Sluice then creates it again", t.Name, ErrUnreadable, err, t.Name.String())
	case err != nil:
		return nil, fmt.Errorf("load %s: %w", t.Name, err)
	}
	return &e, nil
}

// metadataFileIn returns the URL of the uncompressed metadata file in a location that a refusal names, or "" if it names none.
func metadataFileIn(err error, location string) string {
	refused, ok := errors.AsType[*refusal](err)
	if !ok || location == "" {
		return ""
	}

	pattern := regexp.MustCompile(`:/+` + regexp.QuoteMeta(withoutScheme(location)) + `(/metadata/[\w-]+\.metadata\.json)`)
	match := pattern.FindStringSubmatch(refused.message)
	if match == nil {
		return ""
	}
	return location + match[1]
}

// writeIfLost leaves a file that exists as it is, since the catalog may only lack access to it.
func (r *restCatalog) writeIfLost(ctx context.Context, file string, t NewTable) error {
	text, err := r.files.Read(ctx, file)
	if text != nil || err != nil {
		return err
	}
	return r.files.Write(ctx, file, newMetadata(t).encode())
}

// Create implements Iceberg.
func (r *restCatalog) Create(ctx context.Context, t NewTable) (*Entry, error) {
	if err := r.checkLocation(t.Location); err != nil {
		return nil, err
	}

	var e Entry
	properties := object{"format-version": strconv.Itoa(t.formatVersion())}
	for key, value := range t.Properties {
		properties[key] = value
	}
	// Nessie requires stage-create.
	request := object{"name": t.Name.Name, "schema": t.Schema, "properties": properties, "stage-create": false}

	location, hasNamespace, err := r.place(ctx, t.Name.Namespace, t.Location)
	if err != nil {
		return nil, err
	}

	// Some catalogs create tables in a missing namespace, in which engines then do not find them. So the namespace comes first.
	var namespaceErr error
	if !hasNamespace {
		location, namespaceErr = r.createNamespace(ctx, t.Name.Namespace, t.Location)
	}
	if AffectsAll(namespaceErr) {
		return nil, namespaceErr
	}

	err = r.createTable(ctx, t.Name.Namespace, location, request, &e)
	switch {
	case err == nil:
		return &e, nil
	case namespaceErr != nil && isMissing(err):
		return nil, withStorageAdvice(namespaceErr, t.Location)
	case statusOf(err) == http.StatusConflict, refusedAs(err, "NotFoundException"): // The latter is about a metadata file.
		return r.recoverEntry(ctx, t)
	}

	return nil, fmt.Errorf("create %s: %w", t.Name, withStorageAdvice(err, t.Location))
}

// createNamespace creates a namespace and its parents, unless they exist. Like place, it returns the location for a child, given its own.
// Polaris requires the location of each namespace to be that of its parent, followed by its name.
func (r *restCatalog) createNamespace(ctx context.Context, namespace []string, child string) (string, error) {
	to, err := r.configure(ctx)
	if err != nil {
		return "", err
	}

	// If the parent is missing after this, the request below fails.
	own := parentOf(child)
	location := own
	if parent := namespace[:len(namespace)-1]; len(parent) > 0 {
		var exists bool
		location, exists, _ = r.place(ctx, parent, own)
		if !exists {
			location, _ = r.createNamespace(ctx, parent, own)
		}
	}

	properties := object{}
	if location != "" {
		properties["location"] = location
	}
	err = r.auth.call(ctx, http.MethodPost, to.base+"/namespaces", object{"namespace": namespace, "properties": properties}, nil)
	if err != nil && statusOf(err) != http.StatusConflict {
		return child, fmt.Errorf("create the namespace %s: %w", strings.Join(namespace, "."), err)
	}

	if location == "" {
		return "", nil
	}
	return location + strings.TrimPrefix(child, own), nil
}

func parentOf(location string) string { return location[:max(0, strings.LastIndexByte(location, '/'))] }

// Commit implements Iceberg.
func (r *restCatalog) Commit(ctx context.Context, c Change) error {
	r.cache.forget(c.Name)

	var answer commitAnswer
	err := commitOrStay([]Change{c}, func(changes []Change) error {
		return r.callTables(ctx, http.MethodPost, c.Name.Namespace, c.Name.Name, changes[0], &answer)
	})
	if err != nil {
		return fmt.Errorf("commit to %s: %w", c.Name, err)
	}

	r.cache.put(c.Name, &answer.Entry)
	return nil
}

// commitAnswer has the new metadata of an entry. A commit has succeeded even if its answer cannot be read.
type commitAnswer struct{ Entry }

// transaction is the request of CommitAll.
type transaction struct {
	Changes []Change `json:"table-changes"`
}

// CommitAll implements Iceberg.
func (r *restCatalog) CommitAll(ctx context.Context, changes []Change) error {
	to, err := r.configure(ctx)
	if err != nil {
		return err
	}
	if !to.transactions || r.noTransactions.Load() {
		return ErrNoTransactions
	}

	for _, c := range changes {
		r.cache.forget(c.Name)
	}

	err = commitOrStay(changes, func(changes []Change) error {
		return r.auth.call(ctx, http.MethodPost, to.base+"/transactions/commit", transaction{changes}, nil)
	})

	switch {
	case err == nil:
		return nil
	case (isMissing(err) || isUnimplemented(err)) && !refusedAs(err, "NoSuch"):
		r.noTransactions.Store(true)
		return ErrNoTransactions
	}

	return fmt.Errorf("commit to %s, which change together: %w", namesOf(changes), err)
}

// namesOf names the first tables of a transaction.
func namesOf(changes []Change) string {
	const limit = 10
	var names []string
	for _, c := range changes[:min(len(changes), limit)] {
		names = append(names, c.Name.String())
	}
	if len(changes) > limit {
		names = append(names, fmt.Sprintf("and %d more", len(changes)-limit))
	}
	return strings.Join(names, ", ")
}
