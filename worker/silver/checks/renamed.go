package checks

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/lakejson"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/lakeformat/logpos"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/text/spelling"
	"sluice.io/sluice/internal/text/textfile"
	"sluice.io/sluice/worker/privacy/succession"
	"sluice.io/sluice/worker/silver/checks/lakeview"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/lifecycle/requested"
	"sluice.io/sluice/worker/silver/merge/decide"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/merge/gather"
	"sluice.io/sluice/worker/silver/table"
	"sluice.io/sluice/worker/silver/table/memo"
	"sluice.io/sluice/worker/silver/table/mergestate"
	"sluice.io/sluice/worker/silver/table/record"
	"sluice.io/sluice/worker/tableio"
)

// A renamed table gets a new topic, and so a new silver table that has only the rows that changed since. Nothing in its events names the
// old one. So each table leaves an object in the lake under a hash of its database and columns, where a table that began without a snapshot
// finds its likes. The hash is only an index: package succession compares the columns. One of the likes is the table's past if it has had
// no change since, and has a row that the new one updates or deletes without having inserted it, or has the numbers just before the new
// one's first key. The numbers do not count between the tables of a series.

const (
	kindTableRenamed = "table-renamed"

	tablesFolder = lakeformat.Tables
	// maxLikes limits the tables that are compared, and maxScanned the keys that are read of each.
	maxLikes, maxScanned = 64, 2 << 20
	// maxGap is the most numbers that a sequence is taken to skip.
	maxGap = 8
)

// listing is the object of a table.
type listing struct {
	Version int      `json:"version"`
	Path    string   `json:"path"`
	Source  string   `json:"source"` // as silver.table.renames names it
	Topics  []string `json:"topics"`
	// Columns are those of the source table. Earlier releases did not store them, here or in a beginning.
	Columns []string `json:"columns,omitempty"`
}

// beginning describes a table whose first event is not from a snapshot.
type beginning struct {
	Folder  string `json:"folder"` // of its likes
	Source  string `json:"source"`
	Us      int64  `json:"us"`
	KafkaMs int64  `json:"kafka"`
	// Columns are those of the first event.
	Columns []string `json:"columns,omitempty"`
	// Keys holds the first key and, if it is a number, those before it.
	Keys []fold.Hash `json:"keys"`
	// Orphan is a key whose row was changed without having been inserted, or zero.
	Orphan fold.Hash `json:"orphan"`
	// OrphanUs is the time of that change. Release 0.8 did not store it.
	OrphanUs int64 `json:"orphan_us,omitempty"`
}

// search schedules the comparisons with other tables, which may still be catching up.
type search struct {
	due   time.Time
	tries int
	// isPostponed is set while the try that is due waits for a view of the lake.
	isPostponed bool
}

// advance counts a try, and schedules the next.
func (s *search) advance(now time.Time) {
	s.due = now.Add([]time.Duration{2 * time.Second, 20 * time.Second, time.Minute}[min(s.tries, 2)])
	s.tries++
}

func (wt *Watcher) beginningOf(l mergestate.Findings) (b beginning, ok bool) {
	b = wt.began.Get(l, memo.Beginning)
	return b, len(b.Keys) > 0
}

func sourceName(s *connectors.Source) string {
	return s.Name + "." + cmp.Or(s.Schema, s.DB) + "." + s.Table
}

