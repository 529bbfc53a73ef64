//go:build real

package e2e

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/testkit/engines"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/internal/testkit/proc"
)

// installation is a Debezium that was set up without Sluice in mind. It signs in to Kafka with SASL, and nothing creates topics for it.
type installation struct {
	*behindDebezium
	debezium, sink map[string]string
	// blanks fills in what the advice leaves to the operator.
	blanks *strings.Replacer
}

func startInstallation(t *testing.T, db *appDatabase, properties string) *installation {
	kafka, secure := proc.StartSecureKafka(t, t.TempDir())
	s := &installation{
		behindDebezium: &behindDebezium{cluster: prepare(t, 3, stack{broker: kafka}), t: t, db: db, connect: &node{}},
		debezium: propertiesIn(`topic.prefix=shop database.hostname=127.0.0.1 database.password=pw poll.interval.ms=100
			signal.poll.interval.ms=500 database.port=` + db.port + " " + properties),
		sink: propertiesIn(`connector.class=LakehouseSink topics.regex=shop(\..+)?|__debezium-heartbeat\.shop`),
	}

	s.read = map[string][]string{}
	s.reader = engines.Start(t, "delta-rs")
	maps.Copy(s.debezium, db.debezium)

	jaas := secure.JAAS("plain.PlainLoginModule", secure.Password)
	escape := strings.NewReplacer(`\`, `\\`).Replace
	s.blanks = strings.NewReplacer("# signal.consumer.", "signal.consumer.", "<BROKERS>", secure.SASLPlaintext,
		"<SECURITY_PROTOCOL>", "SASL_PLAINTEXT", "<SASL_MECHANISM>", "PLAIN", "<SASL_JAAS_CONFIG>", escape(jaas))

	var worker []string
	for name, value := range map[string]string{"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "PLAIN", "sasl.jaas.config": jaas} {
		worker = append(worker, name+"="+escape(value), "producer."+name+"="+escape(value))
		if db.kind == "mariadb" {
			s.debezium["schema.history.internal.kafka.bootstrap.servers"] = secure.SASLPlaintext
			s.debezium["schema.history.internal.producer."+name] = value
			s.debezium["schema.history.internal.consumer."+name] = value
		}
	}

	s.topic("shop", 1)
	for table := range db.tables(t) {
		s.topic("shop."+db.schema+"."+table, 2)
	}
	s.connect.rest, s.connect.Process = startConnectProcess(t, os.Getenv("SLUICE_DEBEZIUM"), secure.SASLPlaintext, worker...)
	create(t, s.connect.rest, "shop", s.debezium)

	for _, n := range s.nodes {
		n.env = append(n.env, "READER_PASSWORD="+readerPassword)
	}
	s.startNodes()
	s.nodes[0].put(t, "shop", s.sink)
	s.awaitEqual()
	return s
}

func (s *installation) check() (printed string, exitCode int) {
	file := filepath.Join(s.t.TempDir(), "shop.json")
	expect.NoError(s.t, os.WriteFile(file, expect.Must(json.Marshal(map[string]any{"name": "shop", "config": s.debezium})), 0o600))
	return sluice(s.t, "source", "check", file)
}

var (
	printedStep  = regexp.MustCompile(`(?m)^Step \d+, in (\w+).*\nOther consumers .+\n\n((?:    .+\n)+)`)
	printedTopic = regexp.MustCompile(`--create --if-not-exists --partitions 1 --topic (\S+)`)
)

// takePrintedSteps follows the advice, and returns it. After each step, a change of the table orders must still reach silver.
func (s *installation) takePrintedSteps() string {
	printed, _ := s.check()
	s.t.Log(printed)
	expect.Equal(s.t, strings.Contains(printed, "secret"), false, "Kafka's password is printed")

	for _, step := range printedStep.FindAllStringSubmatch(printed, -1) {
		s.takeStep(step[1], s.blanks.Replace(step[2]))
		s.db.exec("UPDATE orders SET n = n + 1 WHERE id = 1")
		s.awaitEqual()
	}

	again, exitCode := s.check()
	expect.Equal(s.t, exitCode == 0 && !strings.Contains(again, ", in Debezium"), true, again)
	return printed
}

func (s *installation) takeStep(place, lines string) {
	pasted := func() map[string]string { return expect.Must(config.FileDocuments("step.properties", lines))[0].Config }
	switch place {
	case "Kafka":
		for _, command := range printedTopic.FindAllStringSubmatch(lines, -1) {
			if command[1] != "shop" { // That one exists.
				s.topic(command[1], 1)
			}
		}
	case "Debezium":
		mark := fmt.Sprint("step", len(s.debezium))
		maps.Copy(s.debezium, pasted())
		s.debezium["note"] = mark
		s.connect.awaitAnswer(s.t, "PUT", "/connectors/shop/config", s.debezium, mark)
		s.connect.awaitAnswer(s.t, "GET", "/connectors/shop/tasks", nil, mark)
	default:
		maps.Copy(s.sink, pasted())
		s.sink["schema.follow.delay.ms"] = "5000"
		s.nodes[0].put(s.t, "shop", s.sink)
	}
}

// command repeats a command until it succeeds, since the sink's task may still be starting.
func (s *installation) command(line string) (printed string) {
	s.await(line, func() []string {
		out, exitCode := sluice(s.t, append(strings.Fields(line), "--url", s.nodes[0].rest)...)
		if exitCode != 0 {
			return []string{out}
		}
		printed = out
		return nil
	})
	return printed
}

// TestRealAdviceForARunningDebezium has a publication for all tables, a transform that fails on heartbeats, and one that would send
// notifications to a topic that does not exist.
func TestRealAdviceForARunningDebezium(t *testing.T) {
	db := startAppPostgres(t)
	db.exec(`CREATE TABLE orders (id int PRIMARY KEY, n int); INSERT INTO orders VALUES (1, 1), (2, 2), (3, 3);
		CREATE TABLE plans (id int PRIMARY KEY); INSERT INTO plans VALUES (1), (2)`)
	delete(db.debezium, "publication.autocreate.mode")

	s := startInstallation(t, db, `transforms=key,route
		transforms.key.type=org.apache.kafka.connect.transforms.ExtractField$Key transforms.key.field=id
		transforms.route.type=io.debezium.transforms.ByLogicalTableRouter transforms.route.topic.regex=(.*)-.*
		transforms.route.topic.replacement=$1.merged transforms.route.predicate=ours predicates=ours predicates.ours.pattern=shop.*
		predicates.ours.type=org.apache.kafka.connect.transforms.predicates.TopicNameMatches`)
	expect.Contains(t, s.takePrintedSteps(), "Rows will not be compared")

	db.exec("TRUNCATE plans; ALTER TABLE orders RENAME n TO total; UPDATE orders SET total = 9 WHERE id = 2")
	s.awaitEqual()
	s.awaitNoNotice()
	expect.Equal(t, s.records("shop-signal"), 1)
}

// TestRealFlattenedMariaDBBehindDebezium verifies and replaces tables whose events have no schemas, while the database is busy.
func TestRealFlattenedMariaDBBehindDebezium(t *testing.T) {
	db := startAppMariaDB(t)
	db.exec(`CREATE TABLE orders (id int PRIMARY KEY, n int); INSERT INTO orders VALUES (1, 1), (2, 2), (3, 3);
		CREATE TABLE ticks (id int PRIMARY KEY, n int); INSERT INTO ticks VALUES (1, 1);
		CREATE TABLE visits (id int PRIMARY KEY, seen timestamp(3) NULL);
		INSERT INTO visits VALUES (1, '2020-01-01 10:00:00'), (2, '2020-01-01 10:00:10.120');
		SET GLOBAL binlog_row_metadata = NO_LOG`)

	s := startInstallation(t, db, `transforms=unwrap transforms.unwrap.type=io.debezium.transforms.ExtractNewRecordState
		value.converter=org.apache.kafka.connect.json.JsonConverter value.converter.schemas.enable=false`)
	expect.Equal(t, strings.Contains(s.takePrintedSteps(), "binlog_row_metadata"), false)

	db.exec(`INSERT INTO visits SELECT id + 2, seen FROM visits; SET GLOBAL event_scheduler = ON;
		CREATE EVENT tick ON SCHEDULE EVERY 1 SECOND DO UPDATE ticks SET n = n + 1`)
	s.command("source verify shop")

	db.exec("ALTER TABLE visits ADD note text; SET sql_log_bin = 0; DELETE FROM orders WHERE id = 2")
	out, exitCode := sluice(t, "source", "verify", "shop", "--url", s.nodes[0].rest)
	expect.Equal(t, exitCode, 1, out)
	expect.Contains(t, s.command("source snapshot shop"), "Debezium will copy shop.orders again")
	s.awaitNoNotice()

	db.exec("DROP EVENT tick; UPDATE orders SET n = 0 WHERE id = 3; UPDATE visits SET note = 'new' WHERE id = 1")
	s.awaitEqual()
	s.command("source verify shop")
	s.awaitNoNotice()
	expect.Equal(t, s.records("shop-signal"), 1)
}
