package export

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"time"

	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lakeformat"
)

// Result is an export of a table.
type Result struct {
	// Location is the URL of the metadata file, and Metadata its content.
	Location string          `json:"metadata-location"`
	Metadata json.RawMessage `json:"metadata"`
}

// Load returns an export of a table that lacks no commit that is older than maxAge. It writes one if there is none, and otherwise writes
// nothing. root is the URL of the table's bucket for readers. If it cannot export the table, it fails and returns no older export.
//
// It exports the version that the states name, or the newest version if they name none, if that version is gone, or if states is nil.
func Load(ctx context.Context, t *delta.Table, root string, maxAge time.Duration, states States) (Result, error) {
	asked := time.Now()
	for {
		ex := newExporter(t, root)
		ex.states = states
		r, err := ex.load(ctx, asked.Add(-maxAge))
		switch {
		case err == nil:
			return r, nil
		case ctx.Err() != nil:
			return Result{}, err
		case errors.Is(err, ErrGone) && states != nil:
			states = nil
		case !errors.Is(err, objstore.ErrExists): // otherwise another node came first, and its export may do
			return Result{}, err
		}
	}
}

// exporter is one attempt to export a table.
type exporter struct {
	table *delta.Table
	root  string
	id    int64 // of the new snapshot

	target        target
	copyNames     *copyNames // nil: the target is the lake
	formatVersion int
	sharesDeletes bool
	lowersNames   bool
	nextRowID     int64 // in version 3

	states States // nil: the newest version is exported
	// whole reports whether a state named the version, and pinned whether the export gets names of its own.
	whole, pinned bool
	// written has the keys of the manifests and metadata files that this attempt may have stored, and deleteFiles those of the delete
	// files that its snapshots use.
	written, deleteFiles []string

	snapshot *delta.Snapshot
	readAt   time.Time
	// gapClosed reports whether the export that this one follows shows the table as it was maxGap before readAt, or later.
	gapClosed bool

	metadata  *metadata
	mapping   columnar.Mapping
	ids       []int // of the snapshot's columns; 0: Iceberg does not have the column
	partition []partitionField
	derived   []string // the partition columns that may be replaced by transforms
	omitted   []string // the columns that Iceberg does not get

	// publishedSequence is the sequence number of a snapshot for the user's catalog, and earlier has the entries of its parent.
	publishedSequence int64
	earlier           entries
}

func newExporter(t *delta.Table, root string) *exporter {
	root = strings.TrimSuffix(root, "/")
	return &exporter{table: t, root: root, id: newSnapshotID(), target: target{Bucket: t.Bucket(), root: root}, formatVersion: 2}
}

func (ex *exporter) isVersion3() bool { return ex.formatVersion == 3 }

func newSnapshotID() int64 { return 1 + rand.Int64N(math.MaxInt64) }

func (ex *exporter) key(name string) string { return path.Join(ex.table.Path(), name) }
func (ex *exporter) url(key string) string  { return ex.root + "/" + key }
func (ex *exporter) location() string       { return ex.url(ex.table.Path()) }
func (ex *exporter) sequence() int64        { return cmp.Or(ex.publishedSequence, ex.snapshot.Version+1) }

// numbered are the numbered metadata files of a table.
type numbered struct {
	files  []objstore.Info
	newest int64
	text   []byte // of the newest file, if there is one
}

func (ex *exporter) readNumbered(ctx context.Context) (n numbered, err error) {
	b := ex.table.Bucket()
	for info, err := range b.List(ctx, ex.key(lakeformat.MetadataPrefix), "") {
		if err != nil {
			return n, err
		}
		n.files = append(n.files, info)
		n.newest = max(n.newest, lakeformat.MetadataNumber(strings.TrimPrefix(info.Key, ex.table.Path()+"/")))
	}

	n.text, err = b.Get(ctx, ex.key(lakeformat.MetadataFile(n.newest)))
	if errors.Is(err, objstore.ErrNotFound) {
		return n, nil
	}
	return n, err
}