// List leaves the table's object in the lake if its columns are fresh, and notes how it begins. Call it for a merge that is decided.
func (wt *Watcher) List(ctx context.Context, w *decide.Work, d Drift) {
	m := wt.table
	if len(w.Events) == 0 || !m.Keyed() {
		return
	}
	b, began := wt.beginningOf(w.State.Findings)
	changed := false

	if sightings := w.Sightings(); d.Fresh && cdc.Relational(sightings[0].Change.Source) && sightings[0].Change.Source.Table != "" {
		newest := sightings[len(sightings)-1].Change
		l := listing{Version: lakejson.TableListing.Version, Path: wt.path, Source: sourceName(newest.Source), Columns: newest.After.Shape.Names}
		for _, t := range w.State.Topics {
			l.Topics = append(l.Topics, t.Name)
		}
		key := fmt.Sprintf("%s%.8x", wt.folderOf(newest), sha256.Sum256([]byte(wt.path)))
		if err := lakejson.TableListing.Write(ctx, wt.bucket, key, l); err != nil {
			m.Log.Warn("cannot list the table in the lake, so a rename of its source will not be noticed", "error", err)
		}

		isNew := (m.Snap == nil || m.Snap.NumFiles() == 0) && requested.Origin(w.State.Findings) == nil
		if e := &w.Events[0]; !began && isNew && !w.SeveralSources() && !getsCopy(e.Unpack()) {
			b = beginning{
				Folder:  wt.folderOf(sightings[0].Change),
				Source:  l.Source,
				Us:      gather.Micros(e.Unpack()),
				KafkaMs: e.TimestampMs(),
				Columns: sightings[0].Change.After.Shape.Names,
				Keys:    firstKeys(e, m.Keys),
			}

			began, changed = true, true
		}
	}

	if !began {
		return
	}
	if hasSnapshotRow(w) { // a snapshot brings the rows
		markChanged(w, memo.Remove(&w.State.Findings, memo.Beginning, ""))
		retract(w, kindTableRenamed)
		return
	}

	changed = b.takeLateInserts(w) || changed

	for i := 0; b.Orphan.IsZero() && i < len(w.Groups); i += 1 + len(w.Groups)/sampleRows {
		if head, _ := w.Groups[i].Head(); head >= 0 {
			e := &w.Events[head]
			if _, has, _ := m.Index.Get(e.Hash); !has && e.Prototype().Kind == connectors.RowChange && !e.Prototype().Filtered &&
				(e.Op == connectors.Update || e.Op == connectors.Delete) {
				b.Orphan = e.Hash
				b.OrphanUs = gather.Micros(e.Unpack())
				changed = true
			}
		}
	}

	if changed {
		markChanged(w, memo.Beginning.Put(&w.State.Findings, "", b))
		wt.search = search{}
	}
}

// takeLateInserts corrects a beginning by the inserts that seemed to be missing, and reports whether a merge has any. They come from a
// retry of dead letters, or from a slower partition.
func (b *beginning) takeLateInserts(w *decide.Work) (changed bool) {
	for i := range w.Events {
		e := &w.Events[i]
		if e.Op != connectors.Insert || (e.Hash != b.Orphan && !slices.Contains(b.Keys, e.Hash)) {
			continue
		}

		us := gather.Micros(e.Unpack())
		if e.Hash == b.Orphan && us < max(b.OrphanUs, b.Us) {
			b.Orphan = fold.Hash{}
			b.OrphanUs = 0
			changed = true
		}

		if us < b.Us {
			b.Us = us
			b.KafkaMs = e.TimestampMs()
			b.Keys = firstKeys(e, w.Table.Keys)
			changed = true
		}
	}

	return changed
}

// firstKeys returns beginning.Keys for the first event of a table with some key columns.
func firstKeys(e *gather.Event, columns []string) []fold.Hash {
	keys := []fold.Hash{e.Hash}
	if v := e.Unpack().After.Get(columns[0]); len(columns) == 1 && v.Kind >= schema.Byte && v.Kind <= schema.Long {
		for range maxGap {
			v.Int--
			keys = append(keys, fold.Sum(fold.AppendCanonical(nil, &v)))
		}
	}
	return keys
}

// getsCopy reports whether a change is part of a snapshot, or comes from a source that copies each table that it finds (schema.follow).
func getsCopy(c *connectors.Change) bool {
	_, follows := c.Record.Header(logpos.HeaderGeneration)
	return follows || c.Op == connectors.Read
}

