package postgres

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/capture"
)

// Two of the values of publication.autocreate.mode. With the third, the source never changes a publication.
const (
	filtered  = "filtered"
	allTables = "all_tables"
)

// publication is the one that the options name. If there is none, OID is 0, and the rest describes the one that would be created.
// Debezium would create it without generated columns.
type publication struct {
	OID                              uint32
	Version                          uint32 // the transaction that last altered its options
	AllTables, ViaRoot, Generated    bool
	Insert, Update, Delete, Truncate bool
	Comment                          string
	Owned, MayCreate, Superuser      bool

	name            string
	options         *capture.Options
	version         int
	tables, schemas map[uint32]*member
	// excepted has the tables in the EXCEPT list of a publication for all tables, which PostgreSQL has from version 19 on.
	excepted map[uint32]*member
}

// member is an entry of a publication: a table, a schema, or all tables.
type member struct {
	OID, Target uint32
	Columns     []int // nil for all
	Filter      string
}

func loadPublication(ctx context.Context, c *conn, o *capture.Options) (*publication, error) {
	found, err := query[*publication](ctx, c, `SELECT p.oid::int8, p.xmin::text::int8 AS version,
		puballtables AS alltables, pubviaroot AS viaroot,
		coalesce(to_jsonb(p)->>'pubgencols' = 's', p.oid IS NULL AND %t) AS generated, pubinsert AS insert, pubupdate AS update,
		pubdelete AS delete, pubtruncate AS truncate, obj_description(p.oid, 'pg_publication') AS comment,
		pg_has_role(pubowner, 'USAGE') AS owned, has_database_privilege(current_database(), 'CREATE') AS maycreate,
		current_setting('is_superuser')::bool AS superuser FROM (SELECT) one LEFT JOIN pg_publication p ON pubname = %s`,
		c.version >= 18 && !capture.IsForDebezium(ctx), literal(o.Publication))
	if err != nil {
		return nil, err
	}

	p := found[0]
	p.name, p.options, p.version = o.Publication, o, c.version
	members := func(sql string) (map[uint32]*member, error) {
		list, err := query[*member](ctx, c, sql, p.OID)
		byTarget := make(map[uint32]*member, len(list))
		for _, m := range list {
			byTarget[m.Target] = m
		}
		return byTarget, err
	}
	if c.version < 15 {
		p.tables, err = members("SELECT oid::int8, prrelid::int8 AS target FROM pg_publication_rel WHERE prpubid = %d")
		return p, err
	}

	p.tables, err = members(`SELECT oid::int8, prrelid::int8 AS target, prattrs::int2[] AS columns,
		pg_get_expr(prqual, prrelid) AS filter FROM pg_publication_rel WHERE prpubid = %d`)
	if err != nil {
		return nil, err
	}
	if p.AllTables { // the catalog lists the exceptions in the same place as the members of other publications
		p.excepted, p.tables = p.tables, nil
	}

	p.schemas, err = members("SELECT oid::int8, pnnspid::int8 AS target FROM pg_publication_namespace WHERE pnpubid = %d")
	return p, err
}

func (p *publication) exists() bool { return p.OID != 0 }

// mark is the comment by which the source knows the publication as its own.
func (p *publication) mark() string { return "Created by Sluice for the slot " + p.options.Slot }

// managed reports whether the source decides which tables the publication has. Others may share any other, so it only adds to those.
func (p *publication) managed() bool {
	return p.options.PublicationMode == filtered && !p.AllTables && (!p.exists() || p.Comment == p.mark())
}

// forAllTables reports whether the publication has all tables, or will when it is created.
func (p *publication) forAllTables() bool {
	return p.AllTables || (!p.exists() && p.options.PublicationMode == allTables)
}

func (p *publication) find(table, schema uint32) *member {
	switch {
	case p.AllTables:
		return &member{OID: p.OID}
	case p.schemas[schema] != nil:
		return p.schemas[schema]
	}
	return p.tables[table]
}

// carries reports whether the log has a column of a table that is published with all columns.
func (p *publication) carries(a *attribute) bool {
	return a.Generated == "" || (a.Generated == "s" && p.Generated)
}

