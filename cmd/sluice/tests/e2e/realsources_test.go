//go:build real

package e2e

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"sluice.io/sluice/cmd/sluice/database"
	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/internal/testkit/ports"
	"sluice.io/sluice/internal/testkit/proc"
)

// waitTimeout limits each wait. The test passes in far less.
const waitTimeout = 2 * time.Minute

// smallCuts make the first copy take many cuts, so that changes and kills fall between them.
var smallCuts = []string{"incremental.snapshot.chunk.size=200", "snapshot.hold.ms=0"}

// TestSources reads real databases while random transactions run, first with `sluice mirror` and then with a cluster of three, and
// kills the processes. Silver must equal the database, and `sluice source verify` must say so, and find a change that was left out.
// Meanwhile no query, state or gold table may show a part of a transaction.
// With SLUICE_TEST_LONG all four databases meet the cluster.
func TestSources(t *testing.T) {
	for name, start := range map[string]func(*testing.T) server{
		"postgres": startSourcePostgres,
		"mongodb":  startSourceMongo,
		"mariadb":  func(t *testing.T) server { return sourceMySQL(t, proc.StartMariaDB(t)) },
		"mysql":    func(t *testing.T) server { return sourceMySQL(t, proc.StartMySQL(t)) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := start(t)
			t.Run("mirror", func(t *testing.T) { testMirror(t, s) })
			if name == "postgres" || name == "mariadb" || os.Getenv("SLUICE_TEST_LONG") != "" {
				t.Run("cluster", func(t *testing.T) { testSourceInCluster(t, s) })
			}
		})
	}
}

func testMirror(t *testing.T, s server) {
	const db = "shop"
	url, dir, rest := s.create(t, db), t.TempDir(), ports.Address(t)
	n := &node{
		lake: filepath.Join(dir, "lake"),
		rest: "http://" + rest,
		args: append([]string{"mirror", url, "--data", dir,
			"--rest-listen", rest, "--peer-listen", ports.Address(t), "--memory-limit", "256MiB"}, smallCuts...),
	}

	if out, code := sluice(t, "mirror", strings.Replace(url, sourcePassword, "wrong", 1), "--data", dir); code != 1 ||
		!strings.Contains(out, "rejected the login") {
		t.Fatalf("with a wrong password: exit code %d\n%s", code, out)
	}

	stop := keepChanging(t, s, db)
	transfers := startLedger(t, s, db, n)
	for i := range 3 {
		n.start(t)
		n.ready(t)
		n.awaitEvents(t, db, 600)
		if i == 1 {
			transfers.addGold(n)
		}

		n.Kill()
		if i == 1 { // everything but the lake is a cache
			if err := errors.Join(os.RemoveAll(filepath.Join(dir, "node")), os.Remove(filepath.Join(dir, "mirror.json"))); err != nil {
				t.Fatal(err)
			}
		}
	}

	n.start(t)
	n.ready(t)
	n.verified(t, db)
	stop()
	transfers.finish(n)
	n.equalsDatabase(t, s, db)

	// A change that the source leaves out is found, and a new copy repairs it.
	const id = 777777
	s.set(t, db, id, 1)
	n.equalsDatabase(t, s, db)
	n.reconfigure(t, db, "skipped.operations", "u")
	s.set(t, db, id, 2)
	table := s.schema(db) + ".items"
	if out, code := sluice(t, "source", "verify", db, table, "--url", n.rest); code != 1 || !strings.Contains(out, fmt.Sprint(id)) {
		t.Fatalf("verify does not name the row %d: exit code %d\n%s", id, code, out)
	}

	n.Kill() // a key that was set through the node outlasts a restart
	n.start(t)
	n.ready(t)
	proc.Eventually(t, waitTimeout, "the mirror names the key that it keeps", func() (bool, string) {
		return strings.Contains(n.Output(), "keeps these stored properties: skipped.operations."), n.Output()
	})
	n.awaitAnswer(t, "GET", "/sluice/v1/connectors/"+db+"/source", nil, `"phase":"streaming"`)
	mustSluice(t, "source", "snapshot", db, table, "--url", n.rest)
	n.equalsDatabase(t, s, db)

	if err := n.Stop(waitTimeout); err != nil || n.ExitCode() != 0 {
		t.Fatalf("mirror ended with %d, %v", n.ExitCode(), err)
	}
	if out := n.Output(); !strings.Contains(out, "Watch the mirror: "+n.rest+"\n") || strings.Contains(out, sourcePassword) ||
		strings.Contains(out, "--drop") != strings.HasPrefix(url, "postgres") {
		t.Errorf("mirror has printed:\n%s", out)
	}
	if _, err := os.Stat(filepath.Join(dir, "broker")); err == nil {
		t.Error("mirror has started a broker")
	}
	if path := fileWith(t, dir, sourcePassword); path != "" {
		t.Errorf("%s has the password", path)
	}

	mustSluice(t, "mirror", url, "--data", dir, "--drop")
	if pg, ok := s.(*sqlServer); ok && pg.scheme == "postgres" {
		if left := pg.exec(t, db, "SELECT slot_name FROM pg_replication_slots UNION SELECT pubname FROM pg_publication"); left != "" {
			t.Errorf("--drop has left %s", left)
		}
	}
}

