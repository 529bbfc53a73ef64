// Package icebergrest has Iceberg catalogs for tests: a small one in this process, into which faults can be injected, and the real ones.
package icebergrest

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"

	"sluice.io/sluice/internal/lake/iceberg/catalog"
)

type object = map[string]any

// Metadata is the part of a table's metadata that tests inspect.
type Metadata struct {
	Version    int    `json:"format-version"`
	UUID       string `json:"table-uuid"`
	Location   string
	SchemaID   int   `json:"current-schema-id"`
	SpecID     int   `json:"default-spec-id"`
	OrderID    int   `json:"default-sort-order-id"`
	SnapshotID int64 `json:"current-snapshot-id"`
	Schemas    []json.RawMessage
	Properties map[string]string
	Snapshots  []Snapshot
	Specs      []struct {
		ID     int `json:"spec-id"`
		Fields []struct{ Name, Transform string }
	} `json:"partition-specs"`
	Orders []struct {
		ID     int `json:"order-id"`
		Fields []struct {
			SourceID  int `json:"source-id"`
			Direction string
			NullOrder string `json:"null-order"`
		}
	} `json:"sort-orders"`
}

// Partitions returns the fields of the default spec, each as TRANSFORM(NAME).
func (m Metadata) Partitions() string {
	var fields []string
	for _, s := range m.Specs {
		for _, f := range s.Fields {
			if s.ID == m.SpecID {
				fields = append(fields, f.Transform+"("+f.Name+")")
			}
		}
	}
	return strings.Join(fields, " ")
}

// Snapshot is a snapshot in Metadata.
type Snapshot struct {
	ID           int64  `json:"snapshot-id"`
	ParentID     int64  `json:"parent-snapshot-id"`
	ManifestList string `json:"manifest-list"`
	Summary      map[string]string
}

// Current returns the current snapshot, or the zero value.
func (m Metadata) Current() Snapshot {
	for _, s := range m.Snapshots {
		if s.ID == m.SnapshotID {
			return s
		}
	}
	return Snapshot{}
}

// Fault handles a request in place of a Fake. serve is the usual handler.
type Fault func(w http.ResponseWriter, r *http.Request, serve http.HandlerFunc)

// Fake is a REST catalog in memory, which checks the requirements of commits. The zero value is empty.
type Fake struct {
	// Warehouse is the URL below which tables are created whose request has no location.
	Warehouse string

	mu      sync.Mutex
	tables  map[string]json.RawMessage // by NAMESPACE.NAME
	fault   Fault
	commits [][]string
}

// Inject replaces the fault, which may be nil.
func (f *Fake) Inject(fault Fault) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.fault = fault
}

// Table returns the metadata of a table, or the zero value.
func (f *Fake) Table(name string) (m Metadata) {
	f.mu.Lock()
	defer f.mu.Unlock()
	_ = json.Unmarshal(f.tables[name], &m)
	return m
}

// Commits returns the names of the tables in each commit since the last call.
func (f *Fake) Commits() [][]string {
	f.mu.Lock()
	defer f.mu.Unlock()
	commits := f.commits
	f.commits = nil
	return commits
}

// Update changes a table as another engine would, and creates it if it is missing.
func (f *Fake) Update(name string, updates ...map[string]any) (err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.tables[name] == nil {
		f.create(name, "", object{"type": "struct", "fields": []any{}}, object{})
	}
	f.tables[name], err = catalog.ApplyUpdates(f.tables[name], updates)
	return err
}

// SortBy sets the default sort order of a table, with the ID 1, as another engine would.
func (f *Fake) SortBy(name string, fieldID int) (err error) {
	f.mu.Lock()
	defer f.mu.Unlock()

	var m map[string]json.RawMessage
	if err := json.Unmarshal(f.tables[name], &m); err != nil {
		return err
	}
	m["default-sort-order-id"] = []byte("1")
	m["sort-orders"] = fmt.Appendf(nil, `[{"order-id":0,"fields":[]},{"order-id":1,"fields":[{"source-id":%d}]}]`, fieldID)
	f.tables[name], err = json.Marshal(m)
	return err
}

// Tag gives a name to the current snapshot of a table, as another engine would.
func (f *Fake) Tag(name, tag string) {
	added := fmt.Sprintf(`"refs":{%q:{"type":"tag","snapshot-id":%d},`, tag, f.Table(name).SnapshotID)
	f.mu.Lock()
	defer f.mu.Unlock()
	f.tables[name] = []byte(strings.Replace(string(f.tables[name]), `"refs":{`, added, 1))
}

// Put stores the metadata of a table that another engine has written.
func (f *Fake) Put(name, metadata string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.create(name, "", nil, nil)
	f.tables[name] = []byte(metadata)
}

