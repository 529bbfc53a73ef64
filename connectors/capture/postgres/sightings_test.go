package postgres

// testUndoneChanges changes rows under a definition that is gone again at the next poll of the catalog.
func testUndoneChanges(f *fixture) {
	f.start(`CREATE TABLE t (id int PRIMARY KEY, v int) PARTITION BY LIST (id); CREATE TABLE t1 PARTITION OF t FOR VALUES IN (1);
		INSERT INTO t VALUES (1, 1); CREATE SCHEMA other`)

	for _, step := range [][2]string{
		{"GRANT SELECT ON t TO PUBLIC; CREATE INDEX ON t (v); UPDATE t SET v = 2", ""},
		{"CREATE TABLE t2 PARTITION OF t FOR VALUES IN (2); INSERT INTO t VALUES (2)", ""},
		{"UPDATE t SET v = 3; ALTER TABLE t ADD w int; UPDATE t SET v = 4", ""},
		{"ALTER TABLE t DETACH PARTITION t1; UPDATE t1 SET v = 5; ALTER TABLE t ATTACH PARTITION t1 FOR VALUES IN (1)",
			"a partition was detached and attached again"},
		{"CREATE TABLE t3 PARTITION OF t FOR VALUES IN (3); INSERT INTO t VALUES (3); COMMIT; TRUNCATE t3",
			"a partition was truncated or rewritten"},
		{"CREATE TABLE t4 PARTITION OF t FOR VALUES IN (4); INSERT INTO t VALUES (4); DROP TABLE t4",
			"a partition that had changes was detached or dropped"},
		{"ALTER TABLE t RENAME TO u; UPDATE u SET v = 6; ALTER TABLE u RENAME TO t",
			"it had another name or schema for a time, or has another owner"},
		{"ALTER TABLE t SET SCHEMA other; UPDATE other.t SET v = 7; ALTER TABLE other.t SET SCHEMA public",
			"it had another name or schema for a time, or has another owner"},
		{"ALTER TABLE t RENAME v TO x; UPDATE t SET x = 8; ALTER TABLE t RENAME x TO v", "it had changes while a column had another name"},
		{"ALTER SCHEMA public RENAME TO away; ALTER TABLE away.t ALTER v SET DEFAULT 0; UPDATE away.t SET v = 9; " +
			"ALTER SCHEMA away RENAME TO public", "it had changes while its schema had another name"},
		{"UPDATE t SET v = 10", ""},
	} {
		old := f.entries()["t"].Stamp
		f.sql(step[0])
		f.changes()
		if got := f.db.Changed(old, f.entries()["t"].Stamp); got != step[1] {
			f.Errorf("after %s: got %q, want %q", step[0], got, step[1])
		}
	}

	// The source stops after it has read the changes of a new partition, and before it has polled the catalog.
	old := f.entries()["t"].Stamp
	f.sql("CREATE TABLE t5 PARTITION OF t FOR VALUES IN (5); INSERT INTO t VALUES (5)")
	f.changes()
	at := f.log.Position()
	f.log.Close()
	f.sql("DROP TABLE t5")
	f.connect()
	f.equal(f.db.Changed(old, f.entries()["t"].Stamp), "")
	f.ok(f.open(at, nil))
	f.equal(f.db.Changed(old, f.entries()["t"].Stamp), "a partition that had changes was detached or dropped")

	// A stamp of an earlier release has no versions of names and links.
	f.equal(f.db.Changed(`{"t":7,"p":[{"o":8,"f":9}]}`, `{"t":7,"p":[{"o":8,"f":9,"l":"e31f04fa"}],"n":5}`), "")
}

func testScratchTables(f *fixture) {
	f.options.PublicationMode = allTables
	f.start(simple, "CREATE SCHEMA repack; CREATE TABLE repack.log_16400 (id int PRIMARY KEY)")
	f.sql("CREATE TABLE repack.table_16400 AS SELECT 1; INSERT INTO repack.log_16400 VALUES (1); INSERT INTO t VALUES (1, 1)")
	f.expect("insert t (*id=1 v=1)")
	f.equal(len(f.entries()), 1)
	f.sql("DROP SCHEMA repack CASCADE")
}
