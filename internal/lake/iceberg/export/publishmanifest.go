package export

import (
	"cmp"
	"context"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/sys/guard"
)

const (
	// maxReused is the number of earlier manifests of each content that a snapshot may have before the smallest are merged.
	maxReused = 8
	// maxMixed is the number of earlier files that may share a manifest with new ones, which saves a write. New files are soon compacted,
	// so a large manifest with them would be rewritten by every publication.
	maxMixed = 100
)

// stepWriter writes the manifests of the snapshots of one publication, each of which is called a step.
//
// An Iceberg snapshot points to a list of manifests, and each manifest lists either data files or delete files. That is its content, by
// which the arrays of two elements in this file are indexed.
//
// A manifest has one entry for each file. The inventory has the entries and manifests of the last snapshot, and a step's live files are
// those that the table has after it.
type stepWriter struct {
	exporter  *exporter
	entryID   string
	inventory *inventory // of the last snapshot
	// files has the files that the Delta log describes, by the URLs of their data files and delete files.
	files    map[string]*dataFile
	boundsOf func(*delta.Add) []rows.ColumnBounds
	// reuses reports whether the next snapshot may refer to the manifests of the last one. After a change of the schema it may not, since
	// bounds must have the present types of their columns.
	reuses bool
	// passesPlain reports whether the parent's files, and all that were added since, use only the encodings that every engine reads.
	passesPlain bool
}

// newStepWriter returns a writer that knows the files of the version to publish.
func (a *attempt) newStepWriter(earlier *inventory, files []dataFile) (*stepWriter, error) {
	boundsOf, err := rows.FileBounds(a.exporter.snapshot)
	if err != nil {
		return nil, err
	}

	w := &stepWriter{exporter: a.exporter, entryID: a.entryID(), inventory: earlier, files: map[string]*dataFile{}, boundsOf: boundsOf}
	w.know(files)
	return w, nil
}

func (w *stepWriter) know(files []dataFile) {
	for i := range files {
		f := &files[i]
		w.files[f.url] = cmp.Or(w.files[f.url], f)
		if f.deletesID != "" {
			w.files[f.deletesID] = f
		}
	}
}

// addPassingFiles prepares the files that some steps have, but that are gone in the version to publish.
//
// If a file was appended and then compacted between two publications, the append's snapshot still lists it, since streams read only
// appends.
func (a *attempt) addPassingFiles(ctx context.Context, w *stepWriter, steps []step, added map[string]*delta.Add, parent *snapshot) error {
	var adds []*delta.Add
	var files []dataFile
	for url, f := range added {
		if w.files[url] == nil && slices.ContainsFunc(steps, func(s step) bool { return s.live[url] }) {
			adds = append(adds, f)
			files = append(files, dataFile{Add: f})
		}
	}

	if err := a.copyFiles(ctx, adds, parent); err != nil {
		return err
	}

	// This fills in the URLs of the files, and writes the delete files that are missing.
	if err := w.exporter.completeAll(ctx, files); err != nil {
		return err
	}
	w.know(files)
	return nil
}

// manifestKey returns the key of a snapshot's manifest or manifest list.
func (w *stepWriter) manifestKey(s *snapshot, kind string) string {
	name := lakeformat.PublishedFile(w.entryID, s.ID, s.oldestVersion(), kind)
	if names := w.exporter.copyNames; names != nil {
		return "metadata/" + names.directory + "/" + path.Base(name)
	}
	return w.exporter.key(name)
}

// deletesKey returns the key of a file with several deletion vectors. In the lake, that is erased and swept like the snapshot's manifests.
func (w *stepWriter) deletesKey(s *snapshot, kind, extension string) string {
	key := strings.TrimSuffix(w.manifestKey(s, kind), ".avro") + extension
	if names := w.exporter.copyNames; names != nil {
		return names.keyOf(path.Base(key))
	}
	return key
}

