package postgres

import (
	"crypto/x509"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/internal/testkit/pgserver"
	"sluice.io/sluice/internal/testkit/proc"
)

// applyFixes pastes the repairs of all findings but warnings, and returns their texts.
func (f *fixture) applyFixes() (texts string) {
	f.Helper()
	for _, finding := range must(f.db.Check(f.Context())) {
		if !finding.Warning {
			f.sql(strings.Split(finding.Repair, "\n")...)
			texts += finding.Text + "\n"
		}
	}
	return texts
}

// A user who has no right at all gets everything in one round, and can then read.
func testRepairs(f *fixture) {
	f.sql(simple, `CREATE ROLE app LOGIN PASSWORD 'p''\ x'; CREATE TABLE bare (v int); ALTER TABLE t ENABLE ROW LEVEL SECURITY;
		CREATE TABLE parted (id int PRIMARY KEY) PARTITION BY HASH (id); CREATE TABLE part PARTITION OF parted FOR VALUES WITH (MODULUS 1,
		REMAINDER 0); INSERT INTO t VALUES (1, 1); INSERT INTO parted VALUES (1)`)
	f.options.User, f.options.Password = "app", `p'\ x`
	f.connect()
	_, err := f.db.Attach(f.Context())
	fails[*capture.Finding](f, err, `ALTER ROLE "app" REPLICATION;`)
	texts := f.applyFixes()
	for _, want := range []string{"does not have the replication privilege", "create publication", "replica identity",
		"has no SELECT privilege on table", "row-level"} {
		f.equal(want+strconv.FormatBool(strings.Contains(texts, want)), want+"true")
	}

	f.equal(f.applyFixes(), "")
	f.start()
	f.sql("INSERT INTO bare VALUES (1)")
	f.expect("insert bare (v=1)")
	f.equal(append(f.rows("t"), f.rows("parted")...), "[*id=1 v=1 *id=1]")

	f.sql("CREATE TABLE later (id int PRIMARY KEY); GRANT SELECT ON later TO app; ALTER PUBLICATION pub SET (publish = 'insert')")
	f.equal(strings.Count(f.applyFixes(), "\n"), 2)
	f.equal(f.applyFixes(), "")
	f.log.Close()
	f.equal(len(must(f.db.Drop(f.Context()))), 2)
}

func testSettings(f *fixture) {
	f.sql("ALTER SYSTEM SET wal_level = minimal", "ALTER SYSTEM SET max_wal_senders = 0", "ALTER SYSTEM SET max_replication_slots = 1")
	f.restart(func(*pgserver.Server) {})
	slots := finding{text: "needs 2 replication slots, but only 1 of 1 are free", repair: "max_replication_slots = 10;"}
	senders := finding{text: "needs 2 WAL senders, but only 0 of 0 are free", repair: "max_wal_senders = 10;"}
	unlimited := finding{warning: true, text: "sets no limit", repair: "max_slot_wal_keep_size"}
	empty := finding{warning: true, text: "no table that matches the include and exclude lists"}
	f.check(finding{text: "wal_level is minimal", repair: "wal_level = logical;"}, slots, senders, unlimited, empty)
	f.sql("CREATE ROLE rds_replication") // Amazon RDS has this role, and no ALTER SYSTEM
	f.check(finding{text: "parameter group", repair: "rds.logical_replication=1"}, finding{text: slots.text, repair: "aws rds modify"},
		finding{text: senders.text, repair: "ParameterName=max_wal_senders,ParameterValue=10"}, unlimited, empty)
	f.sql("DROP ROLE rds_replication")
	f.applyFixes()
	f.restart(func(*pgserver.Server) {})
	f.start(simple)
	f.equal(f.applyFixes(), "")

	// What the source itself uses counts as free.
	f.sql("ALTER SYSTEM SET max_wal_senders = 2", "ALTER SYSTEM SET max_replication_slots = 2")
	f.restart(func(*pgserver.Server) {})
	f.start()
	running := finding{warning: true, text: "in use by a source with the same name"}
	f.check(unlimited, running)
	f.sql("SELECT pg_create_physical_replication_slot('other')")
	f.check(finding{text: "slots, but only 1 of 2 are free", repair: "max_replication_slots = 11;"}, unlimited, running)
	_, err := f.db.Cut(f.Context(), nil, 1, time.Minute)
	fails[*capture.Finding](f, err, "max_replication_slots")
	f.sql("SELECT pg_drop_replication_slot('other')")
	f.awaitSenders(1) // That of the failed cut must have ended.
	f.options.Name = "another"
	f.check(finding{text: "senders, but only 1 of 2 are free", repair: "max_wal_senders = 11;"}, unlimited,
		finding{warning: true, text: `(application "sluice postgres")`})
	f.options.Name = "postgres"
	f.log.Close()

	f.sql("SET synchronous_commit = local", "ALTER SYSTEM SET synchronous_standby_names = '*'",
		"CREATE ROLE rds_replication; CREATE ROLE app LOGIN PASSWORD 'x'; GRANT SELECT ON t TO app")
	f.options.User = "app"
	f.options.Password = "x"
	f.restart(func(*pgserver.Server) {})
	f.check(finding{text: "does not have the replication privilege", repair: `GRANT rds_replication TO "app";`}, unlimited,
		finding{warning: true, text: "synchronous_standby_names contains *"})
}

