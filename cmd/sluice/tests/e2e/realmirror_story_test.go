//go:build real

package e2e

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/crypto/bcrypt"

	"sluice.io/sluice/api"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/stores"
	"sluice.io/sluice/internal/testkit/ports"
	"sluice.io/sluice/internal/testkit/proc"
)

// The only user of the mirrors and clusters in a story.
const (
	storyAdmin    = "ana"
	storyPassword = "correct-horse"
)

// story is a lake and its databases, which outlast the mirrors and clusters that connect them.
type story struct {
	t          *testing.T
	began      time.Time
	lake       string
	databases  []storyDatabase
	flags, env []string // of all processes
	mirrorArgs []string
	// copied has the number of copied rows in each bronze table at the end of the previous step.
	copied map[string]int
}

type storyDatabase struct {
	server
	name        string
	topics      []string
	stopWriting func()
}

func newStory(t *testing.T, lake string) *story {
	hash, err := bcrypt.GenerateFromPassword([]byte(storyPassword), bcrypt.MinCost)
	if err != nil {
		t.Fatal(err)
	}

	s := &story{t: t, began: time.Now(), lake: lake, flags: []string{"--lake-url", lake}}
	rules := fmt.Sprintf("roles: {admin: [%s]}\ndata: {'*': [%[1]s]}", storyAdmin)
	for name, text := range map[string]string{"users": storyAdmin + ":" + string(hash), "rules": rules} {
		path := filepath.Join(t.TempDir(), name)
		if err := os.WriteFile(path, []byte(text+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		s.flags = append(s.flags, "--access-"+name, path)
	}

	return s
}

func (s *story) step(what string) { s.t.Logf("%5.1f s: %s", time.Since(s.began).Seconds(), what) }

// addDatabase creates a database and keeps writing to it. It returns its URL without the password, which processes get in a variable.
func (s *story) addDatabase(name string, on server, passwordVariable string) (url string) {
	url = strings.Replace(on.create(s.t, name), ":"+sourcePassword, "", 1)
	d := storyDatabase{server: on, name: name}
	for table := range on.rows(s.t, name) {
		d.topics = append(d.topics, name+"."+on.schema(name)+"."+table)
	}
	d.stopWriting = keepChanging(s.t, on, name)
	s.databases = append(s.databases, d)
	s.env = append(s.env, passwordVariable+"="+sourcePassword)
	return url
}

func withCredentials(address string) string {
	return "http://" + storyAdmin + ":" + storyPassword + "@" + address
}

func (s *story) newMirror(dir string) *node {
	rest := ports.Address(s.t)
	own := []string{"--data", dir, "--rest-listen", rest, "--peer-listen", "127.0.0.1:0", "--memory-limit", "256MiB"}
	return &node{
		id:   "mirror",
		dir:  dir,
		lake: s.lake,
		rest: withCredentials(rest),
		env:  s.env,
		args: slices.Concat([]string{"mirror"}, s.mirrorArgs, s.flags, own),
	}
}

func (s *story) startMirror(dir string) *node {
	n := s.newMirror(dir)
	n.start(s.t)
	n.ready(s.t)
	return n
}

func (s *story) stop(n *node) {
	s.t.Helper()
	if err := n.Stop(waitTimeout); err != nil {
		s.t.Fatalf("stop the mirror: %v", err)
	}
	n.Quiet()
}

// loseMachine kills a mirror, deletes its data directory, and starts another one.
func (s *story) loseMachine(mirror *node) *node {
	mirror.Kill()
	mirror.Quiet()
	if err := os.RemoveAll(mirror.dir); err != nil {
		s.t.Fatal(err)
	}
	return s.startMirror(s.t.TempDir())
}

func (s *story) startCluster(size int, kafka string) *cluster {
	c := newCluster(s.t, size)
	var order []int
	for i, n := range c.nodes {
		n.lake = s.lake
		n.env = s.env
		n.rest = withCredentials(strings.TrimPrefix(n.rest, "http://"))
		n.args = slices.Concat(n.args, s.flags, []string{"--kafka-bootstrap-servers", kafka, "--cluster-secret", "a secret of all nodes"})
		order = append(order, i)
	}

	c.startAll(s.t, order)
	c.whole(s.t)
	return c
}

// mirrorIsRefused checks that the mirror can neither start nor drop the slots that the cluster reads.
func (s *story) mirrorIsRefused(name string) {
	for _, more := range [][]string{nil, {"--drop"}} {
		n := s.newMirror(s.t.TempDir())
		n.args = append(n.args, more...)
		n.start(s.t)
		proc.Eventually(s.t, waitTimeout, "the mirror exits", func() (bool, string) { return !n.running(), n.Output() })
		if out := n.Output(); n.ExitCode() != 1 || !strings.Contains(out, "a cluster has adopted the mirror "+name) {
			s.t.Errorf("mirror %v has exited with %d:\n%s", more, n.ExitCode(), out)
		}
	}
}

// try runs a command against a node, and reports whether it has succeeded and printed all texts.
func (s *story) try(n *node, command string, want ...string) (ok bool, out string) {
	_, address, _ := strings.Cut(n.rest, "@")
	out, code := sluice(s.t, append(strings.Fields(command), "--url", "http://"+address)...)
	return code == 0 && !slices.ContainsFunc(want, func(text string) bool { return !strings.Contains(out, text) }), out
}

func (s *story) expect(n *node, command string, want ...string) string {
	s.t.Helper()
	ok, out := s.try(n, command, want...)
	if !ok {
		s.t.Fatalf("sluice %s has failed, or has not printed %q:\n%s", command, want, out)
	}
	return out
}

func (s *story) eventually(n *node, command string, want ...string) {
	s.t.Helper()
	proc.Eventually(s.t, waitTimeout, "sluice "+command, func() (bool, string) { return s.try(n, command, want...) })
}

// verify waits until each source has completed its copies and has sent new changes, and then compares its tables with the database.
func (s *story) verify(n *node) {
	s.t.Helper()
	for _, d := range s.databases {
		n.awaitEvents(s.t, d.name, 100)
		n.awaitAnswer(s.t, "GET", "/sluice/v1/connectors/"+d.name+"/source", nil, `"phase":"streaming"`)
		proc.Eventually(s.t, waitTimeout, "verify finds all tables of "+d.name+" equal", func() (bool, string) {
			ok, out := s.try(n, "source verify "+d.name)
			if strings.Contains(out, "DIFFERS") {
				s.t.Fatal(out)
			}
			return ok && strings.Count(out, ": equal") == len(d.topics), out
		})
	}
}

// copiedRows counts the rows of each bronze table that come from a copy instead of the database's log.
func (s *story) copiedRows() map[string]int {
	counts := map[string]int{}
	lake := &node{lake: s.lake}
	for _, d := range s.databases {
		for _, topic := range d.topics {
			for _, row := range lake.cat(s.t, "bronze/"+topic, "--columns", "operation") {
				if string(members(s.t, row)["operation"]) == `"r"` {
					counts[topic]++
				}
			}
		}
	}

	return counts
}

// copiedAgain checks that exactly these topics, in alphabetical order, have got copied rows since the previous step.
func (s *story) copiedAgain(want ...string) {
	s.t.Helper()
	now := s.copiedRows()
	got := slices.DeleteFunc(slices.Sorted(maps.Keys(now)), func(topic string) bool { return now[topic] == s.copied[topic] })
	if !slices.Equal(got, want) {
		s.t.Fatalf("%v were copied instead of %v: the copied rows were %v, and are %v", got, want, s.copied, now)
	}
	s.copied = now
}

func (s *story) awaitHealthy(n *node, connectors ...string) {
	s.t.Helper()
	for _, name := range connectors {
		n.awaitAnswer(s.t, "GET", "/sluice/v1/connectors/"+name+"/health", nil, `"health":"ok"`)
	}
}

func (s *story) awaitNoLag(n *node, sink string) {
	s.t.Helper()
	proc.Eventually(s.t, waitTimeout, sink+" has read everything", func() (bool, string) {
		_, body := n.call(s.t, "GET", "/sluice/v1/connectors/"+sink+"/partitions", nil)
		var partitions []api.Partition
		if json.Unmarshal([]byte(body), &partitions) != nil || len(partitions) == 0 {
			return false, body
		}
		return !slices.ContainsFunc(partitions, func(p api.Partition) bool { return p.Lag != 0 || p.Problem != "" }), body
	})
}

// finish ends the writes, and compares silver with the databases without the help of `sluice source verify`.
func (s *story) finish(n *node) {
	for _, d := range s.databases {
		d.stopWriting()
	}

	for _, d := range s.databases {
		for table, want := range d.rows(s.t, d.name) {
			path := "silver/" + d.name + "." + d.schema(d.name) + "." + table
			proc.Eventually(s.t, waitTimeout, path+" equals the database", func() (bool, string) {
				var got []string
				for _, row := range n.cat(s.t, path) {
					got = append(got, itemLine(s.t, row))
				}
				slices.Sort(got)
				return slices.Equal(got, want), fmt.Sprintf("silver has %d rows, and the database %d", len(got), len(want))
			})
		}
	}

	s.step("the end")
}

func openBucket(t *testing.T, url string) objstore.Bucket {
	t.Helper()
	b, err := stores.Open(t.Context(), url)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = b.Close() })
	return b
}

// replaceObjects makes a bucket a copy of another one.
func replaceObjects(t *testing.T, to, from objstore.Bucket) {
	t.Helper()
	ctx := t.Context()
	for info, err := range to.List(ctx, "", "") {
		if err == nil {
			err = to.Delete(ctx, info.Key)
		}
		if err != nil {
			t.Fatal(err)
		}
	}

	for info, err := range from.List(ctx, "", "") {
		if err != nil {
			t.Fatal(err)
		}

		content, err := from.Get(ctx, info.Key)
		if err == nil {
			err = to.Put(ctx, info.Key, content)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}