func testSourceInCluster(t *testing.T, s server) {
	const db = "stock"
	source, err := database.FromURL(s.create(t, db), func(string) string { return "" })
	if err != nil {
		t.Fatal(err)
	}

	config := source.Config
	maps.Copy(config, map[string]string{
		"incremental.snapshot.chunk.size":           "200",
		"snapshot.hold.ms":                          "0",
		"topic.creation.default.partitions":         "3",
		"topic.creation.default.replication.factor": "1",
	})

	c := newCluster(t, 3)
	c.startAll(t, []int{0, 1, 2})
	c.whole(t)
	stop := keepChanging(t, s, db)
	transfers := startLedger(t, s, db, c.nodes...)
	c.nodes[0].put(t, db, config)
	c.nodes[1].put(t, db+"-lake", map[string]string{
		"connector.class":     "LakehouseSink",
		"topics.regex":        db + `\..+`,
		"commit.interval.ms":  "250",
		"transactions.source": db,
	})

	c.nodes[2].awaitEvents(t, db, 600)
	transfers.addGold(c.nodes[2])

	owner, other := c.sourceOwner(t, db)
	owner.Kill()
	other.awaitEvents(t, db, 600)
	owner.start(t)
	owner.ready(t)
	c.whole(t)

	// An owner that wakes up must not disturb the next one.
	owner, other = c.sourceOwner(t, db)
	if err := owner.Signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	other.awaitEvents(t, db, 600)
	if err := owner.Signal(syscall.SIGCONT); err != nil {
		t.Fatal(err)
	}

	c.whole(t)
	_, other = c.sourceOwner(t, db)
	other.verified(t, db)
	stop()
	transfers.finish(other)

	// A source without offsets copies its tables again.
	path := "/connectors/" + db
	other.awaitAnswer(t, "GET", path+"/offsets", nil, `"offset":{`)
	other.awaitAnswer(t, "PUT", path+"/stop", nil, "")
	other.awaitAnswer(t, "DELETE", path+"/offsets", nil, "reset")
	other.awaitAnswer(t, "GET", path+"/offsets", nil, `{"offsets":[]}`)
	s.set(t, db, 777777, 1)
	other.awaitAnswer(t, "PUT", path+"/resume", nil, "")
	other.equalsDatabase(t, s, db)

	for _, name := range []string{db, db + "-lake"} {
		other.awaitAnswer(t, "GET", "/sluice/v1/connectors/"+name+"/health", nil, `"health":"ok"`)
	}
}

// sluice runs a command, and returns its output and its exit code.
func sluice(t *testing.T, args ...string) (string, int) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, proc.Sluice(t), args...)
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState == nil {
		t.Fatal(err)
	}
	return string(out), cmd.ProcessState.ExitCode()
}

func mustSluice(t *testing.T, args ...string) {
	t.Helper()
	if out, code := sluice(t, args...); code != 0 {
		t.Fatalf("sluice %s: exit code %d\n%s", strings.Join(args, " "), code, out)
	}
}

// keepChanging runs random transactions until stop is called.
func keepChanging(t *testing.T, s server, db string) (stop func()) {
	seed := envSeed(t, "SLUICE_SEED", 1)
	t.Logf("the transactions have the seed %d", seed)
	done := make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() {
		for r := rand.New(rand.NewPCG(seed, 0)); ; {
			if err := s.change(context.Background(), db, r); err != nil {
				t.Errorf("a write of the application has failed: %v", err)
				return
			}
			select {
			case <-done:
				return
			case <-time.After(100 * time.Millisecond):
			}
		}
	})

	stop = sync.OnceFunc(func() { close(done); wg.Wait() })
	t.Cleanup(stop)
	return stop
}

// awaitAnswer repeats a request until it succeeds with an answer that has a text.
func (n *node) awaitAnswer(t *testing.T, method, path string, body any, want string) (answer string) {
	t.Helper()
	proc.Eventually(t, waitTimeout, method+" "+path+" answers with "+want, func() (bool, string) {
		var status int
		status, answer = n.call(t, method, path, body)
		return status/100 == 2 && strings.Contains(answer, want), answer
	})
	return answer
}

