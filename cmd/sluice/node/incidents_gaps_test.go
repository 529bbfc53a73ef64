package node_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"sluice.io/sluice/cmd/sluice/cli"
	"sluice.io/sluice/cmd/sluice/node"
	"sluice.io/sluice/cmd/sluice/settings"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/cdctest"
	"sluice.io/sluice/internal/testkit/proc"
)

// An acceptance is stored with the table, and holds only for the gap that was accepted.
func TestAcceptedGap(t *testing.T) {
	t.Parallel()
	s := newGapScene(t, nil)
	s.expire(s.end)
	s.create()
	s.awaitNotice("bronze-gap")
	s.follow(s.await("connector notices shop --output json", `instead: ([^"]*)`))
	s.loseDataDirectory()
	s.change(4, "late")
	s.awaitRows(gapSilver, map[int]string{4: "late"})
	s.hasNoNotice()

	s.halt("stop")
	s.change(5, "skipped")
	s.sluice(fmt.Sprintf("connector offsets set shop %s/0=%d", gapTopic, s.end))
	s.sluice("connector resume shop")
	s.awaitNotice("bronze-gap")
}

// A gap belongs to its table: gold that is made of it needs attention, and both end when the complete tables are back.
func TestGapEndsWhenTheVolumeIsMountedAgain(t *testing.T) {
	t.Parallel()
	s := newGapScene(t, nil)
	s.createAndCatchUp()
	s.expire(s.end)
	s.stop()
	volume := s.move("")
	s.change(4, "late")
	s.start()
	s.sluice("cluster accept-lake")
	s.awaitRows(gapSilver, map[int]string{4: "late"})
	query := filepath.Join(s.dir, "gold.json")

	config := fmt.Sprintf(`{"name":"total","config":{"connector.class":"LakehouseGold","gold.query":%q}}`,
		`SELECT count(*) AS n FROM silver."`+gapTopic+`"`)
	if err := os.WriteFile(query, []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}

	s.sluice("connector apply -f " + query)
	s.await("connector status total", `(?s)health: attention.*bronze-gap`)

	s.stop()
	s.move("")
	if err := os.Rename(volume, s.path("")); err != nil {
		t.Fatal(err)
	}
	s.start()
	s.awaitRows(gapSilver, s.source)
	s.hasNoNotice()
	s.await("connector status total", "health: ok")
}

// Each partition records its own gap, and the snapshot of a topic with many tables covers them all.
func TestGapsInSeveralPartitions(t *testing.T) {
	t.Parallel()
	s := newGapScene(t, nil)
	s.topic = "shop.all"
	s.partitions = 3
	s.broker.Topic(s.topic, s.partitions)
	s.snapshot() // one row in each partition

	for p := range s.partitions {
		if err := s.broker.DeleteRecords(s.topic, p, 1); err != nil {
			t.Fatal(err)
		}
	}

	s.create("silver.path=many/${table}")
	s.await("connector notices shop --output json", "offset 1 of partition 0, offset 1 of partition 1, offset 1 of partition 2")
	s.change(1, "changed")
	s.awaitRows("many/orders", map[int]string{1: "changed"})
	s.snapshot()
	s.await("connector status shop", "health: ok")
	s.awaitRows("many/orders", s.source)
}

func TestStartsThatAreNoGaps(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name  string
		topic map[string]string
		start func(*gapScene)
	}{
		{"at the latest offset", nil, func(s *gapScene) { s.create("consumer.override.auto.offset.reset=latest") }},
		{"in a compacted topic", map[string]string{"cleanup.policy": "compact"}, func(s *gapScene) {
			s.expire(1)
			s.create()
		}},
		{"after retention has deleted what bronze has", nil, func(s *gapScene) {
			s.createAndCatchUp()
			s.expire(s.end)
			s.loseDataDirectory()
		}},
		{"without bronze, while Kafka has all records", nil, func(s *gapScene) {
			s.createAndCatchUp()
			s.await("table history "+s.path(gapBronze), "SET TBLPROPERTIES") // A move during that commit would be another incident.
			awaitEndOfCommit(s.t, s.path(gapBronze))
			s.move(gapBronze)
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			s := newGapScene(t, c.topic)
			c.start(s)
			s.changeUntilMerged()
			s.hasNoNotice()
		})
	}
}