// hasSnapshotRow reports whether a merge has a row of a snapshot. A table that catches up can have a whole one amid its changes.
func hasSnapshotRow(w *decide.Work) bool {
	for i := range w.Events {
		if w.Events[i].Op == connectors.Read {
			return true
		}
	}
	return false
}

// folderOf returns the folder of the tables that are like the one of c.
func (wt *Watcher) folderOf(c *connectors.Change) string {
	names := slices.Sorted(slices.Values(c.After.Shape.Names))
	return fmt.Sprintf("%s%.12x/", tablesFolder,
		sha256.Sum256(fmt.Appendf(nil, "%q%q", []string{wt.table.Connector, c.Source.Name, c.Source.DB, c.Source.Schema}, names)))
}

// past is a table that may be this one under its old name.
type past struct {
	listing
	version  int64
	row      map[string]connectors.Value // the orphan's, or nil
	equal    int                         // values that it has in common with this table in the orphan's row
	distance int                         // between the names
}

// findPast looks for the table's past: three times after the table has begun or shown an orphan, and then while the notice stands.
func (wt *Watcher) findPast(ctx context.Context) error {
	m, s := wt.table, &wt.search
	f, standing := m.State.Findings.Get(kindTableRenamed, "")
	if wt.now().Before(s.due) || (s.tries >= 3 && !standing) {
		return nil
	}

	b, ok := wt.beginningOf(m.State.Findings)
	if !ok || wt.joins(&b) {
		s.tries = 3
		return nil
	}

	if s.due.IsZero() {
		s.due = wt.now()
	}
	if standing && s.tries >= 3 && !s.isPostponed && wt.isUnchanged(ctx, f) {
		s.advance(wt.now())
		return nil
	}

	// Tenants or shards begin together, and all of them read the same likes.
	lake, release := lakeview.Take(ctx, wt.bucket, b.Folder, s.due)
	s.isPostponed = lake == nil
	if s.isPostponed {
		return nil
	}
	defer release()

	s.advance(wt.now())
	found, err := wt.compareLikes(ctx, lake, &b)
	if err != nil {
		return err
	}

	if found == nil {
		m.Unsaved = m.State.Findings.Remove(kindTableRenamed, "") || m.Unsaved
		return nil
	}

	p := slices.MinFunc(found, func(a, b past) int { return cmp.Or(b.equal-a.equal, a.distance-b.distance) })
	m.Unsaved = m.State.Findings.Put(mergestate.Finding{
		Kind:   kindTableRenamed,
		Text:   strconv.FormatInt(p.version, 10),
		Values: append([]string{p.Path, p.Source}, p.Topics...),
	}) || m.Unsaved
	return nil
}

// isUnchanged reports whether the table that a finding names is known to be still at the version that was compared.
func (wt *Watcher) isUnchanged(ctx context.Context, f mergestate.Finding) bool {
	if len(f.Values) < 3 {
		return false
	}
	version, err := strconv.ParseInt(f.Text, 10, 64)
	if err != nil {
		return false
	}

	isNewest, err := tableio.IsNewest(ctx, wt.bucket, f.Values[0], version)
	return err == nil && isNewest
}

// compareLikes returns the likes that may be the table's past.
func (wt *Watcher) compareLikes(ctx context.Context, lake objstore.Bucket, b *beginning) (found []past, err error) {
	own := fmt.Sprintf("%.8x", sha256.Sum256([]byte(wt.path)))
	likes := 0
	for object, err := range lake.List(ctx, b.Folder, "") {
		if err != nil {
			return nil, err
		}

		likes++
		if likes > maxLikes {
			break
		}
		if strings.HasSuffix(object.Key, own) {
			continue
		}

		p, is, err := wt.comparePast(ctx, lake, object.Key, b)
		if err != nil {
			return nil, err
		}
		if is {
			found = append(found, p)
		}
	}

	return found, wt.countEqualValues(ctx, found, b)
}

