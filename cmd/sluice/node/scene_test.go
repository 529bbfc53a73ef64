package node_test

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice.io/sluice/cmd/sluice/cli"
	"sluice.io/sluice/cmd/sluice/node"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore/stores"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/cdctest"
	"sluice.io/sluice/internal/testkit/proc"
)

// scene is the node on which an incident happens. A sink reads the topic orders, and the gold connector total sums up its silver table.
type scene struct {
	*node.TestNode
	t                      *testing.T
	broker                 *broker.Broker
	home, connector, table string
	producer               *kgo.Client // of an open transaction
	teams                  bool
	lsn                    int
	end                    int64             // of the topic
	source                 map[int]bool      // the ids of the rows in the source table
	deleted                map[string][]byte // the contents of files, by path
}

func startScene(t *testing.T, x incident) *scene {
	s := &scene{t: t, broker: broker.Start(t), home: t.TempDir(), connector: "shop", table: cmp.Or(x.table, "silver/orders")}
	s.teams = x.teams
	s.source = map[int]bool{}
	s.broker.Topic("orders", 1)
	s.put(s.change("c", 1), s.change("c", 2), s.change("c", 3))
	s.TestNode = node.StartTestNodeWith(t, x.options, s.broker.Servers())

	if x.before != nil {
		x.before(s)
	} else {
		s.create("shop", x.config...)
	}

	s.Until("/sluice/v1/tables", `"path":"`+s.table+`"`)
	s.Until("/sluice/v1/sql?sql="+url.QueryEscape(s.selectIDs()), `[{"id":`) // the first version of a table has no columns of the source
	s.run(0, "connector", "create", "total", "connector.class=LakehouseGold", "gold.interval.ms=50", s.goldQuery())
	if x.before == nil {
		s.awaitRows(1, 2, 3)
	} else {
		s.Until("/sluice/v1/sql?sql="+url.QueryEscape("SELECT n FROM gold.total"), `[{"n":`)
	}
	return s
}

func (s *scene) goldQuery() string { return `gold.query=SELECT sum(id) AS n FROM "` + s.table + `"` }

func (s *scene) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *scene) await(what string, holds func() (bool, string)) {
	s.t.Helper()
	proc.Eventually(s.t, time.Minute, what, holds)
}

// run runs a command, checks its exit code, and returns what it prints.
func (s *scene) run(want int, args ...string) string {
	s.t.Helper()
	var out, errs bytes.Buffer
	env := []string{"HOME=" + s.home, "SLUICE_URL=" + s.URL()}
	if code := cli.Main(cli.Streams{In: strings.NewReader(""), Out: &out, Err: &errs}, env, args, "v1"); code != want {
		s.t.Fatalf("sluice %q exits with %d, want %d: %s%s", args, code, want, &out, &errs)
	}
	return out.String() + errs.String()
}

// create creates the sink under a name.
func (s *scene) create(name string, config ...string) {
	s.t.Helper()
	s.run(0, append([]string{"connector", "create", name, "topics=orders", "commit.interval.ms=50"}, config...)...)
	s.connector = name
}

// whileStopped calls f while the sink has no tasks.
func (s *scene) whileStopped(f func()) {
	s.t.Helper()
	s.whileHalted("stop", f)
}

// whileHalted pauses or stops the sink, and calls f while none of its tasks runs.
func (s *scene) whileHalted(verb string, f func()) {
	s.t.Helper()
	s.run(0, "connector", verb, s.connector)
	s.await("the tasks end", func() (bool, string) {
		if verb == "stop" {
			return s.Coordinator().Idle(s.connector), ""
		}
		status := s.run(0, "connector", "status", s.connector)
		return !strings.Contains(status, "RUNNING"), status
	})

	f()
	s.run(0, "connector", "resume", s.connector)
}

// change returns the next change of a row.
func (s *scene) change(op string, id int) *kgo.Record {
	s.lsn += 10
	s.source[id] = true
	if op == "d" {
		delete(s.source, id)
	}

	key := fmt.Sprintf(`{"id":%d}`, id)
	row := key
	if s.teams {
		row = fmt.Sprintf(`{"id":%d,"team":%d}`, id, id%2)
	}

	change := cdctest.Event{Op: op, After: row, LSN: s.lsn, Table: "orders"}
	if op == "d" {
		change.Before, change.After = row, ""
	}
	return broker.Rec("orders", 0, key, change.String())
}

func (s *scene) put(records ...*kgo.Record) {
	s.broker.Put(records...)
	s.end += int64(len(records))
}

func (s *scene) dir() string { return filepath.Join(s.LakeDir(), s.table) }

// deleteFiles deletes the files of the silver table that match a pattern.
func (s *scene) deleteFiles(pattern string) {
	s.t.Helper()
	paths, err := filepath.Glob(filepath.Join(s.dir(), pattern))
	if err != nil || len(paths) == 0 {
		s.t.Fatalf("no file matches %s: %v", pattern, err)
	}

	s.deleted = map[string][]byte{}
	for _, path := range paths {
		s.deleted[path], err = os.ReadFile(path)
		s.must(err)
		s.must(os.Remove(path))
	}
}

// rename renames the sink as the runbook says.
func (s *scene) rename(to string, config ...string) {
	s.t.Helper()
	s.run(0, "connector", "delete", s.connector)
	s.create(to, config...)
}

// snapshot returns the newest version of the silver table.
func (s *scene) snapshot() *delta.Snapshot {
	s.t.Helper()
	lake, err := stores.Open(s.t.Context(), s.LakeDir())
	s.must(err)
	s.t.Cleanup(func() { s.must(lake.Close()) })
	table, err := delta.Open(s.t.Context(), lake, s.table)
	s.must(err)
	return table.Cached()
}

