package export

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/fnv"
	"maps"
	"slices"
	"strconv"
	"strings"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/iceberg/catalog"
	"sluice.io/sluice/internal/lake/iceberg/copied"
	"sluice.io/sluice/internal/lakeformat"
)

// These are entries of a published snapshot's summary.
const (
	// contentKey identifies the files and the schema, since a restored table may have other ones at the same version.
	contentKey = lakeformat.SummaryContent
	// erasureKey is the table's delta.PropHistoryDropped.
	erasureKey = lakeformat.SummaryHistoryDropped
	// followsKey takes the place of versionKey in a snapshot that shows no version. It is the version of the last one that does.
	followsKey = lakeformat.SummaryFollows
	// firstCommitKey is the time of the first Delta commit since the last publication, in milliseconds.
	firstCommitKey = lakeformat.SummaryFirstCommit
)

// remote is the metadata of an entry in the user's catalog.
type remote struct {
	FormatVersion   int               `json:"format-version"`
	UUID            string            `json:"table-uuid"`
	Location        string            `json:"location"`
	LastSequence    int64             `json:"last-sequence-number"`
	NextRowID       int64             `json:"next-row-id"`
	LastUpdatedMs   int64             `json:"last-updated-ms"`
	LastColumnID    int               `json:"last-column-id"`
	SchemaID        int               `json:"current-schema-id"`
	Schemas         []tableSchema     `json:"schemas"`
	SpecID          int               `json:"default-spec-id"`
	Specs           []partitionSpec   `json:"partition-specs"`
	LastPartitionID int               `json:"last-partition-id"`
	SortOrderID     int               `json:"default-sort-order-id"`
	SortOrders      []sortOrder       `json:"sort-orders"`
	Properties      map[string]string `json:"properties"`
	SnapshotID      int64             `json:"current-snapshot-id"`
	Snapshots       []snapshot        `json:"snapshots"` // the oldest one is first
	Refs            map[string]ref    `json:"refs"`
}

// ref is a branch or a tag.
type ref struct {
	SnapshotID int64 `json:"snapshot-id"`
}

func (r *remote) schema() tableSchema {
	for _, s := range r.Schemas {
		if s.ID == r.SchemaID {
			return s
		}
	}
	return tableSchema{}
}

func (r *remote) current() *snapshot { return r.snapshot(r.SnapshotID) }

func (r *remote) snapshot(id int64) *snapshot {
	for i := range r.Snapshots {
		if r.Snapshots[i].ID == id {
			return &r.Snapshots[i]
		}
	}
	return nil
}

// hasOtherColumns reports whether the current schema differs from that of a snapshot in more than comments. Sluice commits both together,
// so somebody else has then changed it.
func (r *remote) hasOtherColumns(s *snapshot) bool {
	parts := map[int][]part{}
	for _, schema := range r.Schemas {
		if schema.ID == r.SchemaID || schema.ID == s.SchemaID {
			parts[schema.ID], _ = partsOf(schema)
		}
	}

	return len(parts) == 2 && !slices.EqualFunc(parts[r.SchemaID], parts[s.SchemaID], func(p, q part) bool {
		p.doc = q.doc
		return p == q
	})
}

// keepsOwnHistory reports whether the catalog is Nessie, which shows only the current snapshot and refuses to remove any.
func (r *remote) keepsOwnHistory() bool { return r.Properties["nessie.commit.id"] != "" }

// published reports whether Sluice has written the snapshot.
func (s *snapshot) published() bool { return s.Summary[contentKey] != "" }

func (a *attempt) load(ctx context.Context) error {
	entry, err := a.to.Catalog.Load(ctx, a.Name)
	if err != nil {
		return err
	}
	return a.useEntry(entry)
}

func (a *attempt) useEntry(entry *catalog.Entry) error {
	defer a.forgetOtherCopies()

	a.entry = entry
	a.base = remote{}
	if entry == nil {
		return nil
	}
	if err := json.Unmarshal(entry.Metadata, &a.base); err != nil {
		return fmt.Errorf("read the metadata of %s: %w", a.Name, err)
	}

	slices.SortFunc(a.base.Snapshots, func(s, t snapshot) int { return cmp.Compare(s.Sequence, t.Sequence) })
	return nil
}

// location is where the catalog keeps its own files. It is outside of the Delta table, which the maintenance of neither can then harm.
func (a *attempt) location() string {
	return a.to.Root + "/" + lakeformat.CatalogLocation(a.Name.Namespace, a.Name.Name, a.Path)
}