// countEqualValues sets past.equal for the tables that have the orphan's row.
func (wt *Watcher) countEqualValues(ctx context.Context, found []past, b *beginning) error {
	if len(found) < 2 || b.Orphan.IsZero() { // It only serves to choose among several.
		return nil
	}
	own, err := wt.scan(ctx, wt.table.Snap, b, 1<<62)
	if err != nil {
		return err
	}

	for i := range found {
		p := &found[i]
		if p.row == nil {
			continue
		}

		p.equal = 1
		for name, v := range own.row {
			if v.Equal(p.row[name]) {
				p.equal++
			}
		}
	}

	return nil
}

// joins reports whether the configuration names the table's past.
func (wt *Watcher) joins(b *beginning) bool {
	return slices.ContainsFunc(textfile.List(wt.table.Config.Raw[smt.TableRenamesKey]), func(pair string) bool {
		return strings.HasSuffix(pair, ":"+b.Source)
	})
}

// mayContinue reports whether the columns suggest that a table continues a listed one. Without them, only the hash vouches for that.
func (b *beginning) mayContinue(l *listing) bool {
	if len(l.Columns) == 0 || len(b.Columns) == 0 {
		return true
	}
	return succession.SameTable(succession.Named(l.Columns), succession.Named(b.Columns)) >= succession.SameColumns
}

// comparePast reports whether the table that an object lists may be the past of this one.
func (wt *Watcher) comparePast(ctx context.Context, lake objstore.Bucket, object string, b *beginning) (p past, is bool, err error) {
	listed, err := lakejson.Read[listing](ctx, lakejson.TableListing, lake, object)
	if listed == nil || len(listed.Topics) == 0 || listed.Source == b.Source {
		return p, false, err
	}

	p.listing = *listed
	if !b.mayContinue(&p.listing) {
		return p, false, nil
	}
	if now := wt.table.Config.SilverTable(p.Topics[0]); now != p.Path && !config.PathNeedsRow(now) { // its topic feeds another table
		return p, false, nil
	}

	numbersCount := len(b.Keys) != 1 && !succession.InSeries(p.Source, b.Source)
	if b.Orphan.IsZero() && !numbersCount {
		return p, false, nil
	}

	t, err := delta.Open(ctx, lake, p.Path)
	if errors.Is(err, delta.ErrNotTable) {
		return p, false, nil
	} else if err != nil {
		return p, false, err
	}

	snap := t.Cached()
	earlier := snap.Metadata.CreatedTime < b.KafkaMs
	if b.Orphan.IsZero() && !earlier {
		return p, false, nil
	}
	old, err := wt.scan(ctx, snap, b, b.Us)
	if err != nil || old.changed {
		return p, false, err
	}

	p.version, p.distance = snap.Version, spelling.Distance(p.Source, b.Source)
	if old.row == nil {
		continuesNumbers := earlier && old.before && !old.first
		mayHaveOrphan := !b.Orphan.IsZero() && old.cut
		return p, (continuesNumbers || mayHaveOrphan) && !succession.InSeries(p.Source, b.Source), nil
	}

	p.row = old.row
	return p, true, nil
}

// scanned is what the keys of a table say about a beginning.
type scanned struct {
	changed       bool // it has a later change
	cut           bool // it was too large to be read whole
	first, before bool // it has the first key; a number just before it
	row           map[string]connectors.Value
}

var errScanned = errors.New("enough rows are read")

