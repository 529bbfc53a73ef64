package postgres

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/capture"
)

// relation is a table or a partition. The queries for it take no lock on it, and see the catalogue as of the session's snapshot.
type relation struct {
	OID, Namespace uint32
	Schema, Name   string
	Kind           string // r: table, p: partitioned table, f: foreign table
	Parent         uint32 // of a partition
	File           uint32 // changes when the table is rewritten or truncated
	// Linked is the transaction that made it a partition of Parent. Named is the last one that changed its name, schema or owner.
	Linked, Named uint32
	Unlogged      bool
	Identity      string // d: default, i: index, f: full, n: nothing
	Rows, Pages   float64
	// Primary has the columns of the primary key. Replica has those of the index that is the replica identity, if one can be.
	Primary, Replica []string
	Deferrable       bool // the primary key is, so it cannot be the replica identity
	Columns          []attribute
	Dropped          int  // the number of columns that it has lost
	Attached         bool // it was a table of its own before it became a partition
	Inherits         bool // it is the child of another table, and no partition

	Owned, Usable, Readable, Policed bool
}

// attribute is a column of a relation.
type attribute struct {
	Number     int
	Name       string
	Type       uint32
	Modifier   int32
	Dimensions int
	NotNull    bool
	Generated  string // s: stored, v: virtual
	Filled     bool   // rows that are older than the column have its default
	Version    uint32 // the transaction that last altered it
	Labels     []string
	Members    string // of a composite type
}

func (r *relation) id() capture.TableID { return capture.TableID{Schema: r.Schema, Name: r.Name} }

// key returns the columns that identify a row in all of its changes.
func (r *relation) key() []string {
	if r.Identity == "i" && len(r.Replica) > 0 && (len(r.Primary) == 0 || !subset(r.Primary, r.Replica)) {
		return r.Replica
	}
	return r.Primary
}

func (r *relation) column(name string) *attribute {
	if i := slices.IndexFunc(r.Columns, func(a attribute) bool { return a.Name == name }); i >= 0 {
		return &r.Columns[i]
	}
	return nil
}

func subset(some, all []string) bool {
	return !slices.ContainsFunc(some, func(s string) bool { return !slices.Contains(all, s) })
}

const keyColumns = `(SELECT json_agg(a.attname ORDER BY k.n) FROM pg_index i, unnest(i.indkey::int2[]) WITH ORDINALITY k(number, n),
	pg_attribute a WHERE i.indrelid = c.oid AND k.n <= i.indnkeyatts AND a.attrelid = c.oid AND a.attnum = k.number AND `

