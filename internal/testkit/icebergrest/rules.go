package icebergrest

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"sluice.io/sluice/internal/lake/iceberg/catalog"
)

// Rules makes a Fake check locations as Polaris or Lakekeeper do. Neither can be installed for tests, so the rules follow their source:
// LocalIcebergCatalog.validateNamespaceLocation and LocationRestrictions, and validate_table_properties and apply_commit.
type Rules struct {
	// Lakekeeper selects that catalog instead of Polaris.
	Lakekeeper bool
	// Warehouses are the allowed locations. The first one is the default.
	Warehouses []string
	// Unstructured is Polaris's property polaris.config.allow.unstructured.table.location.
	Unstructured atomic.Bool

	namespaces sync.Map // their locations, by names with the separator of URLs
}

// ruledRequest has the members of all requests that the rules concern.
type ruledRequest struct {
	Namespace      []string
	Name, Location string
	Properties     map[string]string
	Updates        []struct {
		Action, Location string
		Updates          map[string]string
	}
	Changes []ruledRequest `json:"table-changes"`
	Table   struct {
		Namespace []string
	} `json:"identifier"`
}

// AddNamespace creates a namespace at its default location, as a user would.
func (c *Rules) AddNamespace(name string) { c.namespaces.Store(name, c.Warehouses[0]+"/"+name) }

func (c *Rules) locationOf(namespace ...string) string {
	found, _ := c.namespaces.Load(strings.Join(namespace, "\x1f"))
	location, _ := found.(string)
	return location
}

// Serve is a Fault.
func (c *Rules) Serve(w http.ResponseWriter, r *http.Request, serve http.HandlerFunc) {
	text, _ := io.ReadAll(r.Body) // The Fake refuses an incomplete request.
	var body ruledRequest
	_ = json.Unmarshal(text, &body)
	rest, isInNamespace := strings.CutPrefix(r.URL.Path, "/v1/lake/namespaces/")
	namespace, _, ofTables := strings.Cut(rest, "/tables")
	parent := c.locationOf(namespace)

	switch {
	case r.URL.Path == "/v1/config":
		endpoints := []string{"POST /v1/{prefix}/transactions/commit", "GET /v1/{prefix}/namespaces/{namespace}/tables/{table}/credentials"}
		_ = json.NewEncoder(w).Encode(object{"overrides": object{"prefix": "lake"}, "endpoints": endpoints})
		return
	case r.URL.Path == "/v1/lake/namespaces":
		c.createNamespace(w, body)
		return
	case isInNamespace && parent == "":
		Refuse(w, http.StatusNotFound, "NoSuchNamespaceException", namespace)
		return
	case isInNamespace && !ofTables:
		_ = json.NewEncoder(w).Encode(object{"properties": object{"location": parent}})
		return
	case body.Name != "" && body.Location == "":
		text = bytes.Replace(text, []byte("{"), []byte(`{"location":"`+parent+"/"+body.Name+`",`), 1)
	}

	if c.refuses(w, parent, body) {
		return
	}
	r.Body = io.NopCloser(bytes.NewReader(text))
	serve(w, r)
}

func (c *Rules) createNamespace(w http.ResponseWriter, body ruledRequest) {
	last := len(body.Namespace) - 1
	parents := c.Warehouses
	if last > 0 {
		parents = []string{c.locationOf(body.Namespace[:last]...)}
	}

	location, isGiven := body.Properties["location"]
	if !isGiven {
		location = parents[0] + "/" + body.Namespace[last]
	}
	isDefault := slices.ContainsFunc(parents, func(parent string) bool { return location == parent+"/"+body.Namespace[last] })

	switch {
	case c.locationOf(body.Namespace...) != "":
		Refuse(w, http.StatusConflict, "AlreadyExistsException", "Namespace already exists")
	case !c.Lakekeeper && !isDefault:
		Refuse(w, http.StatusBadRequest, "IllegalArgumentException", "Namespace has a custom location, which is not enabled")
	default:
		c.namespaces.Store(strings.Join(body.Namespace, "\x1f"), location)
		_, _ = w.Write([]byte("{}"))
	}
}

// refuses answers a request that breaks a rule, and reports whether it does. parent is the location of the table's namespace.
func (c *Rules) refuses(w http.ResponseWriter, parent string, body ruledRequest) bool {
	if slices.ContainsFunc(body.Changes, func(one ruledRequest) bool { return c.refuses(w, c.locationOf(one.Table.Namespace...), one) }) {
		return true
	}

	dataPath, moved := body.Properties[catalog.DataPathProperty], ""
	for _, u := range body.Updates {
		dataPath += u.Updates[catalog.DataPathProperty]
		moved += u.Location
	}

	allowed := []string{parent}
	if c.Lakekeeper || c.Unstructured.Load() {
		allowed = c.Warehouses
	}
	isOutside := func(location string) bool {
		return location != "" && !slices.ContainsFunc(allowed, func(root string) bool { return strings.HasPrefix(location, root+"/") })
	}

	switch {
	case c.Lakekeeper && dataPath != "":
		Refuse(w, http.StatusConflict, "FailedToSetProperties", "Properties contain unsupported property: 'write.data.path'")
	case c.Lakekeeper && moved != "":
		Refuse(w, http.StatusBadRequest, "SetLocationNotAllowed", "Cannot change table location")
	case c.Lakekeeper && isOutside(body.Location):
		Refuse(w, http.StatusBadRequest, "InvalidLocation", "The location is not a sublocation of the storage profile")
	case isOutside(body.Location), isOutside(dataPath), isOutside(moved):
		Refuse(w, http.StatusForbidden, "ForbiddenException", "Invalid locations")
	default:
		return false
	}

	return true
}
