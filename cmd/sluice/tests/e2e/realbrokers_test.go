//go:build real

package e2e

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice.io/sluice/cmd/sluice/database"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/internal/testkit/proc"
)

// startOn starts a cluster of one node on a broker.
func startOn(t *testing.T, kafka *proc.Kafka) (*cluster, *node) {
	c := prepare(t, 1, stack{broker: kafka})
	c.startAll(t, []int{0})
	return c, c.nodes[0]
}

// awaitCommand repeats a command until it succeeds and prints a text.
func (n *node) awaitCommand(t *testing.T, command, want string) (out string) {
	t.Helper()
	proc.Eventually(t, waitTimeout, "sluice "+command+" prints "+want, func() (bool, string) {
		var code int
		out, code = sluice(t, append(strings.Fields(command), "--url", n.rest)...)
		if code == 0 && strings.Contains(out, want) {
			return true, out
		}
		time.Sleep(time.Second)
		return false, out
	})
	return out
}

// sendNumbers writes a record for each n in a range to two partitions. Its key is the last digit.
func (c *cluster) sendNumbers(t *testing.T, from, to int, topics ...string) {
	var records []*kgo.Record
	for _, topic := range topics {
		for n := from; n < to; n++ {
			key, value := fmt.Appendf(nil, `{"id":%d}`, n%10), fmt.Appendf(nil, `{"id":%d,"n":%d}`, n%10, n)
			records = append(records, &kgo.Record{Topic: topic, Partition: int32(n % 2), Key: key, Value: value})
		}
	}
	expect.NoError(t, c.client.ProduceSync(t.Context(), records...).FirstErr())
}

// awaitNumbers waits until a table has exactly one row for each n in a range.
func (n *node) awaitNumbers(t *testing.T, table string, from, to int) {
	t.Helper()
	want := fmt.Sprintf(`{"stored":%d,"numbers":%[1]d,"low":%d,"high":%d}`, to-from, from, to-1)
	proc.Eventually(t, waitTimeout, table+" has "+want, func() (bool, string) {
		time.Sleep(200 * time.Millisecond)
		_, body := n.sql(t, "SELECT count(*) AS stored, count(DISTINCT n) AS numbers, min(n) AS low, max(n) AS high FROM silver."+table)
		return strings.Contains(body, want), body
	})
}

// TestOldestServers runs a source, a sink and an event store with the oldest Kafka and PostgreSQL that we test, and kills their node once.
func TestOldestServers(t *testing.T) {
	t.Setenv("SLUICE_POSTGRES", os.Getenv("SLUICE_OLDEST_POSTGRES"))
	db := startSourcePostgres(t)
	_, n := startOn(t, proc.StartOldestKafka(t, "num.partitions=2"))

	source := expect.Must(database.FromURL(db.create(t, "stock"), func(string) string { return "" }))
	n.put(t, "stock", source.Config)
	n.put(t, "lake", map[string]string{"connector.class": "LakehouseSink", "topics": "stock.public.items,stock.public.marks"})
	n.put(t, "crm", map[string]string{"connector.class": "EventStore", "events.partitions": "2"})
	n.awaitCommand(t, "events append crm line 7 Noted --version 0", "")
	n.equalsDatabase(t, db, "stock")

	stopChanging := keepChanging(t, db, "stock")
	n.Kill()
	n.start(t)
	n.ready(t)
	n.awaitCommand(t, "events append crm line 7 Noted --version 1", "")
	n.awaitEvents(t, "stock", 100)
	stopChanging()

	n.equalsDatabase(t, db, "stock")
	n.verified(t, "stock")
	for _, name := range []string{"stock", "lake", "crm"} {
		n.awaitCommand(t, "connector status "+name, "health: ok")
	}
}

// TestBrokerWithoutTopicIDs recreates a topic, and lets it outgrow the old one before the operator acts.
func TestBrokerWithoutTopicIDs(t *testing.T) {
	c, n := startOn(t, proc.StartOldestKafka(t, "inter.broker.protocol.version=2.7", "log.message.format.version=2.7"))
	c.topic("clicks", 2)
	c.sendNumbers(t, 0, 10, "clicks")
	n.put(t, "lake", map[string]string{"connector.class": "LakehouseSink", "topics": "clicks", "cdc.format": "append"})
	n.awaitNumbers(t, "clicks", 0, 10)

	admin := kadm.NewClient(c.client)
	expect.Must(admin.DeleteTopic(t.Context(), "clicks"))
	proc.Eventually(t, waitTimeout, "the topic is created again", func() (bool, string) {
		_, err := admin.CreateTopic(t.Context(), 2, 1, nil, "clicks")
		return err == nil, fmt.Sprint(err)
	})
	n.awaitAnswer(t, "GET", "/connectors/lake/status", nil, "no topic IDs")

	c.useKafka(t, c.real) // The former client has the sequence numbers of the old topic.
	c.sendNumbers(t, 10, 40, "clicks")
	n.awaitCommand(t, "connector stop lake", "")
	n.awaitCommand(t, "connector offsets continue lake", "continues at the start of clicks")
	n.awaitCommand(t, "connector resume lake", "")
	n.awaitNumbers(t, "clicks", 0, 40)
}

