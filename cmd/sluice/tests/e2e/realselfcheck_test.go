//go:build real

package e2e

import (
	"fmt"
	"maps"
	"os"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/internal/testkit/proc"
)

// TestSinkChecksItself gives a sink behind Debezium an account that may only select. Values of many types must compare as equal, both from
// a snapshot and from the log, and what Debezium's events do not show must become notices.
func TestSinkChecksItself(t *testing.T) {
	home := os.Getenv("SLUICE_DEBEZIUM")
	if home == "" || os.Getenv("SLUICE_POSTGRES") == "" {
		t.Skip("SKIPPED: SLUICE_DEBEZIUM and SLUICE_POSTGRES do not name Kafka Connect's plugins and PostgreSQL's programs")
	}

	kafka := proc.StartKafka(t, t.TempDir())
	connect := startConnect(t, home, kafka.Addr)
	n := newNode(t, kafka.Addr)
	n.start(t)
	n.ready(t)

	t.Run("PostgreSQL", func(t *testing.T) { selfCheck{t, n, connect, "pg"}.postgres() })
	t.Run("MariaDB", func(t *testing.T) { selfCheck{t, n, connect, "maria"}.mariaDB(kafka.Addr) })
}

// selfCheck is a connector of Debezium and a sink with the same name.
type selfCheck struct {
	t             *testing.T
	node          *node
	connect, name string
}

// valuesByType returns the definition of columns, and their values, for a list of the form TYPE=VALUE|TYPE=VALUE.
func valuesByType(list string) (columns, values string) {
	for i, entry := range strings.Split(list, "|") {
		columnType, value, _ := strings.Cut(strings.TrimSpace(entry), "=")
		columns += fmt.Sprintf(", c%d %s", i, columnType)
		values += ", " + value
	}
	return columns, values
}

func (s selfCheck) postgres() {
	t := s.t
	db := startPostgres(t, "off")
	columns, values := valuesByType(`bool=true | int2=-2 | int8=9007199254740993 | real=1.2345678 | float8=0.1 | numeric(12,2)=1.5 |
		numeric=1.2300 | numeric(50,2)=7 | char(4)='a' | varchar(9)='grün' | bytea='\x00ff' | json='{"b": 1,  "a":2}' | jsonb='{"b":1,"a":[2]}' |
		uuid=md5('a')::uuid | date='0099-01-02' | time='01:02:03.456789' | time(0)='24:00:00' | timetz='01:02:03.5+02' |
		timestamp='2026-03-14 09:26:53.123456' | timestamp(0)='0001-01-01' | timestamptz='2026-03-14 09:26:53.12+05' | float8='NaN' |
		date='9999-12-31' | interval='1 year 2 mons 3 days 4.5 sec' | inet='192.0.2.1' | cidr='192.0.2.0/24' |
		macaddr='08:00:2b:01:02:03' | mood='ok' | positive=4 | citext='Ab' | ltree='a.b' | int[]='{1,NULL}' | text[]='{"a b",c}' |
		uuid[]=array[md5('a')::uuid] | jsonb[]=array['{"a":1}'::jsonb] | date[]='{2026-01-02}' | bit(1)='1' | bit(10)='0000000101' |
		varbit='101' | point='(1,2.5)' | xml='<a/>' | oid=7 | timestamptz='0001-01-01 00:00Z' |
		tsvector='a b' | int4range='[1,3)' | pg_lsn='0/1'`)

	db.exec(t, `create extension citext; create extension ltree; create type mood as enum ('ok'); create domain positive as int;
		create table kinds (id int primary key`+columns+`); insert into kinds values (1`+values+`);
		create table busy (id int primary key, n int); insert into busy select i, 0 from generate_series(1, 50) i;
		create table quiet (id int primary key, doc bytea); insert into quiet values (1, '{}');
		create table retyped (id int primary key, n text); insert into retyped values (1, '1');
		create table emptied (id int primary key); insert into emptied values (1);
		create table doomed (id int primary key); insert into doomed values (1);
		create table parts (id int primary key) partition by range (id); create table part partition of parts default;
		insert into parts values (1);
		create role reader login in role pg_read_all_data; alter role reader set default_transaction_read_only = on`)

	s.start("public", map[string]string{
		"connector.class":             "io.debezium.connector.postgresql.PostgresConnector",
		"database.port":               db.port,
		"database.user":               "postgres",
		"database.dbname":             "postgres",
		"plugin.name":                 "pgoutput",
		"publish.via.partition.root":  "true",
		"publication.autocreate.mode": "filtered",
	})

	db.exec(t, "insert into kinds values (2"+values+"); insert into kinds (id) values (3)")
	expect.Contains(t, s.verifyBesideWrites(db.psql, "busy", 0), "in its own way: c43, c44, c45\n")

	s.wait(0, "public.quiet", "2m")

	db.exec(t, `alter table quiet alter doc type jsonb using convert_from(doc, 'UTF8')::jsonb, add plan text default 'free';
		alter table retyped alter n type int using n::int; truncate emptied; drop table doomed;
		create table fresh (n int); insert into fresh values (1), (2)`)
	expect.Contains(t, s.wait(1, "public.quiet", "20s"), "the notice source-table-")

	const publish = `ALTER TABLE "public"."fresh" REPLICA IDENTITY FULL;` + "\n" +
		`ALTER PUBLICATION "dbz_publication" ADD TABLE ONLY "public"."fresh";`
	s.awaitNotices("missing columns (plan)", "column doc has another type", "column n has another type", "public.part is a partition",
		"public.emptied in the database: 1 extra row", "public.doomed was dropped", strings.Trim(strconv.Quote(publish), `"`))

	db.exec(t, publish)
	s.awaitNotices("public.fresh in the database: 2 missing rows")
	out := s.verifyBesideWrites(db.psql, "busy", 1)
	expect.Contains(t, out, "differs from the database in 3 of 7 tables")
	expect.Equal(t, db.exec(t, "select count(*) from pg_replication_slots"), "1")

	db.exec(t, "alter role reader nologin")
	s.awaitNotices("database-unchecked")
	db.exec(t, "insert into busy values (777777, 0)")
	s.awaitRow("public.busy", "777777")
}