// scan reads the keys of a table, newest files first, until it meets a change after the time us.
func (wt *Watcher) scan(ctx context.Context, snap *delta.Snapshot, b *beginning, us int64) (s scanned, err error) {
	files, sch := table.Files{Snap: snap}, snap.Schema()
	if sch.Index(lakeformat.ColSequence) < 0 {
		return s, nil
	}

	keys, rows := record.NewKeyReader(sch, record.Identity{Keys: wt.table.Keys}).WithOrigin(), 0
	newest := func(a, b *delta.Add) int { return cmp.Compare(b.ModificationTime, a.ModificationTime) }
	for _, a := range slices.SortedFunc(snap.Files(), newest) {
		at := int64(-1)
		err := files.Keys(ctx, keys, a.Path, nil, func(k *record.Key) error {
			s.first, s.before = s.first || k.Hash == b.Keys[0], s.before || slices.Contains(b.Keys[1:], k.Hash)
			if k.Hash == b.Orphan && s.row == nil {
				at = k.Row
			}

			rows++
			s.changed = k.Us > us
			s.cut = rows > maxScanned
			if s.changed || s.cut {
				return errScanned
			}
			return nil
		})
		if err != nil && !errors.Is(err, errScanned) {
			return s, err
		}

		if at >= 0 && !s.changed {
			s.row, err = readRow(ctx, &files, a.Path, at)
			if err != nil {
				return s, err
			}
		}

		if s.changed || s.cut {
			break
		}
	}

	return s, nil
}

// readRow returns the values of a row, or none if it is large. They only rank the likely tables, which is not worth much memory.
func readRow(ctx context.Context, files *table.Files, path string, at int64) (map[string]connectors.Value, error) {
	sizes, err := files.RowSizes(ctx, path)
	if err != nil || sizes.Of(at) >= table.LargeRow {
		return map[string]connectors.Value{}, err
	}
	cols := evolve.New(files.Snap.Schema(), evolve.Policy{})
	rec, err := files.ReadRows(ctx, path, nil, cols.Schema, []int64{at})
	if err != nil {
		return nil, err
	}

	img, err := record.NewImageReader(rec, nil, cols, nil).Image(0)
	row := map[string]connectors.Value{}
	for i, v := range img.Vals {
		row[cols.Source[i].Source] = v
	}
	return row, err
}

// describeTableRenamed returns the notice about a table's past. Its command also gives all topics the same settings of their own.
func (wt *Watcher) describeTableRenamed(f mergestate.Finding) (text, repair string) {
	m := wt.table
	b, ok := wt.beginningOf(m.State.Findings)
	if !ok || len(f.Values) < 3 || len(m.State.Topics) == 0 {
		return "", ""
	}

	path := f.Values[0]
	source := f.Values[1]
	olds := f.Values[2:]
	topic := m.State.Topics[0].Name
	text = fmt.Sprintf("The source table %s appeared without a snapshot when %s stopped changing, and has the same columns. If it was "+
		"renamed, its unchanged rows are missing here until the fix combines both tables, which ends the updates of %s.",
		b.Source, source, path)
	if wt.joins(&b) {
		return text, wt.rebuild()
	}

	old := m.Config.For(olds[0])
	pairs := append(textfile.List(old.Raw[smt.TableRenamesKey]), source+":"+b.Source)
	for _, name := range olds {
		if name != topic && name != source && !slices.ContainsFunc(pairs, func(p string) bool { return strings.HasPrefix(p, name+":") }) {
			pairs = append(pairs, name+":"+topic)
		}
	}

	settings := map[string]string{}
	for _, from := range []*config.Sink{old, m.Config} {
		for key, value := range from.Raw {
			shapesRows := !strings.HasPrefix(key, "bronze.") && !strings.HasPrefix(key, "commit.") && key != "silver.path"
			carriesOver := shapesRows && config.Overridable(key) && !config.SecretName(key)
			if carriesOver && old.Raw[key] != m.Config.Raw[key] && (from == old || settings[key] == "") {
				settings[key] = value
			}
		}
	}

	settings[smt.TableRenamesKey] = strings.Join(pairs, ",")
	if old.SilverPath != m.Config.SilverPath {
		settings["silver.path"] = m.Config.SilverPath
	}

	var words []string
	for _, name := range slices.Compact(slices.Sorted(slices.Values(append([]string{topic}, olds...)))) {
		for _, key := range slices.Sorted(maps.Keys(settings)) {
			if m.Config.For(name).Raw[key] != settings[key] {
				words = append(words, config.OverrideKey(name, key)+"="+settings[key])
			}
		}
	}

	return text, wt.rebuild() + " " + notice.Command(words...)
}