// hasMoved reports whether the entry has no location, or was last published from another place. A person may already have changed its
// property, to hand it over. A location that the catalog has chosen stays.
func (a *attempt) hasMoved() bool {
	if a.base.Location != "" && !catalog.IsOwnLocation(a.base.Location) && !a.entry.IsInGlue() {
		return false
	}
	if a.base.Location == "" || a.base.Properties[catalog.LocationProperty] != a.exporter.location() {
		return true
	}
	current := a.base.current()
	return current != nil && current.published() && !a.isInTable(current.ManifestList)
}

func (a *attempt) isInTable(url string) bool {
	return strings.HasPrefix(url, a.exporter.location()+"/")
}

// create creates an entry without partitions or snapshots. It begins with the Delta table's field IDs, which the catalog may replace.
func (a *attempt) create(ctx context.Context) error {
	a.InLake = false // An earlier entry may have been.
	if err := a.admit(ctx, a.FormatVersion); err != nil {
		return err
	}

	wasPublished, err := a.wasPublished(ctx)
	if err != nil {
		return fmt.Errorf("look for earlier publications of %s: %w", a.Name, err)
	}
	a.Vanished = wasPublished

	a.exporter.lowersNames = a.to.LowersNames
	a.exporter.derived = a.derivedColumns(nil)
	if err := a.exporter.describe(nil); err != nil {
		return err
	}

	m := a.exporter.metadata
	properties := a.properties()
	delete(properties, nameMappingKey)
	properties["write.metadata.delete-after-commit.enabled"] = "true"
	properties["write.metadata.previous-versions-max"] = strconv.Itoa(catalog.KeptMetadataFiles)
	if a.to.LowersNames {
		properties[lakeformat.EntryLowerCase] = "true"
	}

	location := a.location()
	if a.Copies {
		location = "" // The catalog chooses it.
	}

	entry, err := a.to.Catalog.Create(ctx, catalog.NewTable{
		Name:          a.Name,
		Location:      location,
		FormatVersion: a.FormatVersion,
		Schema:        []byte(jsonText(m.Schemas[0])),
		LastColumnID:  m.LastColumnID,
		Properties:    properties,
	})
	if err != nil {
		return err
	}

	a.Vanished = a.Vanished && !entry.Existed
	if err := a.useEntry(entry); err != nil {
		return err
	}
	return a.setDataPath(ctx) // Only an entry that exists shows whether the catalog vends credentials for it.
}

// wasPublished reports whether the table has had an entry with this name. The lake shows that even to a new leader: it has either the
// entry's manifests, or the record of its copies.
func (a *attempt) wasPublished(ctx context.Context) (bool, error) {
	for _, err := range a.to.Lake.List(ctx, a.Path+"/"+lakeformat.PublishedPrefix(a.entryID()), "") {
		return err == nil, err
	}
	if !a.Copies || a.CopiesAt != "" {
		return a.CopiesAt != "", nil
	}

	records, err := copied.Of(ctx, a.to.Lake, a.Path)
	return slices.ContainsFunc(records, func(r copied.Record) bool { return r.Publication == a.Digest }), err
}

// properties returns the properties that Sluice sets. The entry keeps all others.
func (a *attempt) properties() map[string]string {
	properties := maps.Clone(a.exporter.metadata.Properties)
	if a.hasCopies() { // The platform may delete these files.
		delete(properties, gcKey)
	}
	properties[a.mark()] = a.exporter.location()
	properties[catalog.TableProperty] = a.exporter.snapshot.Metadata.ID
	return properties
}

// checkOurs returns an error unless the entry was created for a table at this path, or for this table at a place from which it is
// gone. A copy of a lake has the same table IDs as the original.
func (a *attempt) checkOurs(ctx context.Context) error {
	location, id := a.base.source(), a.base.Properties[catalog.TableProperty]
	switch {
	case location == "":
		return fmt.Errorf("%w: Sluice did not create %s, and takes over an existing table only with silver.continue", catalog.ErrTaken, a.Name)
	case location != a.exporter.location() && id != a.exporter.snapshot.Metadata.ID:
		return fmt.Errorf("%w: %s shows the table %s", catalog.ErrTaken, a.Name, location)
	case location != a.exporter.location() && !a.to.IsGone(ctx, location):
		return fmt.Errorf("%w: %s shows %s. To publish both, give this lake another catalog.prefix, or the sink other catalog.tables. To "+
			"replace the original, set the entry's property %s to %s",
			catalog.ErrCopy, a.Name, location, catalog.LocationProperty, a.exporter.location())
	case a.base.FormatVersion != 2 && a.base.FormatVersion != 3:
		return fmt.Errorf("%w: %s has format version %d, and Sluice writes versions 2 and 3", catalog.ErrTaken, a.Name, a.base.FormatVersion)
	}

	return nil
}