func (s selfCheck) mariaDB(brokers string) {
	t := s.t
	db := proc.StartMariaDB(t, "--sql-mode=", "--default-time-zone=+02:00")
	columns, values := valuesByType(`boolean=true | tinyint(1)=5 | tinyint unsigned=200 | int unsigned=4000000000 | bigint unsigned=7 |
		double=0.1 | decimal(10,3)=1.5 | char(4)='a ' | varchar(9) charset latin1='grün' | longtext='ü' | binary(3)='a' | blob=x'00ff' |
		json='{"b": 1,  "a":2}' | enum('a','b')='b' | set('a','b')='a,b' | bit(1)=1 | bit(10)=5 | year=2026 | date='2026-01-02' |
		time(6)='-100:02:03.456789' | datetime='2026-03-14 09:26:53' | datetime(6)='2026-03-14 09:26:53.123456' |
		timestamp(3) null='2026-03-14 09:26:53.12' | datetime='0000-00-00' | datetime not null default '0000-00-00'='0000-00-00' |
		date not null='0000-00-00' | timestamp not null default '0000-00-00'='0000-00-00' | point=point(1,2) |
		uuid='123e4567-e89b-12d3-a456-426655440001' | float=1.2345678`)

	db.Exec(t, `create database shop; use shop; create table kinds (id int primary key`+columns+`); insert into kinds values (1`+values+`);
		create table busy (id int primary key, n int); insert into busy select seq, 0 from seq_1_to_50;
		create table child (id int primary key, busy int, foreign key (busy) references busy (id) on delete cascade);
		create table grandchild (id int primary key, child int, foreign key (child) references child (id) on delete set null);
		insert into child values (1, 1), (2, 2); insert into grandchild values (1, 1), (2, 2);
		create table uniq (code int, n int, unique (code)); insert into uniq values (1, 1);
		create user reader@'%' identified by 'pw'; grant select on shop.* to reader@'%'`)

	s.start("shop", map[string]string{
		"connector.class":       "io.debezium.connector.mariadb.MariaDbConnector",
		"database.port":         strconv.Itoa(db.Port),
		"database.user":         "root",
		"database.server.id":    "5401",
		"database.include.list": "shop",

		"schema.history.internal.kafka.bootstrap.servers": brokers,
		"schema.history.internal.kafka.topic":             "_history",
	})

	db.Exec(t, "use shop; insert into kinds values (2"+values+"); insert into kinds (id) values (3);"+
		"create table later (id int primary key"+columns+"); insert into later select * from kinds")
	expect.Contains(t, s.verifyBesideWrites(db.Query, "shop.busy", 0), "in its own way: c29\n")

	db.Exec(t, "use shop; rename table uniq to renamed; delete from busy where id = 1")
	s.awaitNotices("shop.child in the database: 1 extra row", "shop.grandchild in the database: 1 different row",
		"shop.renamed in the database: 1 missing row", "shop.uniq was dropped")

	// The binary log ends with the last event, which confirms the difference although nobody writes.
	expect.Contains(t, s.verify(1, "shop.child"), "id=1: extra")
}