// restore adds the row 4, and then restores the version before it.
func (s *scene) restore() {
	s.t.Helper()
	s.awaitProperties(s.table)
	before := s.snapshot()
	s.put(s.change("c", 4))
	s.awaitRows(1, 2, 3, 4)
	s.restoreTo(before)
}

// restoreTo commits what the RESTORE of another engine does, for a table to which rows have only been added since.
func (s *scene) restoreTo(before *delta.Snapshot) {
	s.t.Helper()
	now := s.snapshot()
	c := now.Table().NewCommit(now)
	for f := range now.Files() {
		if _, stays := before.File(f.Path); !stays {
			c.Remove(f)
		}
	}

	c.Info(delta.CommitInfo{Operation: "RESTORE", OperationParameters: map[string]string{"version": fmt.Sprint(before.Version)}})
	s.must(c.Do(s.t.Context()).Err)
}

func (s *scene) selectIDs() string { return `SELECT id FROM "` + s.table + `" ORDER BY id` }

// awaitRows waits until silver has exactly some ids, and gold their sum.
func (s *scene) awaitRows(ids ...int) {
	s.t.Helper()
	var rows []string
	sum := 0
	for _, id := range ids {
		rows = append(rows, fmt.Sprintf(`{"id":%d}`, id))
		sum += id
	}
	s.Until("/sluice/v1/sql?sql="+url.QueryEscape(s.selectIDs()), "["+strings.Join(rows, ",\n")+"]")
	s.Until("/sluice/v1/sql?sql="+url.QueryEscape("SELECT n FROM gold.total"), fmt.Sprintf(`[{"n":%d}]`, sum))
}

func (s *scene) awaitLetters(open, resolved, dismissed int) {
	s.t.Helper()
	s.Until("/sluice/v1/connectors/"+s.connector+"/letters",
		fmt.Sprintf(`{"open":%d,"resolved":%d,"dismissed":%d,`, open, resolved, dismissed))
}

// status returns what the cluster has agreed on about a connector.
func (s *scene) status(connector string) cluster.ConnectorStatus {
	s.t.Helper()
	st, err := s.Coordinator().Status(connector)
	s.must(err)
	return st
}

// health returns the health of a table, and its reason.
func (s *scene) health(table string) (health, reason string) {
	s.t.Helper()
	_, text := s.Try("GET", "/sluice/v1/tables/"+url.PathEscape(table), "")
	var answer healthAnswer
	s.must(json.Unmarshal([]byte(text), &answer))
	return answer.Health, answer.Reason
}

// awaitReport waits for a notice of a kind, or for a failed task if kind is empty, and returns its advice. Neither silver nor gold may
// look healthy then.
func (s *scene) awaitReport(kind string) (advice string) {
	s.t.Helper()
	return s.awaitReportOf(s.connector, kind, s.table, "gold/total")
}

// awaitReportOf is awaitReport for any connector, and for the tables that must not look healthy.
func (s *scene) awaitReportOf(connector, kind string, tables ...string) (advice string) {
	s.t.Helper()
	s.await("the incident is reported", func() (bool, string) {
		st := s.status(connector)
		for _, n := range st.Notices {
			if n.Kind == kind {
				advice = n.Repair
				return true, ""
			}
		}

		for _, task := range st.Tasks {
			if (kind == "" && task.State == cluster.Failed) || (kind == stalls && task.Health() == cluster.HealthStalled) {
				advice = task.Trace
				return true, ""
			}
		}
		return false, fmt.Sprintf("%+v", st)
	})

	for _, table := range tables {
		if health, _ := s.health(table); !slices.Contains([]string{"attention", "stalled", "failed"}, health) {
			s.t.Errorf("the health of %s is %q", table, health)
		}
	}

	return advice
}

// lastCommand matches a command that ends a line, unless that is a comment.
var lastCommand = regexp.MustCompile(`(?m)^(?:[^#\n].*: )?sluice (.*)$`)

// follow runs the commands of some advice.
func (s *scene) follow(advice string) {
	s.t.Helper()
	commands := lastCommand.FindAllStringSubmatch(advice, -1)
	if commands == nil {
		s.t.Fatalf("the advice has no command: %s", advice)
	}

	for _, command := range commands {
		for part := range strings.SplitSeq(command[1], " && sluice ") {
			s.run(0, strings.Fields(part)...)
		}
	}
}

func (s *scene) awaitHealthy() {
	s.t.Helper()
	for _, table := range []string{s.table, "gold/total"} {
		s.await(table+" is healthy", func() (bool, string) {
			health, reason := s.health(table)
			return health == "ok", reason
		})
	}
	s.Until("/sluice/v1/connectors/"+s.connector+"/health", `"health":"ok"`)
}

// checkRaftLog checks that the files of the cluster's state have no part of a bad record.
func (s *scene) checkRaftLog() {
	s.t.Helper()
	found := false
	s.must(filepath.WalkDir(filepath.Join(s.LakeDir(), "..", "data"), func(path string, _ os.DirEntry, _ error) error {
		data, _ := os.ReadFile(path) // directories and files that have just been deleted have nothing
		found = found || bytes.Contains(data, []byte("gold.query"))
		if bytes.Contains(data, []byte(secret)) {
			s.t.Errorf("%s quotes a record", path)
		}
		return nil
	}))

	if !found {
		s.t.Error("no file has the configurations, so the Raft log was not searched")
	}
}