// load returns an export that has all commits, or all states, from before since.
func (ex *exporter) load(ctx context.Context, since time.Time) (Result, error) {
	stored, err := ex.readNumbered(ctx)
	if err != nil {
		return Result{}, err
	}

	// The state and the snapshot are read after the export, so an export of a version later than the newest one is that of a log that
	// was replaced by an older copy.
	ex.readAt = time.Now()
	wanted, err := ex.chooseVersion(ctx)
	if err != nil {
		return Result{}, err
	}

	newest := ex.snapshot
	storedKey := ex.key(lakeformat.MetadataFile(stored.newest))
	earlier := ex.parse(stored.text)
	if earlier != nil && ex.isRecent(earlier.current(), wanted, since) {
		return Result{ex.url(storedKey), stored.text}, nil
	}
	if err := ex.goBackTo(ctx, wanted); err != nil {
		return Result{}, err
	}

	if earlier != nil {
		switch exported := earlier.current().version(); {
		case exported == wanted && !earlier.current().backdated():
			return Result{ex.url(storedKey), stored.text}, nil
		case exported > wanted && exported <= newest.Version:
			return ex.loadPinned(ctx)
		}
	}

	// Readers cache metadata by its name, so none may come again after an erasure has deleted the folder. The table's version never does.
	key := ex.key(lakeformat.MetadataFile(max(stored.newest+1, ex.sequence())))
	if err := ex.describe(ex.closeGap(ctx, earlier)); err != nil {
		return Result{}, ex.checkErasure(ctx, err)
	}

	result, err := ex.write(ctx, key)
	if err != nil {
		return Result{}, err
	}
	ex.prune(ctx, stored.files, storedKey)
	return result, nil
}

// isRecent reports whether a snapshot was exported since a time, and may be served in place of the wanted version.
func (ex *exporter) isRecent(s *snapshot, wanted int64, since time.Time) bool {
	if s.backdated() || s.version() > wanted || (ex.whole && !s.whole()) {
		return false
	}
	return s.readAt().After(since) && !s.readAt().After(ex.readAt)
}

// write stores the snapshot, and then the metadata under a key.
func (ex *exporter) write(ctx context.Context, key string) (Result, error) {
	if err := ex.writeSnapshot(ctx); err != nil {
		return Result{}, ex.checkErasure(ctx, err)
	}

	if slices.ContainsFunc(ex.metadata.Snapshots, func(s snapshot) bool { return !s.isPlain() }) {
		ex.metadata.Properties[vectorizedKey] = "false"
	}

	text := []byte(jsonText(ex.metadata))
	err := ex.table.Bucket().PutIfAbsent(ctx, key, text)
	if !errors.Is(err, objstore.ErrExists) {
		ex.written = append(ex.written, key)
	}
	if err := ex.checkErasure(ctx, err); err != nil {
		return Result{}, err
	}
	return Result{ex.url(key), text}, nil
}

// parse returns an earlier export, or nil if it is damaged, of a table that was created again, or from before the lake was moved.
func (ex *exporter) parse(text []byte) *metadata {
	var m metadata
	if json.Unmarshal(text, &m) != nil || len(m.Snapshots) == 0 || len(m.Schemas) == 0 {
		return nil
	}
	if m.UUID != ex.snapshot.Metadata.ID || m.Location != ex.location() {
		return nil
	}
	return &m
}

// prune deletes a few old metadata files, since every load lists them. What stays is deleted later, or by vacuum.
func (ex *exporter) prune(ctx context.Context, files []objstore.Info, keep string) {
	left := 4
	for _, f := range files {
		if left > 0 && f.Key != keep && ex.readAt.Sub(f.ModTime) > keepTime {
			_ = ex.table.Bucket().Delete(ctx, f.Key)
			left--
		}
	}
}

// writeSnapshot writes the delete files, the manifests and their list, and adds the snapshot to the metadata.
func (ex *exporter) writeSnapshot(ctx context.Context) error {
	manifests, err := ex.fillManifests(ctx)
	if err != nil {
		return err
	}
	nameOf := lakeformat.ManifestFile
	if ex.pinned {
		nameOf = lakeformat.PinnedManifestFile
	}

	url, err := ex.putManifests(ctx, manifests, nameOf)
	summary := totals(manifests)
	summary["operation"] = "overwrite"
	summary[formatKey] = format
	summary[versionKey] = fmt.Sprint(ex.snapshot.Version)
	summary[readAtKey] = fmt.Sprint(ex.readAt.UnixMilli())
	if ex.whole {
		summary[wholeKey] = "true"
	}
	if ex.snapshot.PlainIntegers() && areTaggedPlain(ex.snapshot.Files()) { // A reader is waiting, so no footers are read.
		summary[plainKey] = "true"
	}

	m := ex.metadata
	m.Snapshots = append(m.Snapshots, snapshot{
		ID:           ex.id,
		Sequence:     ex.sequence(),
		TimestampMs:  m.LastUpdatedMs,
		ManifestList: url,
		SchemaID:     m.SchemaID,
		Summary:      summary,
	})
	return err
}
