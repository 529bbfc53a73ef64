//go:build real

package e2e

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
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

// postgres is a PostgreSQL server of this test.
type postgres struct{ bin, port string }

// startPostgres starts one. The server refuses to run as root: then it runs as the user postgres.
func startPostgres(t testing.TB, fsync string) *postgres {
	t.Helper()
	p := &postgres{bin: os.Getenv("SLUICE_POSTGRES"), port: port(ports.Address(t))}
	dir, err := os.MkdirTemp("", "sluice-pg-") // the parent folders of t.TempDir are accessible only to root
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	as := func(args ...string) []string { return args }

	if os.Getuid() == 0 {
		if out, err := exec.Command("chown", "postgres", dir).CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		as = func(args ...string) []string {
			return append([]string{"setpriv", "--reuid", "postgres", "--regid", "postgres", "--init-groups"}, args...)
		}
	}

	data := filepath.Join(dir, "data")
	cmd := as(filepath.Join(p.bin, "initdb"), "-D", data, "-U", "postgres", "-A", "trust", "-E", "UTF8", "--locale=C.UTF-8")
	c := exec.Command(cmd[0], cmd[1:]...)
	c.Dir = dir
	if out, err := c.CombinedOutput(); err != nil {
		t.Fatalf("initdb: %v\n%s", err, out)
	}

	cmd = as(filepath.Join(p.bin, "postgres"), "-D", data, "-p", p.port, "-c", "listen_addresses=127.0.0.1", "-c", "unix_socket_directories=",
		"-c", "wal_level=logical",
		"-c", "fsync="+fsync, "-c", "timezone=UTC")
	s := proc.Start(t, "postgres", nil, cmd[0], cmd[1:]...)
	proc.Eventually(t, time.Minute, "PostgreSQL answers", func() (bool, string) {
		select {
		case <-s.Done():
			t.Fatalf("postgres ended:\n%s", s.Output())
		default:
		}
		out, err := p.psql("select 1")
		return err == nil, out
	})
	return p
}

func port(address string) string { return address[strings.LastIndexByte(address, ':')+1:] }

func (p *postgres) psql(statement string) (string, error) {
	out, err := exec.Command(filepath.Join(p.bin, "psql"), "-h", "127.0.0.1", "-p", p.port, "-U", "postgres", "-v", "ON_ERROR_STOP=1", "-qAtc",
		statement).CombinedOutput()
	return strings.TrimSpace(string(out)), err
}

func (p *postgres) exec(t *testing.T, statement string) string {
	t.Helper()
	out, err := p.psql(statement)
	if err != nil {
		t.Fatalf("%s: %v\n%s", statement, err, out)
	}
	return out
}

// answers reports whether a URL answers with 200.
func answers(url string) (bool, string) {
	resp, err := http.Get(url) //nolint:gosec // an address of this test
	if err != nil {
		return false, err.Error()
	}
	defer resp.Body.Close()
	return resp.StatusCode == http.StatusOK, resp.Status
}

// startRegistry starts Apicurio Registry, which speaks Confluent's API as well.
func startRegistry(t *testing.T, home string) string {
	t.Helper()
	jars, _ := filepath.Glob(filepath.Join(home, "registry", "*-runner.jar"))
	if len(jars) != 1 {
		t.Fatalf("there is no registry in %s", home)
	}

	address := ports.Address(t)
	proc.Start(t, "registry", nil, "java", "-Xmx512m", "-Dquarkus.http.host=127.0.0.1", "-Dquarkus.http.port="+port(address), "-jar",
		jars[0]).Quiet()
	proc.Eventually(t, 3*time.Minute, "the registry is ready", func() (bool, string) { return answers("http://" + address + "/health/ready") })
	return "http://" + address
}

// startConnect starts a worker of Kafka Connect with the plugins below home.
func startConnect(t *testing.T, home, brokers string) string {
	t.Helper()
	url, _ := startConnectProcess(t, home, brokers)
	return url
}

