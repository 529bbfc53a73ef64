package export

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/iceberg/catalog"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/sys/guard"
)

// An entry with catalog.storage=catalog lists copies of the table's files, in the location that the catalog has chosen. DESIGN.md explains
// their names and generations.

const (
	// Publish copies this much itself, and leaves more to a Backlog.
	maxInlineFiles = 64
	maxInlineBytes = 16 << 20
	// trustTransfers is how long a copy that no snapshot lists is assumed to stay.
	trustTransfers = time.Hour
)

var (
	// errCopyingAlone is the ErrCopying of a table whose history begins. The other tables of its state do not wait for it.
	errCopyingAlone = fmt.Errorf("%w", ErrCopying)
	errNotAdmitted  = errors.New("the table cannot be published yet")
)

// copies is what a publisher remembers about the storage of one entry. The rows are right without it.
type copies struct {
	target
	// hasFailed makes the next attempt open the bucket again, in case its permissions or its endpoint have been corrected.
	hasFailed bool
	// prefix begins the names of the entry's directories. A catalog may give the location of a dropped or renamed entry to the next one.
	prefix string
	// transfers are those since the last publication, by the keys of their copies.
	transfers map[string]*transfer
	// doubts is the number of coming sweeps that check for lost files, even if that takes a request for each.
	doubts int
	// isCheckDue is set from a sweep until the entry is known to have lost no files.
	isCheckDue bool

	retired     map[string]bool      // the manifest lists of removed snapshots, by URL
	unusedSince map[string]time.Time // by key
	outside     string               // a file of a removed snapshot that is not in the location, if there was one
}

// copyNames chooses the keys of an attempt's files.
type copyNames struct {
	directory string            // of the present generation
	listed    map[string]string // the keys of the files that the entry has, by their base names
	// byPath has the keys of copies by pathDigest, since a remove action in the log says too little for copyName.
	byPath map[string]string
}

// notePath makes a key the one of its Delta file's path.
func (n *copyNames) notePath(key string) {
	ofPath, _, _ := strings.Cut(path.Base(key), "-")
	n.byPath[ofPath] = key
}

func (n *copyNames) keyOf(name string) string {
	if key, ok := n.listed[name]; ok {
		return key
	}
	return "data/" + n.directory + "/" + name
}

var unusualCharacter = regexp.MustCompile(`[^\w.-]`)

// copyName returns the base name of a data file's copy. A table that was restored or created again may repeat a path with other bytes.
func copyName(f *delta.Add) string {
	version := digest(fmt.Sprint(f.Size, " ", f.ModificationTime))[:8]
	return pathDigest(f.Path) + "-" + version + "-" + unusualCharacter.ReplaceAllString(path.Base(f.Path), "_")
}

func pathDigest(file string) string { return digest(file)[:16] }

func digest(texts ...string) string {
	sum := sha256.Sum256([]byte(strings.Join(texts, "\x00")))
	return fmt.Sprintf("%x", sum[:16])
}

// generationOf returns the generation of a file, or false if Sluice has not written it for this entry.
func (c *copies) generationOf(keyOrURL string) (int64, bool) {
	number, isOwn := strings.CutPrefix(path.Base(path.Dir(keyOrURL)), c.prefix)
	generation, err := strconv.ParseInt(number, 10, 64)
	return generation, isOwn && err == nil
}

// lastCopied returns the sequence number of the last publication, which is the present generation, and a digest of what it showed. They are
// in a property, since the platform may expire that snapshot.
func (r *remote) lastCopied() (sequence int64, content string) {
	number, content, _ := strings.Cut(r.Properties[lakeformat.EntryCopied], " ")
	sequence, _ = strconv.ParseInt(number, 10, 64) // It is zero before the first publication.
	return sequence, content
}

// hasCopies reports whether the entry lists copies, or will once it is created.
func (a *attempt) hasCopies() bool {
	if a.entry == nil {
		return a.Copies
	}
	return a.base.Properties[catalog.CopyProperty] != ""
}

// mark returns the property that has the URL of the entry's Delta table.
func (a *attempt) mark() string {
	if a.hasCopies() {
		return catalog.CopyProperty
	}
	return catalog.LocationProperty
}

// source returns the URL of the entry's Delta table. A person hands either kind of entry to another lake by setting LocationProperty.
func (r *remote) source() string {
	return cmp.Or(r.Properties[catalog.LocationProperty], r.Properties[catalog.CopyProperty])
}

// isMarked reports whether the entry names this table as the one that it shows.
func (a *attempt) isMarked() bool { return a.base.source() == a.to.Root+"/"+a.Path }

// target returns where the entry's files are.
func (a *attempt) target() target {
	if a.copies != nil {
		return a.copies.target
	}
	return target{Bucket: a.to.Lake, root: a.to.Root}
}