const (
	gapTopic  = "shop.public.orders"
	gapBronze = "bronze/" + gapTopic
	gapSilver = "silver/" + gapTopic
)

// gapScene is a source table with the rows 1 to 3, a topic with its snapshot, and a node.
type gapScene struct {
	t      *testing.T
	broker *broker.Broker
	dir    string
	url    string
	stop   func()

	topic      string
	partitions int32
	source     map[int]string // the rows of the source table
	end        int64          // of the topic
	lsn        int
}

func newGapScene(t *testing.T, topicSettings map[string]string) *gapScene {
	s := &gapScene{
		t:          t,
		broker:     broker.Start(t),
		dir:        t.TempDir(),
		topic:      gapTopic,
		partitions: 1,
		source:     map[int]string{1: "first", 2: "first", 3: "first"},
	}
	if err := s.broker.CreateTopic(gapTopic, 1, topicSettings); err != nil {
		t.Fatal(err)
	}

	s.snapshot()
	s.start()
	return s
}

func (s *gapScene) path(table string) string { return filepath.Join(s.dir, "lake", table) }

func (s *gapScene) start() {
	s.t.Helper()
	loaded, err := settings.Load(settings.Sources{Flags: map[string]string{
		"node.id":                 "n1",
		"data.dir":                filepath.Join(s.dir, "data"),
		"lake.url":                "file://" + s.path(""),
		"memory.limit":            "512MiB",
		"kafka.bootstrap.servers": s.broker.Servers(),
		"rest.listen":             "127.0.0.1:0",
		"peer.listen":             "127.0.0.1:0",
	}})
	if err != nil {
		s.t.Fatal(err)
	}

	n, err := node.Start(s.t.Context(), node.Options{Settings: loaded, Version: "1.0.0"})
	if err != nil {
		s.t.Fatal(err)
	}

	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- n.Run(ctx) }()
	s.stop = sync.OnceFunc(func() {
		cancel()
		if err := <-done; err != nil {
			s.t.Error(err)
		}
	})

	s.t.Cleanup(s.stop)
	select {
	case <-n.Ready():
	case <-time.After(time.Minute):
		s.t.Fatal("the node is not ready")
	}

	s.url = n.URL()
}

// loseDataDirectory starts the node again without its Raft log, and creates the connector again.
func (s *gapScene) loseDataDirectory() {
	s.t.Helper()
	file := filepath.Join(s.dir, "shop.json")
	if err := os.WriteFile(file, []byte(s.sluice("connector get shop --output json")), 0o600); err != nil {
		s.t.Fatal(err)
	}

	s.stop()
	if err := os.RemoveAll(filepath.Join(s.dir, "data")); err != nil {
		s.t.Fatal(err)
	}
	s.start()
	s.sluice("connector apply -f " + file)
}

// move takes a directory out of the lake in one step, and returns its new place.
func (s *gapScene) move(path string) string {
	s.t.Helper()
	to := filepath.Join(s.t.TempDir(), "gone")
	if err := os.Rename(s.path(path), to); err != nil {
		s.t.Fatal(err)
	}
	return to
}

func (s *gapScene) put(op, snapshot string, id int, value string) {
	before, after := "null", fmt.Sprintf(`{"id":%d,"v":%q}`, id, value)
	if op == "d" {
		before, after = after, before
	}

	partition := int32(id) % s.partitions
	change := cdctest.Event{
		Op:       op,
		Before:   before,
		After:    after,
		Pos:      s.lsn,
		TsMs:     1790000000000 + int64(s.lsn),
		Snapshot: snapshot,
		Server:   "shop",
		DB:       "public",
		Table:    "orders",
	}

	s.broker.Put(broker.Rec(s.topic, partition, cdctest.ID(id), change.String()))
	s.end++
}

// change sets the value of a row in the source table. An empty one deletes the row.
func (s *gapScene) change(id int, value string) {
	s.lsn += 10
	if value == "" {
		delete(s.source, id)
		s.put("d", "false", id, "")
		return
	}

	op := "u"
	if s.source[id] == "" {
		op = "c"
	}
	s.source[id] = value
	s.put(op, "false", id, value)
}

// snapshot sends all rows of the source table, as Debezium does after the signal execute-snapshot.
func (s *gapScene) snapshot() {
	s.lsn += 10
	ids := slices.Sorted(maps.Keys(s.source))
	for i, id := range ids {
		flag := "true"
		if i == len(ids)-1 {
			flag = "last"
		}
		s.put("r", flag, id, s.source[id])
	}
}

