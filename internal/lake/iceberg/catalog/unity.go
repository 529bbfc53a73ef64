package catalog

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"reflect"
	"slices"
	"strings"
)

// unity is a catalog of a Unity Catalog server. Its API cannot move a table, and deleting one breaks what depends on it.
type unity struct {
	base, catalog, prefix string
	auth                  *restAuth
}

var errUnityURL = errors.New("catalog.url of Unity Catalog has a host, the name of a catalog, and only the parameters scope and " +
	"oauth2-server-uri: write unity+https://HOST/CATALOG")

func openUnity(u *url.URL, c Config) (Catalog, error) {
	name := strings.Trim(u.Path, "/")
	if u.Host == "" || name == "" || strings.ContainsAny(name, "/.") {
		return nil, errUnityURL
	}

	given, err := url.ParseQuery(u.RawQuery)
	if err != nil {
		return nil, errUnityURL
	}

	// The defaults are those of Databricks' service principals.
	server := strings.TrimPrefix(u.Scheme, "unity+") + "://" + u.Host
	parameters := url.Values{"scope": {"all-apis"}, "oauth2-server-uri": {server + "/oidc/v1/token"}}
	for parameter, values := range given {
		if !parameters.Has(parameter) {
			return nil, errUnityURL
		}
		parameters[parameter] = values
	}

	auth, err := newRESTAuth(server, parameters, c)
	if err != nil {
		return nil, err
	}
	auth.permissions = "create schemas and external tables in " + name
	return &unity{base: server + "/api/2.1/unity-catalog", catalog: name, prefix: c.Prefix, auth: auth}, nil
}

func (u *unity) call(ctx context.Context, method, path string, in, out any) error {
	if err := u.auth.call(ctx, method, u.base+path, in, out); err != nil {
		return fmt.Errorf("%s %s of Unity Catalog: %w", method, path, err)
	}
	return nil
}

// Check implements Catalog.
func (u *unity) Check(ctx context.Context) error {
	return u.call(ctx, http.MethodGet, "/catalogs/"+url.PathEscape(u.catalog), nil, &object{})
}

type unityColumn struct {
	Name           string `json:"name"`
	TypeText       string `json:"type_text"`
	TypeName       string `json:"type_name"`
	TypeJSON       string `json:"type_json"`
	Position       int    `json:"position"`
	Nullable       bool   `json:"nullable"`
	PartitionIndex *int   `json:"partition_index,omitempty"`
	Comment        string `json:"comment,omitempty"`
}

// Register implements Catalog.
func (u *unity) Register(ctx context.Context, t Table) error {
	schema, columns := u.prefix+t.Name.Namespace, unityColumns(t)
	name := u.catalog + "." + schema + "." + t.Name.Table
	var e struct {
		ID         string `json:"table_id"`
		Location   string `json:"storage_location"`
		Columns    []unityColumn
		Properties map[string]string
	}

	err := u.call(ctx, http.MethodGet, "/tables/"+url.PathEscape(name), nil, &e)
	if isMissing(err) {
		return u.create(ctx, schema, t, columns)
	}
	if err == nil {
		err = checkOurs(t, name, e.Properties[idProperty], e.Location)
	}

	switch {
	case err != nil:
		return err
	case !sameLocation(e.Location, t.Location):
		return fmt.Errorf("%w: %s has the place from which the table was moved", ErrTaken, name)
	case slices.EqualFunc(columns, e.Columns, unityColumn.equal):
		return nil
	}

	// Not every server has the route, or offers it for external tables.
	err = u.setColumns(ctx, schema, e.ID, t, e.Columns)
	if Refuses(err) || isUnimplemented(err) {
		return fmt.Errorf("%s: %w: %w", name, ErrColumns, err)
	}
	return err
}

