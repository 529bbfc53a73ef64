//go:build real

package e2e

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/testkit/engines"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/internal/testkit/proc"
)

// upgradeTimeout limits each wait for Debezium and the sink together.
const upgradeTimeout = 6 * time.Minute

// behindDebezium is a database, Debezium, Kafka, and three nodes with the sink shop, which follows migrations and checks itself.
type behindDebezium struct {
	*cluster
	t       *testing.T
	db      *appDatabase
	connect *node // Kafka Connect, which has the same REST API

	reader *engines.Engine
	read   map[string][]string // the rows that it has read, by table and version
	// commands are those that the notices have made the operator run.
	commands []string
}

// startBehindDebezium sets everything up as `source check` advises, and waits for the first snapshot. Debezium connects to port.
func startBehindDebezium(t *testing.T, db *appDatabase, port string, sinkProperties ...string) *behindDebezium {
	kafka := proc.StartKafka(t, t.TempDir())
	s := &behindDebezium{cluster: prepare(t, 3, stack{broker: kafka}), t: t, db: db, connect: &node{}, read: map[string][]string{}}
	s.reader = engines.Start(t, "delta-rs")
	for _, n := range s.nodes {
		n.env = append(n.env, "READER_PASSWORD="+readerPassword)
	}

	debezium := propertiesIn(`topic.prefix=shop database.hostname=127.0.0.1 database.password=pw skipped.operations=none
		heartbeat.interval.ms=1000 poll.interval.ms=100 signal.poll.interval.ms=500 snapshot.fetch.size=10
		topic.creation.default.partitions=2 topic.creation.default.replication.factor=1
		value.converter=org.apache.kafka.connect.json.JsonConverter value.converter.replace.null.with.default=false`)
	maps.Copy(debezium, db.debezium)
	debezium["database.port"] = db.port
	debezium["schema.history.internal.kafka.bootstrap.servers"] = kafka.Addr

	forDebezium, sink := adviceOfCheck(t, debezium)
	maps.Copy(debezium, forDebezium)
	debezium["database.port"] = port
	maps.Copy(sink, propertiesIn(`connector.class=LakehouseSink topics.regex=shop(\..+)?|__debezium-heartbeat\.shop
		schema.follow.delay.ms=5000`))
	maps.Copy(sink, propertiesIn(strings.Join(sinkProperties, " ")))

	s.topic(debezium["signal.kafka.topic"], 1)
	s.startConnect()
	create(t, s.connect.rest, "shop", debezium)
	s.startNodes()
	s.nodes[0].put(t, "shop", sink)
	s.awaitEqual()
	return s
}

// adviceOfCheck returns the properties that `source check` prints for a configuration of Debezium.
func adviceOfCheck(t *testing.T, debezium map[string]string) (forDebezium, forSink map[string]string) {
	check := exec.CommandContext(t.Context(), proc.Sluice(t), "source", "check", "-", "--output", "json")
	check.Stdin = bytes.NewReader(expect.Must(json.Marshal(map[string]any{"name": "shop", "config": debezium})))
	out, err := check.Output()
	if err != nil {
		t.Fatalf("source check: %v\n%s", err, out)
	}

	var found []struct{ Place, Repair string }
	expect.NoError(t, json.Unmarshal(out, &found))

	in := func(place string) map[string]string {
		lines := ""
		for _, f := range found {
			if f.Place == place {
				lines += f.Repair + "\n"
			}
		}
		return expect.Must(config.FileDocuments("advice.properties", lines))[0].Config
	}
	return in("Debezium"), in("Sluice")
}

func (s *behindDebezium) startNodes() {
	s.startAll(s.t, []int{0, 1, 2})
	s.t.Cleanup(s.killNodes) // After a failure, their stacks would displace their logs.
	s.whole(s.t)
}

func (s *behindDebezium) killNodes() {
	for _, n := range s.nodes {
		n.Kill()
	}
}

