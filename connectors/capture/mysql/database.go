// Package mysql reads the changes and the rows of MySQL and MariaDB. It needs binlog_row_metadata=FULL, with which the log describes each
// table as it was at that moment, so it keeps no history of schemas. See DESIGN.md.
package mysql

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"sluice.io/sluice/connectors/capture"
)

// database implements capture.Database.
type database struct {
	o       *capture.Options
	conn    *conn
	mariaDB bool
	// server identifies the server: its UUID, or MariaDB's server_id.
	server string
	// account is the user's, quoted for GRANT.
	account string
	// foldsNames reports whether the names of tables are compared without their case.
	foldsNames bool
	// stamped has a table for each stamp of the last call of Tables.
	stamped map[string]*tableInfo
	// excluded has the tables that the exclude lists have left out of the last call of selected.
	excluded []capture.Excluded
	// inventory has all names that the same call has found.
	inventory capture.Inventory
	// writeWaits has how long the next attempt may wait for a write lock, for the tables that needed longer than minWriteWait.
	writeWaits map[capture.TableID]time.Duration
	// polled is the result of the last call of Tables, or nil. The log reads it.
	polled atomic.Pointer[poll]
	// published has the captured tables. The log reads it.
	published atomic.Pointer[[]capture.TableID]
	// foreignKeys is the result of the last call of Check. The log reads it.
	foreignKeys atomic.Pointer[foreignKeys]
	empty       emptyColumns
}

// Open implements capture.Opener.
func Open(ctx context.Context, o *capture.Options) (capture.Database, error) {
	c, err := dial(ctx, o, o.Database)
	if err != nil {
		return nil, err
	}
	row, err := c.one(ctx, "SELECT "+identity(c)+", CURRENT_USER(), @@lower_case_table_names")
	if err != nil {
		c.close()
		return nil, fmt.Errorf("identify the server at %s: %w", address(o), err)
	}

	at := max(strings.LastIndexByte(row[1], '@'), 0)
	d := &database{
		o:          o,
		conn:       c,
		mariaDB:    c.mariaDB,
		server:     row[0],
		foldsNames: row[2] != "0",
		writeWaits: map[capture.TableID]time.Duration{},
		account:    quoteText(row[1][:at]) + "@" + quoteText(strings.TrimPrefix(row[1][at:], "@")),
	}

	d.published.Store(new([]capture.TableID))
	d.foreignKeys.Store(newForeignKeys())
	return d, nil
}

func identity(c *conn) string {
	if c.mariaDB {
		return "@@global.server_id"
	}
	return "@@server_uuid"
}

// Close implements capture.Database.
func (d *database) Close() { d.conn.close() }

// Dialect implements capture.Database.
func (d *database) Dialect() capture.Dialect {
	name := "mysql"
	if d.mariaDB {
		name = "mariadb"
	}

	return capture.Dialect{
		Connector: name,
		Fields: []capture.Field{
			{Name: "table", Type: capture.String, Optional: true}, {Name: "server_id", Type: capture.Int64},
			{Name: "gtid", Type: capture.String, Optional: true}, {Name: "file", Type: capture.String}, {Name: "pos", Type: capture.Int64},
			{Name: "row", Type: capture.Int32}, {Name: "thread", Type: capture.Int64, Optional: true},
			{Name: "query", Type: capture.String, Optional: true}},
	}
}

// appendMembers appends the values of the Dialect's fields up to the number of the row, which closingMembers follows.
func appendMembers(b []byte, table string, serverID uint32, gtid []byte, at place) []byte {
	b = capture.AppendString(append(b, `"table":`...), []byte(table))
	b = append(strconv.AppendUint(append(b, `,"server_id":`...), uint64(serverID), 10), `,"gtid":`...)
	if len(gtid) == 0 {
		b = append(b, "null"...)
	} else {
		b = capture.AppendString(b, gtid)
	}
	b = capture.AppendString(append(b, `,"file":`...), []byte(at.File))
	return append(strconv.AppendUint(append(b, `,"pos":`...), at.Offset, 10), `,"row":`...)
}

const closingMembers = `,"thread":null,"query":null`

// Publish implements capture.Database. The log has all tables; the list only tells which statements matter.
func (d *database) Publish(_ context.Context, tables []capture.TableID) error {
	tables = slices.Clone(tables)
	d.published.Store(&tables)
	return nil
}

// Drop implements capture.Database. The server keeps nothing for a source.
func (d *database) Drop(context.Context) ([]string, error) { return nil, nil }

// replicaID returns the id under which the log is read. The server ends a session when another one uses its id, so two installations
// must not derive the same.
func (d *database) replicaID() uint32 {
	if d.o.ServerID != 0 {
		return d.o.ServerID
	}
	host, _ := os.Hostname() // without it the folder tells them apart
	return crc32.ChecksumIEEE([]byte(d.o.Name+"\x00"+host+"\x00"+d.o.TempDir))>>2 | 1<<30
}

var errNoLog = errors.New("the server writes no binary log")

// isUnavailable reports whether err means that there is no log, or no right to ask about it.
func isUnavailable(err error) bool { return errors.Is(err, errNoLog) || isError(err, errNeedsRight) }

// logEnd is the end of the log.
type logEnd struct {
	place
	only, ignored string // binlog_do_db, binlog_ignore_db
}

func (e logEnd) logs(schema string) bool {
	if e.only != "" {
		return slices.Contains(strings.Split(e.only, ","), schema)
	}
	return !slices.Contains(strings.Split(e.ignored, ","), schema)
}

func readEnd(ctx context.Context, c *conn) (logEnd, error) {
	var (
		rows [][]string
		err  error
	)
	if !c.mariaDB { // from 8.2 on; 8.4 has only this
		rows, err = c.texts(ctx, "SHOW BINARY LOG STATUS")
	}

	if c.mariaDB || isError(err, errSyntax) {
		rows, err = c.texts(ctx, "SHOW MASTER STATUS")
	}
	if err != nil {
		return logEnd{}, fmt.Errorf("find the end of the binary log: %w", err)
	}
	if len(rows) == 0 {
		return logEnd{}, errNoLog
	}

	offset, err := strconv.ParseUint(rows[0][1], 10, 64)
	return logEnd{place: place{rows[0][0], offset}, only: rows[0][2], ignored: rows[0][3]}, err
}

// files returns the end of each file of the log, oldest first.
func (d *database) files(ctx context.Context) ([]place, error) {
	rows, err := d.conn.texts(ctx, "SHOW BINARY LOGS")
	if err == nil && len(rows) == 0 {
		err = errNoLog
	}
	if err != nil {
		return nil, fmt.Errorf("list the files of the binary log: %w", err)
	}

	ends := make([]place, len(rows))
	for i, row := range rows {
		ends[i].File = row[0]
		ends[i].Offset, _ = strconv.ParseUint(row[1], 10, 64)
	}
	return ends, nil
}

// End implements capture.Database.
func (d *database) End(ctx context.Context) (uint64, error) {
	end, err := readEnd(ctx, d.conn)
	if err != nil {
		return 0, err
	}
	return end.commit(), nil
}

// Retained implements capture.Database. The server discards its log by age, whoever reads it.
func (d *database) Retained(ctx context.Context, at capture.Position) (capture.Retention, error) {
	ends, err := d.files(ctx)
	r := capture.Retention{Rewound: len(ends) > 0 && ends[len(ends)-1].commit() < at.Commit}
	for _, end := range ends {
		if n := end.commit(); n > at.Commit {
			r.Behind += int64(min(n-at.Commit, end.Offset))
		}
	}
	return r, err
}
