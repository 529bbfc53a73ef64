package postgres

import (
	"context"
	"flag"
	"path/filepath"
	"strings"
	"testing"

	"sluice.io/sluice/internal/testkit/pgserver"
)

var record = flag.Bool("record", false, "make TestRecorded record the server in SLUICE_POSTGRES, instead of replaying testdata")

// scenario is a test that runs against a real server and, with the same expectations, against a recording of one.
type scenario struct {
	name string
	run  func(*fixture)
	// live means that it cannot be replayed, because it has concurrent sessions, depends on time, or needs more than a database.
	live bool
	// direct means that its sessions do not pass through a pgserver.Wire, which speaks no TLS.
	direct bool
	// ownServer means that it stops or reconfigures its server.
	ownServer bool
	// since18 means that it also has a recording of PostgreSQL 18 or later, which behaves differently.
	since18 bool
}

var scenarios = []scenario{
	{name: "changes", run: testChanges},
	{name: "transactions", run: testTransactions},
	{name: "confirming", run: testConfirming},
	{name: "relations", run: testRelations},
	{name: "keys while lagging", run: testKeysWhileLagging},
	{name: "DDL while lagging", run: testLagging},
	{name: "omitted values", run: testOmitted},
	{name: "column grants", run: testColumnGrants},
	{name: "excluded tables", run: testExcludedTables},
	{name: "old rows", run: testOldRows},
	{name: "COPY", run: testCopy},
	{name: "failures of the log", run: testLogFailures},
	{name: "types", run: testTypes},
	{name: "built-in types", run: testBuiltInTypes},
	{name: "numbers as text", run: testTextNumbers},
	{name: "SQL_ASCII", run: testAnyBytes},
	{name: "like Debezium", run: testLikeDebezium, live: true},
	{name: "generated columns", run: testGenerated, since18: true},
	{name: "partitions", run: testPartitions},
	{name: "partitions as tables", run: testPartitionsAsTables},
	{name: "keys of partitions", run: testKeysOfPartitions},
	{name: "inheritance", run: testInheritance},
	{name: "inventory", run: testInventory},
	{name: "nested partitions", run: testNestedPartitions},
	{name: "changes without events", run: testSilentChanges},
	{name: "former columns", run: testFormerColumns},
	{name: "undone changes", run: testUndoneChanges},
	{name: "scratch tables", run: testScratchTables},
	{name: "column lists", run: testColumnLists},

	{name: "cuts under load", run: testCutsUnderLoad, live: true},
	{name: "commit waits for a standby", run: testWaitingCommit, live: true},
	{name: "transaction open while publishing", run: testOpenTransaction},
	{name: "cut that waits", run: testWaitingCut, live: true},
	{name: "standby that is down", run: testWithholding, live: true, ownServer: true},
	{name: "snapshot", run: testSnapshot},
	{name: "cursors", run: testCursors},
	{name: "failures of a copy", run: testCopyFailures},
	{name: "rows by reference", run: testRefs},
	{name: "keys of extensions", run: testKeysOfExtensions},
	{name: "rewrite between cuts", run: testRewriteBetweenCuts},
	{name: "rewrite after the cut", run: testRewriteAfterCut},
	{name: "stale statistics", run: testStaleStatistics},

	{name: "list of tables", run: testTableList},
	{name: "defects", run: testDefects},
	{name: "no replica identity", run: testNoIdentity},
	{name: "fixes spare the application", run: testFixesSpareTheApplication, live: true},
	{name: "generated identities", run: testGeneratedIdentities, since18: true},
	{name: "other publications", run: testOtherPublications},
	{name: "publication modes", run: testPublicationModes},
	{name: "publishing", run: testPublishing},
	{name: "publication of somebody else", run: testForeignPublication},
	{name: "publication of a schema", run: testSchemaPublication},
	{name: "publication with exceptions", run: testExceptedTables},
	{name: "repairs", run: testRepairs},
	{name: "settings", run: testSettings, ownServer: true},

	{name: "slots", run: testSlots},
	{name: "failover slot", run: testFailoverSlot, since18: true},
	{name: "slot older than publication", run: testOldSlot},
	{name: "former owner", run: testFormerOwner},
	{name: "gaps", run: testGaps},
	{name: "restore", run: testRestore, ownServer: true},
	{name: "taking over from Debezium", run: testTakeOver},
	{name: "log that is not read", run: testUnreadLog, live: true},
	{name: "idle and shutdown", run: testIdleAndShutdown, live: true, ownServer: true},
	{name: "asynchronous commits", run: testAsynchronousCommits, live: true, ownServer: true},
	{name: "shutdown with unconfirmed log", run: testShutdown, live: true, ownServer: true},

	lifeCycle,
	{name: "wrong connection", run: testWrongConnection},
	{name: "search path", run: testSearchPath},
	{name: "TLS", run: testTLS, live: true, direct: true},
}