func startConnectProcess(t *testing.T, home, brokers string, more ...string) (url string, _ *proc.Process) {
	t.Helper()
	dir, address := t.TempDir(), ports.Address(t)
	properties := strings.Join([]string{
		"bootstrap.servers=" + brokers, "group.id=connect", "config.storage.topic=_configs", "offset.storage.topic=_offsets",
		"status.storage.topic=_status",
		"config.storage.replication.factor=1", "offset.storage.replication.factor=1", "offset.storage.partitions=1",
		"status.storage.replication.factor=1", "status.storage.partitions=1",
		"key.converter=org.apache.kafka.connect.json.JsonConverter", "value.converter=org.apache.kafka.connect.json.JsonConverter",
		"scheduled.rebalance.max.delay.ms=0", "offset.flush.interval.ms=1000",
		"plugin.path=" + filepath.Join(home, "plugins"), "plugin.discovery=service_load", "listeners=http://" + address,
		"rest.advertised.host.name=127.0.0.1", strings.Join(more, "\n"),
	}, "\n")

	file := filepath.Join(dir, "connect.properties")
	if err := os.WriteFile(file, []byte(properties), 0o600); err != nil {
		t.Fatal(err)
	}

	p := proc.Start(t, "connect", nil, "java", "-Xms128m", "-Xmx1g", "-cp", filepath.Join(os.Getenv("SLUICE_KAFKA_LIBS"), "*"),
		"org.apache.kafka.connect.cli.ConnectDistributed", file)
	proc.Eventually(t, 4*time.Minute, "Kafka Connect is up", func() (bool, string) {
		select {
		case <-p.Done():
			t.Fatalf("connect ended:\n%s", p.Output())
		default:
		}
		return answers("http://" + address + "/connectors")
	})
	return "http://" + address, p
}

// inAvro adds the converters that write Avro to a source's configuration.
func inAvro(source map[string]string, registry string) {
	for _, side := range []string{"key", "value"} {
		source[side+".converter"] = "io.apicurio.registry.utils.converter.AvroConverter"
		for name, v := range map[string]string{
			"url":             registry + "/apis/registry/v2",
			"auto-register":   "true",
			"find-latest":     "true",
			"as-confluent":    "true",
			"headers.enabled": "false",
			"use-id":          "contentId",
		} {
			source[side+".converter.apicurio.registry."+name] = v
		}
	}
}

// create creates a connector in Kafka Connect.
func create(t *testing.T, connect, name string, config map[string]string) {
	t.Helper()
	body, err := json.Marshal(config)
	if err != nil {
		t.Fatal(err)
	}
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPut, connect+"/connectors/"+name+"/config", bytes.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}

	req.Header.Set("Content-Type", "application/json")
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}

	text, _ := io.ReadAll(resp.Body)
	resp.Body.Close()
	if resp.StatusCode != http.StatusCreated {
		t.Fatalf("%s: %s", resp.Status, text)
	}
}