// writeVectors writes the Puffin file or the shared delete files that a snapshot adds.
func (w *stepWriter) writeVectors(ctx context.Context, s *snapshot, live fileSet) error {
	var files []*dataFile
	for _, id := range sortedURLs(live) {
		_, known := w.inventory.entries[id]
		if f := w.files[id]; !known && f.deletesID == id && f.deletesKey == "" {
			files = append(files, f)
		}
	}

	ex := w.exporter
	if ex.isVersion3() && len(files) > 0 {
		return ex.putVectors(ctx, w.deletesKey(s, "vectors", ".puffin"), files)
	}

	for _, f := range files {
		f.deletesKey = w.deletesKey(s, f.deletesID, ".parquet")
		ex.written = append(ex.written, f.deletesKey)
	}
	return guard.UntilError(ctx, maxRequests, files, ex.putSharedDeletes)
}

// write stores the manifests of a step and their list, and completes its snapshot with them.
func (w *stepWriter) write(ctx context.Context, s *snapshot, next step) error {
	if err := w.writeVectors(ctx, s, next.live); err != nil {
		return err
	}

	w.exporter.earlier = w.inventory.entries
	reused := w.reusable(next.live)
	manifests, err := w.fill(next.live, reused)
	if err != nil {
		return err
	}

	firstRowID := w.exporter.nextRowID
	maps.DeleteFunc(w.inventory.entries, func(_ string, e earlierEntry) bool { return !reused[e.manifest] })
	list := w.exporter.newManifestList()
	for i, m := range manifests {
		file := m.encode()
		url, err := w.exporter.put(ctx, w.manifestKey(s, m.content.String()+strconv.Itoa(i)), file)
		if err != nil {
			return err
		}
		listed := listedManifest{url: url, firstRowID: m.listIn(list, url)}
		if err := w.inventory.entries.read(listed, file); err != nil {
			return err
		}
	}

	for _, m := range w.inventory.manifests {
		if reused[m.url] {
			e := list.next()
			*e = append(*e, m.record...)
		}
	}

	s.ManifestList, err = w.exporter.put(ctx, w.manifestKey(s, "list"), list.bytes())
	if err != nil {
		return err
	}

	if w.exporter.isVersion3() {
		s.FirstRowID = &firstRowID
		s.AddedRows = new(w.exporter.nextRowID - firstRowID)
	}
	w.summarize(s.Summary, next.operation, manifests)
	w.inventory.manifests, err = decodeList(list.bytes())
	return err
}

// reusable returns the URLs of the manifests that a snapshot with some files takes over unchanged.
func (w *stepWriter) reusable(live fileSet) map[string]bool {
	reused := map[string]bool{}
	if !w.reuses {
		return reused
	}

	// A manifest must be rewritten if one of its files is gone, or if it was listed without the summaries of its partitions.
	changed := map[string]bool{}
	for _, m := range w.inventory.manifests {
		changed[m.url] = !m.hasSummaries
	}

	sizes := [2]map[string]int{{}, {}}
	for url, e := range w.inventory.entries {
		sizes[e.content][e.manifest]++
		changed[e.manifest] = changed[e.manifest] || !live[url]
	}

	for _, size := range sizes {
		urls := slices.DeleteFunc(sortedURLs(size), func(url string) bool { return changed[url] })
		slices.SortStableFunc(urls, func(a, b string) int { return cmp.Compare(size[a], size[b]) })

		// If there are too many, the two smallest are merged, and each further one that is at most twice as large as the result so far. Of
		// manifests with 1, 1, 3, 20 and more files, the first three are merged. So a file is rewritten rarely, however many follow it.
		if len(urls) > maxReused {
			merged := size[urls[0]] + size[urls[1]]
			for urls = urls[2:]; len(urls) > 0 && size[urls[0]] <= 2*merged; urls = urls[1:] {
				merged += size[urls[0]]
			}
		}
		for _, url := range urls {
			reused[url] = true
		}
	}

	return reused
}