// mayAdd reports whether the source can put relations into the publication, which it may have to create.
func (p *publication) mayAdd(relations []*relation) bool {
	return p.options.PublicationMode == filtered && (p.Owned || (!p.exists() && p.MayCreate)) &&
		!slices.ContainsFunc(relations, func(r *relation) bool { return !r.Owned })
}

// tableList has ONLY before each name, since the children of a table that others inherit from are tables of their own.
func tableList(relations []*relation) string {
	names := make([]string, len(relations))
	for i, r := range relations {
		names[i] = "ONLY " + qualified(r.id())
	}
	return strings.Join(names, ", ")
}

func (p *publication) alter(verb string, relations []*relation) string {
	return fmt.Sprintf("ALTER PUBLICATION %s %s TABLE %s;", ident(p.name), verb, tableList(relations))
}

func (p *publication) create(relations []*relation) string {
	what, with := "", fmt.Sprintf("publish_via_partition_root = %t", p.options.ViaPartitionRoot)
	if p.forAllTables() {
		what = " FOR ALL TABLES"
	} else if len(relations) > 0 {
		what = " FOR TABLE " + tableList(relations)
	}

	if p.version >= 18 {
		with += ", publish_generated_columns = stored"
	}
	return fmt.Sprintf("CREATE PUBLICATION %[1]s%[2]s WITH (%[3]s);\nCOMMENT ON PUBLICATION %[1]s IS %[4]s;",
		ident(p.name), what, with, literal(p.mark()))
}

// checkPublication returns what keeps the source from creating or using the publication, or nil.
func (d *database) checkPublication(ctx context.Context, cat *catalogue) (*capture.Finding, error) {
	p, o := cat.publication, d.options
	if p.exists() {
		for i, has := range []bool{p.Insert, p.Update, p.Delete, p.Truncate} {
			if !has && !strings.Contains(o.Skipped, "cudt"[i:i+1]) {
				return d.missingOperation(ctx, cat, []string{"inserts", "updates", "deletes", "truncates"}[i])
			}
		}
		return nil, nil
	}

	if p.forAllTables() {
		if f, err := d.checkAllTables(ctx, cat); f != nil || err != nil || p.Superuser {
			return f, err
		}
		return &capture.Finding{
			Repair: p.create(nil),
			Text: fmt.Sprintf("publication %s does not exist, and only a superuser may create one "+
				"for all tables", p.name),
		}, nil
	}

	var units []*relation
	for _, t := range cat.tables {
		if len(cat.defects(t)) == 0 {
			units = append(units, t.units()...)
		}
	}

	switch {
	case p.mayAdd(units):
		return nil, nil
	case o.PublicationMode != filtered:
		return &capture.Finding{
			Repair: p.create(units),
			Text:   fmt.Sprintf("publication %s does not exist, and publication.autocreate.mode is %s", p.name, o.PublicationMode),
		}, nil
	}

	return &capture.Finding{
		Repair: fmt.Sprintf("%s\nALTER PUBLICATION %s OWNER TO %s;", p.create(units), ident(p.name), ident(o.User)),
		Text: fmt.Sprintf("user %s cannot create publication %s, which requires the CREATE privilege on the database and ownership of its "+
			"tables: ask a superuser to create it", ident(o.User), p.name),
	}, nil
}

// missingOperation returns the finding for a publication that leaves out an operation.
func (d *database) missingOperation(ctx context.Context, cat *catalogue, operation string) (*capture.Finding, error) {
	p := cat.publication
	text := fmt.Sprintf("publication %s leaves out %s", p.name, operation)
	harmed, err := d.harmedBy(ctx, cat)
	if harmed != "" && !(p.Update && p.Delete) {
		return &capture.Finding{Text: fmt.Sprintf("%s, and with all operations PostgreSQL could reject updates and deletes on %s: choose "+
			"another publication.name", text, harmed)}, err
	}

	repair := "ALTER PUBLICATION " + ident(p.name) + " SET (publish = 'insert, update, delete, truncate');"
	return &capture.Finding{Text: text, Repair: repair}, err
}

// checkAllTables returns a finding if a publication for all tables would make writes to any table fail, selected or not.
func (d *database) checkAllTables(ctx context.Context, cat *catalogue) (*capture.Finding, error) {
	harmed, err := d.harmedBy(ctx, cat)
	if harmed == "" {
		return nil, err
	}
	return &capture.Finding{
		Repair: "publication.autocreate.mode=filtered",
		Text: "with publication.autocreate.mode=all_tables PostgreSQL would reject updates and deletes on tables without a usable " +
			"replica identity: " + harmed,
	}, nil
}