// TestMirrorMakerFailOver follows docs/operations.md#fail-over-to-mirrormakers-copy with a keyed table, and with appended ones with and
// without bronze.
func TestMirrorMakerFailOver(t *testing.T) {
	east, west := proc.StartKafka(t, t.TempDir()), proc.StartKafka(t, t.TempDir())
	c, n := startOn(t, east)
	topics := []string{"users", "clicks", "views"}
	var expired kadm.Offsets
	for _, topic := range topics {
		c.topic(topic, 2)
		expired.AddOffset(topic, 0, 3, -1)
		expired.AddOffset(topic, 1, 3, -1)
	}

	awaitTables := func(end int) {
		t.Helper()
		n.awaitNumbers(t, "users", end-10, end)
		n.awaitNumbers(t, "clicks", 0, end)
		n.awaitNumbers(t, "views", 0, end)
	}

	n.put(t, "lake", map[string]string{
		"connector.class":                     "LakehouseSink",
		"topics":                              strings.Join(topics, ","),
		"topic.override.clicks.cdc.format":    "append",
		"topic.override.views.cdc.format":     "append",
		"topic.override.views.bronze.enabled": "false",
	})
	c.sendNumbers(t, 0, 20, topics...)
	awaitTables(20)

	// MirrorMaker starts after some records have expired, so its copies have lower offsets.
	expect.Must(kadm.NewClient(c.client).DeleteRecords(t.Context(), expired))
	mirrorMaker := proc.StartMirrorMaker(t, east, west, "replication.policy.class=org.apache.kafka.connect.mirror.IdentityReplicationPolicy",
		"sync.group.offsets.enabled=true", "offset.lag.max=0", "sync.group.offsets.interval.seconds=1", "emit.checkpoints.interval.seconds=1",
		"groups.exclude=console-consumer-.*", "refresh.groups.interval.seconds=5", "offset.flush.interval.ms=1000")

	standby := &cluster{}
	standby.useKafka(t, west)
	admin := kadm.NewClient(standby.client)
	translated := func() (kadm.Offsets, error) {
		offsets, err := admin.FetchOffsets(t.Context(), "connect-lake")
		return offsets.Offsets(), err
	}
	awaitOffsets(t, "the translated offsets", translated, 6, 7)

	// The copy also gets records that the sink has not read.
	n.awaitCommand(t, "connector stop lake", "")
	n.Kill()
	c.sendNumbers(t, 20, 26, topics...)
	awaitOffsets(t, "the ends of the copies", func() (kadm.Offsets, error) {
		ends, err := admin.ListEndOffsets(t.Context(), topics...)
		return ends.Offsets(), err
	}, 6, 10)

	east.Kill()
	mirrorMaker.Kill()
	standby.sendNumbers(t, 26, 28, topics...)

	n.args = append(n.args, "--kafka-bootstrap-servers", west.Addr)
	c.startAll(t, []int{0})
	skip := "connector offsets set lake"
	expect.Must(translated()).Each(func(o kadm.Offset) { skip += fmt.Sprintf(" %s/%d=%d", o.Topic, o.Partition, o.At) })
	n.awaitCommand(t, "connector offsets continue lake", "clicks, users, views")
	n.awaitCommand(t, skip, "")
	n.awaitCommand(t, "connector resume lake", "")
	awaitTables(28)

	if notices := n.awaitCommand(t, "connector notices lake", "bronze-gap"); strings.Contains(notices, "connector stop") {
		t.Errorf("a notice suggests fetching the copies:\n%s", notices)
	}
	for _, command := range []string{"notices lake --dismiss bronze-gap", "stop lake", "offsets reset lake", "resume lake"} {
		n.awaitCommand(t, "connector "+command, "")
	}

	standby.sendNumbers(t, 28, 30, topics...)
	awaitTables(30)
	n.awaitCommand(t, "connector status lake", "health: ok")
	expect.Equal(t, len(n.cat(t, "bronze/users")), 30)
}

// awaitOffsets waits until a number of partitions are at an offset.
func awaitOffsets(t *testing.T, what string, read func() (kadm.Offsets, error), partitions int, want int64) {
	t.Helper()
	proc.Eventually(t, 4*time.Minute, fmt.Sprint(what, " are ", want), func() (bool, string) {
		time.Sleep(time.Second)
		offsets, err := read()
		seen := fmt.Sprint(offsets, err)
		offsets.KeepFunc(func(o kadm.Offset) bool { return o.At == want })
		return len(offsets.Sorted()) == partitions, seen
	})
}