// TestRealRegistry reads a PostgreSQL and a MariaDB database through Debezium, a real converter and a real registry, by Confluent's API
// and by Apicurio's own, and finds their rows in silver.
func TestRealRegistry(t *testing.T) {
	home := os.Getenv("SLUICE_DEBEZIUM")
	if home == "" || os.Getenv("SLUICE_POSTGRES") == "" {
		t.Skip("SKIPPED: SLUICE_DEBEZIUM and SLUICE_POSTGRES do not name Kafka Connect's plugins and PostgreSQL's programs")
	}

	k := proc.StartKafka(t, t.TempDir())
	db := startPostgres(t, "off")
	db.exec(t,
		`create table orders (id bigint primary key, customer int not null, status varchar(20), total numeric(12,2), paid boolean,
			placed timestamptz, day date, ref uuid, doc jsonb, rate float8);
insert into orders select i, i % 7, 'new', i * 1.25, i % 2 = 0, timestamptz '2026-03-14 09:26:53.123456Z' + i * interval '1 minute', `+
			`date '2026-01-01' + i,
 md5(i::text)::uuid, json_build_object('n', i), i / 8.0 from generate_series(1, 200) i`)

	url := startRegistry(t, home)
	connect := startConnect(t, home, k.Addr)
	source := map[string]string{
		"connector.class":             "io.debezium.connector.postgresql.PostgresConnector",
		"tasks.max":                   "1",
		"database.hostname":           "127.0.0.1",
		"database.port":               db.port,
		"database.user":               "postgres",
		"database.password":           "x",
		"database.dbname":             "postgres",
		"topic.prefix":                "shop",
		"plugin.name":                 "pgoutput",
		"slot.name":                   "shop",
		"publication.name":            "shop",
		"publication.autocreate.mode": "all_tables",
		"poll.interval.ms":            "100",
		"schema.name.adjustment.mode": "avro",
		"topic.creation.default.replication.factor": "1",
		"topic.creation.default.partitions":         "2",
	}

	inAvro(source, url)
	create(t, connect, "shop", source)

	n := newNode(t, k.Addr)
	n.start(t)
	n.ready(t)
	confluent := map[string]string{
		"value.converter": "io.confluent.connect.avro.AvroConverter",
		"value.converter.schema.registry.url": url +
			"/apis/ccompat/v7",
	}

	apicurio := map[string]string{
		"value.converter":                          "io.apicurio.registry.utils.converter.AvroConverter",
		"value.converter.apicurio.registry.url":    url + "/apis/registry/v2",
		"value.converter.apicurio.registry.use-id": "contentId",
	}

	for name, c := range map[string]map[string]string{"confluent": confluent, "apicurio": apicurio} {
		c["connector.class"] = "LakehouseSink"
		c["topics"] = "shop.public.orders"
		c["bronze.path"] = "bronze/" + name
		c["silver.path"] = "silver/" + name
		n.put(t, name, c)
	}

	proc.Eventually(t, 3*time.Minute, "Debezium reads the log", func() (bool, string) {
		out := db.exec(t, "select count(*) from pg_replication_slots where active")
		return out == "1", out
	})
	db.exec(t, "update orders set status = 'paid', total = total + 0.01 where id % 3 = 0")
	db.exec(t, "delete from orders where id % 10 = 0")
	db.exec(t, "update orders set id = id + 1000 where id = 7")
	db.exec(t, "insert into orders (id, customer) values (5000, 1)")

	want := &streams.Table{Name: "orders", Database: "postgresql", PrimaryKey: []string{"id"}}
	var pairs []string
	for _, c := range [][2]string{{"id", "bigint"}, {"customer", "integer"}, {"status", "character varying(20)"}, {"total", "numeric(12,2)"},
		{"paid", "boolean"},
		{"placed", "timestamp with time zone"}, {"day", "date"}, {"ref", "uuid"}, {"doc", "jsonb"}, {"rate", "double precision"}} {
		want.Columns = append(want.Columns, streams.Column{Name: c[0], Type: c[1]})
		pairs = append(pairs, fmt.Sprintf("'%s', %s::text", c[0], c[0]))
	}

	if err := json.Unmarshal([]byte(db.exec(t, "select json_agg(json_build_object("+strings.Join(pairs, ", ")+")) from orders")),
		&want.Rows); err != nil {
		t.Fatal(err)
	}

	for _, name := range []string{"confluent", "apicurio"} {
		proc.Eventually(t, 3*time.Minute, "silver by "+name+" is the database's table", func() (bool, string) {
			if _, err := os.Stat(filepath.Join(n.lake, "silver", name, "_delta_log")); err != nil {
				return false, err.Error()
			}
			diffs := want.Compare(n.cat(t, "silver/"+name))
			return len(diffs) == 0, strings.Join(diffs[:min(3, len(diffs))], "; ")
		})
	}

	t.Logf("FIGURE real registry: %d rows as the database has them, by both APIs", len(want.Rows))
	n.mariaDB(t, connect, url, k.Addr, confluent)
	n.firstSink(t, db, connect)
}
