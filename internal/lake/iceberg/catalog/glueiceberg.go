package catalog

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"strconv"
	"strings"
	"uuid"

	"sluice.io/sluice/internal/lake/objstore"
)

// glueIceberg keeps Iceberg tables in Glue, which stores only the address of a table's metadata file. So the client applies the updates
// itself, and the entry's version takes the place of the requirements.
type glueIceberg struct {
	glue  *glue
	files Files
}

const (
	metadataParameter = "metadata_location"
	// versionParameter keeps a format version above 2 in case the metadata file is lost.
	versionParameter = "format-version"
)

func databaseOf(name Identifier) string { return strings.Join(name.Namespace, ".") }

// Check implements Iceberg. Glue authorizes an update before it finds that the table is missing.
func (g *glueIceberg) Check(ctx context.Context, namespace []string, _ string) error {
	database := databaseOf(Identifier{Namespace: namespace})
	if e, err := g.glue.get(ctx, database, probeName); e != nil || err != nil {
		return err
	}
	err := g.glue.call(ctx, "UpdateTable", object{"DatabaseName": database, "TableInput": object{"Name": probeName}}, nil)
	if refusedAs(err, "EntityNotFound") {
		return nil
	}
	return err
}

// Load implements Iceberg. If the metadata file is not in the lake, as after a restore, the entry has the metadata of an empty table.
func (g *glueIceberg) Load(ctx context.Context, name Identifier) (*Entry, error) {
	e, err := g.glue.get(ctx, databaseOf(name), name.Name)
	if e == nil || err != nil {
		return nil, err
	}
	if !strings.EqualFold(e.Parameters["table_type"], "iceberg") {
		return nil, fmt.Errorf("%w: %s is not an Iceberg table", ErrTaken, name)
	}

	text, err := g.files.Read(ctx, e.Parameters[metadataParameter])
	if err != nil {
		return nil, fmt.Errorf("read the metadata of %s: %w", name, err)
	}

	if text == nil {
		marks := map[string]string{LocationProperty: e.Parameters[LocationProperty], TableProperty: e.Parameters[TableProperty]}
		empty := NewTable{Schema: []byte(`{"type":"struct","schema-id":0,"fields":[]}`), Properties: marks}
		empty.FormatVersion, _ = strconv.Atoi(e.Parameters[versionParameter]) // It is missing for the default.
		text = newMetadata(empty).encode()
	}

	return &Entry{Metadata: text, glue: e}, nil
}

// Create implements Iceberg.
func (g *glueIceberg) Create(ctx context.Context, t NewTable) (*Entry, error) {
	if t.Location == "" {
		return nil, errGlueStorage
	}

	e := &glueEntry{
		Name:          t.Name.Name,
		TableType:     "EXTERNAL_TABLE",
		PartitionKeys: []object{},
		Parameters:    map[string]string{"table_type": "ICEBERG"},
	}

	m := newMetadata(t)
	if err := g.store(ctx, m, e); err != nil {
		return nil, err
	}
	if err := g.glue.createEntry(ctx, databaseOf(t.Name), e); err != nil {
		g.discardIfRefused(ctx, e, err)
		return nil, err
	}

	created, err := g.Load(ctx, t.Name) // Only this returns the version of the entry.
	if created == nil && err == nil {
		return nil, fmt.Errorf("%s was dropped right after it was created", t.Name)
	}
	return created, err
}

// MayVend implements Iceberg. Lake Formation goes by the locations that are registered with it, and not by properties.
func (*glueIceberg) MayVend(context.Context, Identifier) (bool, error) { return false, nil }

// CheckVended implements Iceberg.
func (*glueIceberg) CheckVended(context.Context, Identifier) error { return nil }

// DisableCompaction implements Iceberg.
func (*glueIceberg) DisableCompaction(context.Context, Identifier) error { return nil }

var errGlueStorage = fmt.Errorf("%w: Glue chooses no locations, so remove catalog.storage", ErrUnsupported)

// Storage implements Iceberg.
func (*glueIceberg) Storage(context.Context, Identifier, string) (objstore.Bucket, error) {
	return nil, errGlueStorage
}

