package postgres

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"sluice.io/sluice/connectors/capture"
)

// cut implements capture.Cut. Each reader is in a transaction with the cut's snapshot, and holds locks only during a query.
type cut struct {
	options *capture.Options
	commit  uint64
	micros  int64
	readers []*conn
	// catalogue and tables are as of the snapshot.
	catalogue *catalogue
	tables    map[capture.TableID]*table
}

func (d *database) Cut(ctx context.Context, ids []capture.TableID, readers int, wait time.Duration) (capture.Cut, error) {
	return d.CutBeside(ctx, ids, readers, wait, nil)
}

// CutBeside implements capture.SlowCutter.
func (d *database) CutBeside(ctx context.Context, ids []capture.TableID, readers int, wait time.Duration,
	meanwhile func(uint64) error) (_ capture.Cut, err error) {
	c := &cut{options: d.options, tables: map[capture.TableID]*table{}}
	defer func() {
		if err != nil {
			c.Close()
		}
	}()

	for range max(readers, 1) {
		reader, err := connect(ctx, d.options, false)
		if err != nil {
			return nil, err
		}
		c.readers = append(c.readers, reader)
	}

	replication, err := d.replicate(ctx)
	if err != nil {
		return nil, err
	}
	defer replication.close()

	name := "sluice_cut_" + strings.ToLower(rand.Text())
	var snapshot string
	c.commit, snapshot, err = d.createSlot(ctx, replication, name, "TEMPORARY LOGICAL pgoutput EXPORT_SNAPSHOT", wait, meanwhile)
	if err != nil {
		return nil, err
	}

	c.micros = time.Now().UnixMicro()
	join := "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY; SET TRANSACTION SNAPSHOT " + literal(snapshot) + "; SAVEPOINT cut"
	for _, reader := range c.readers {
		if _, err := reader.exec(ctx, join); err != nil {
			return nil, fmt.Errorf("joining the snapshot at %s: %w", formatLSN(c.commit), err)
		}
	}

	if _, err := replication.exec(ctx, "DROP_REPLICATION_SLOT "+name); err != nil {
		return nil, fmt.Errorf("dropping the temporary slot %s: %w", name, err)
	}
	if err := c.load(ctx, ids...); err != nil {
		return nil, err
	}
	return c, nil
}

// load reads the catalog of some tables as of the snapshot.
func (c *cut) load(ctx context.Context, ids ...capture.TableID) (err error) {
	c.catalogue, err = loadCatalogue(ctx, c.readers[0], c.options, ids...)
	if err != nil {
		return err
	}

	for _, t := range c.catalogue.tables {
		c.tables[t.id()] = t
	}
	return nil
}

func (c *cut) Commit() uint64 { return c.commit }

func (c *cut) Close() {
	for _, reader := range c.readers {
		reader.close()
	}
}

// release ends the locks of a reader, and its state of error, but not its snapshot.
const release = "ROLLBACK TO cut"

// scan implements capture.Scan. It reads the leaves in the order of their oids, each by pages.
type scan struct {
	cut       *cut
	table     *table
	shape     *shape
	origin    capture.Origin // formatted once, because it is requested for every row
	selected  string         // the list of columns
	filter    string         // the publication's condition on rows
	sizes     map[uint32]uint32
	at        cursor
	restarted bool
}

// cursor is the place of a scan: in a leaf, whose rows are in a file, before a page. Rows after the page end are newer than the
// first cut that read the leaf, so that the log has them.
type cursor struct {
	table, leaf, file, page, end uint32
}

const cursorFormat = "table %d leaf %d file %d page %d of %d"

// pages is a capture.Range.
type pages struct {
	leaf     *relation
	from, to uint32
}

