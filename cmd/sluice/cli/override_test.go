package cli

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore/stores"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/cdctest"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/internal/testkit/proc"
)

// shop is a node whose broker has topics of a MySQL database.
type shop struct {
	*operator
	br  *broker.Broker
	pos int
}

// newShop creates topics with the rows 1 to 3 each.
func newShop(t *testing.T, topics ...string) *shop {
	o, br := newOperator(t)
	s := &shop{operator: o, br: br}
	for _, topic := range topics {
		br.Topic(topic, 1)
		for id := 1; id <= 3; id++ {
			s.insert(topic, id)
		}
	}
	return s
}

func (s *shop) insert(topic string, id int) {
	s.pos += 10
	change := cdctest.Event{
		After:  fmt.Sprintf(`{"id":%d,"code":"c%[1]d","mail":"m%[1]d@example.com"}`, id),
		Pos:    s.pos,
		Server: "shop",
		DB:     "db",
		Table:  strings.TrimPrefix(topic, "shop."),
	}
	s.br.Put(broker.Rec(topic, 0, cdctest.ID(id), change.String()))
}

func (s *shop) table(path string) string { return filepath.Join(s.dir, "lake", path) }

// awaitRows waits until a table has a number of rows.
func (s *shop) awaitRows(path string, n int) {
	s.t.Helper()
	proc.Eventually(s.t, time.Minute, path+" exists", func() (bool, string) {
		_, err := os.Stat(filepath.Join(s.table(path), "_delta_log", "00000000000000000000.json"))
		return err == nil, fmt.Sprint(err)
	})
	s.until("table info "+s.table(path), fmt.Sprintf(`rows +%d\n`, n))
}

// epochs waits until a connector has a number of tasks, which all run, and returns their epochs by name.
func (s *shop) epochs(connector string, n int) map[string]uint64 {
	s.t.Helper()
	r, epochs := &restClient{base: s.url, http: http.DefaultClient}, map[string]uint64{}
	proc.Eventually(s.t, time.Minute, "all tasks run", func() (bool, string) {
		var tasks []struct {
			Name, State string
			Epoch       uint64
		}
		_, err := r.do(s.t.Context(), "GET", "/sluice/v1"+connectorPath(connector, "/tasks"), nil, &tasks)
		clear(epochs)

		for _, t := range tasks {
			if t.State == "RUNNING" {
				epochs[t.Name] = t.Epoch
			}
		}

		return err == nil && len(tasks) == n && len(epochs) == n, fmt.Sprint(tasks, err)
	})
	return epochs
}

// restarted checks that of the tasks in before exactly those of a topic have another epoch.
func (s *shop) restarted(before, after map[string]uint64, topic string) {
	s.t.Helper()
	for _, name := range slices.Sorted(maps.Keys(before)) {
		if want := topic != "" && strings.Contains(name, topic); (before[name] != after[name]) != want {
			s.t.Errorf("task %s has gone from epoch %d to %d; restarted should be %v", name, before[name], after[name], want)
		}
	}
}

// follow runs the first rebuild that a message has.
func (s *shop) follow(message string, want ...string) {
	s.t.Helper()
	command := regexp.MustCompile(`(?m)^ *sluice (table rebuild .*)$`).FindStringSubmatch(message)
	if command == nil {
		s.t.Fatalf("no command in: %s", message)
	}
	s.run(0, command[1], want...)
}

func (s *shop) config(connector string) (props map[string]string) {
	s.t.Helper()
	r := &restClient{base: s.url, http: http.DefaultClient}
	if _, err := r.do(s.t.Context(), "GET", connectorPath(connector, "/config"), nil, &props); err != nil {
		s.t.Fatal(err)
	}
	return props
}

