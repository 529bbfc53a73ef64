package mysql

import (
	"errors"
	"maps"
	"testing"

	"sluice.io/sluice/connectors/capture"
)

// TestCheckOfOtherServers has settings that need a restart, replicas and old versions. Each case must yield one finding, or none.
func TestCheckOfOtherServers(t *testing.T) {
	type set = map[string]string
	type answers = map[string]any
	const cascading = "t|CREATE TABLE `t` (\n  CONSTRAINT `c` FOREIGN KEY (`id`) REFERENCES `p` (`id`) ON UPDATE SET NULL\n)"

	foreignKey := answers{"KEY_COLUMN_USAGE": table("t"), "SHOW CREATE TABLE": table(cascading)}
	for name, test := range map[string]struct {
		mariaDB   bool
		variables set // An empty value removes the variable.
		answers   answers
		want      []string
		warning   bool
	}{
		"all is well": {},
		"MySQL 8.0":   {answers: answers{"SHOW BINARY LOG STATUS": 1064}},
		"MySQL 5.7":   {variables: set{"binlog_row_metadata": "", "version": "5.7.44"}, want: []string{"version 5.7.44"}},
		"no log": {
			variables: set{"log_bin": "OFF"},
			answers:   answers{"SHOW BINARY LOG STATUS": table()},
			want:      []string{"log_bin is OFF", "[mysqld]\nlog_bin=binlog\n"},
		},
		"partial JSON": {
			variables: set{"binlog_row_value_options": "PARTIAL_JSON"},
			want:      []string{"SET PERSIST binlog_row_value_options = '';"},
		},
		"MariaDB's fix": {
			mariaDB:   true,
			variables: set{"binlog_format": "MIXED"},
			want:      []string{"SET GLOBAL binlog_format = ROW;", "binlog_format=ROW under [mysqld]"},
		},
		"log for a day":  {variables: set{"binlog_expire_logs_seconds": "86400"}},
		"log for ever":   {variables: set{"binlog_expire_logs_seconds": "0"}},
		"log for less":   {variables: set{"binlog_expire_logs_seconds": "86399"}, want: []string{"23h59m59s"}, warning: true},
		"server id 0":    {variables: set{"server_id": "0"}},
		"no replica":     {variables: set{"log_replica_updates": "OFF"}},
		"logging":        {variables: set{"log_replica_updates": "ON"}, answers: answers{"SHOW REPLICA STATUS": table("x")}},
		"unknown status": {variables: set{"log_replica_updates": "OFF"}, answers: answers{"SHOW REPLICA STATUS": 1227}},
		"replica": {
			variables: set{"log_replica_updates": "OFF"},
			answers:   answers{"SHOW REPLICA STATUS": table("x")},
			want:      []string{"is a replica", "log_replica_updates=ON"},
		},
		"old replica": {
			variables: set{"log_slave_updates": "OFF"},
			answers:   answers{"SHOW SLAVE STATUS": table("x")},
			want:      []string{"log_slave_updates=ON"},
		},
		"MariaDB's replica": {
			mariaDB:   true,
			variables: set{"log_slave_updates": "OFF"},
			answers:   answers{"SLAVES_RUNNING": table("1")},
			want:      []string{"log_slave_updates=ON"},
		},
		"log in InnoDB": {mariaDB: true, variables: set{"binlog_storage_engine": "innodb"}, want: []string{"binlog_storage_engine is innodb"}},
		"whole rows":    {mariaDB: true, variables: set{"binlog_row_event_fragment_threshold": "1073741824"}},
		"fragments": {
			mariaDB:   true,
			variables: set{"binlog_row_event_fragment_threshold": "1024"},
			want:      []string{"SET GLOBAL binlog_row_event_fragment_threshold = 1073741824;"},
			warning:   true,
		},
		"logged database":    {answers: answers{"SHOW BINARY LOG STATUS": table("b.000001|4|c,d|d")}},
		"other databases":    {answers: answers{"SHOW BINARY LOG STATUS": table("b.000001|4|c,dd|")}, want: []string{"d.t", "binlog_do_db"}},
		"ignored database":   {answers: answers{"SHOW BINARY LOG STATUS": table("b.000001|4||c,d")}, want: []string{"binlog_ignore_db"}},
		"no status":          {answers: answers{"SHOW BINARY LOG STATUS": 1227}, want: []string{"GRANT REPLICATION CLIENT ON *.* TO 'app'@'%';"}},
		"cascade":            {answers: foreignKey, want: []string{"ON UPDATE SET NULL", "sluice source snapshot shop d.t"}, warning: true},
		"logged cascade":     {answers: foreignKey, variables: set{"innodb_native_foreign_keys": "OFF"}},
		"cascade elsewhere":  {answers: answers{"KEY_COLUMN_USAGE": table("excluded"), "SHOW CREATE TABLE": table(cascading)}},
		"dropped meanwhile":  {answers: answers{"KEY_COLUMN_USAGE": table("t"), "SHOW CREATE TABLE": 1146}},
		"without columns":    {answers: answers{".COLUMNS": table()}, want: []string{"select no table"}, warning: true},
		"name in other case": {answers: answers{"information_schema.TABLES": table("D|t|BASE TABLE|MyISAM|0|", "d|t|BASE TABLE|InnoDB|0|")}},
	} {
		t.Run(name, func(t *testing.T) {
			variables := set{"log_bin": "ON", "binlog_format": "ROW", "binlog_row_image": "FULL", "binlog_row_metadata": "FULL"}
			maps.Copy(variables, test.variables)
			var rows [][]string
			for name, value := range variables {
				if value != "" {
					rows = append(rows, []string{name, value})
				}
			}

			server := &fakeServer{mariaDB: test.mariaDB, answers: maps.Clone(test.answers), events: newBinlog(false).events}
			server.answer("SHOW GLOBAL VARIABLES", rows)
			if variables["log_bin"] == "OFF" {
				server.events = [][]byte{errorPacket(0, 1236, "Binary log is not open")[4:]}
			}

			f := server.connect(t)
			f.o.Tables.Exclude = only("d.excluded").Include
			findings := must(f.db.Check(f.ctx))(f)
			if len(findings) != min(len(test.want), 1) {
				t.Fatalf("got %v, want %q", findings, test.want)
			}
			if test.want != nil {
				wantError[*capture.Finding](f, &findings[0], test.want...)
				f.equal(findings[0].Warning, test.warning)
			}
		})
	}
}

