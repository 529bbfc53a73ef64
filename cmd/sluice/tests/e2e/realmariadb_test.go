//go:build real

package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/internal/testkit/ports"
	"sluice.io/sluice/internal/testkit/proc"
	"sluice.io/sluice/internal/testkit/streams"
)

// mariadb is a MariaDB server of this test.
type mariadb struct{ port string }

func startMariaDB(t *testing.T) *mariadb {
	t.Helper()
	m := &mariadb{port: port(ports.Address(t))}
	dir := t.TempDir()
	data, user := filepath.Join(dir, "data"), fmt.Sprintf("--user=%s", os.Getenv("USER"))
	if os.Getuid() == 0 {
		user = "--user=root"
	}

	out, err := exec.Command("mariadb-install-db", "--no-defaults", user, "--datadir="+data, "--auth-root-authentication-method=normal",
		"--skip-test-db").CombinedOutput()
	if err != nil {
		t.Fatalf("mariadb-install-db: %v\n%s", err, out)
	}

	init := filepath.Join(dir, "init.sql")
	if err := os.WriteFile(init, []byte("SET SQL_LOG_BIN=0;\nCREATE OR REPLACE USER 'root'@'127.0.0.1' IDENTIFIED BY 'pw';\nGRANT ALL ON "+
		"*.* TO 'root'@'127.0.0.1' WITH GRANT OPTION;\n"), 0o600); err != nil {
		t.Fatal(err)
	}

	s := proc.Start(t, "mariadb", nil, "mariadbd", "--no-defaults", user, "--datadir="+data, "--socket="+filepath.Join(dir, "s"),
		"--pid-file="+filepath.Join(dir, "pid"),
		"--bind-address=127.0.0.1", "--port="+m.port, "--server-id=223344", "--log-bin=binlog", "--binlog-format=ROW", "--binlog-row-image=FULL",
		"--binlog-row-metadata=FULL",
		"--skip-name-resolve", "--character-set-server=utf8mb4", "--default-time-zone=+00:00", "--innodb-buffer-pool-size=64M",
		"--init-file="+init)

	proc.Eventually(t, time.Minute, "MariaDB answers", func() (bool, string) {
		select {
		case <-s.Done():
			t.Fatalf("mariadbd ended:\n%s", s.Output())
		default:
		}
		out, err := m.query("select 1")
		return err == nil, out
	})
	return m
}

func (m *mariadb) query(statement string) (string, error) {
	out, err := exec.Command("mariadb", "--no-defaults", "-h", "127.0.0.1", "-P", m.port, "-u", "root", "-ppw", "-N", "-r", "-e",
		statement).CombinedOutput()
	return strings.TrimSpace(string(out)), err
}

func (m *mariadb) exec(t *testing.T, statement string) string {
	t.Helper()
	out, err := m.query(statement)
	if err != nil {
		t.Fatalf("%s: %v\n%s", statement, err, out)
	}
	return out
}

// mariaDB reads a table of MariaDB in Avro and finds its rows in silver.
func (n *node) mariaDB(t *testing.T, connect, registry, brokers string, converter map[string]string) {
	t.Helper()
	db := startMariaDB(t)
	db.exec(t,
		`create database store; create table store.items (id int unsigned primary key, name varchar(40) not null,
			price decimal(10,3), stock bigint, weight double, made date,
			seen datetime(6), kind enum('a','b'));
			insert into store.items select seq, concat('item ', seq), seq * 1.125, seq * 1000, seq / 8, date '2026-01-01' + interval seq day,
			timestamp '2026-03-14 09:26:53.123456' + interval seq minute, if(seq % 2, 'a', 'b') from store.seq_1_to_100`)

	source := map[string]string{
		"connector.class":             "io.debezium.connector.mariadb.MariaDbConnector",
		"tasks.max":                   "1",
		"database.hostname":           "127.0.0.1",
		"database.port":               db.port,
		"database.user":               "root",
		"database.password":           "pw",
		"database.server.id":          "5401",
		"database.include.list":       "store",
		"topic.prefix":                "maria",
		"poll.interval.ms":            "100",
		"schema.name.adjustment.mode": "avro",
		"schema.history.internal.kafka.bootstrap.servers": brokers,
		"schema.history.internal.kafka.topic":             "_history.maria",
		"topic.creation.default.replication.factor":       "1",
		"topic.creation.default.partitions":               "2",
	}

	inAvro(source, registry)
	create(t, connect, "maria", source)
	own := map[string]string{"topics": "maria.store.items", "bronze.path": "bronze/maria", "silver.path": "silver/maria"}
	for k, v := range converter {
		if _, there := own[k]; !there {
			own[k] = v
		}
	}

	n.put(t, "maria", own)
	proc.Eventually(t, 3*time.Minute, "the snapshot is in silver", func() (bool, string) {
		_, err := os.Stat(filepath.Join(n.lake, "silver", "maria", "_delta_log"))
		return err == nil, n.failedTasks(t, "maria")
	})

	db.exec(t, "update store.items set price = price + 0.001, name = 'grün' where id % 3 = 0; delete from store.items where id % 10 = 0; "+
		"update store.items set id = id + 1000 where id = 7; "+
		"insert into store.items (id, name) values (4000000000, 'last')")
	want := &streams.Table{Name: "items", Database: "mariadb", PrimaryKey: []string{"id"}}
	var pairs []string
	for _, c := range [][2]string{{"id", "int(10) unsigned"}, {"name", "varchar(40)"}, {"price", "decimal(10,3)"}, {"stock", "bigint(20)"},
		{"weight", "double"}, {"made", "date"},
		{"seen", "datetime(6)"}, {"kind", "enum('a','b')"}} {
		want.Columns = append(want.Columns, streams.Column{Name: c[0], Type: c[1]})
		pairs = append(pairs, fmt.Sprintf("'%s', cast(%s as char)", c[0], c[0]))
	}

	text := db.exec(t, "set session group_concat_max_len = 10000000; select concat('[', group_concat(json_object("+strings.Join(pairs, ", ")+
		")), ']') from store.items")
	if err := json.Unmarshal([]byte(text), &want.Rows); err != nil {
		t.Fatalf("%v: %.200s", err, text)
	}

	proc.Eventually(t, 3*time.Minute, "silver is MariaDB's table", func() (bool, string) {
		diffs := want.Compare(n.cat(t, "silver/maria"))
		return len(diffs) == 0, strings.Join(diffs[:min(3, len(diffs))], "; ") + n.failedTasks(t, "maria")
	})
	t.Logf("FIGURE real registry: %d rows of MariaDB as the database has them", len(want.Rows))
}