// awaitSenders waits until the server has a number of WAL senders, since it ends one a moment after its client has left. A recording has
// neither these queries nor that delay.
func (f *fixture) awaitSenders(n int) {
	f.Helper()
	if f.server == nil {
		return
	}

	proc.Eventually(f, time.Minute, "the other senders have ended", func() (bool, string) {
		count, err := f.server.Try("postgres", "SELECT count(*) FROM pg_stat_replication")
		return err == nil && count == strconv.Itoa(n), fmt.Sprint(count, err)
	})
}

// finding describes a capture.Finding by parts of its text and its repair. An empty repair stands for none.
type finding struct {
	warning             bool
	table, text, repair string
}

func (w finding) matches(got capture.Finding) bool {
	return got.Warning == w.warning && got.Table.Name == w.table && strings.Contains(got.Text, w.text) &&
		strings.Contains(got.Repair, w.repair) && (got.Repair == "") == (w.repair == "")
}

// check compares all findings of the preflight check.
func (f *fixture) check(want ...finding) {
	f.Helper()
	got, err := f.db.Check(f.Context())
	f.ok(err)
	if !slices.EqualFunc(want, got, finding.matches) {
		f.Fatalf("got  %+v\nwant %+v", got, want)
	}
}

func testTLS(f *fixture) {
	authority := proc.NewAuthority(f, "authority")
	ca, cert, key := authority.Issue(f, "server", nil)
	_, clientCert, clientKey := authority.Issue(f, "app", func(c *x509.Certificate) { c.Subject.CommonName = "app" })
	otherCA, _, _ := proc.NewAuthority(f, "other").Issue(f, "server", nil)
	hba := string(must(os.ReadFile(f.server.Dir + "/pg_hba.conf")))
	for name, from := range map[string]string{"server.crt": cert, "server.key": key, "root.crt": ca} {
		f.server.WriteFile(f, name, string(must(os.ReadFile(from))))
	}

	f.server.WriteFile(f, "pg_hba.conf", "hostssl all app 127.0.0.1/32 cert\n"+hba)
	f.sql("CREATE ROLE app LOGIN SUPERUSER", "ALTER SYSTEM SET ssl = on", "ALTER SYSTEM SET ssl_ca_file = 'root.crt'",
		"SELECT pg_reload_conf()")
	defer func() {
		f.server.WriteFile(f, "pg_hba.conf", hba)
		f.sql("ALTER SYSTEM RESET ssl", "SELECT pg_reload_conf()")
	}()

	f.options.User, f.options.TLS = "app", capture.TLS{Mode: "verify-full", RootCert: otherCA, Cert: clientCert, Key: clientKey}
	proc.Eventually(f, time.Minute, "the other authority is refused", func() (bool, string) {
		_, err := Open(f.Context(), f.options)
		return strings.Contains(fmt.Sprint(err), "database.sslrootcert"), fmt.Sprint(err)
	})

	f.options.TLS.RootCert = ca
	f.start(simple)
	f.sql("INSERT INTO t VALUES (1, 1)")
	f.expect("insert t (*id=1 v=1)")
	f.equal(f.sql("SELECT ssl FROM pg_stat_replication JOIN pg_stat_ssl USING (pid)"), "t")
}

