//go:build real

package mysql

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/internal/sys/guard"
	"sluice.io/sluice/internal/testkit/ports"
)

// TestReal runs all scenarios on one server of each kind, including those that cannot be recorded because they use several goroutines or
// TLS. They change the server's settings and its log, so they run one after the other.
func TestReal(t *testing.T) {
	for _, kind := range serverKinds {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			server := startServer(t, kind)
			unrecorded := []func(*fixture){cutsUnderLoad, busyTables, watchedLocks, authentication, observing, stoppedReplica}
			for _, run := range slices.Concat(unrecorded, scenarios) {
				name := scenarioName(run)
				t.Run(name, func(t *testing.T) {
					run(newFixture(t, target{port: server.Port, mariaDB: server.MariaDB, server: server}, name))
				})
			}
		})
	}
}

// stoppedReplica makes the server a replica that never starts, and reads it with the privileges that the manual and the check name.
func stoppedReplica(f *fixture) {
	o := f.reader()
	f.exec("CREATE TABLE t (id int PRIMARY KEY)", "GRANT LOCK TABLES, REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO "+o.User+"@'127.0.0.1'",
		f.either("CHANGE MASTER TO MASTER_HOST = '127.0.0.1'", "CHANGE REPLICATION SOURCE TO SOURCE_HOST = '127.0.0.1'"))
	f.Cleanup(func() { f.exec("RESET REPLICA ALL") })
	delay := func() capture.Delay { return must(f.connect(o).(capture.Delayed).Delay(f.ctx))(f) }
	warning := func(text string) capture.Finding {
		findings := must(f.connect(o).Check(f.ctx))(f)
		f.equal(len(findings), 1)
		f.equal(findings[0].Ready(), true)
		wantError[*capture.Finding](f, &findings[0], text)
		return findings[0]
	}
	f.equal(delay(), capture.Delay{})

	f.global("read_only", "ON")
	if f.mariaDB {
		f.equal(delay(), capture.Delay{})
		f.exec(warning("may not ask how far it is behind").Repair)
	}

	f.equal(delay(), capture.Delay{IsUnknown: true})
	warning("is not replicating")
}

// observing reads beside an open transaction, which would keep a cut waiting, with an account that may only select.
func observing(f *fixture) {
	f.exec("CREATE USER observer IDENTIFIED BY 'pw'", "GRANT SELECT ON observing.* TO observer",
		"CREATE TABLE a (id int PRIMARY KEY, ratio float)", "CREATE TABLE c (id int PRIMARY KEY) ENGINE=MyISAM",
		"CREATE TABLE b (id int PRIMARY KEY, FOREIGN KEY (id) REFERENCES a (id) ON DELETE CASCADE)", "INSERT INTO a VALUES (1, 0)")
	o := *f.o
	o.User = "observer"
	db := f.connect(&o).(capture.Observer)

	tables := must(db.Survey(f.ctx))(f)
	f.equal(tables[0].Opaque, []string{"ratio"})
	f.equal(fmt.Sprint(tables[1].Parents), f.either("[{observing.a []}]", "[]"))
	f.equal(tables[2].Unreadable.Repair, "ALTER TABLE `observing`.`c` ENGINE=InnoDB;")
	f.equal(must(db.Find(f.ctx, f.id("dropped")))(f), capture.NoTable)
	_, err := db.Find(f.ctx, capture.TableID{Schema: "mysql", Name: "db"})
	f.equal(strings.Contains(fmt.Sprint(err), "GRANT SELECT"), true)

	f.exec("BEGIN", "INSERT INTO a VALUES (2, 0)")
	cut := must(db.Peek(f.ctx, f.id("a")))(f)
	defer cut.Close()

	rows := 0
	f.read(cut, "a", func(*capture.Row) {
		rows++
		f.exec("UPDATE a SET ratio = 1", "COMMIT")
	})
	f.equal(rows, 1)
	f.equal(must(db.Now(f.ctx))(f).LastGTID, strings.Replace(f.executed(), ":1-", ":", 1))
}

// cutsUnderLoad compares cuts with the log up to them, while the files rotate and transactions write to two tables in either order.
// None of those may fail, and Attach must name all that precede its position.
func cutsUnderLoad(f *fixture) {
	f.global("max_binlog_size", "4096")
	f.exec("CREATE TABLE a (id int PRIMARY KEY, n int)", "CREATE TABLE b LIKE a")
	f.attach()
	var stop atomic.Bool

	writers := guard.New()
	for w := range 3 {
		c := f.session()
		writers.Go(func() (err error) {
			for err == nil && !stop.Load() {
				write := fmt.Sprintf("INSERT INTO %%c VALUES (%d, 1) ON DUPLICATE KEY UPDATE n = n + 1", w*10+rand.IntN(10))
				err = c.exec(f.ctx, "BEGIN", fmt.Sprintf(write, 'a'+w%2), fmt.Sprintf(write, 'b'-w%2), "COMMIT", "DO SLEEP(0.002)")
			}
			return err
		})
	}
	defer func() {
		stop.Store(true)
		f.ok(writers.Wait())
	}()

	logged := map[string]string{}
	for range 40 {
		attached := must(f.db.Attach(f.ctx))(f)
		apply := func(e *capture.Event) {
			if e.After != nil && e.Table.ID.Name == "a" {
				logged[string(e.After.Value(0))] = rowText(e.After)
			}
		}

		f.ok(f.until(attached.Commit, apply))
		has := must(parseGTIDs(must(parseResume(attached.Resume))(f).GTIDs, f.mariaDB))(f)
		if read := f.log.(*log).gtids; has.String() != read.String() && (f.mariaDB || !has.intervals.Contain(read.intervals)) {
			f.Fatalf("Attach names %s, and the log has had %s", has, read)
		}

		c, copied := f.cut("a", 2), map[string]string{}
		f.ok(f.until(c.Commit(), apply))
		f.equal(f.log.Position().Commit, c.Commit())
		f.read(c, "a", func(r *capture.Row) { copied[string(r.Value(0))] = rowText(r) })
		c.Close()
		if !maps.Equal(logged, copied) {
			f.Fatalf("the log has\n%v, the cut\n%v", logged, copied)
		}
	}
}

