package catalog

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"sluice.io/sluice/internal/auth/awsid"
)

// glue is the Data Catalog of AWS Glue.
type glue struct {
	identity         *awsid.Identity
	endpoint, prefix string
	// id names the catalog. It is empty for that of the identity's own account.
	id string
}

func openGlue(u *url.URL, c Config) (Catalog, error) {
	g, err := newGlue(u, c)
	if err != nil {
		return nil, err
	}
	return withCache(g), nil
}

func newGlue(u *url.URL, c Config) (*glue, error) {
	q := u.Query()
	identity, err := c.awsIdentity(q.Get("region"))
	if err != nil {
		return nil, err
	}

	g := &glue{identity: identity, endpoint: q.Get("endpoint"), prefix: c.Prefix, id: q.Get("id")}
	q.Del("region")
	q.Del("endpoint")
	q.Del("id")

	switch {
	case len(q) > 0 || u.Host != "" || u.Opaque != "" || strings.Trim(u.Path, "/") != "":
		return nil, fmt.Errorf("catalog.url of Glue has only the parameters region, endpoint and id: write %s://?region=eu-central-1", u.Scheme)
	case g.endpoint != "" && !strings.HasPrefix(g.endpoint, "http://") && !strings.HasPrefix(g.endpoint, "https://"):
		return nil, errors.New("the endpoint in catalog.url must begin with https:// or http://")
	case c.Token != "" || c.Credential != "":
		return nil, errors.New("catalog.token and catalog.credential are for Unity Catalog and REST catalogs, and Glue gets the node's AWS " +
			"identity: remove them")
	}

	return g, nil
}

func (g *glue) call(ctx context.Context, action string, in object, out any) error {
	region, err := g.identity.Region(ctx)
	if err != nil {
		return fmt.Errorf("%w: name it in catalog.url, as in glue://?region=eu-central-1", err)
	}
	if g.id != "" {
		in["CatalogId"] = g.id
	}

	err = call(ctx, http.MethodPost, cmp.Or(g.endpoint, awsid.GlueURL(region)), in, out, func(r *http.Request, body []byte) error {
		r.Header.Set("Content-Type", "application/x-amz-json-1.1")
		r.Header.Set("X-Amz-Target", "AWSGlue."+action)
		return g.identity.Sign(r, body, "glue")
	})

	switch {
	case err == nil:
		return nil
	case refusesAWSKey(err):
		return unusable{fmt.Errorf("%s of Glue: %w; %s", action, err, keyAdvice(g.identity))}
	case refusedAs(err, "AccessDenied"):
		return fmt.Errorf("%s of Glue: %w; allow glue:%[1]s to %[3]s", action, err, g.identity.Origin())
	case statusOf(err) == http.StatusForbidden:
		return fmt.Errorf("%s of Glue: %w; %s, and allow it glue:%[1]s", action, err, keyAdvice(g.identity))
	}

	return fmt.Errorf("%s of Glue: %w", action, err)
}

// Check implements Catalog.
func (g *glue) Check(ctx context.Context) error {
	_, err := g.get(ctx, g.prefix+"silver", "sluice")
	return err
}

// glueEntry has the members of an entry that an update may send.
type glueEntry struct {
	Name               string
	Description, Owner string `json:",omitempty"`
	Retention          int    `json:",omitempty"`
	TableType          string
	Parameters         map[string]string
	PartitionKeys      []object
	StorageDescriptor  object
	VersionID          string `json:"VersionId,omitempty"`
}

// get returns an entry, or nil if there is none.
func (g *glue) get(ctx context.Context, database, name string) (*glueEntry, error) {
	var found struct{ Table *glueEntry }
	err := g.call(ctx, "GetTable", object{"DatabaseName": database, "Name": name}, &found)
	if refusedAs(err, "EntityNotFound") {
		return nil, nil
	}
	return found.Table, err
}