func (c *cut) Scan(ctx context.Context, reader int, id capture.TableID, from string) (capture.Scan, error) {
	t := c.tables[id]
	if t == nil || len(c.catalogue.unpublished(t)) > 0 {
		return nil, fmt.Errorf("table %s is gone or not published: %w", id, capture.ErrVoid)
	}
	session, columns := c.readers[reader], c.catalogue.logged(t)
	shape, err := newShape(ctx, session, c.options, id, t.OID, columns, t.key())
	if err != nil {
		return nil, err
	}

	shape.table.Identity = fmt.Sprint(t.OID)
	shape.table.Generated = c.catalogue.unloggedGenerated(t)
	s := &scan{cut: c, table: t, shape: shape, origin: c.originOf(shape), filter: "true", sizes: map[uint32]uint32{}, at: cursor{table: t.OID}}
	names := make([]string, len(columns))
	for i, a := range columns {
		names[i] = "NULL"
		if slices.Contains(t.withheld, a.Name) {
			shape.table.Columns[i].Hidden = true
		}
		if shape.table.Needs(i) {
			names[i] = ident(a.Name)
		}
	}

	s.selected = strings.Join(names, ", ")
	if m := c.catalogue.membership(t.relation); m != nil && m.Filter != "" {
		s.filter = m.Filter
	}
	var oids []uint32
	for _, leaf := range t.leaves {
		oids = append(oids, leaf.OID)
	}

	err = s.query(ctx, session, t.relation, t.leaves, "SELECT oid, pg_relation_size(oid) / current_setting('block_size')::int FROM unnest("+
		oidArray(oids)+") oid", func(values [][]byte) error {
		var oid, size uint32
		_, err := fmt.Sscan(string(values[0])+" "+string(values[1]), &oid, &size)
		s.sizes[oid] = size
		return err
	})
	if err != nil {
		return nil, err
	}
	if from != "" {
		s.resume(from)
	}
	return s, nil
}

// resume goes on at a cursor. A rewrite moves rows to pages that were read, so the leaf is then read from its start.
func (s *scan) resume(text string) {
	var c cursor
	if _, err := fmt.Sscanf(text, cursorFormat, &c.table, &c.leaf, &c.file, &c.page, &c.end); err != nil || c.table != s.table.OID {
		s.restarted = true
		return
	}

	for i, leaf := range s.table.leaves {
		if leaf.OID == c.leaf && leaf.File != c.file {
			c.file = leaf.File
			c.page = 0
			c.end = s.sizes[leaf.OID]
			s.restarted = i == 0
		}
	}

	s.at = c
}

func (s *scan) Table() *capture.Table { return s.shape.table }
func (s *scan) Restarted() bool       { return s.restarted }

func (s *scan) Cursor() string {
	return fmt.Sprintf(cursorFormat, s.at.table, s.at.leaf, s.at.file, s.at.page, s.at.end)
}

func (s *scan) Origin() capture.Origin { return s.origin }

// originOf returns the origin of the rows of a table in this cut.
func (c *cut) originOf(shape *shape) capture.Origin {
	lsn := c.commit - 1
	return capture.Origin{
		Micros:   c.micros,
		Sequence: fmt.Appendf(nil, `"[null,\"%d\"]"`, lsn),
		Members:  fmt.Appendf(nil, `%snull,"lsn":%d%s`, shape.members, lsn, noOrigin),
	}
}

// rowsPerPage is assumed for a table without statistics.
const rowsPerPage = 100

func (s *scan) Next(context.Context, int) (capture.Range, error) {
	if s.table.byColumns && s.at.leaf != afterAllLeaves {
		s.at = cursor{table: s.table.OID, leaf: afterAllLeaves}
		return wholeTable{}, nil
	}

	for _, leaf := range s.table.leaves {
		if leaf.OID > s.at.leaf {
			s.at = cursor{table: s.table.OID, leaf: leaf.OID, file: leaf.File, end: s.sizes[leaf.OID]}
		}
		if leaf.OID < s.at.leaf || s.at.page >= s.at.end {
			continue
		}

		density := float64(rowsPerPage)
		if leaf.Rows > 0 && leaf.Pages > 0 {
			density = max(leaf.Rows/leaf.Pages, 1)
		}
		n := min(max(float64(s.cut.options.RangeRows)/density, 1), float64(s.at.end-s.at.page))
		r := pages{leaf, s.at.page, s.at.page + uint32(n)}
		s.at.page = r.to
		return r, nil
	}

	return nil, nil
}