func (s *behindDebezium) startConnect() {
	s.connect.rest, s.connect.Process = startConnectProcess(s.t, os.Getenv("SLUICE_DEBEZIUM"), s.real.Addr)
}

func (s *behindDebezium) hasDebeziumFailed() bool {
	return strings.Contains(s.connect.awaitAnswer(s.t, "GET", "/connectors/shop/status", nil, ""), "FAILED")
}

// records returns the number of records in a topic.
func (s *behindDebezium) records(topic string) (n int64) {
	ends := expect.Must(kadm.NewClient(s.client).ListEndOffsets(s.t.Context(), topic))
	ends.Each(func(end kadm.ListedOffset) { n += end.Offset })
	return n
}

func (s *behindDebezium) get(path string, answer any) {
	expect.NoError(s.t, json.Unmarshal([]byte(s.nodes[0].awaitAnswer(s.t, "GET", "/sluice/v1"+path, nil, "")), answer))
}

// openNotices returns the notices that need attention.
func (s *behindDebezium) openNotices() (open []apitypes.Notice) {
	s.get("/connectors/shop/notices", &open)
	return slices.DeleteFunc(open, func(n apitypes.Notice) bool { return n.Information })
}

// silverStatus is an entry in the list of tables.
type silverStatus struct {
	Path, Health string
	Version      int64
	Abandoned    bool
}

// silverTables returns the silver tables by the names of their source tables.
func (s *behindDebezium) silverTables() map[string]silverStatus {
	var all []silverStatus
	s.get("/tables", &all)

	tables := map[string]silverStatus{}
	for _, table := range all {
		if name, isSilver := strings.CutPrefix(table.Path, "silver/shop."+s.db.schema+"."); isSilver {
			tables[name] = table
		}
	}
	return tables
}

// rowsOf lets delta-rs read a table. One that does not exist has no rows.
func (s *behindDebezium) rowsOf(table silverStatus) []string {
	version := fmt.Sprint(table.Path, "@", table.Version)
	if _, isRead := s.read[version]; !isRead && table.Path != "" {
		s.read[version] = expect.Must(s.reader.Ask(engines.Request{Do: "read", Path: filepath.Join(s.nodes[0].lake, table.Path)}))
	}
	return s.read[version]
}

// faults returns a line for each table that differs from the database. One without a key may differ if it is not ok.
func (s *behindDebezium) faults() (faults []string) {
	silver, database := s.silverTables(), s.db.tables(s.t)
	for name, want := range database {
		difference := differenceFrom(s.t, want, s.rowsOf(silver[name]))
		isExcused := len(want.PrimaryKey) == 0 && silver[name].Health == "attention"
		if difference != "" && !isExcused {
			faults = append(faults, fmt.Sprintf("%s (%s): %s", name, silver[name].Health, difference))
		}
	}

	for name, table := range silver {
		if isGone := database[name] == nil; isGone != table.Abandoned {
			faults = append(faults, fmt.Sprintf("%s (%s): gone is %v, but abandoned is not", name, table.Health, isGone))
		}
	}

	slices.Sort(faults)
	return faults
}

// unreported returns the faults of the tables that are ok, or that are missing without a notice.
func (s *behindDebezium) unreported() []string {
	notices := describeNotices(s.openNotices())
	return slices.DeleteFunc(s.faults(), func(fault string) bool {
		table, _, _ := strings.Cut(fault, " ")
		return !strings.Contains(fault, " (ok): ") && strings.Contains(notices, "."+table+" ")
	})
}

// await calls check every two seconds, until it finds nothing missing.
func (s *behindDebezium) await(what string, check func() (missing []string)) {
	s.t.Helper()
	began, logged := time.Now(), time.Now()
	for missing := check(); len(missing) > 0; missing = check() {
		if time.Since(began) > upgradeTimeout {
			s.t.Fatalf("%s: not within %s:\n%s", what, upgradeTimeout, strings.Join(missing, "\n"))
		}
		if time.Since(logged) > time.Minute {
			logged = time.Now()
			s.t.Logf("waiting until %s:\n%s\n%s", what, strings.Join(missing, "\n"), describeNotices(s.openNotices()))
		}
		time.Sleep(2 * time.Second)
	}

	s.t.Logf("%s after %s", what, time.Since(began).Round(time.Second))
}