// Commit implements Iceberg.
func (g *glueIceberg) Commit(ctx context.Context, c Change) error {
	e := *c.Base.glue
	m := decode(c.Base.Metadata)
	obsolete, err := m.apply(c.Updates, e.Parameters[metadataParameter])
	if err != nil {
		return err
	}
	if err := g.store(ctx, m, &e); err != nil {
		return err
	}

	update := object{"DatabaseName": databaseOf(c.Name), "TableInput": &e, "SkipArchive": true}
	if e.VersionID != "" {
		update["VersionId"] = e.VersionID
		e.VersionID = ""
	}
	if err := g.glue.call(ctx, "UpdateTable", update, nil); err != nil {
		g.discardIfRefused(ctx, &e, err)
		return err
	}

	for _, file := range obsolete {
		if strings.HasPrefix(file, m.text("location")+"/metadata/") {
			_ = g.files.Delete(ctx, file) // A file that stays does no harm.
		}
	}

	return nil
}

// CommitAll implements Iceberg.
func (*glueIceberg) CommitAll(context.Context, []Change) error { return ErrNoTransactions }

// discardIfRefused deletes the metadata file of an entry if Glue has certainly not stored the entry.
func (g *glueIceberg) discardIfRefused(ctx context.Context, e *glueEntry, err error) {
	if status := statusOf(err); status == http.StatusBadRequest || status == http.StatusForbidden {
		_ = g.files.Delete(ctx, e.Parameters[metadataParameter])
	}
}

// store writes a metadata file, and makes an entry describe it. It keeps what others have added to the entry.
func (g *glueIceberg) store(ctx context.Context, m document, e *glueEntry) error {
	file := fmt.Sprintf("%s/metadata/%05d-%s.metadata.json", m.text("location"), m.number("last-sequence-number"), uuid.New().String())
	e.Parameters = maps.Clone(e.Parameters)
	if previous := e.Parameters[metadataParameter]; previous != "" {
		e.Parameters["previous_"+metadataParameter] = previous
	}
	e.Parameters[metadataParameter] = file

	for _, mark := range []string{LocationProperty, TableProperty} {
		e.Parameters[mark] = m.member("properties").text(mark)
	}
	if version := m.number("format-version"); version > 2 {
		e.Parameters[versionParameter] = fmt.Sprint(version)
	}

	storage := object{}
	maps.Copy(storage, e.StorageDescriptor)
	storage["Location"] = m.text("location")
	storage["Columns"] = icebergColumns(m, document(e.StorageDescriptor).list("Columns"))
	e.StorageDescriptor = storage
	return g.files.Write(ctx, file, m.encode())
}

// icebergColumns returns the columns of the current schema as Glue lists them, with the comments that they have in an earlier list.
func icebergColumns(m document, earlier []document) []object {
	comments := map[string]string{}
	for _, c := range earlier {
		comments[strings.ToLower(c.text("Name"))] = c.text("Comment")
	}

	columns := []object{}
	for _, s := range m.list("schemas") {
		if s.number("schema-id") != m.number("current-schema-id") {
			continue
		}

		for _, f := range s.list("fields") {
			c := object{
				"Name": f.text("name"),
				"Type": hiveType(f["type"]),
				"Parameters": object{
					"iceberg.field.id":       fmt.Sprint(f["id"]),
					"iceberg.field.optional": "true",
					"iceberg.field.current":  "true",
				},
			}
			if comment := comments[strings.ToLower(f.text("name"))]; comment != "" {
				c["Comment"] = comment
			}
			columns = append(columns, c)
		}
	}

	return columns
}

// hiveType returns an Iceberg type as Glue shows it.
func hiveType(typ any) string {
	switch typ {
	case "long":
		return "bigint"
	case "timestamptz":
		return "timestamp"
	}

	if name, ok := typ.(string); ok {
		return strings.ReplaceAll(name, " ", "")
	}

	t := asDocument(typ)
	switch t.text("type") {
	case "list":
		return "array<" + hiveType(t["element"]) + ">"
	case "map":
		return "map<" + hiveType(t["key"]) + "," + hiveType(t["value"]) + ">"
	}

	var members []string
	for _, f := range t.list("fields") {
		members = append(members, f.text("name")+":"+hiveType(f["type"]))
	}
	return "struct<" + strings.Join(members, ",") + ">"
}