func busyTables(f *fixture) {
	f.exec("CREATE TABLE t (id int PRIMARY KEY, n int)", "INSERT INTO t VALUES (0, 0), (1, 0)")
	blocker := f.session()
	f.ok(blocker.exec(f.ctx, "BEGIN", "INSERT INTO t VALUES (2, 0)"))
	_, err := f.db.Cut(f.ctx, []capture.TableID{f.id("t")}, 1, time.Second)
	wantError[*capture.BusyError](f, err, f.schema+".t", "session "+must(blocker.one(f.ctx, "SELECT CONNECTION_ID()"))(f)[0])
	if busy, ok := errors.AsType[*capture.BusyError](err); ok {
		f.exec(busy.Repair)
	}

	// The table is never without a writer, yet a cut succeeds.
	var stop atomic.Bool
	writers := guard.New()
	for w := range 2 {
		c := f.session()
		writers.Go(func() (err error) {
			for err == nil && !stop.Load() {
				err = c.exec(f.ctx, "BEGIN", "UPDATE t SET n = n + 1 WHERE id = "+strconv.Itoa(w), "DO SLEEP(0.0"+strconv.Itoa(37+w*16)+")", "COMMIT")
			}
			return err
		})
	}

	f.cut("t", 1).Close()
	f.cut("t", 1).Close()
	stop.Store(true)
	f.ok(writers.Wait())
}

// watchedLocks alters a table that a cut has read. The cut must notice that the migration waits, and must not mistake a write for one.
func watchedLocks(f *fixture) {
	f.exec("CREATE TABLE t (id int PRIMARY KEY, n int)", "INSERT INTO t VALUES (1, 0)")
	c := f.cut("t", 1)
	defer c.Close()

	f.read(c, "t", func(*capture.Row) {})
	writer := f.session()
	f.ok(writer.exec(f.ctx, "BEGIN", "UPDATE t SET n = 1"))
	brief, cancel := context.WithTimeout(f.ctx, 6*probeInterval)
	defer cancel()
	f.equal(errors.Is(c.(capture.LockingCut).WatchLock(brief, f.id("t")), capture.ErrVoid), false)
	f.ok(writer.exec(f.ctx, "COMMIT"))

	migration := guard.New()
	migration.Go(func() error { return writer.exec(f.ctx, "ALTER TABLE t ADD COLUMN note text") })
	f.equal(errors.Is(c.(capture.LockingCut).WatchLock(f.ctx, f.id("t")), capture.ErrVoid), true)
	c.Close()
	f.ok(migration.Wait())
}

func authentication(f *fixture) {
	reader := f.reader()
	try := func(change func(*capture.Options)) (cipher string, err error) {
		o := *reader
		o.TLS.Mode = ""
		change(&o)
		db, err := Open(f.ctx, &o)
		if err != nil {
			f.equal(strings.Contains(err.Error(), "secret-"), false)
			return "", err
		}
		defer db.Close()

		return must(db.(*database).conn.one(f.ctx, "SHOW STATUS LIKE 'Ssl_cipher'"))(f)[1], nil
	}

	refused := func(change func(*capture.Options), parts ...string) {
		f.Helper()
		_, err := try(change)
		wantError[*capture.Finding](f, err, parts...)
	}

	refused(func(o *capture.Options) { o.Port = ports.Free(f) }, "127.0.0.1", "database.port")
	f.equal(must(try(func(o *capture.Options) { o.TLS.Mode = "disable" }))(f), "")
	if f.mariaDB { // it has no certificate
		refused(func(o *capture.Options) { o.TLS.Mode = "require" }, "offers no TLS")
		return
	}

	authority := filepath.Join(f.server.Dir, "data", "ca.pem")
	refused(func(o *capture.Options) { o.TLS.Mode = "verify-ca" }, "database.sslrootcert", "certificate for 127.0.0.1")
	refused(func(o *capture.Options) { o.TLS = capture.TLS{Mode: "verify-full", RootCert: authority} }, "database.hostname")
	f.exec("ALTER USER " + reader.User + "@'127.0.0.1' REQUIRE X509")

	for _, mode := range []string{"allow", "prefer", "require", "verify-ca"} {
		cipher := must(try(func(o *capture.Options) {
			o.TLS = capture.TLS{
				Mode:     mode,
				RootCert: authority,
				Cert:     filepath.Join(f.server.Dir, "data", "client-cert.pem"),
				Key:      filepath.Join(f.server.Dir, "data", "client-key.pem"),
			}
		}))(f)
		f.equal(cipher != "", true)
	}
}