// selectRelations selects a relation from pg_class c and pg_namespace n. ATTACH PARTITION writes the row of each column anew,
// whereas CREATE TABLE writes them in one command with those of the system's columns. The version of the table's row type stands for
// its name, since its own row in pg_class also changes with each GRANT, TRUNCATE or new column.
const selectRelations = `
	SELECT c.oid::int8, n.oid::int8 AS namespace, n.nspname AS schema, c.relname AS name, c.relkind AS kind, c.relfilenode::int8 AS file,
	(SELECT inhparent::int8 FROM pg_inherits WHERE inhrelid = c.oid AND c.relispartition) AS parent,
	(SELECT xmin::text::int8 FROM pg_inherits WHERE inhrelid = c.oid AND c.relispartition) AS linked,
	(SELECT xmin::text::int8 FROM pg_type WHERE oid = c.reltype) AS named,
	c.relpersistence <> 'p' AS unlogged, c.relreplident AS identity, greatest(c.reltuples, 0) AS rows, c.relpages AS pages,
	` + keyColumns + `i.indisprimary) AS primary,
	` + keyColumns + `i.indisvalid AND i.indimmediate
		AND CASE c.relreplident WHEN 'd' THEN i.indisprimary WHEN 'i' THEN i.indisreplident END) AS replica,
	(SELECT json_agg(json_build_object('number', attnum, 'name', attname, 'type', atttypid::int8, 'modifier', atttypmod,
		'dimensions', attndims, 'notnull', attnotnull, 'generated', attgenerated, 'filled', atthasmissing, 'version', a.xmin::text::int8,
		'labels', CASE WHEN t.typcategory IN ('E', 'A') THEN
			(SELECT json_agg(enumlabel ORDER BY e.oid) FROM pg_enum e WHERE enumtypid IN (t.oid, t.typelem, t.typbasetype)) END,
		'members', CASE WHEN t.typrelid <> 0 THEN (SELECT string_agg(m.attnum::text, ',' ORDER BY m.attnum) FROM pg_attribute m
			WHERE m.attrelid = t.typrelid AND NOT m.attisdropped) END) ORDER BY attnum)
		FROM pg_attribute a JOIN pg_type t ON t.oid = atttypid WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped) AS columns,
	EXISTS (SELECT FROM pg_index WHERE indrelid = c.oid AND indisprimary AND NOT indimmediate) AS deferrable,
	(SELECT count(*) FROM pg_attribute WHERE attrelid = c.oid AND attisdropped) AS dropped,
	c.relispartition AND NOT EXISTS (SELECT FROM pg_attribute a, pg_attribute s WHERE a.attrelid = c.oid AND a.attnum > 0
		AND s.attrelid = c.oid AND s.attnum = -1 AND a.xmin = s.xmin AND a.cmin = s.cmin) AS attached,
	NOT c.relispartition AND EXISTS (SELECT FROM pg_inherits WHERE inhrelid = c.oid) AS inherits,
	pg_has_role(c.relowner, 'USAGE') AS owned, has_schema_privilege(n.oid, 'USAGE') AS usable,
	has_table_privilege(c.oid, 'SELECT') AS readable, row_security_active(c.oid) AS policed`

// table is a relation that has a topic.
type table struct {
	*relation
	// partitions has those of all levels, and leaves the relations that hold the rows. Both are in the order of their oids.
	partitions, leaves []*relation
	// byColumns means that the user may not select the whole table, but some of its columns. Of the others, denied has those that the
	// source needs, and withheld the rest.
	byColumns        bool
	denied, withheld []string
}

// loadTables returns those of the tables that exist.
func loadTables(ctx context.Context, c *conn, oids []uint32) ([]*table, error) {
	relations, err := query[*relation](ctx, c, `WITH RECURSIVE tree(oid) AS (SELECT unnest(%s) UNION
		SELECT inhrelid FROM tree JOIN pg_inherits ON inhparent = tree.oid JOIN pg_class p ON p.oid = inhrelid AND p.relispartition)
		`+selectRelations+` FROM tree JOIN pg_class c USING (oid) JOIN pg_namespace n ON n.oid = c.relnamespace ORDER BY c.oid`, oidArray(oids))
	if err != nil {
		return nil, err
	}

	byOID := make(map[uint32]*relation, len(relations))
	for _, r := range relations {
		byOID[r.OID] = r
	}

	var tables []*table
	roots := map[*relation]*table{}
	for _, r := range relations {
		root := r
		for byOID[root.Parent] != nil {
			root = byOID[root.Parent]
		}

		t := roots[root]
		if t == nil {
			t = &table{relation: root}
			roots[root], tables = t, append(tables, t)
		}
		if r != root {
			t.partitions = append(t.partitions, r)
		}
		if r.Kind != "p" {
			t.leaves = append(t.leaves, r)
		}
	}

	slices.SortFunc(tables, func(a, b *table) int { return a.id().Compare(b.id()) })
	return tables, nil
}

// name is an entry of the list of all tables.
type name struct {
	OID, Namespace, Parent uint32
	Schema, Name           string
	Partitioned, Extension bool
}

// catalogue is the database's tables and the publication at one time.
type catalogue struct {
	zone        string // conn.zone
	options     *capture.Options
	names       map[uint32]name
	tables      []*table // those that the lists select
	publication *publication
	selectable  []capture.TableID                     // those that they could select
	ancestors   map[capture.TableID][]capture.TableID // the result of loadAncestors

	roots  []uint32       // all tables but partitions, including those of extensions
	others []*publication // the result of loadOtherPublications
}

// repackTable matches the tables that pg_repack works in.
var repackTable = regexp.MustCompile(`^repack\.(log|table)_\d+$`)