func describeNotices(notices []apitypes.Notice) (text string) {
	for _, n := range notices {
		text += fmt.Sprintf("%s %s %s: %s\n    %s\n", n.Kind, n.Table, n.Subject, n.Text, n.Repair)
	}
	return text
}

func (s *behindDebezium) awaitEqual() {
	s.t.Helper()
	s.await("the tables are equal", s.faults)
}

// followAdvice plays an operator until the tables are equal. The operator acts once the notices have not changed for some time.
func (s *behindDebezium) followAdvice(hesitation time.Duration) {
	s.t.Helper()
	var seen string
	var seenAt time.Time
	s.await("the advice has made the tables equal", func() []string {
		notices := s.openNotices()
		if text := describeNotices(notices); text != seen {
			seen = text
			seenAt = time.Now()
		}
		if time.Since(seenAt) > hesitation && s.runAdvice(notices) {
			seenAt = time.Now()
		}
		return s.faults()
	})
}

var (
	advisedStatements = regexp.MustCompile(`ALTER (TABLE|PUBLICATION) [^;\n]+`)
	advisedSnapshot   = regexp.MustCompile(`(?m)^sluice (source snapshot .*)$`)
)

// runAdvice runs the first repair that only an operator can run, and reports whether there was one.
func (s *behindDebezium) runAdvice(notices []apitypes.Notice) bool {
	for _, n := range notices {
		command := advisedSnapshot.FindStringSubmatch(n.Repair)
		switch {
		case strings.Contains(n.Repair, "ALTER PUBLICATION"):
			s.db.exec(strings.Join(advisedStatements.FindAllString(n.Repair, -1), ";"))
		case n.Kind == "snapshot-due" && command != nil:
			mustSluice(s.t, append(strings.Fields(command[1]), "--url", s.nodes[1].rest)...)
		default:
			continue
		}

		s.t.Log("the operator has followed", describeNotices([]apitypes.Notice{n}))
		s.commands = append(s.commands, n.Repair)
		return true
	}

	return false
}

// awaitNoNotice waits until nothing needs attention.
func (s *behindDebezium) awaitNoNotice() {
	s.t.Helper()
	s.await("no notice is open", func() []string { return slices.Collect(strings.Lines(describeNotices(s.openNotices()))) })
}

// rowTrap is a proxy in front of a database. Once it is armed, the first connection that would deliver trappedValue delivers nothing more.
type rowTrap struct {
	port    string
	isArmed atomic.Bool
}

// trappedValue is stored twice in a row, so that one read has it whole.
const trappedValue = "the snapshot hangs here"

func startRowTrap(t *testing.T, databasePort string) *rowTrap {
	listener := expect.Must(net.Listen("tcp", "127.0.0.1:0"))
	t.Cleanup(func() { _ = listener.Close() })

	trap := &rowTrap{port: port(listener.Addr().String())}
	go func() {
		for client, err := listener.Accept(); err == nil; client, err = listener.Accept() {
			go trap.serve(client, databasePort)
		}
	}()
	return trap
}

// serve ends when the client's process does.
func (r *rowTrap) serve(client net.Conn, databasePort string) {
	defer client.Close()
	server, err := net.Dial("tcp", "127.0.0.1:"+databasePort)
	if err != nil {
		return
	}
	defer server.Close()

	go func() {
		buffer := make([]byte, 64<<10)
		for n, err := server.Read(buffer); err == nil; n, err = server.Read(buffer) {
			if bytes.Contains(buffer[:n], []byte(trappedValue)) && r.isArmed.CompareAndSwap(true, false) {
				return
			}
			_, _ = client.Write(buffer[:n])
		}
		_ = client.Close()
	}()
	_, _ = io.Copy(server, client)
}