// Drop removes a table.
func (f *Fake) Drop(name string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.tables, name)
}

func (f *Fake) create(name, location string, schema, properties object) {
	if f.tables == nil {
		f.tables = map[string]json.RawMessage{}
	}

	version := 2
	if properties["format-version"] == "3" {
		version = 3
	}

	f.tables[name], _ = json.Marshal(object{
		"format-version":  version,
		"table-uuid":      name,
		"location":        location,
		"schemas":         []any{schema},
		"last-column-id":  100,
		"partition-specs": []object{{"spec-id": 0, "fields": []any{}}},
		"properties":      properties,
	})
}

// Refuse writes an error as Iceberg's REST API does.
func Refuse(w http.ResponseWriter, status int, kind, message string) {
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(object{"error": object{"type": kind, "message": message, "code": status}})
}

// ServeHTTP implements http.Handler.
func (f *Fake) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	f.mu.Lock()
	fault := f.fault
	f.mu.Unlock()
	if fault != nil {
		fault(w, r, f.serve)
		return
	}
	f.serve(w, r)
}

// RoundTrip implements http.RoundTripper without a network, for tests in simulated time. A request without an answer fails.
func (f *Fake) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	f.ServeHTTP(w, r)
	if w.Body.Len() == 0 {
		return nil, fmt.Errorf("no answer: %w", r.Context().Err())
	}
	return w.Result(), nil
}

func (f *Fake) serve(w http.ResponseWriter, r *http.Request) {
	f.mu.Lock()
	defer f.mu.Unlock()

	var body struct {
		catalog.Change
		Changes            []catalog.Change `json:"table-changes"`
		Table              string           `json:"name"`
		Location           string
		Schema, Properties object
		Staged             bool `json:"stage-create"`
	}

	decoder := json.NewDecoder(r.Body)
	decoder.UseNumber()
	_ = decoder.Decode(&body)
	namespace, table, ofTables := strings.Cut(strings.TrimPrefix(r.URL.Path, "/v1/lake/namespaces/"), "/tables")
	name := strings.ReplaceAll(namespace, "\x1f", ".") + "." + strings.TrimPrefix(table, "/") + body.Table

	var answer any = object{}
	switch {
	case r.URL.Path == "/v1/config":
		answer = object{"overrides": object{"prefix": "lake"}}
	case r.URL.Path == "/v1/lake/namespaces", body.Staged:
	case r.URL.Path == "/v1/lake/transactions/commit":
		f.commit(w, body.Changes)
		return
	case ofTables && table == "" && r.Method == http.MethodGet:
		var found []catalog.Identifier
		for full := range f.tables {
			if short, ok := strings.CutPrefix(full, name); ok {
				found = append(found, catalog.Identifier{Namespace: strings.Split(namespace, "\x1f"), Name: short})
			}
		}
		answer = object{"identifiers": found}
	case ofTables && table == "" && f.tables[name] != nil:
		Refuse(w, http.StatusConflict, "AlreadyExistsException", name)
		return
	case ofTables && table == "":
		if body.Location == "" && f.Warehouse != "" {
			body.Location = f.Warehouse + "/" + name
		}
		f.create(name, body.Location, body.Schema, body.Properties)
		answer = object{"metadata": f.tables[name]}
	case f.tables[name] == nil:
		Refuse(w, http.StatusNotFound, "NoSuchTableException", name)
		return
	case r.Method == http.MethodPost:
		f.commit(w, []catalog.Change{body.Change})
		return
	default:
		answer = object{"metadata": f.tables[name]}
	}

	_ = json.NewEncoder(w).Encode(answer)
}

func (f *Fake) commit(w http.ResponseWriter, changes []catalog.Change) {
	var names []string
	for _, c := range changes {
		var m Metadata
		_ = json.Unmarshal(f.tables[c.Name.String()], &m)
		var main any
		if m.SnapshotID != 0 {
			main = m.SnapshotID
		}

		actual := object{"uuid": m.UUID, "snapshot-id": main, "current-schema-id": m.SchemaID, "default-spec-id": m.SpecID}
		for _, requirement := range c.Requirements {
			for member, value := range actual {
				if want, ok := requirement[member]; ok && fmt.Sprint(want) != fmt.Sprint(value) {
					Refuse(w, http.StatusConflict, "CommitFailedException", member+" has changed")
					return
				}
			}
		}

		names = append(names, c.Name.String())
	}

	for i, c := range changes {
		updated, err := catalog.ApplyUpdates(f.tables[names[i]], c.Updates)
		if err != nil {
			Refuse(w, http.StatusBadRequest, "BadRequestException", err.Error())
			return
		}
		f.tables[names[i]] = updated
	}

	f.commits = append(f.commits, names)
	_, _ = w.Write([]byte("{}"))
}