// selects reports whether the source captures a table.
func selects(o *capture.Options, id capture.TableID) bool {
	return o.Wants(id) && (!repackTable.MatchString(id.String()) || o.IncludesByName(id))
}

// loadCatalogue leaves out the tables of extensions, unless table.include.list selects them. If ids are given, it loads only those.
func loadCatalogue(ctx context.Context, c *conn, o *capture.Options, ids ...capture.TableID) (*catalogue, error) {
	p, err := loadPublication(ctx, c, o)
	if err != nil {
		return nil, err
	}

	names, err := query[name](ctx, c, `SELECT c.oid::int8, n.oid::int8 AS namespace, n.nspname AS schema, c.relname AS name,
		c.relkind = 'p' AS partitioned, (SELECT inhparent::int8 FROM pg_inherits WHERE inhrelid = c.oid AND c.relispartition) AS parent,
		EXISTS (SELECT FROM pg_depend WHERE classid = 'pg_class'::regclass AND objid = c.oid AND deptype = 'e') AS extension
		FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
		WHERE c.relkind IN ('r', 'p') AND c.relpersistence <> 't' AND n.nspname NOT IN ('pg_catalog', 'information_schema')`)
	if err != nil {
		return nil, err
	}

	cat := &catalogue{options: o, names: make(map[uint32]name, len(names)), publication: p, zone: c.zone}
	cat.ancestors, err = loadAncestors(ctx, c)
	if err != nil {
		return nil, err
	}

	viaRoot := o.ViaPartitionRoot || p.ViaRoot
	var wanted []uint32
	for _, n := range names {
		id := n.id()
		namedInLog := (viaRoot && n.Parent == 0) || (!viaRoot && !n.Partitioned)
		if namedInLog {
			cat.selectable = append(cat.selectable, id)
		}
		if n.Parent == 0 {
			cat.roots = append(cat.roots, n.OID)
		}
		if n.Extension && len(o.Tables.Include) == 0 {
			continue
		}

		cat.names[n.OID] = n
		_, excluded := cat.excludedAs(n)
		if !namedInLog || excluded || !selects(o, id) || (len(ids) > 0 && !slices.Contains(ids, id)) {
			continue
		}

		leftOut, err := c.leavesToProvider(ctx, o, id, n.OID)
		if err != nil {
			return nil, err
		}
		if !leftOut {
			wanted = append(wanted, n.OID)
		}
	}

	cat.tables, err = loadTables(ctx, c, wanted)
	if err != nil {
		return nil, err
	}
	if len(ids) == 0 { // a cut suggests no fixes
		if err := cat.loadOtherPublications(ctx, c); err != nil {
			return nil, err
		}
	}
	return cat, cat.loadColumnGrants(ctx, c)
}

// membership returns the entry by which the publication has a relation, or nil.
func (c *catalogue) membership(r *relation) *member { return cmp.Or(c.entriesIn(c.publication, r)...) }

// entriesIn returns the entries of a publication for a relation and for the tables of which it is a partition.
func (c *catalogue) entriesIn(p *publication, r *relation) (entries []*member) {
	if c.isExcepted(p, r) {
		return nil
	}

	for n := c.names[r.OID]; n.OID != 0; n = c.names[n.Parent] {
		if m := p.find(n.OID, n.Namespace); m != nil {
			entries = append(entries, m)
		}
	}
	return entries
}

// isExcepted reports whether the EXCEPT list of a publication has a relation, or a table of which it is a partition.
func (c *catalogue) isExcepted(p *publication, r *relation) bool {
	for n := c.names[r.OID]; n.OID != 0; n = c.names[n.Parent] {
		if p.excepted[n.OID] != nil {
			return true
		}
	}
	return false
}

// units returns the relations by which a table is published. A partitioned table whose primary key is missing or deferrable is
// published by its leaves, since a new partition has no replica identity, and its updates would fail.
func (t *table) units() []*relation {
	if t.Kind == "p" && (len(t.Primary) == 0 || t.Deferrable) {
		return t.leaves
	}
	return []*relation{t.relation}
}