// admit asks the caller before anything is written for an entry with copies, of format version 3, or that needs admission.
func (a *attempt) admit(ctx context.Context, formatVersion int) error {
	if a.to.Admit == nil || (!a.hasCopies() && formatVersion < 3 && !a.NeedsAdmission) {
		return nil
	}
	if err := a.to.Admit(ctx, a.Publication); err != nil {
		return fmt.Errorf("%w: %w", errNotAdmitted, err)
	}
	return nil
}

func (r *remote) root() string       { return strings.TrimSuffix(r.Location, "/") }
func (r *remote) copyPrefix() string { return lakeformat.CopiesPrefix + digest(r.UUID)[:8] + "-" }

// forgetOtherCopies drops what is known about the storage if the entry is gone, has been replaced, or has moved.
func (a *attempt) forgetOtherCopies() {
	if c := a.copies; c != nil && (!a.hasCopies() || c.root != a.base.root() || c.prefix != a.base.copyPrefix()) {
		a.copies = nil
		a.shown = shown{}
	}
}

// openCopies opens the location of an entry that has copies, if the caller admits it.
func (a *attempt) openCopies(ctx context.Context) error {
	if a.copies == nil || a.copies.hasFailed {
		if err := a.openStorage(ctx); err != nil {
			return err
		}
	}
	return a.admit(ctx, a.base.FormatVersion)
}

func (a *attempt) openStorage(ctx context.Context) error {
	root, table := a.base.root(), a.to.Root+"/"+a.Path
	if isWithin(root, table) || isWithin(table, root) {
		return fmt.Errorf("%w: the location of %s, %s, overlaps the Delta table, so the maintenance of each would delete the other's files. "+
			"Give the catalog a warehouse outside of the lake, and drop the entry without purging it", catalog.ErrUnsupported, a.Name, root)
	}

	bucket, err := a.to.Catalog.Storage(ctx, a.Name, root)
	if err != nil {
		return err
	}
	if a.to.Meter != nil {
		bucket = a.to.Meter(bucket)
	}

	if a.copies != nil {
		a.copies.Bucket = bucket
		a.copies.hasFailed = false
		return nil
	}

	prefix := a.base.copyPrefix()
	a.CopiesAt = root
	a.copies = &copies{
		Bucket:      bucket,
		root:        root,
		probe:       "metadata/" + prefix + "0/probe.avro",
		prefix:      prefix,
		transfers:   map[string]*transfer{},
		doubts:      1,
		retired:     map[string]bool{},
		unusedSince: map[string]time.Time{},
	}
	return nil
}

// chooseTarget makes the exporter write what the entry needs, where it needs it.
func (a *attempt) chooseTarget(ctx context.Context) error {
	ex := a.exporter
	ex.formatVersion = a.base.FormatVersion
	ex.sharesDeletes = a.sharesDeletes()
	ex.lowersNames = a.base.Properties[lakeformat.EntryLowerCase] == "true"
	a.NeedsCompactionOff = a.NeedsCompactionOff || a.base.LastSequence == 0
	a.EntryVersion = a.base.FormatVersion
	a.InLake = !a.hasCopies()
	if a.InLake {
		a.CopiesAt = ""
		return a.admit(ctx, a.base.FormatVersion)
	}

	if err := a.openCopies(ctx); err != nil {
		return err
	}
	ex.target = a.copies.target
	ex.copyNames = a.newCopyNames()
	return nil
}

func (a *attempt) newCopyNames() *copyNames {
	generation, _ := a.base.lastCopied()
	directory := a.copies.prefix + strconv.FormatInt(generation, 10)
	return &copyNames{directory: directory, listed: map[string]string{}, byPath: map[string]string{}}
}

// copyFiles copies those of some data files that the entry does not have. If they are too many, it sets Backlog and returns ErrCopying.
func (a *attempt) copyFiles(ctx context.Context, files []*delta.Add, parent *snapshot) error {
	if a.copies == nil {
		return nil
	}
	transfers, err := a.planTransfers(files)
	if err != nil {
		return err
	}

	b := &Backlog{from: a.to.Lake, to: a.copies.target, transfers: transfers, reason: ErrCopying}
	if parent == nil {
		b.reason = errCopyingAlone
	}

	// Another Backlog would skip the same missing files again, so they do not count, and their error is reported from here.
	var count, size int64
	for _, t := range transfers {
		if t.checkedAt.IsZero() {
			count++
			size += t.size
		}
	}

	if count > maxInlineFiles || size > maxInlineBytes {
		a.Backlog = b
		a.copies.doubts = max(a.copies.doubts, 1)
		return b.reason
	}

	if err := a.copying.Acquire(ctx, size); err != nil {
		return err
	}
	defer a.copying.Release(size)
	return guard.UntilError(ctx, parallelCopies, transfers, b.copy)
}

