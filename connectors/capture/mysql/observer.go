package mysql

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"sluice.io/sluice/connectors/capture"
)

var _ capture.Observer = (*database)(nil)

// Survey implements capture.Observer.
func (d *database) Survey(ctx context.Context) ([]capture.Observed, error) {
	selected, err := d.selected(ctx, map[capture.TableID]bool{})
	if err != nil {
		return nil, err
	}
	keys, err := d.unloggedForeignKeys(ctx, selected)
	if err != nil {
		return nil, fmt.Errorf("read the foreign keys: %w", err)
	}

	tables := make([]capture.Observed, len(selected))
	d.stamped = map[string]*tableInfo{}
	for i, t := range selected {
		o := capture.Observed{Entry: t.entry(&d.empty), Created: t.created, Parents: keys.parentsOf(t.id)}
		o.Key, o.Unreadable = d.judge(t)
		if o.Unreadable == nil && !t.hasConsistentReads() {
			o.Unreadable = &capture.Finding{
				Table:  t.id,
				Text:   fmt.Sprintf("table %s has the storage engine %s, in which reading blocks writers", t.id, t.engine),
				Repair: "ALTER TABLE " + quoteTable(t.id) + " ENGINE=InnoDB;",
			}
		}

		for _, c := range t.columns {
			if slices.Contains(opaqueKinds, c.kind) {
				o.Opaque = append(o.Opaque, c.name)
			}
		}
		tables[i] = o
		d.stamped[o.Stamp] = t
	}

	return tables, nil
}

// opaqueKinds are those that Debezium encodes differently in snapshots and in changes, or depending on its version.
var opaqueKinds = []kind{kindFloat, kindJSON, kindVector, kindInet}

// unloggedForeignKeys returns the foreign keys that can change some tables without events.
func (d *database) unloggedForeignKeys(ctx context.Context, tables []*tableInfo) (*foreignKeys, error) {
	c := &checker{database: d, keyReader: d.newKeyReader(d.conn)}
	native, err := d.conn.texts(ctx, "SHOW GLOBAL VARIABLES LIKE 'innodb_native_foreign_keys'")
	if err != nil {
		return nil, err
	}
	if len(native) > 0 && native[0][1] == "OFF" {
		return c.keys, nil
	}

	for _, t := range tables {
		if err := c.readForeignKeys(ctx, t.id); err != nil {
			return nil, err
		}
	}
	return c.keys, nil
}

// parentsOf returns the tables from which a cascade can reach a table.
func (g *foreignKeys) parentsOf(child capture.TableID) (parents []capture.Parent) {
	for tables := []capture.TableID{child}; len(tables) > 0; tables = tables[1:] {
		for _, k := range g.byChild[tables[0]] {
			if !slices.ContainsFunc(parents, func(p capture.Parent) bool { return p.ID == k.parent }) {
				parents = append(parents, capture.Parent{ID: k.parent, Referenced: g.referenced(k.parent)})
				tables = append(tables, k.parent)
			}
		}
	}
	return parents
}

// Find implements capture.Observer. The catalog hides the tables on which the user has no privilege.
func (d *database) Find(ctx context.Context, id capture.TableID) (capture.Presence, error) {
	err := d.conn.exec(ctx, "SELECT 1 FROM "+quoteTable(id)+" LIMIT 0")
	if isError(err, errTableDenied, errDatabaseDenied) {
		return capture.NoTable, &capture.Finding{
			Table:  id,
			Text:   fmt.Sprintf("table %s cannot be read, because the SELECT privilege is missing for user %s", id, d.account),
			Repair: fmt.Sprintf("GRANT SELECT ON %s.* TO %s;", quoteName(id.Schema), d.account),
		}
	}

	t, err := readTable(ctx, d.conn, id) // A view may have taken the name.
	if t == nil {
		return capture.NoTable, err
	}
	return capture.PlainTable, nil
}

// Peek implements capture.Observer.
func (d *database) Peek(ctx context.Context, _ capture.TableID) (capture.Cut, error) {
	r, err := d.session(ctx, readerSession, "SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ",
		"START TRANSACTION WITH CONSISTENT SNAPSHOT, READ ONLY")
	if err != nil {
		return nil, err
	}

	r.timeout = readTimeout
	return &cut{o: d.o, readers: []*conn{r}, at: place{"unknown.1", firstOffset}, micros: time.Now().UnixMicro()}, nil
}

// Now implements capture.Observer.
func (d *database) Now(ctx context.Context) (capture.Moment, error) {
	executed := "IF(@@global.gtid_mode = 'ON', @@global.gtid_executed, '')"
	if d.mariaDB {
		executed = "@@global.gtid_binlog_pos"
	}
	row, err := d.conn.one(ctx, "SELECT FLOOR(UNIX_TIMESTAMP(NOW(6)) * 1000000), "+executed)
	if err != nil {
		return capture.Moment{}, fmt.Errorf("read the server's time: %w", err)
	}

	micros, err := strconv.ParseInt(row[0], 10, 64)
	return capture.Moment{Micros: micros, LastGTID: lastGTID(row[1])}, err
}

// lastGTID returns the last transaction of a set, such as "0-1-7" or "UUID:1-7". It returns "" for a set with several sequences, which does
// not show their order.
func lastGTID(set string) string {
	if strings.Contains(set, ",") || strings.Count(set, ":") > 1 {
		return ""
	}

	server, numbers, isMySQL := strings.Cut(set, ":")
	if !isMySQL {
		return set
	}
	return server + ":" + numbers[strings.LastIndexByte(numbers, '-')+1:]
}
