package mysql

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/go-mysql-org/go-mysql/replication"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/internal/sys/guard"
)

// The bounds of the wait for a write lock, during which the application's SELECTs wait too.
const (
	minWriteWait = 25 * time.Millisecond
	maxWriteWait = 800 * time.Millisecond
)

var errWriteWait = errors.New("the write lock was not granted in time")

// lock waits until no transaction has written to a table, and keeps others from doing so. It asks for a read lock, which does not hold
// up SELECTs. MySQL lets new writers pass a waiting read lock, so a table that is never without a writer would never be copied. Only if
// the log shows such writers does it ask for a write lock, briefly.
func (d *database) lock(ctx context.Context, locker *conn, id capture.TableID) error {
	before, err := readEnd(ctx, d.conn)
	if err != nil {
		return err
	}

	err = locker.exec(ctx, "LOCK TABLES "+quoteTable(id)+" READ")
	if err == nil {
		delete(d.writeWaits, id)
	} else if isError(err, errLockTimeout) && !d.mariaDB {
		passed, logErr := d.wasWritten(ctx, id, before.place)
		if logErr != nil {
			return logErr
		}
		if passed {
			err = d.lockForWriting(ctx, locker, id)
		}
	}

	switch {
	case err == nil:
		return nil
	case isError(err, errNoTable, errNoDatabase):
		return fmt.Errorf("table %s is gone: %w", id, capture.ErrVoid)
	case isError(err, errDatabaseDenied, errTableDenied):
		f := d.lacksLock(id.Schema)
		f.Table = id
		return &f
	case isError(err, errLockTimeout, errDeadlock, errReadOnly, errOptionPrevents), errors.Is(err, errWriteWait):
		return d.busy(ctx, id)
	}

	return fmt.Errorf("lock table %s: %w", id, err)
}

// wasWritten reports whether the log may have changes of a table between a place and its present end.
func (d *database) wasWritten(ctx context.Context, id capture.TableID, from place) (bool, error) {
	end, err := readEnd(ctx, d.conn)
	if err != nil || end.place == from {
		return false, err
	}
	s, err := d.openStream(ctx, request{from: from})
	if err != nil {
		return false, err
	}
	defer s.close()

	for s.at.commit() < end.commit() {
		e, err := s.await(ctx)
		switch {
		case err != nil || e.typ == eventEnd:
			return false, err
		case e.typ == replication.TRANSACTION_PAYLOAD_EVENT: // it is compressed
			return true, nil
		case e.typ == eventMap:
			r := &reader{rest: e.body}
			r.take(8) // the table's number and flags
			if schema, name := mappedTable(r); strings.EqualFold(string(schema), id.Schema) && strings.EqualFold(string(name), id.Name) {
				return true, nil
			}
		}
	}

	return false, nil
}

// lockForWriting asks for a write lock, which new writers cannot pass. The server's timeouts are whole seconds, so another session ends
// the wait. Each failure doubles the next wait, until it covers the table's transactions.
func (d *database) lockForWriting(ctx context.Context, locker *conn, id capture.TableID) error {
	session, err := locker.one(ctx, "SELECT CONNECTION_ID()")
	if err != nil {
		return err
	}

	wait := max(d.writeWaits[id], minWriteWait)
	g, done := guard.New(), make(chan struct{})
	g.Go(func() error {
		defer close(done)
		return locker.exec(ctx, "LOCK TABLES "+quoteTable(id)+" WRITE")
	})

	select {
	case <-done:
		return g.Wait()
	case <-time.After(wait):
	}

	err = d.conn.exec(ctx, "KILL CONNECTION "+session[0])
	_ = g.Wait() // the lock ends with its session, even if it was just granted
	if err != nil {
		return err
	}
	d.writeWaits[id] = delay.Double(wait, maxWriteWait)
	return errWriteWait
}