// unpublished returns the units of a table that the publication lacks.
func (c *catalogue) unpublished(t *table) []*relation {
	return slices.DeleteFunc(slices.Clone(t.units()), func(r *relation) bool { return c.membership(r) != nil })
}

// logged returns the columns of a table that the log has.
func (c *catalogue) logged(t *table) []attribute {
	m := cmp.Or(c.membership(t.relation), &member{})
	return slices.DeleteFunc(slices.Clone(t.Columns), func(a attribute) bool {
		if m.Columns != nil {
			return !slices.Contains(m.Columns, a.Number)
		}
		return !c.publication.carries(&a)
	})
}

func (c *catalogue) keyOf(t *table) ([]string, error) {
	names := columnNames(c.logged(t))
	key, err := c.options.KeyOf(t.id(), names, t.key())
	if err == nil && !subset(key, names) {
		err = &capture.Finding{
			Table: t.id(),
			Text: fmt.Sprintf("the key of table %s has a column that is generated or not published, so the "+
				"column is missing from the WAL: choose other columns that identify a row in message.key.columns", t.id()),
		}
	}

	return key, err
}

// defects returns what is wrong with a table, apart from not being published.
func (c *catalogue) defects(t *table) (all []*capture.Finding) {
	add := func(repair, format string, args ...any) {
		all = append(all, &capture.Finding{Table: t.id(), Text: fmt.Sprintf(format, args...), Repair: repair})
	}
	key, err := c.keyOf(t)
	if f, ok := err.(*capture.Finding); ok { //nolint:errorlint // keyOf wraps nothing
		all = append(all, f)
	}

	// If somebody else has published such a table it only takes inserts, and all of those are in the log.
	harm, isSafe := c.harm(t)
	if harm != nil && (c.publication.managed() || len(c.unpublished(t)) > 0 || slices.ContainsFunc(t.leaves, (*relation).isUnlogged)) {
		all = append(all, harm)
	}

	offered := c.partitionKey(t)
	if harm == nil && len(offered) > 0 {
		all = append(all, c.offerPartitionKey(t, offered))
	}

	lacksKey := slices.IndexFunc(t.leaves, func(r *relation) bool { return !r.identifiesBy(key) })
	if harm == nil && len(offered) == 0 && lacksKey >= 0 {
		f, _ := c.withRemedy(t, fmt.Sprintf("the replica identity of table %s is missing columns that identify its rows in events",
			t.leaves[lacksKey].id()))
		all = append(all, f)
	}

	for _, r := range t.leaves {
		switch {
		case r.Kind == "f":
			add("", "partition %s is a foreign table, whose changes are not in the WAL: add %s to table.exclude.list", r.id(), t.id())
		case r.Unlogged && isSafe: // a logged table joins each publication for all tables
			all = append(all, unloggedFinding(t, r))
		}
	}

	if c.options.SnapshotMode == capture.NoData {
		return all
	}
	return append(all, c.denials(t, key)...)
}

func unloggedFinding(t *table, leaf *relation) *capture.Finding {
	return &capture.Finding{
		Table:  t.id(),
		Text:   fmt.Sprintf("table %s is unlogged, so its changes are not in the WAL", leaf.id()),
		Repair: "ALTER TABLE " + qualified(leaf.id()) + " SET LOGGED;",
	}
}

// denials returns why the user cannot read all rows of a table.
func (c *catalogue) denials(t *table, key []string) (all []*capture.Finding) {
	user := ident(c.options.User)
	add := func(repair, format string, args ...any) {
		all = append(all, &capture.Finding{Table: t.id(), Text: fmt.Sprintf(format, args...), Repair: repair})
	}

	if !t.Usable {
		add(fmt.Sprintf("GRANT USAGE ON SCHEMA %s TO %s;", ident(t.Schema), user), "user %s has no USAGE privilege on the schema of table %s",
			user, t.id())
	}

	if !t.Readable && !t.byColumns {
		add(fmt.Sprintf("GRANT SELECT ON %s TO %s;", qualified(t.id()), user), "user %s has no SELECT privilege on table %s", user, t.id())
	}
	if len(t.denied) > 0 {
		add(grantSelect(t.relation, t.denied, c.options.User), "%s", c.options.DeniedColumns(user, t.id(), t.denied, key))
	}
	if t.Policed || slices.ContainsFunc(t.leaves, func(r *relation) bool { return r.Policed }) {
		add("ALTER ROLE "+user+" BYPASSRLS;", "row-level security hides rows of table %s from user %s", t.id(), user)
	}
	return all
}

