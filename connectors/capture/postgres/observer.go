package postgres

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"sluice.io/sluice/connectors/capture"
)

var _ capture.Observer = (*database)(nil)

// Survey implements capture.Observer.
func (d *database) Survey(ctx context.Context) ([]capture.Observed, error) {
	cat, err := loadCatalogue(ctx, d.conn, d.options)
	if err != nil {
		return nil, err
	}
	if !cat.publication.exists() {
		return nil, &capture.Finding{Text: fmt.Sprintf("database %s has no publication %s: start Debezium, or correct publication.name",
			d.options.Database, cat.publication.name)}
	}

	incomplete, err := d.checkPublication(ctx, cat)
	if err != nil {
		return nil, err
	}

	live, err := d.liveRows(ctx, cat)
	if err != nil {
		return nil, err
	}

	tables := make([]capture.Observed, len(cat.tables))
	for i, t := range cat.tables {
		o := capture.Observed{Entry: cat.entry(t), Unreadable: joinFindings(t.id(), cat.denials(t, t.key()))}
		o.Stamp = cat.stamp(t, nil, conflictStamp{}, nil)
		o.Rows = max(o.Rows, live[t])
		o.Problem = incomplete
		if o.Unpublished || slices.ContainsFunc(t.leaves, (*relation).isUnlogged) {
			o.Problem = cat.howToPublish(t)
		}

		for _, a := range cat.logged(t) {
			if _, _, err := d.conn.typeOf(ctx, d.options.Modes, a.Type, a.Modifier); err != nil { // This loads the type.
				return nil, err
			}
			if a.Dimensions > 1 || d.conn.isOpaque(a.Type) {
				o.Opaque = append(o.Opaque, a.Name)
				o.OpaqueStamp = hash(o.OpaqueStamp, t.OID, a.Number, a.Version, a.Labels)
			}
		}

		tables[i] = o
	}

	return tables, nil
}

// liveRows returns the rows that the server has counted in each table. The catalog has no estimate for a table that a migration has just
// filled, and asking for its size would wait for locks.
func (d *database) liveRows(ctx context.Context, cat *catalogue) (map[*table]int64, error) {
	owners := map[uint32]*table{}
	for _, t := range cat.tables {
		for _, r := range t.leaves {
			owners[r.OID] = t
		}
	}

	type count struct {
		OID  uint32
		Rows int64
	}
	counts, err := query[count](ctx, d.conn, "SELECT oid::int8, pg_stat_get_live_tuples(oid) AS rows FROM unnest(%s) oid",
		oidArray(slices.Sorted(maps.Keys(owners))))

	live := map[*table]int64{}
	for _, c := range counts {
		live[owners[c.OID]] += c.Rows
	}
	return live, err
}

// howToPublish returns the statements that bring a table's changes into the log. The replica identity comes first, since the application
// could otherwise no longer update the table.
func (c *catalogue) howToPublish(t *table) *capture.Finding {
	var steps []*capture.Finding
	if harm, isSafe := c.harm(t); harm != nil {
		if !isSafe {
			return harm
		}
		steps = append(steps, harm)
	}

	for _, r := range t.leaves {
		if r.Unlogged {
			steps = append(steps, unloggedFinding(t, r))
		}
	}

	if missing := c.unpublished(t); len(missing) > 0 {
		steps = append(steps, &capture.Finding{
			Text:   fmt.Sprintf("table %s is not in publication %s", t.id(), c.publication.name),
			Repair: c.publication.alter("ADD", missing),
		})
	}

	return joinFindings(t.id(), steps)
}

// textOutputs are the output functions of the further types that Debezium sends as PostgreSQL prints them.
var textOutputs = strings.Fields("enum_out citextout ltree_out inet_out cidr_out macaddr_out macaddr8_out")

// plainElements are the types whose arrays Debezium encodes like a Scan.
var plainElements = []uint32{oidBool, oidInt2, oidInt4, oidInt8, oidFloat4, oidFloat8, oidText, oidVarchar, oidUUID, oidDate, oidJSONB}

// isOpaque reports whether Debezium may leave out a type that typeOf has loaded, or encode it differently.
func (c *conn) isOpaque(oid uint32) bool {
	switch p := c.types[oid]; {
	case p == nil: // Debezium's form of these depends on its version or on further properties.
		return oid == oidTsvector || oid == oidMoney
	case p.Dimensions > 1:
		return true
	case p.Base != 0:
		return c.isOpaque(p.Base)
	case p.Output == "array_out":
		return !slices.Contains(plainElements, p.Element)
	default:
		return !slices.Contains(textOutputs, p.Output)
	}
}

// Find implements capture.Observer.
func (d *database) Find(ctx context.Context, id capture.TableID) (capture.Presence, error) {
	found, err := query[struct{ Child, Parent bool }](ctx, d.conn, `SELECT c.relispartition AS child, c.relkind = 'p' AS parent
		FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
		WHERE c.relkind IN ('r', 'p') AND n.nspname = %s AND c.relname = %s`, literal(id.Schema), literal(id.Name))

	switch {
	case len(found) == 0:
		return capture.NoTable, err
	case found[0].Child:
		return capture.PartitionOfTable, nil
	case found[0].Parent:
		return capture.PartitionedTable, nil
	}
	return capture.PlainTable, nil
}

// Peek implements capture.Observer.
func (d *database) Peek(ctx context.Context, id capture.TableID) (capture.Cut, error) {
	reader, err := connect(ctx, d.options, false)
	if err != nil {
		return nil, err
	}

	c := &cut{options: d.options, commit: 2, micros: time.Now().UnixMicro(), readers: []*conn{reader}, tables: map[capture.TableID]*table{}}
	_, err = reader.exec(ctx, "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY; SAVEPOINT cut")
	if err == nil {
		err = c.load(ctx, id)
	}
	if err != nil {
		c.Close()
		return nil, fmt.Errorf("starting a transaction to read table %s: %w", id, err)
	}
	return c, nil
}

// Now implements capture.Observer. It takes the position of inserts, since an asynchronous commit is visible before it is flushed. A slot
// that nobody reads proves nothing: a new one is at the end of the log while Debezium still takes its first snapshot.
func (d *database) Now(ctx context.Context) (capture.Moment, error) {
	found, err := query[capture.Moment](ctx, d.conn, `SELECT (extract(epoch FROM clock_timestamp()) * 1000000)::int8 AS micros,
		CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_insert_lsn() END - '0/0' AS end,
		(SELECT confirmed_flush_lsn - '0/0' FROM pg_replication_slots WHERE slot_name = %s AND active AND database = current_database())
		AS confirmed`, literal(d.options.Slot))
	if err != nil {
		return capture.Moment{}, err
	}
	return found[0], nil
}