func TestSettingsForOneTable(t *testing.T) {
	t.Parallel()
	s := newShop(t, "shop.a", "shop.b", "shop.tmp", "shop.late")
	s.run(0, "connector create shop topics.regex=shop.* topics.exclude=shop.tmp,shop.late commit.interval.ms=50 "+
		"topic.override.shop.b.silver.columns.exclude=mail")
	s.awaitRows("silver/shop.a", 3)
	s.awaitRows("silver/shop.b", 3)
	s.run(0, "table cat "+s.table("silver/shop.a"), "m1@example.com")
	s.run(0, "table cat "+s.table("silver/shop.b"), "c1", "!example.com")
	first := s.epochs("shop", 4)

	// Another topic concerns no task.
	s.run(0, "connector put shop --reveal --patch topics.exclude=shop.tmp")
	s.awaitRows("silver/shop.late", 3)
	second := s.epochs("shop", 6)
	s.restarted(first, second, "")

	// A key that no rebuild can give the table is refused. A rebuild's own settings change one table.
	s.run(1, "connector put shop --patch topic.override.shop.a.silver.keys=uuid", `no column "uuid"`, "!sluice table rebuild")
	s.run(0, "table rebuild shop.a --yes silver.keys=code", "3 rows")
	if props := s.config("shop"); props["topic.override.shop.a.silver.keys"] != "code" || props["silver.keys"] != "" {
		t.Errorf("configuration %v", props)
	}

	s.run(0, "table info "+s.table("silver/shop.a"), `sluice.keys = \["code"\]`)
	s.restarted(second, s.epochs("shop", 6), "shop.a")
	s.insert("shop.a", 4)
	s.insert("shop.b", 4)
	s.awaitRows("silver/shop.a", 4)
	s.awaitRows("silver/shop.b", 4)
	s.run(0, "table why "+s.table("silver/shop.a")+" --key code=c4", "m4@example.com")

	s.run(1, "table rebuild "+s.table("silver/shop.b")+" --yes silver.scd.type=3", "must be 1 or 2")
	s.run(0, "connector put shop --patch topic.override.shop.b.silver.scd.type=2")
	s.follow(s.awaitNotice("shop", "silver/shop.b is not a history"))
	s.run(0, "connector put shop --patch topic.override.shop.b.silver.scd.type=")
	s.follow(s.awaitNotice("shop", "is a history"))
	s.run(0, "table cat "+s.table("silver/shop.b"), "!__START_AT")
	s.run(2, "table rebuild "+s.table("silver/shop.b")+" --yes tasks.max=1", "cannot be set for one table")

	s.run(0, "connector put shop --patch topic.override.shop.lat.silver.merge.mode=copy-on-write")
	s.until("connector notices shop --output json", "no topic shop.lat,.* It has shop.late")
	if _, err := os.Stat(s.table("bronze/shop.tmp")); err == nil {
		t.Error("an excluded topic was read")
	}
}

func TestRebuildOfATableThatHasMoved(t *testing.T) {
	t.Parallel()
	s := newShop(t, "shop.a", "shop.b", "shop.c")
	s.run(0, "connector create old topics=shop.a,shop.b commit.interval.ms=50")
	s.awaitRows("silver/shop.b", 3)
	s.run(0, "connector put old --patch topics=shop.a")
	s.epochs("old", 2)
	table := s.table("silver/shop.b")
	s.run(1, "table rebuild --yes "+table, `no connector .* writes this table \(old did\)`)

	// The path of this sink could stand for the table, which it has never written.
	s.run(0, "connector create any topics=shop.c silver.path=silver/${table} commit.interval.ms=50")
	s.awaitRows("silver/c", 3)

	create := "connector create new topics=shop.b commit.interval.ms=50 silver.keys=code bronze.path=raw/${topic}"
	refusal := s.run(1, create, "does not write it yet", "topic.override.shop.b.silver.enabled=false", "!snapshot")
	s.run(0, create+" topic.override.shop.b.silver.enabled=false")
	s.awaitRows("raw/shop.b", 3)
	s.follow(refusal, "3 rows")
	s.run(0, "table info "+table, `sluice.keys = \["code"\]`)

	s.run(1, "table rebuild --yes --connector old "+table, "written by new, not by old")
	s.run(1, "table rebuild --yes --connector nobody "+table, "no connector nobody")
	s.insert("shop.b", 4)
	s.awaitRows("silver/shop.b", 4)
	var answer struct{ Connector string }
	if err := json.Unmarshal([]byte(s.run(0, "table rebuild --yes --output json "+table, `"rows": 4`)), &answer); answer.Connector != "new" {
		t.Errorf("%+v, %v", answer, err)
	}

	s.run(0, "connector stop new")
	s.run(0, "table rebuild --yes "+table+" silver.keys=id", "new remains STOPPED")
	s.run(0, "connector resume new")
	s.until("table info "+table, `sluice.keys = \["id"\]`)
}