func (s *scan) Read(ctx context.Context, reader int, r capture.Range, each func(*capture.Row) error) error {
	p, inPages := r.(pages)
	if !inPages {
		return s.rows(ctx, reader, s.table.relation, s.table.leaves, "true", each)
	}
	from, where := p.leaf, fmt.Sprintf("ctid >= '(%d,0)' AND ctid < '(%d,0)'", p.from, p.to)
	if !from.Readable || !from.Usable { // the right to read a table covers its partitions only when they are read through it
		from, where = s.table.relation, fmt.Sprintf("%s AND tableoid = %d", where, p.leaf.OID)
	}
	return s.rows(ctx, reader, from, []*relation{p.leaf}, where, each)
}

// only returns a relation's name for a query that has its partitions, but not the tables that inherit from it.
func only(r *relation) string {
	if r.Kind == "p" {
		return qualified(r.id())
	}
	return "ONLY " + qualified(r.id())
}

func (s *scan) rows(ctx context.Context, reader int, from *relation, leaves []*relation, where string,
	each func(*capture.Row) error) error {
	var row capture.Row
	cells := make([]cell, len(s.shape.appends))
	sql := fmt.Sprintf("SELECT %s FROM %s WHERE (%s) AND (%s)", s.selected, only(from), where, s.filter)
	return s.query(ctx, s.cut.readers[reader], from, leaves, sql, func(values [][]byte) error {
		for i, v := range values {
			cells[i].text = v
		}
		if err := s.shape.fill(&row, cells); err != nil {
			return err
		}
		return each(&row)
	})
}

// query runs sql once it has locked a relation and found that its leaves are still those of the snapshot. To an older snapshot a
// table that was rewritten or truncated looks empty.
func (s *scan) query(ctx context.Context, c *conn, from *relation, leaves []*relation, sql string, each func([][]byte) error) error {
	var oids, files []uint32
	for _, leaf := range leaves {
		oids, files = append(oids, leaf.OID), append(files, leaf.File)
	}

	same, err := c.exec(ctx, fmt.Sprintf(`%s; SELECT %s::regclass::oid = %d AND NOT EXISTS (
		SELECT FROM unnest(%s, %s) l(oid, file) WHERE pg_relation_filenode(oid) IS DISTINCT FROM file
		OR oid <> %[3]d AND %[3]d NOT IN (SELECT relid::oid FROM pg_partition_ancestors(oid)))`,
		s.lock(from), literal(qualified(from.id())), from.OID, oidArray(oids), oidArray(files)))
	if err == nil && same[0][0] != "t" {
		err = capture.ErrVoid
	}
	if err == nil {
		if err = c.stream(ctx, sql+"; "+release, each); err == nil {
			return nil
		}
	}

	_, _ = c.exec(ctx, release) // if the session is broken, its next use says so
	switch {
	case hasCode(err, codeLockNotObtained, codeDeadlock):
		return fmt.Errorf("another session has locked table %s: %w", s.table.id(), capture.ErrVoid)
	case hasCode(err, codeNoTable, codeNoSchema, codeNoColumn), errors.Is(err, capture.ErrVoid):
		return fmt.Errorf("copying table %s: %w", s.table.id(), capture.ErrVoid)
	case hasCode(err, codeNoPrivilege) && s.table.byColumns: // the next poll of the catalog names the columns
		return &capture.Finding{Table: s.table.id(), Text: fmt.Sprintf("table %s cannot be copied: %v", s.table.id(), err)}
	case hasCode(err, codeNoPrivilege):
		return &capture.Finding{
			Table:  s.table.id(),
			Text:   fmt.Sprintf("table %s cannot be copied: %v", s.table.id(), err),
			Repair: fmt.Sprintf("GRANT SELECT ON %s TO %s;", qualified(from.id()), ident(s.cut.options.User)),
		}
	}

	return fmt.Errorf("copying table %s: %w", s.table.id(), err)
}

// rangeTimeout bounds one query of a scan, including the time that its rows wait for Kafka.
const rangeTimeout = 15 * time.Minute

// stream passes on rows as they arrive. After an error of each it drops the remaining ones, so that the session can be used again.
func (c *conn) stream(ctx context.Context, sql string, each func([][]byte) error) (err error) {
	ctx, cancel := context.WithTimeout(ctx, rangeTimeout)
	defer cancel()

	results := c.pg.Exec(ctx, sql)
	for results.NextResult() {
		for rows := results.ResultReader(); rows.NextRow(); {
			if err == nil {
				err = each(rows.Values())
			}
		}
	}
	return cmp.Or(err, results.Close())
}