func (s selfCheck) start(schema string, debezium map[string]string) {
	maps.Copy(debezium, map[string]string{"database.hostname": "127.0.0.1", "database.password": "pw", "topic.prefix": s.name})
	sink := map[string]string{
		"connector.class":                       "LakehouseSink",
		"topics.regex":                          s.name + `\..+`,
		"schema.follow.delay.ms":                "2000",
		"debezium.signal.kafka.topic":           "signals",
		"debezium.notification.sink.topic.name": "notifications",
	}

	for key, value := range debezium {
		sink["debezium."+key] = value
	}
	sink["debezium.database.user"] = "reader"

	debezium["topic.creation.default.replication.factor"] = "1"
	debezium["topic.creation.default.partitions"] = "1"
	create(s.t, s.connect, s.name, debezium)
	s.node.put(s.t, s.name, sink)
	s.awaitRow(schema+".busy", "50")
}

func (s selfCheck) awaitRow(table, value string) {
	proc.Eventually(s.t, 3*time.Minute, "the row is in silver", func() (bool, string) {
		out, status := sluice(s.t, "table", "cat", s.node.at("silver/"+s.name+"."+table))
		return status == 0 && strings.Contains(out, value), out
	})
}

// verify runs the command, and checks its exit status. No difference may be unconfirmed.
func (s selfCheck) verify(wantStatus int, tables ...string) string {
	out, status := sluice(s.t, append([]string{"source", "verify", "--url", s.node.rest, s.name}, tables...)...)
	s.t.Log(out)
	expect.Equal(s.t, status, wantStatus)
	expect.Equal(s.t, strings.Contains(out, "unconfirmed"), false)
	return out
}

// wait waits for a table, and checks the exit status.
func (s selfCheck) wait(wantStatus int, table, timeout string) string {
	out, status := sluice(s.t, "table", "wait", "--url", s.node.rest, "--timeout", timeout, "silver/"+s.name+"."+table)
	expect.Equal(s.t, status, wantStatus, out)
	return out
}

func (s selfCheck) verifyBesideWrites(exec func(string) (string, error), table string, wantStatus int) string {
	var writer sync.WaitGroup
	defer writer.Wait()
	done := make(chan struct{})
	defer close(done)

	writer.Go(func() {
		for i := 0; ; i++ {
			out, err := exec(fmt.Sprintf("update %s set n = n + 1 where id in (1, %d)", table, i%50))
			expect.Nil(s.t, err, out)
			select {
			case <-done:
				return
			case <-time.After(200 * time.Millisecond):
			}
		}
	})
	return s.verify(wantStatus)
}

func (s selfCheck) awaitNotices(parts ...string) {
	for _, part := range parts {
		s.node.awaitAnswer(s.t, "GET", "/sluice/v1/connectors/"+s.name+"/notices", nil, part)
	}
}