// Only some errors mean that another cut may succeed.
func TestErrorsOfCuts(t *testing.T) {
	server := &fakeServer{answers: map[string]any{"UNIX_TIMESTAMP": table("1")}}
	f := server.connect(t)
	tables := []capture.TableID{f.id("t")}
	c := f.cut("t", 1)
	s := must(c.Scan(f.ctx, 0, f.id("t"), ""))(f)
	for _, number := range []int{1412, 1146, 1049, 1054, 1176, 1205, 1213, 1142} {
		server.answer("FORCE INDEX", number)
		_, err := s.Next(f.ctx, 0)
		void := number != 1142
		readErr := s.Read(f.ctx, 0, "TRUE", nil)
		f.equal([]any{number, errors.Is(err, capture.ErrVoid), errors.Is(readErr, capture.ErrVoid)}, []any{number, void, void})
	}

	// A key whose bound does not advance must not yield ranges for ever.
	server.answer("FORCE INDEX", table("5"))
	f.equal(len(f.ranges(s, 0)), 2)

	server.answer("information_schema.TABLES", table())
	_, err := c.Scan(f.ctx, 0, f.id("t"), "")
	f.equal(errors.Is(err, capture.ErrVoid), true)

	server.answer("INNODB_TRX", table("0|2026-01-01"))
	for _, number := range []int{1205, 1213, 1836, 1290} {
		server.answer("LOCK TABLES", number)
		_, err := f.db.Cut(f.ctx, tables, 1, 0)
		wantError[*capture.BusyError](f, err, "XA RECOVER")
	}

	// A source that copies no tables can run without the privilege to lock them.
	f.o.SnapshotMode = capture.NoData
	server.answer("LOCK TABLES", 1142)
	_, err = f.db.Cut(f.ctx, tables, 1, 0)
	found, ok := errors.AsType[*capture.Finding](err)
	f.equal(ok && found.Warning, true)
}

func TestAttach(t *testing.T) {
	const uuid = "01234567-89ab-cdef-0123-456789abcdef"
	server := &fakeServer{
		events: newBinlog(false).events,
		answers: map[string]any{
			"SELECT @@global.gtid_owned":    table(uuid + ":6#41:7#42"),
			"SELECT @@global.gtid_executed": table(uuid + ":1-5"),
		},
	}

	f := server.connect(t)
	at := must(f.db.Attach(f.ctx))(f)
	want := resume{Version: 1, Server: "7", place: place{"b.000001", 1000}, Created: fileTime, GTIDs: uuid + ":1-7"}
	f.equal(must(parseResume(at.Resume))(f), want)

	server.answer("SHOW BINARY LOG STATUS", table("b.000001|4294967296||"))
	_, err := f.db.Attach(f.ctx)
	wantError[error](f, err, "FLUSH BINARY LOGS")

	server.answer("SHOW BINARY LOGS", table())
	_, err = f.db.Retained(f.ctx, at)
	wantError[error](f, err, "writes no binary log")
}