// problem returns all reasons why a table cannot be captured as one finding, or nil.
func (c *catalogue) problem(t *table) *capture.Finding {
	all, p := c.defects(t), c.publication
	if _, isSafe := c.harm(t); !isSafe {
		return joinFindings(t.id(), all)
	}

	// The finding has no Repair, since that statement replaces the whole list, and may publish other tables before they are fit for it.
	if slices.ContainsFunc(t.leaves, func(r *relation) bool { return c.isExcepted(p, r) }) {
		all = append(all, &capture.Finding{Text: fmt.Sprintf("table %s is not in publication %s, whose EXCEPT list leaves it out: ask a "+
			"superuser to set a list without it, using ALTER PUBLICATION %s SET ALL TABLES EXCEPT (…)", t.id(), p.name, ident(p.name))})
	}

	// A publication that is missing has a finding of its own, whose statement covers the tables without defects.
	if missing := c.unpublished(t); len(missing) > 0 && !p.mayAdd(missing) && (p.exists() || len(all) > 0) && !p.forAllTables() {
		why := fmt.Sprintf("user %s does not own both the table and the publication", ident(c.options.User))
		if c.options.PublicationMode != filtered {
			why = "publication.autocreate.mode is " + c.options.PublicationMode
		}
		all = append(all, &capture.Finding{
			Repair: p.alter("ADD", missing),
			Text:   fmt.Sprintf("table %s is not in publication %s, and the source cannot add it because %s", t.id(), p.name, why),
		})
	}

	return joinFindings(t.id(), all)
}

// joinFindings returns some findings about a table as one, or nil if there are none.
func joinFindings(id capture.TableID, all []*capture.Finding) *capture.Finding {
	if len(all) == 0 {
		return nil
	}

	var texts, repairs []string
	for _, f := range all {
		texts = append(texts, f.Text)
		if f.Repair != "" {
			repairs = append(repairs, f.Repair)
		}
	}

	return &capture.Finding{Table: id, Text: strings.Join(texts, "; "), Repair: strings.Join(repairs, "\n")}
}

func (d *database) Tables(ctx context.Context) ([]capture.Entry, error) {
	pending, shown := d.sightings.count(), d.sightings.shownColumns()
	cat, err := loadCatalogue(ctx, d.conn, d.options)
	if err != nil {
		return nil, err
	}
	if err := d.measureAttached(ctx, cat); err != nil {
		return nil, err
	}

	d.excluded, err = d.excludedIn(ctx, cat)
	if err != nil {
		return nil, err
	}

	d.inventory, err = d.inventoryOf(ctx, cat)
	if err != nil {
		return nil, err
	}

	conflicts := d.sightings.judge(pending, cat)
	entries := make([]capture.Entry, len(cat.tables))
	for i, t := range cat.tables {
		entries[i] = cat.entry(t)
		entries[i].Problem = cat.problem(t)
		entries[i].Stamp = cat.stamp(t, d.wasEmpty, conflicts[t.OID], shown[t.OID])
	}

	return entries, nil
}

// entry describes a table, without its Stamp and its Problem.
func (c *catalogue) entry(t *table) capture.Entry {
	e := capture.Entry{ID: t.id(), Identity: fmt.Sprint(t.OID), Unpublished: len(c.unpublished(t)) > 0, InheritsFrom: c.ancestors[t.id()]}
	for _, p := range t.partitions {
		e.Partitions = append(e.Partitions, fmt.Sprint(p.OID))
	}

	for _, a := range t.Columns {
		e.Columns = append(e.Columns, capture.EntryColumn{Name: a.Name, Number: a.Number})
	}
	e.Key, _ = c.keyOf(t) // the error is among the defects
	for _, r := range t.leaves {
		e.Rows += int64(r.Rows)
	}
	return e
}