// Register implements Catalog.
func (g *glue) Register(ctx context.Context, t Table) error {
	database := g.prefix + t.Name.Namespace
	e, err := g.get(ctx, database, t.Name.Table)
	if err != nil {
		return err
	}
	if e == nil {
		return g.create(ctx, database, t)
	}

	location, _ := e.StorageDescriptor["Location"].(string)
	if err := checkOurs(t, database+"."+t.Name.Table, e.Parameters[idProperty], location); err != nil {
		return err
	}

	columns, changed := glueColumns(t, e.StorageDescriptor["Columns"])
	if !changed && e.Parameters[idProperty] == t.ID && sameLocation(location, t.Location) {
		return nil // Glue refuses updates after 100 000 versions
	}

	update := object{"DatabaseName": database, "TableInput": e, "SkipArchive": true}
	if e.VersionID != "" { // the update fails if somebody has changed the entry meanwhile
		update["VersionId"], e.VersionID = e.VersionID, ""
	}
	e.describe(t, columns)
	return g.call(ctx, "UpdateTable", update, nil)
}

func (g *glue) create(ctx context.Context, database string, t Table) error {
	if t.UpdatesOnly {
		return nil
	}

	// Partitions are in the log, and so the entry has none. Trino knows a Delta table by the provider, and Athena by table_type.
	e := &glueEntry{
		Name:          t.Name.Table,
		TableType:     "EXTERNAL_TABLE",
		PartitionKeys: []object{},
		Parameters:    map[string]string{"spark.sql.sources.provider": "delta", "table_type": "delta", "EXTERNAL": "TRUE"},
		StorageDescriptor: object{
			"NumberOfBuckets": -1,
			"InputFormat":     "org.apache.hadoop.mapred.SequenceFileInputFormat",
			"OutputFormat":    "org.apache.hadoop.hive.ql.io.HiveSequenceFileOutputFormat",
			"SerdeInfo":       object{"SerializationLibrary": "org.apache.hadoop.hive.serde2.lazy.LazySimpleSerDe"},
		},
	}

	columns, _ := glueColumns(t, nil)
	e.describe(t, columns)
	return g.createEntry(ctx, database, e)
}

// createEntry creates an entry, and its database if that is missing.
func (g *glue) createEntry(ctx context.Context, database string, e *glueEntry) error {
	create := func() error {
		return g.call(ctx, "CreateTable", object{"DatabaseName": database, "TableInput": e}, nil)
	}
	if err := create(); !refusedAs(err, "EntityNotFound") {
		return err
	}

	err := g.call(ctx, "CreateDatabase", object{"DatabaseInput": object{"Name": database}}, nil)
	if err != nil && !refusedAs(err, "AlreadyExists") {
		return err
	}
	return create()
}

// describe sets what follows the table, and leaves what others have added.
func (e *glueEntry) describe(t Table, columns []object) {
	member := func(of object, name string) object {
		m, ok := of[name].(object)
		if !ok {
			m = object{}
			of[name] = m
		}
		return m
	}

	if e.StorageDescriptor == nil {
		e.StorageDescriptor = object{}
	}
	e.Parameters[idProperty] = t.ID
	e.StorageDescriptor["Location"], e.StorageDescriptor["Columns"] = t.Location, columns
	member(member(e.StorageDescriptor, "SerdeInfo"), "Parameters")["path"] = t.Location // Trino needs it
}

// glueColumns returns the columns of a table with the comments and parameters that they have in an entry, and reports whether names or
// types differ from the entry's. Glue stores names in lower case.
func glueColumns(t Table, entry any) (columns []object, changed bool) {
	have, _ := entry.([]any)
	for i, f := range t.columns() {
		c, typ := object{}, sqlType(f.Type, "timestamp")
		at := slices.IndexFunc(have, func(h any) bool {
			h2, _ := h.(object)
			return strings.EqualFold(fmt.Sprint(h2["Name"]), f.Name)
		})
		if at >= 0 {
			c, _ = have[at].(object)
		}

		changed = changed || at != i || !strings.EqualFold(fmt.Sprint(c["Type"]), typ)
		c["Name"], c["Type"] = strings.ToLower(f.Name), typ
		columns = append(columns, c)
	}

	return columns, changed || len(columns) != len(have)
}