// TestServer runs all scenarios against the PostgreSQL in SLUICE_POSTGRES.
func TestServer(t *testing.T) {
	shared := startSharedServer(t)
	for _, s := range scenarios {
		t.Run(s.name, func(t *testing.T) { s.runLive(t, shared, "") })
	}
}

// The directories of the recordings.
const (
	before18 = "testdata/before18"
	since18  = "testdata/since18"
)

// TestRecorded replays the scenarios, and needs no server. With -record it replaces the recordings for the server's version.
func TestRecorded(t *testing.T) {
	if *record {
		recordScenarios(t)
		return
	}

	for _, dir := range []string{before18, since18} {
		for _, s := range scenarios {
			if s.isRecordedIn(dir) {
				t.Run(filepath.Base(dir)+"/"+s.name, func(t *testing.T) { s.run(newFixture(t, nil, pgserver.Replay(t, s.path(dir)))) })
			}
		}
	}
}

func recordScenarios(t *testing.T) {
	dir := before18
	if pgserver.Version(t) >= 18 {
		dir = since18
	}

	shared := startSharedServer(t)
	for _, s := range scenarios {
		if s.isRecordedIn(dir) {
			t.Run(filepath.Base(dir)+"/"+s.name, func(t *testing.T) { s.runLive(t, shared, s.path(dir)) })
		}
	}
}

func (s scenario) isRecordedIn(dir string) bool { return !s.live && (dir == before18 || s.since18) }

func (s scenario) path(dir string) string {
	return filepath.Join(dir, strings.ReplaceAll(strings.ToLower(s.name), " ", "-")+".gz")
}

func startSharedServer(t *testing.T) *pgserver.Server {
	return pgserver.Start(t, "autovacuum=off", "wal_writer_delay=5ms", "max_prepared_transactions=2", "track_commit_timestamp=on",
		"max_slot_wal_keep_size=1GB")
}

// runLive runs a scenario against a server. If it passes and path is not empty, its recording is saved there.
func (s scenario) runLive(t *testing.T, server *pgserver.Server, path string) {
	if s.ownServer {
		server = pgserver.Start(t, "autovacuum=off", "wal_writer_delay=5ms")
	} else {
		t.Cleanup(func() { empty(t, server) })
	}

	var wire *pgserver.Wire
	if !s.direct {
		wire = server.Record(t)
	}

	t.Cleanup(func() { // the fixture has closed the wire by then
		if path != "" && !t.Failed() {
			wire.Save(path)
		}
	})
	s.run(newFixture(t, server, wire))
}

// empty removes everything from the database postgres, which is faster than making a new one.
func empty(t *testing.T, server *pgserver.Server) {
	c := must(connect(context.Background(), optionsFor(server.Port, "postgres"), false))
	defer c.close()
	_, err := c.exec(context.Background(), `SET lock_timeout = 0;
		SELECT pg_terminate_backend(pid, 10000) FROM pg_stat_activity WHERE pid <> pg_backend_pid() AND application_name ~ '^sluice';
		SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE slot_type = 'logical' AND NOT temporary;
		DROP PUBLICATION IF EXISTS pub, theirs; DROP SCHEMA IF EXISTS public, other CASCADE; CREATE SCHEMA public; DROP ROLE IF EXISTS app`)
	if err != nil {
		t.Error(err)
	}
}