// advance adds the updates that make the entry show the snapshot, and that remove old snapshots.
func (a *attempt) advance(ctx context.Context) error {
	compatible, err := a.evolve()
	if err != nil {
		return err
	}

	summary, err := a.identify(ctx)
	if err != nil {
		return err
	}

	current := a.base.current()
	a.foreign = current != nil && !a.takesOver() && (!current.published() || a.base.hasOtherColumns(current))
	a.next.schemaID = a.exporter.metadata.SchemaID
	a.next.version = a.exporter.snapshot.Version
	if a.copies != nil {
		return a.advanceCopies(ctx, compatible, summary)
	}

	var earlier *inventory
	if compatible && current.isContinuedBy(summary) && a.isInTable(current.ManifestList) {
		earlier, err = a.inventoryOf(ctx, current)
		if err != nil {
			return err
		}
	}
	return a.follow(ctx, current, earlier, summary)
}

// isContinuedBy reports whether a summary describes the same table as the snapshot, which may be nil, without an erasure in between.
func (s *snapshot) isContinuedBy(summary map[string]string) bool {
	return s != nil && s.Summary[catalog.TableProperty] == summary[catalog.TableProperty] && s.Summary[erasureKey] == summary[erasureKey]
}

// follow adds the snapshots that follow the last one, and removes old ones. If its inventory is nil, the history begins again.
func (a *attempt) follow(ctx context.Context, last *snapshot, earlier *inventory, summary map[string]string) (err error) {
	parent := last
	if earlier == nil {
		parent = nil
		earlier = newInventory()
	}

	var added []snapshot
	upToDate := parent != nil && parent.ID == a.base.SnapshotID && a.exporter.hasLayoutOf(parent) &&
		parent.Summary[versionKey] == summary[versionKey] && parent.Summary[contentKey] == summary[contentKey] &&
		parent.isPlain() == (summary[plainKey] == "true")
	if !upToDate {
		added, err = a.addSnapshots(ctx, parent, earlier, summary)
		if errors.Is(err, ErrCopying) {
			return err
		}
		if err := a.exporter.withdrawIfErased(ctx, err); err != nil {
			return fmt.Errorf("write the manifests of version %d: %w", a.exporter.snapshot.Version, err)
		}
	}

	// Snapshots that follow the last one were rolled back, or belong to another branch.
	var history []snapshot
	for _, s := range a.base.Snapshots {
		if last != nil && s.Sequence > last.Sequence {
			a.removeSnapshot(s.ID)
		} else {
			history = append(history, s)
		}
	}

	history = append(history, added...)
	a.next.snapshotID = history[len(history)-1].ID
	return a.expire(ctx, history, len(added))
}

// identify returns the entries of a summary that say what a snapshot shows.
func (a *attempt) identify(ctx context.Context) (map[string]string, error) {
	isPlain, err := a.isPlain(ctx)
	if err != nil {
		return nil, err
	}

	s := a.exporter.snapshot
	hash := func(text string) uint64 {
		h := fnv.New64a()
		_, _ = h.Write([]byte(text)) // It never fails.
		return h.Sum64()
	}

	vectors := 0
	content := hash(s.Metadata.SchemaString)
	for f := range s.Files() {
		content += hash(f.Path + "\x00" + f.DVID()) // The sum does not depend on the order of the files.
		if f.DeletionVector != nil {
			vectors++
		}
	}

	if a.exporter.sharesDeletes && a.InLake && vectors > 1 {
		content++ // Stored snapshots with shared delete files have this value.
	}

	summary := map[string]string{
		catalog.TableProperty: s.Metadata.ID,
		versionKey:            strconv.FormatInt(s.Version, 10),
		contentKey:            strconv.FormatUint(content, 16),
		plainKey:              strconv.FormatBool(isPlain),
	}
	if dropped, ok := s.Property(delta.PropHistoryDropped); ok {
		summary[erasureKey] = dropped
	}
	if a.exporter.whole {
		summary[wholeKey] = "true"
	}
	return summary, nil
}

// empty removes the snapshots of a table that was dropped. The entry stays, since it carries the user's grants.
func (a *attempt) empty(ctx context.Context) error {
	if !a.isMarked() {
		return nil
	}
	if a.hasCopies() { // Storage that is not supported has no copies to delete.
		if err := a.openCopies(ctx); err != nil && !errors.Is(err, catalog.ErrUnsupported) {
			return err
		}
	}

	for _, s := range a.base.Snapshots {
		a.removeSnapshot(s.ID)
	}

	for info, err := range a.to.Lake.List(ctx, lakeformat.CatalogFolder, "") {
		if err == nil && lakeformat.IsForeignCopy(info.Key, a.Path) {
			err = a.to.Lake.Delete(ctx, info.Key)
		}
		if err != nil {
			return err
		}
	}

	return nil
}
