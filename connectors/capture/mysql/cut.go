package mysql

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"sluice.io/sluice/connectors/capture"
)

const (
	// lockSession gives a lock up after a second. With autocommit off, InnoDB takes a lock as well, which waits for prepared XA
	// transactions. wait_timeout makes the server release both if this process is suspended.
	lockSession = "SET SESSION lock_wait_timeout=1, SESSION innodb_lock_wait_timeout=1, SESSION innodb_table_locks=1, " +
		"SESSION autocommit=0, SESSION wait_timeout=2"
	// readerSession limits how long a suspended process can keep ALTER TABLE waiting.
	readerSession = "SET SESSION wait_timeout=600, SESSION net_write_timeout=600, SESSION lock_wait_timeout=2"
	// readTimeout is how long a query of a table may return nothing.
	readTimeout = 10 * time.Minute
)

// cut implements capture.Cut.
type cut struct {
	o       *capture.Options
	readers []*conn
	at      place
	micros  int64
}

// Cut implements capture.Database. It takes only one table: a session that holds one lock while it waits for another can deadlock with
// an application's transaction, and the server then aborts the application's.
func (d *database) Cut(ctx context.Context, tables []capture.TableID, readers int, _ time.Duration) (_ capture.Cut, err error) {
	if len(tables) != 1 {
		return nil, fmt.Errorf("a snapshot of MySQL or MariaDB reads one table at a time, not %d", len(tables))
	}
	c := &cut{o: d.o}
	defer func() {
		if err != nil {
			c.Close()
		}
	}()

	for range max(readers, 1) {
		r, err := d.session(ctx, readerSession, "SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ")
		if err != nil {
			return nil, err
		}
		r.timeout, c.readers = readTimeout, append(c.readers, r)
	}

	locker, err := d.session(ctx, lockSession)
	if err != nil {
		return nil, err
	}
	defer locker.close()

	if err := d.lock(ctx, locker, tables[0]); err != nil {
		return nil, err
	}
	for _, r := range c.readers {
		if err := r.exec(ctx, "START TRANSACTION WITH CONSISTENT SNAPSHOT, READ ONLY"); err != nil {
			return nil, fmt.Errorf("start a snapshot: %w", err)
		}
	}

	end, err := readEnd(ctx, locker) // the answer also shows that the lock has lasted
	if err != nil {
		return nil, err
	}
	if err := locker.exec(ctx, "UNLOCK TABLES"); err != nil {
		return nil, fmt.Errorf("unlock table %s: %w", tables[0], err)
	}

	clock := "SELECT FLOOR(UNIX_TIMESTAMP(NOW(6)) * 1000000)"
	if d.mariaDB { // its log has whole seconds
		clock = "SELECT UNIX_TIMESTAMP() * 1000000"
	}

	now, err := locker.one(ctx, clock)
	if err != nil {
		return nil, err
	}

	c.at = end.place
	c.micros, err = strconv.ParseInt(now[0], 10, 64)
	if err != nil {
		return nil, err
	}
	return c, nil
}

// session opens another session on the same server, and runs statements in it. Behind one address there may be several servers.
func (d *database) session(ctx context.Context, statements ...string) (*conn, error) {
	c, err := dial(ctx, d.o, "")
	if err != nil {
		return nil, err
	}

	row, err := c.one(ctx, "SELECT "+identity(c))
	if err == nil && row[0] != d.server {
		err = fmt.Errorf("the address %s pointed to server %s, but now points to server %s", address(d.o), d.server, row[0])
	}
	if err == nil {
		err = c.exec(ctx, statements...)
	}
	if err != nil {
		c.close()
		return nil, err
	}
	return c, nil
}

// busy names the oldest transaction that has written. Only a user with the right PROCESS can see it.
func (d *database) busy(ctx context.Context, id capture.TableID) error {
	const oldest = "SELECT trx_mysql_thread_id, trx_started FROM information_schema.INNODB_TRX WHERE trx_lock_structs > 0 " +
		"AND trx_started <= CONVERT_TZ(NOW(), '+00:00', 'SYSTEM') - INTERVAL 1 SECOND ORDER BY trx_started LIMIT 1"
	busy := &capture.BusyError{Text: fmt.Sprintf("table %s could not be locked for its snapshot, because a transaction that has written to "+
		"it is still open or prepared", id)}
	rows, err := d.conn.texts(ctx, oldest)
	switch {
	case isError(err, errNeedsRight):
		busy.Text += fmt.Sprintf("; to see which session it is, run GRANT PROCESS ON *.* TO %s", d.account)
	case err != nil:
		return errors.Join(errors.New(busy.Text), err)
	case len(rows) > 0 && rows[0][0] == "0":
		busy.Text += "; XA RECOVER lists the prepared ones"
	case len(rows) > 0:
		busy.Text += "; the oldest writer on the server is session " + rows[0][0]
		busy.Repair = "KILL " + rows[0][0] + ";"
	}

	return busy
}

// Commit implements capture.Cut.
func (c *cut) Commit() uint64 { return c.at.commit() }

// Close implements capture.Cut.
func (c *cut) Close() {
	for _, r := range c.readers {
		r.close()
	}
}

// readError returns the error for a query of a table.
func readError(id capture.TableID, err error) error {
	if isError(err, errTableChanged, errNoTable, errNoDatabase, errNoColumn, errNoIndex, errLockTimeout, errDeadlock) {
		return fmt.Errorf("read table %s: %w (%w)", id, capture.ErrVoid, err)
	}
	return fmt.Errorf("read table %s: %w", id, err)
}