// equal compares the types in their JSON form, since servers differ in how they write the text of a nested one.
func (c unityColumn) equal(other unityColumn) bool {
	sameType := c.TypeName == other.TypeName && c.fullType() == other.fullType()
	return c.Name == other.Name && sameType && c.Nullable == other.Nullable && reflect.DeepEqual(c.PartitionIndex, other.PartitionIndex)
}

func (c unityColumn) fullType() string {
	var f field
	if json.Unmarshal([]byte(c.TypeJSON), &f) != nil {
		return c.TypeText
	}
	return sqlType(f.Type, "timestamp_ntz")
}

// setColumns replaces the columns of the entry with an ID, through the server's API for Delta tables. It keeps the comments of old.
func (u *unity) setColumns(ctx context.Context, schema, id string, t Table, old []unityColumn) error {
	columns := decode(json.RawMessage(t.Schema))
	renameTypeKeys(columns)
	for _, f := range columns.list("fields") {
		at := slices.IndexFunc(old, func(c unityColumn) bool { return c.Name == f.text("name") })
		if at >= 0 && old[at].Comment != "" {
			f.member("metadata")["comment"] = old[at].Comment
		}
	}

	path := "/delta/v1/catalogs/" + escape(u.catalog) + "/schemas/" + escape(schema) + "/tables/" + escape(t.Name.Table)
	return u.call(ctx, http.MethodPost, path, object{
		"requirements": []object{{"type": "assert-table-uuid", "uuid": id}},
		"updates": []object{
			{"action": "set-columns", "columns": columns},
			{"action": "set-partition-columns", "partition-columns": append([]string{}, t.PartitionColumns...)},
		},
	}, nil)
}

// unityTypeKeys are the names that this API has for the members of a nested type in the Delta log.
var unityTypeKeys = map[string]string{
	"elementType":       "element-type",
	"containsNull":      "contains-null",
	"keyType":           "key-type",
	"valueType":         "value-type",
	"valueContainsNull": "value-contains-null",
}

// renameTypeKeys applies unityTypeKeys to a type, which is nil unless it is nested.
func renameTypeKeys(typ document) {
	for _, f := range typ.list("fields") {
		renameTypeKeys(asDocument(f["type"]))
	}

	for key, renamed := range unityTypeKeys {
		if value, ok := typ[key]; ok {
			renameTypeKeys(asDocument(value))
			typ[renamed] = value
			delete(typ, key)
		}
	}
}

func (u *unity) create(ctx context.Context, schema string, t Table, columns []unityColumn) error {
	if t.UpdatesOnly {
		return nil
	}

	create := func() error {
		return u.call(ctx, http.MethodPost, "/tables", object{
			"name":               t.Name.Table,
			"catalog_name":       u.catalog,
			"schema_name":        schema,
			"table_type":         "EXTERNAL",
			"data_source_format": "DELTA",
			"storage_location":   t.Location,
			"columns":            columns,
			"properties":         object{idProperty: t.ID},
		}, nil)
	}
	if err := create(); !isMissing(err) {
		return err
	}

	err := u.call(ctx, http.MethodPost, "/schemas", object{"name": schema, "catalog_name": u.catalog}, nil)
	if err != nil && !refusedAs(err, "ALREADY_EXISTS") {
		return err
	}
	return create()
}

var unityNames = strings.NewReplacer("INTEGER", "INT", "VOID", "NULL")

func unityColumns(t Table) (out []unityColumn) {
	for i, f := range t.columns() {
		kind, _, _ := strings.Cut(parseType(f.Type).Type, "(")
		text, _ := json.Marshal(f) // it was read from JSON
		c := unityColumn{
			Name:     f.Name,
			TypeText: sqlType(f.Type, "timestamp_ntz"),
			TypeName: unityNames.Replace(strings.ToUpper(kind)),
			TypeJSON: string(text),
			Position: i,
			Nullable: f.Nullable,
		}
		if at := slices.Index(t.PartitionColumns, f.Name); at >= 0 {
			c.PartitionIndex = &at
		}
		out = append(out, c)
	}

	return out
}