func testTakeOver(f *fixture) {
	f.options.PublicationMode = allTables
	f.sql(simple, "CREATE PUBLICATION pub FOR ALL TABLES", "SELECT pg_create_logical_replication_slot('postgres', 'pgoutput')",
		"INSERT INTO t VALUES (1)")
	sent := json.Number(f.sql("SELECT pg_current_wal_lsn() - '0/0'"))
	f.sql("INSERT INTO t VALUES (2)")
	f.connect()
	offset := map[string]any{"lsn": sent, "lsn_proc": sent, "lsn_commit": sent, "txId": json.Number("7"), "messageType": "INSERT"}
	start := f.sql("SELECT confirmed_flush_lsn FROM pg_replication_slots")
	for _, partial := range []map[string]any{ // without lsn_commit, only the slot shows which transactions are finished
		{"lsn": sent}, {"lsn_proc": sent}, {"lsn": json.Number(fmt.Sprint(must(parseLSN(start))))},
		{"lsn": sent, "snapshot": "INITIAL", "snapshot_completed": true}, {"lsn": sent, "snapshot": true, "last_snapshot_record": true},
	} {
		f.equal(must(f.db.FromDebezium(f.Context(), partial)).Text, start)
	}

	f.equal(must(f.db.FromDebezium(f.Context(), map[string]any{"lsn_commit": sent})).Commit, sent)
	f.ok(f.open(must(f.db.FromDebezium(f.Context(), offset)), nil))
	f.expect("insert t (*id=2 v=null)")
	f.log.Confirm(f.log.Position())
	f.log.Close()

	_, err := f.db.FromDebezium(f.Context(), offset)
	fails[*capture.Finding](f, err, "has moved on")
	for _, snapshot := range []any{"INITIAL", "true", true} {
		_, err = f.db.FromDebezium(f.Context(), map[string]any{"lsn": sent, "snapshot": snapshot, "snapshot_completed": false})
		fails[*capture.Finding](f, err, "during a Debezium snapshot")
	}

	f.options.Slot = "absent"
	_, err = f.db.FromDebezium(f.Context(), offset)
	fails[*capture.Finding](f, err, "there is no slot absent")
	_, err = f.db.FromDebezium(f.Context(), map[string]any{"file": "binlog.000001"})
	fails[*capture.Finding](f, err, `"lsn"`)
}

func testTextNumbers(f *fixture) {
	f.sql(`CREATE DOMAIN amount AS numeric; CREATE DOMAIN cents AS numeric(10,2);
		CREATE TABLE t (id int PRIMARY KEY, plain numeric, fits numeric(38,2), wide numeric(39,2), a amount, c cents, v text);
		CREATE TABLE other (id int PRIMARY KEY)`)
	lister := f.connect().(capture.NumberLister)
	f.equal(must(lister.TextNumbers(f.Context())), "map[public.t:[plain wide a]]")
}

func TestWhichWALLevelsSuffice(t *testing.T) {
	d := &database{options: optionsFor(5432, "shop"), conn: &conn{}}
	for _, test := range []struct {
		level                  string
		decodesOnDemand, ready bool
	}{{"logical", false, true}, {"replica", false, false}, {"replica", true, true}, {"minimal", true, false}} {
		s := &server{Level: test.level, DecodesOnDemand: test.decodesOnDemand, Slots: 10, Senders: 10, Replication: true}
		if findings := d.checkServer(s); (len(findings) == 0) != test.ready {
			t.Errorf("%+v has the findings %v", test, findings)
		}
	}
}