// changeUntilMerged changes a row until silver has it, however late the connector begins to read.
func (s *gapScene) changeUntilMerged() {
	s.t.Helper()
	proc.Eventually(s.t, time.Minute, "a change is merged", func() (bool, string) {
		s.change(9, "merged")
		out, _ := s.try("table cat " + s.path(gapSilver))
		return strings.Contains(out, "merged"), out
	})
	s.change(9, "settled") // after this one, none of the repeated changes is on its way
	s.await("table cat "+s.path(gapSilver), "settled")
}

// expire deletes the records below an offset, as Kafka's retention does.
func (s *gapScene) expire(offset int64) {
	s.t.Helper()
	if err := s.broker.DeleteRecords(gapTopic, 0, offset); err != nil {
		s.t.Fatal(err)
	}
}

func (s *gapScene) try(command string) (output string, code int) {
	var out, errs bytes.Buffer
	env := []string{"HOME=" + s.dir, "SLUICE_URL=" + s.url}
	code = cli.Main(cli.Streams{In: strings.NewReader(""), Out: &out, Err: &errs}, env, strings.Fields(command), "v1")
	if code != 0 {
		return out.String() + errs.String(), code
	}
	return out.String(), 0
}

func (s *gapScene) sluice(command string) string {
	s.t.Helper()
	out, code := s.try(command)
	if code != 0 {
		s.t.Fatalf("sluice %s exits with %d: %s", command, code, out)
	}
	return out
}

// follow runs the commands of an advice that was taken from JSON.
func (s *gapScene) follow(advice string) {
	s.t.Helper()
	for command := range strings.SplitSeq(strings.ReplaceAll(advice, `\u0026`, "&"), " && ") {
		s.sluice(strings.TrimPrefix(command, "sluice "))
	}
}

// await repeats a command until its output matches a pattern, and returns the last group of the match.
func (s *gapScene) await(command, pattern string) string {
	s.t.Helper()
	var match []string
	proc.Eventually(s.t, time.Minute, "sluice "+command+" prints "+pattern, func() (bool, string) {
		out, _ := s.try(command)
		match = regexp.MustCompile(pattern).FindStringSubmatch(out)
		return match != nil, out
	})
	return match[len(match)-1]
}

func (s *gapScene) create(more ...string) {
	s.t.Helper()
	s.sluice("connector create shop topics=" + s.topic + " commit.interval.ms=20 " + strings.Join(more, " "))
}

func (s *gapScene) createAndCatchUp() {
	s.t.Helper()
	s.create()
	s.awaitRows(gapSilver, s.source)
}

// halt pauses or stops the connector, and waits until none of its tasks runs.
func (s *gapScene) halt(verb string) {
	s.t.Helper()
	s.sluice("connector " + verb + " shop")
	proc.Eventually(s.t, time.Minute, "no task runs", func() (bool, string) {
		out, _ := s.try("connector status shop")
		return !strings.Contains(out, "RUNNING"), out
	})
}

func (s *gapScene) awaitNotice(kind string) {
	s.t.Helper()
	s.await("connector notices shop --output json", `(?s)"`+kind+`".*execute-snapshot`)
	s.await("connector status shop", "health: attention")
}

// hasNoNotice checks that no gap is open. It asks the table as well, since a notice takes a moment to appear.
func (s *gapScene) hasNoNotice() {
	s.t.Helper()
	s.await("connector status shop", "health: ok")
	history := s.sluice("table history " + s.path(gapBronze))
	if strings.Count(history, "RECORD GAP") != strings.Count(history, "ACCEPT GAP") {
		s.t.Fatalf("bronze has an open gap: %s", history)
	}
}

func (s *gapScene) awaitRows(table string, want map[int]string) {
	s.t.Helper()
	proc.Eventually(s.t, time.Minute, fmt.Sprint(table, " has the rows ", want), func() (bool, string) {
		out, _ := s.try("table cat " + s.path(table) + " --columns id,v --output json")
		got := map[int]string{}
		for line := range strings.Lines(out) {
			var row struct {
				ID int
				V  string
			}
			if err := json.Unmarshal([]byte(line), &row); err != nil {
				return false, out
			}
			got[row.ID] += row.V
		}

		return maps.Equal(got, want), out
	})
}