// tablesPerStatement bounds the locks that are held at one time.
const tablesPerStatement = 100

func (d *database) Publish(ctx context.Context, ids []capture.TableID) error {
	cat, err := loadCatalogue(ctx, d.conn, d.options)
	if err != nil {
		return err
	}
	if f, err := d.checkPublication(ctx, cat); err != nil {
		return err
	} else if f != nil {
		return f
	}

	for _, sql := range cat.publishing(ids) {
		switch _, err := d.conn.exec(ctx, sql); {
		case hasCode(err, codeLockNotObtained, codeDeadlock):
			return d.busy(ctx, "publication "+d.options.Publication+" cannot be changed", lockHolders)
		case hasCode(err, codeNoPrivilege):
			return &capture.Finding{
				Repair: sql,
				Text: fmt.Sprintf("user %s is not allowed to change publication %s (%v): ask a superuser to "+
					"change it",
					ident(d.options.User), d.options.Publication, err),
			}
		case err != nil:
			return fmt.Errorf("changing publication %s: %w", d.options.Publication, err)
		}
	}

	return nil
}

// publishing returns the statements that publish these tables. Those that remove tables come first, since writes may be failing.
func (c *catalogue) publishing(ids []capture.TableID) (statements []string) {
	p := c.publication
	if !p.exists() {
		statements = append(statements, p.create(nil))
	}
	if p.forAllTables() {
		return statements
	}

	wanted, keep := map[capture.TableID]bool{}, map[uint32]bool{}
	for _, id := range ids {
		wanted[id] = true
	}

	var add, drop []*relation
	for _, t := range c.tables {
		// A table that the source holds back stays if only an administrator could add it again.
		mayLeave := !wanted[t.id()] && p.mayAdd(t.units())
		onlyLacksGrants := len(t.denied) > 0 && len(c.defects(t)) == 1 && len(c.unpublished(t)) == 0
		if mayLeave || (c.problem(t) != nil && !onlyLacksGrants) {
			continue
		}

		for _, r := range t.units() {
			keep[r.OID] = true
		}
		keep[t.OID] = keep[t.OID] || t.Deferrable // earlier releases have published such a table by its root
		add = append(add, c.unpublished(t)...)
	}

	for _, oid := range slices.Sorted(maps.Keys(p.tables)) {
		if n, known := c.names[oid]; known && !keep[oid] && p.managed() {
			drop = append(drop, &relation{Schema: n.Schema, Name: n.Name})
		}
	}

	for some := range slices.Chunk(drop, tablesPerStatement) {
		statements = append(statements, p.alter("DROP", some))
	}
	for some := range slices.Chunk(add, tablesPerStatement) {
		statements = append(statements, p.alter("ADD", some))
	}
	return statements
}

// Conditions on pg_stat_activity for the sessions that may be in the way.
const (
	writers     = "backend_xid IS NOT NULL"
	lockHolders = `pid IN (SELECT pid FROM pg_locks WHERE locktype = 'relation' AND granted AND mode ~ '^Share|^(Access)?Exclusive')
		AND datname = current_database()`
)

// busy returns a BusyError that names the oldest of some sessions, or a prepared transaction.
func (d *database) busy(ctx context.Context, what, sessions string) error {
	found, err := query[struct{ Who, Repair string }](ctx, d.conn, `SELECT format('session %%s (user %%s, application %%L)', pid, usename,
		application_name) AS who, format('SELECT pg_terminate_backend(%%s);', pid) AS repair, age(backend_xid)
		FROM pg_stat_activity WHERE pid <> pg_backend_pid() AND %s
		UNION ALL SELECT format('the prepared transaction %%L in database %%s', gid, database), format('ROLLBACK PREPARED %%L;', gid),
		age(transaction) FROM pg_prepared_xacts ORDER BY 3 DESC NULLS LAST LIMIT 1`, sessions)
	if err != nil {
		return err
	}
	if len(found) == 0 {
		return &capture.BusyError{Text: what + " while another transaction is open"}
	}
	return &capture.BusyError{Text: what + " until " + found[0].Who + " ends its transaction", Repair: found[0].Repair}
}