// One task has the tables of all topics if their paths depend on rows.
func TestSettingsForOneOfManyTables(t *testing.T) {
	t.Parallel()
	s := newShop(t, "shop.a", "shop.b")
	s.run(0, "connector create shop topics=shop.a,shop.b silver.path=silver/${table} commit.interval.ms=50 "+
		"topic.override.shop.a.silver.filter=after.id>1 topic.override.shop.a.silver.scd.type=2")
	s.awaitRows("silver/a", 2)
	s.awaitRows("silver/b", 3)
	s.run(0, "table cat "+s.table("silver/b"), "!__START_AT")
	s.run(0, "table rebuild --yes "+s.table("silver/b")+" silver.keys=code", "3 rows")
	s.run(0, "table rebuild --yes "+s.table("silver/a"), "2 rows")
	s.run(0, "table info "+s.table("silver/a"), `sluice.keys = \["id"\]`, "__START_AT")
	s.run(0, "table info "+s.table("silver/b"), `sluice.keys = \["code"\]`)

	// A rebuild does not make the other topics count as those of the table.
	s.run(0, "table rebuild --yes "+s.table("silver/b")+" silver.keys=mail", "3 rows", "!silver/a")
	if props := s.config("shop"); props["topic.override.shop.b.silver.keys"] != "mail" || props["topic.override.shop.a.silver.keys"] != "" {
		t.Errorf("configuration %v", props)
	}
}

// The rebuilds of earlier releases have given one of many tables progress in all bronze tables of its task.
func TestRebuildOfATableWithProgressOfAnotherTopic(t *testing.T) {
	t.Parallel()
	s := newShop(t, "shop.a", "shop.b")
	s.run(0, "connector create shop topics=shop.a,shop.b silver.path=silver/${table} commit.interval.ms=50")
	s.awaitRows("silver/a", 3)
	s.awaitRows("silver/b", 3)
	s.run(0, "connector stop shop")

	lake := expect.Must(stores.Open(t.Context(), "file://"+s.table("")))
	proc.Eventually(t, time.Minute, "the commit follows the last one of the task", func() (bool, string) {
		table := expect.Must(delta.Open(t.Context(), lake, "silver/b"))
		commit := table.NewCommit(table.Cached())
		commit.Progress("sluice/shop/bronze/shop.a", -1, 1)
		outcome := commit.Do(t.Context())
		return outcome.Kind == delta.Committed, fmt.Sprint(outcome.Err)
	})

	s.run(0, "connector resume shop")
	s.epochs("shop", 3)
	s.run(0, "table rebuild --yes "+s.table("silver/b"), "3 rows")
}

func TestEmptyTableTakesAnotherKey(t *testing.T) {
	t.Parallel()
	s := newShop(t, "shop.a")
	s.run(0, "connector create shop topics=shop.a commit.interval.ms=50 silver.keys=uuid")
	s.awaitRows("silver/shop.a", 0)
	s.run(0, "connector put shop --patch silver.keys=code")
	s.awaitRows("silver/shop.a", 3)
}