// fill returns the new manifests of a snapshot. Those with added files come first, since Spark's stream counts its position from there.
func (w *stepWriter) fill(live fileSet, reused map[string]bool) ([]*manifest, error) {
	earlier := maps.Clone(w.inventory.entries)
	maps.DeleteFunc(earlier, func(_ string, e earlierEntry) bool { return reused[e.manifest] })
	var rewritten [2]int
	for url, e := range earlier {
		if live[url] {
			rewritten[e.content]++
		}
	}

	// Earlier files share the manifest of the new ones, unless there are more than maxMixed of them.
	ofNew := [2]*manifest{w.exporter.newManifest(data), w.exporter.newManifest(deletes)}
	ofOld := ofNew
	all := slices.Clone(ofNew[:])
	for c, n := range rewritten {
		if n > maxMixed {
			ofOld[c] = w.exporter.newManifest(content(c))
			all = append(all, ofOld[c])
		}
	}

	for _, url := range sortedURLs(live) {
		if _, known := w.inventory.entries[url]; known {
			continue
		}
		if err := w.addLive(ofNew, url); err != nil {
			return nil, err
		}
	}

	inUse := fileSet{} // Puffin files
	for id, e := range w.inventory.entries {
		if e.isVector() && live[id] {
			inUse[e.url] = true
		}
	}

	// Entries without bounds are of files that are removed, or will be by a later step. Bounds could be the values of erased rows.
	for _, url := range sortedURLs(earlier) {
		switch e := earlier[url]; {
		case !live[url] && inUse[e.url]: // An expiry that deletes the files of such entries would also delete the vectors beside this one.
		case !live[url]:
			ofOld[e.content].addEntry(origin{deleted, w.exporter.id, e.sequence}, url, e.listedFile)
		case w.files[url] == nil:
			ofOld[e.content].addEntry(w.exporter.originOf(url), url, e.listedFile)
		default:
			if err := w.addLive(ofOld, url); err != nil {
				return nil, err
			}
		}
	}

	return slices.DeleteFunc(all, func(m *manifest) bool { return m.files == counts{} }), nil
}

// addLive adds a data file or a delete file to the manifest of its content.
func (w *stepWriter) addLive(manifests [2]*manifest, url string) error {
	f := w.files[url]
	if url == f.url {
		return manifests[data].addData(f, w.boundsOf(f.Add))
	}
	return manifests[deletes].addDeletes(f)
}

// summarize adds the operation and the numbers of the last snapshot to its summary.
func (w *stepWriter) summarize(summary map[string]string, op operation, written []*manifest) {
	whole := [2]*manifest{{}, {}}
	for _, e := range w.inventory.entries {
		whole[e.content].count(existing, e.records, e.contentSize())
	}
	maps.Copy(summary, totals(whole))

	numbers := map[string]int64{"added-data-files": 0, "added-records": 0, "deleted-data-files": 0, "deleted-records": 0}
	onlyAdds := true
	for _, m := range written {
		onlyAdds = onlyAdds && m.files[deleted] == 0 && (m.content == data || m.files[added] == 0)
		if m.content == data {
			numbers["added-data-files"] += m.files[added]
			numbers["added-records"] += m.rows[added]
			numbers["deleted-data-files"] += m.files[deleted]
			numbers["deleted-records"] += m.rows[deleted]
		}
	}

	for name, n := range numbers {
		summary[name] = strconv.FormatInt(n, 10)
	}

	if op == opOverwrite && onlyAdds {
		op = opAppend
	}
	summary["operation"] = string(op)
}

// originOf returns whether a file is added or existing in the new snapshot, with the ID and sequence number of the snapshot that added it.
func (ex *exporter) originOf(url string) origin {
	e, ok := ex.earlier[url]
	if !ok {
		return origin{added, ex.id, ex.sequence()}
	}
	return origin{existing, e.snapshot, e.sequence}
}