func (a *attempt) planTransfers(files []*delta.Add) ([]*transfer, error) {
	ex, known := a.exporter, a.copies.transfers
	maps.DeleteFunc(known, func(_ string, t *transfer) bool { return time.Since(t.checkedAt) > trustTransfers })

	planned := map[string]*transfer{}
	for _, f := range files {
		name := copyName(f)
		if ex.copyNames.listed[name] != "" {
			continue
		}
		from, err := ex.table.ObjectKey(f.Path)
		if err != nil {
			return nil, err
		}

		key := ex.copyNames.keyOf(name)
		if known[key] == nil {
			known[key] = &transfer{from: from, to: key, size: f.Size}
		}
		if !known[key].isDone.Load() {
			planned[key] = known[key]
		}
		if a.hasLostCopies && f.ModificationTime <= a.base.current().TimestampMs {
			a.recopied += f.Size
		}
	}

	// In a fixed order, a copy that resumes shows its earlier progress first.
	return slices.SortedFunc(maps.Values(planned), func(t, u *transfer) int { return strings.Compare(t.to, u.to) }), nil
}

// settleLayout commits the schema of an entry without rows by itself, so that no files are published if the catalog changes its IDs.
func (a *attempt) settleLayout(ctx context.Context) error {
	if a.copies == nil || a.base.current() != nil {
		return nil
	}
	if _, err := a.evolve(); err != nil {
		return err
	}
	if len(a.updates) == 0 {
		return nil
	}

	if !a.to.Leads() {
		return ErrNotLeader
	}
	if err := a.to.Catalog.Commit(ctx, a.change()); err != nil {
		return err
	}
	a.updates = nil
	return a.checkFieldIDs(ctx)
}

// checkFieldIDs loads the entry again, and compares its schema with the one that was just committed.
func (a *attempt) checkFieldIDs(ctx context.Context) error {
	if err := a.load(ctx); err != nil {
		return err
	}
	if a.copies == nil {
		return fmt.Errorf("%s was dropped or moved while it was being published", a.Name)
	}

	parts, _ := partsOf(a.base.schema())
	theirs := byID(parts)
	for _, p := range a.parts {
		if !strings.EqualFold(theirs[p.id].path, p.path) {
			column := strings.ReplaceAll(strings.TrimSuffix(p.path, "\x00"), "\x00", ".")
			return fmt.Errorf("%w: the catalog has not kept the field ID %d of the column %s in %s, by which engines find it in the data "+
				"files. Publish the table in another catalog", catalog.ErrUnsupported, p.id, column, a.Name)
		}
	}

	return nil
}

// changes returns the commits of the attempt. Catalogs that store their tables may accept only one snapshot in each.
func (a *attempt) changes() []catalog.Change {
	changes := []catalog.Change{a.change()}
	if a.copies == nil {
		return changes
	}

	changes[0].Updates = nil
	var previous any
	for _, u := range a.updates {
		if u["action"] == "add-snapshot" && previous != nil {
			changes = append(changes, a.changeAfter(previous))
		}

		if u["action"] == "set-snapshot-ref" {
			previous = u["snapshot-id"]
		}

		c := &changes[len(changes)-1]
		if isRemoval(u) { // A compaction must go as soon as the files that it marks as deleted are listed again.
			c = &changes[0]
		}
		c.Updates = append(c.Updates, u)
	}

	return changes
}

// changeAfter returns a commit without updates that requires a snapshot to be the current one.
func (a *attempt) changeAfter(snapshotID any) catalog.Change {
	return catalog.Change{
		Name: a.Name,
		Requirements: []object{
			{"type": "assert-table-uuid", "uuid": a.base.UUID},
			{"type": "assert-ref-snapshot-id", "ref": "main", "snapshot-id": snapshotID},
		},
	}
}

// distrustCopies follows a failed attempt. The platform may remove its files as orphans, so the next one checks them again.
func (a *attempt) distrustCopies() {
	a.copies.hasFailed = true
	if a.Backlog != nil { // It may be running.
		return
	}
	for _, t := range a.copies.transfers {
		t.isDone.Store(false)
	}
}

// completeCopies does what follows the first commit of a successful attempt.
func (a *attempt) completeCopies(ctx context.Context) error {
	if a.copies == nil {
		return nil
	}

	for _, c := range a.changes()[1:] {
		if err := a.to.Catalog.Commit(ctx, c); err != nil {
			return err
		}
	}
	clear(a.copies.transfers)
	a.planChecks()

	if a.Dropped {
		err := Purge(ctx, a.to, a.Publication, 0)
		if _, remains := errors.AsType[*RemainsError](err); remains { // They are left to the platform.
			return nil
		}
		return err
	}

	if a.next.schemaID != a.base.SchemaID {
		return a.checkFieldIDs(ctx)
	}
	return nil
}
