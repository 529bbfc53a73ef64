package export

import (
	"context"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/iceberg/avroread"
	"sluice.io/sluice/internal/lakeformat"
)

// content is what the files of a manifest hold.
type content int64

const (
	data content = iota
	deletes
)

func (c content) String() string { return [...]string{"data", "deletes"}[c] }

// status says what a snapshot has done with a file.
type status int64

const (
	existing status = iota
	added
	deleted
)

// origin has the status of a file, and the snapshot that has added or deleted it.
type origin struct {
	status             status
	snapshot, sequence int64
}

// counts has a number for each status.
type counts [3]int64

func (c counts) live() int64 { return c[existing] + c[added] }

// manifest lists the data files or the delete files of a snapshot.
type manifest struct {
	exporter           *exporter
	content            content
	out                *container
	files, rows, bytes counts
	oldest             int64              // the lowest sequence number of a live file
	summaries          []partitionSummary // of each partition field
	unnumbered         int64              // the live rows that inherit their IDs from the manifest
	vectors            []string           // the names of its live deletion vectors in a fileSet

	// The metrics of the next entry.
	values, nulls, lower, upper array
}

var avroName = regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_]*$`)

func (ex *exporter) newManifest(c content) *manifest {
	var partition []object
	for _, p := range ex.partition {
		name := p.Name
		if !avroName.MatchString(name) {
			name = fmt.Sprint("_partition_", p.ID) // readers go by the id
		}
		partition = append(partition, optional(p.ID, name, avroType(p.valueType(), p.ID)))
	}

	byColumn := func(id int, name string, keyID int, value string) object {
		entry := record(fmt.Sprintf("k%d_v%d", keyID, keyID+1), required(keyID, "key", "int"), required(keyID+1, "value", value))
		return optional(id, name, object{"type": "array", "logicalType": "map", "items": entry})
	}

	file := record("r2", required(134, "content", "int"), required(100, "file_path", "string"), required(101, "file_format", "string"),
		required(102, "partition", record("r102", partition...)), required(103, "record_count", "long"),
		required(104, "file_size_in_bytes", "long"), byColumn(108, "column_sizes", 117, "long"), byColumn(109, "value_counts", 119, "long"),
		byColumn(110, "null_value_counts", 121, "long"), byColumn(137, "nan_value_counts", 138, "long"),
		byColumn(125, "lower_bounds", 126, "bytes"), byColumn(128, "upper_bounds", 129, "bytes"), optional(131, "key_metadata", "bytes"),
		optional(132, "split_offsets", listOf(133, "long")), optional(135, "equality_ids", listOf(136, "int")),
		optional(140, "sort_order_id", "int"), optional(143, "referenced_data_file", "string"))
	if ex.isVersion3() {
		addFields(file, optional(142, "first_row_id", "long"), optional(144, "content_offset", "long"),
			optional(145, "content_size_in_bytes", "long"))
	}

	entry := record("manifest_entry", required(0, "status", "int"), optional(1, "snapshot_id", "long"), optional(3, "sequence_number", "long"),
		optional(4, "file_sequence_number", "long"), required(2, "data_file", file))
	m := ex.metadata
	return &manifest{
		exporter:  ex,
		content:   c,
		oldest:    ex.sequence(),
		summaries: make([]partitionSummary, len(ex.partition)),
		out: newContainer(entry, map[string]string{
			"schema":            jsonText(m.Schemas[0]),
			"schema-id":         strconv.Itoa(m.SchemaID),
			"partition-spec":    string(m.Specs[0].Fields),
			"partition-spec-id": strconv.Itoa(m.SpecID),
			"format-version":    strconv.Itoa(ex.formatVersion),
			"content":           c.String(),
		}),
	}
}

// addData adds a data file with the bounds of its columns. Its count of records includes the deleted ones.
func (m *manifest) addData(f *dataFile, bounds []rows.ColumnBounds) error {
	for i, b := range bounds {
		id, t := int64(m.exporter.ids[i]), m.exporter.snapshot.Schema().Fields[i].Type
		if id == 0 || t.Elem != nil || t.Fields != nil { // only primitive fields have metrics
			continue
		}
		if b.Nulls >= 0 {
			m.values.next().long(id, f.records)
			m.nulls.next().long(id, b.Nulls)
		}

		lower, hasLower := bound(b.Min, t)
		upper, hasUpper := bound(b.Max, t)
		if hasLower && hasUpper { // some readers fail on one without the other
			m.addBounds(id, lower, upper)
		}
	}

	return m.add(f.Add, f.url, listedFile{url: f.url, records: f.records, size: f.Size, firstRowID: m.exporter.earlier[f.url].firstRowID})
}

// addDeletes adds the delete file of a data file.
func (m *manifest) addDeletes(f *dataFile) error {
	if f.sharers != nil {
		return m.addSharedDeletes(f)
	}

	return m.add(f.Add, f.deletesID, listedFile{
		url:      f.deletesURL,
		records:  f.DeletionVector.Cardinality,
		size:     f.deletesSize,
		refersTo: f.url,
		vector:   f.vector,
	})
}

func (m *manifest) addBounds(id int64, lower, upper string) {
	m.lower.next().long(id)
	m.lower.items.text(lower)
	m.upper.next().long(id)
	m.upper.items.text(upper)
}

// add adds an entry in the partition of a. id is its name in a fileSet.
func (m *manifest) add(a *delta.Add, id string, f listedFile) error {
	var partition avro
	for _, p := range m.exporter.partition {
		v, err := p.valueIn(a, m.exporter.mapping)
		if err != nil {
			return fmt.Errorf("file %s: %w", a.Path, err)
		}
		partition.optionalValue(v, p.valueType())
	}

	f.partition = partition
	m.addEntry(m.exporter.originOf(id), id, f)
	return nil
}

func (m *manifest) count(s status, records, size int64) {
	m.files[s]++
	m.rows[s] += records
	m.bytes[s] += size
}

// addEntry adds an entry with the metrics that were collected for it.
func (m *manifest) addEntry(o origin, id string, f listedFile) {
	m.count(o.status, f.records, f.contentSize())
	if o.status != deleted {
		m.oldest = min(m.oldest, o.sequence)
	}

	if f.refersTo != "" { // This ties it to one data file, for readers that do not know referenced_data_file.
		m.addBounds(filePathID, f.refersTo, f.refersTo)
	}

	values := avroread.NewReader(f.partition)
	for i, p := range m.exporter.partition {
		m.summaries[i].add(values, p.valueType())
	}

	e := m.out.next()
	e.long(int64(o.status), present, o.snapshot, present, o.sequence, present, o.sequence, int64(m.content))
	e.text(f.url)
	e.text(f.format())
	*e = append(*e, f.partition...)
	e.long(f.records, f.size, null)
	e.optionalArray(&m.values)
	e.optionalArray(&m.nulls)
	e.long(null)
	e.optionalArray(&m.lower)
	e.optionalArray(&m.upper)
	e.long(null, null, null, null)

	if f.refersTo == "" {
		e.long(null)
	} else {
		e.long(present)
		e.text(f.refersTo)
	}
	if m.exporter.isVersion3() {
		m.endEntry(e, o.status, id, f)
	}
}

// endEntry adds the fields of format version 3.
func (m *manifest) endEntry(e *avro, s status, id string, f listedFile) {
	e.optionalLong(f.firstRowID)
	if f.isVector() {
		e.long(present, f.vector.offset, present, f.vector.length)
	} else {
		e.long(null, null)
	}

	switch {
	case s == deleted:
	case f.isVector():
		m.vectors = append(m.vectors, id)
	case f.firstRowID == nil:
		m.unnumbered += f.records
	}
}

// encode returns the manifest's file. No field of an entry can say which of Delta's vectors it has, so the header does.
func (m *manifest) encode() []byte {
	if len(m.vectors) > 0 {
		m.out.header[lakeformat.ManifestVectors] = strings.Join(m.vectors, " ")
	}
	return m.out.bytes()
}

func (ex *exporter) newManifestList() *container {
	summary := record("r508", required(509, "contains_null", "boolean"), optional(518, "contains_nan", "boolean"),
		optional(510, "lower_bound", "bytes"), optional(511, "upper_bound", "bytes"))
	file := record("manifest_file", required(500, "manifest_path", "string"), required(501, "manifest_length", "long"),
		required(502, "partition_spec_id", "int"), required(517, "content", "int"), required(515, "sequence_number", "long"),
		required(516, "min_sequence_number", "long"), required(503, "added_snapshot_id", "long"), required(504, "added_files_count", "int"),
		required(505, "existing_files_count", "int"), required(506, "deleted_files_count", "int"), required(512, "added_rows_count", "long"),
		required(513, "existing_rows_count", "long"), required(514, "deleted_rows_count", "long"),
		optional(507, "partitions", listOf(508, summary)))

	header := map[string]string{
		"snapshot-id":     fmt.Sprint(ex.id),
		"sequence-number": fmt.Sprint(ex.sequence()),
		"format-version":  fmt.Sprint(ex.formatVersion),
	}

	if ex.isVersion3() {
		addFields(file, optional(520, "first_row_id", "long"))
		header["first-row-id"] = fmt.Sprint(ex.nextRowID)
	}
	return newContainer(file, header)
}

// listIn adds the manifest, which is stored at url, to a manifest list. It returns the first ID that its rows inherit, if they do.
func (m *manifest) listIn(list *container, url string) (firstRowID *int64) {
	e, ex := list.next(), m.exporter
	e.text(url)
	e.long(int64(len(m.encode())), int64(ex.metadata.SpecID), int64(m.content), ex.sequence(), m.oldest, ex.id)
	e.long(m.files[added], m.files[existing], m.files[deleted], m.rows[added], m.rows[existing], m.rows[deleted])

	var summaries array // Trino needs the list even if it is empty.
	for i := range m.summaries {
		m.summaries[i].appendTo(summaries.next())
	}
	e.optionalArray(&summaries)
	if !ex.isVersion3() {
		return nil
	}

	if m.content == data {
		firstRowID = new(ex.nextRowID)
		ex.nextRowID += m.unnumbered
	}
	e.optionalLong(firstRowID)
	return firstRowID
}

// fillManifests returns manifests with the files of the snapshot, after it has written the delete files that are missing.
func (ex *exporter) fillManifests(ctx context.Context) (manifests [2]*manifest, err error) {
	files, err := ex.dataFiles(ctx)
	if err != nil {
		return manifests, err
	}
	boundsOf, err := rows.FileBounds(ex.snapshot)
	if err != nil {
		return manifests, err
	}

	manifests = [2]*manifest{ex.newManifest(data), ex.newManifest(deletes)}
	for i := range files {
		f := &files[i]
		err := manifests[data].addData(f, boundsOf(f.Add))
		if err == nil && f.DeletionVector != nil {
			err = manifests[deletes].addDeletes(f)
		}
		if err != nil {
			return manifests, err
		}
	}

	return manifests, nil
}

// putManifests stores the manifests that are not empty and their list, and returns the URL of the list.
func (ex *exporter) putManifests(ctx context.Context, manifests [2]*manifest, nameOf func(id, version int64, kind string) string) (
	string, error) {
	put := func(kind string, c *container) (string, error) {
		return ex.put(ctx, ex.key(nameOf(ex.id, ex.snapshot.Version, kind)), c.bytes())
	}

	list := ex.newManifestList()
	for _, m := range manifests {
		if m.files == (counts{}) {
			continue
		}
		url, err := put(m.content.String(), m.out)
		if err != nil {
			return "", err
		}
		m.listIn(list, url)
	}

	return put("list", list)
}

// put stores a manifest or a manifest list in the target, and returns its URL.
func (ex *exporter) put(ctx context.Context, key string, file []byte) (url string, err error) {
	ex.written = append(ex.written, key)
	return ex.target.url(key), ex.target.Put(ctx, key, file)
}

// totals returns the entries of a summary that describe the whole table.
func totals(manifests [2]*manifest) map[string]string {
	ofData, ofDeletes := manifests[data], manifests[deletes]
	summary := map[string]string{}
	for name, n := range map[string]int64{
		"total-records":          ofData.rows.live(),
		"total-position-deletes": ofDeletes.rows.live(),
		"total-equality-deletes": 0,
		"total-data-files":       ofData.files.live(),
		"total-delete-files":     ofDeletes.files.live(),
		"total-files-size":       ofData.bytes.live() + ofDeletes.bytes.live(),
	} {
		summary[name] = fmt.Sprint(n)
	}

	return summary
}