// awaitEvents waits until the present run of a source has sent some events.
func (n *node) awaitEvents(t *testing.T, name string, events int64) {
	t.Helper()
	proc.Eventually(t, waitTimeout, "the source sends events", func() (bool, string) {
		_, body := n.call(t, "GET", "/sluice/v1/connectors/"+name+"/source", nil)
		var st capture.Status
		return json.Unmarshal([]byte(body), &st) == nil && st.Events >= events, body + n.failedTasks(t, name)
	})
}

// reconfigure sets a key of a source, and waits until it reads with that.
func (n *node) reconfigure(t *testing.T, name, key, value string) {
	t.Helper()
	before, _ := n.sourceTask(t, name)
	n.awaitAnswer(t, "PATCH", "/connectors/"+name+"/config", map[string]string{key: value}, key)
	proc.Eventually(t, waitTimeout, "the task starts again", func() (bool, string) {
		now, body := n.sourceTask(t, name)
		return now.Epoch > before.Epoch && now.State == "RUNNING", body
	})
	n.awaitAnswer(t, "GET", "/sluice/v1/connectors/"+name+"/source", nil, `"phase":"streaming"`)
}

type sourceTask struct {
	Node, State string
	Epoch       uint64
}

func (n *node) sourceTask(t *testing.T, name string) (sourceTask, string) {
	t.Helper()
	body := n.awaitAnswer(t, "GET", "/sluice/v1/connectors/"+name+"/tasks", nil, `"kind":"source"`)
	var tasks []sourceTask
	if err := json.Unmarshal([]byte(body), &tasks); err != nil || len(tasks) != 1 {
		t.Fatalf("the tasks are %s: %v", body, err)
	}
	return tasks[0], body
}

// sourceOwner returns the node that runs a source, and another.
func (c *cluster) sourceOwner(t *testing.T, name string) (owner, other *node) {
	t.Helper()
	i := -1
	proc.Eventually(t, waitTimeout, "the source runs", func() (bool, string) {
		task, body := c.nodes[0].sourceTask(t, name)
		i = slices.IndexFunc(c.nodes, func(n *node) bool { return n.id == task.Node })
		return i >= 0 && task.State == "RUNNING", body
	})
	return c.nodes[i], c.nodes[(i+1)%len(c.nodes)]
}

// verified runs `sluice source verify` until it has compared all tables, which a task that moves can prevent. None may differ.
func (n *node) verified(t *testing.T, name string) {
	t.Helper()
	proc.Eventually(t, waitTimeout, "verify finds all tables equal", func() (bool, string) {
		out, code := sluice(t, "source", "verify", name, "--url", n.rest)
		if strings.Contains(out, "DIFFERS") {
			t.Fatal(out)
		}
		return code == 0 && strings.Contains(out, "items: equal"), out
	})
}

// equalsDatabase waits until silver has the rows of a database that is not changed any more.
func (n *node) equalsDatabase(t *testing.T, s server, db string) {
	t.Helper()
	for table, want := range s.rows(t, db) {
		n.awaitRows(t, "silver/"+db+"."+s.schema(db)+"."+table, want)
	}
}

// awaitRows waits until a table has these rows, which are sorted lines of id|n|note.
func (n *node) awaitRows(t *testing.T, path string, want []string) {
	t.Helper()
	proc.Eventually(t, waitTimeout, path+" equals the database", func() (bool, string) {
		if _, err := os.Stat(filepath.Join(n.lake, path, "_delta_log", "00000000000000000000.json")); err != nil {
			return false, err.Error()
		}
		var got []string
		for _, line := range n.cat(t, path) {
			got = append(got, itemLine(t, line))
		}

		slices.Sort(got)
		for i := range min(len(got), len(want)) {
			if got[i] != want[i] {
				return false, fmt.Sprintf("silver has %.60s where the database has %.60s", got[i], want[i])
			}
		}

		return len(got) == len(want), fmt.Sprintf("%d rows of %d", len(got), len(want))
	})
}

// itemLine returns a row of JSON as id|n|note. A document of MongoDB has _id instead of id.
func itemLine(t *testing.T, row string) string {
	m := members(t, row)
	id := string(m["id"]) + string(m["_id"])
	return strings.ReplaceAll(id+"|"+string(m["n"])+"|"+string(m["note"]), `"`, "")
}

// fileWith returns a file below a folder that has a text, or "".
func fileWith(t *testing.T, dir, text string) (found string) {
	t.Helper()
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		content, err := os.ReadFile(path)
		if strings.Contains(string(content), text) {
			found = path
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return found
}
