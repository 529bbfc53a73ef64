//go:build real

package e2e

import (
	"errors"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/internal/testkit/ports"
	"sluice.io/sluice/internal/testkit/proc"
)

// earlierMirror is a folder of the last release, whose embedded broker has the only copy of some changes.
type earlierMirror struct {
	*node
	server server
	db     string
	// copied is the number of rows that the first copy has added to bronze.
	copied int
}

// TestMirrorConversion starts this release in folders that the last one has left with a backlog.
func TestMirrorConversion(t *testing.T) {
	old := releasedBinary(t, thirdRelease)
	s := startSourcePostgres(t)
	for db, test := range map[string]func(*testing.T, *earlierMirror){
		"backlog": convertBacklog,
		"lost":    convertLostBroker,
		"damaged": convertDamagedBroker,
	} {
		t.Run(db, func(t *testing.T) {
			t.Parallel()
			m := startEarlierMirror(t, old, s, db)
			test(t, m)
			if _, err := os.Stat(filepath.Join(m.dir, "broker")); !errors.Is(err, fs.ErrNotExist) {
				t.Errorf("the broker's directory is left: %v", err)
			}
			m.awaitAnswer(t, "GET", "/sluice/v1/connectors/"+db+"-lake/health", nil, `"health":"ok"`)
		})
	}
}

func startEarlierMirror(t *testing.T, bin string, s server, db string) *earlierMirror {
	url, dir, rest := s.create(t, db), t.TempDir(), ports.Address(t)
	m := &earlierMirror{
		server: s,
		db:     db,
		node: &node{
			bin:  bin,
			dir:  dir,
			lake: filepath.Join(dir, "lake"),
			rest: "http://" + rest,
			args: []string{"mirror", url, "--data", dir, "--rest-listen", rest, "--peer-listen", ports.Address(t), "--memory-limit", "256MiB",
				"--every", "500ms"},
		},
	}

	m.start(t)
	m.ready(t)
	m.equalsDatabase(t, s, db)
	m.copied = m.copiedRows(t)
	m.awaitAnswer(t, "PUT", "/connectors/"+db+"-lake/pause", nil, "")
	proc.Eventually(t, waitTimeout, "the sink is paused", func() (bool, string) {
		_, status := m.call(t, "GET", "/connectors/"+db+"-lake/status", nil)
		return strings.Contains(status, "PAUSED") && !strings.Contains(status, "RUNNING"), status
	})

	for range 5 {
		m.change(t)
	}
	pg := s.(*sqlServer)

	// This fills several of the broker's files.
	pg.exec(t, db, "UPDATE items SET n = n + 1, note = (SELECT string_agg(md5(id || '-' || i), '') FROM generate_series(1, 80) i)")
	end := strings.TrimSpace(pg.exec(t, db, "SELECT pg_current_wal_lsn()"))
	proc.Eventually(t, waitTimeout, "the database may discard the changes", func() (bool, string) {
		pg.exec(t, db, "INSERT INTO marks VALUES (99, 1, 'a')")
		got := pg.exec(t, db, "SELECT confirmed_flush_lsn >= '"+end+"' FROM pg_replication_slots WHERE database = current_database()")
		return strings.TrimSpace(got) == "t", got
	})

	m.Kill()
	m.bin = ""
	return m
}

func (m *earlierMirror) change(t *testing.T) {
	t.Helper()
	if err := m.server.change(t.Context(), m.db, rand.New(rand.NewPCG(rand.Uint64(), 0))); err != nil {
		t.Fatal(err)
	}
}

// copiedRows counts the rows of copies in the bronze table of the items.
func (m *earlierMirror) copiedRows(t *testing.T) (rows int) {
	for _, line := range m.cat(t, "bronze/"+m.db+".public.items") {
		if strings.Contains(line, `"operation":"r"`) {
			rows++
		}
	}
	return rows
}

func (m *earlierMirror) awaitOutput(t *testing.T, text string) {
	t.Helper()
	proc.Eventually(t, waitTimeout, "the mirror prints "+text, func() (bool, string) { return strings.Contains(m.Output(), text), m.Output() })
}

// resume resumes the sink. The node of a conversion may stop before it answers.
func (m *earlierMirror) resume(t *testing.T) {
	proc.Eventually(t, waitTimeout, "the sink is resumed", func() (bool, string) {
		out, code := sluice(t, "connector", "resume", m.db+"-lake", "--url", m.rest)
		return code == 0, out
	})
}

// follows checks that the converted mirror has all changes, and gets new ones.
func (m *earlierMirror) follows(t *testing.T) {
	t.Helper()
	m.awaitOutput(t, "Watch the mirror")
	m.ready(t)
	m.change(t)
	m.equalsDatabase(t, m.server, m.db)
	m.verified(t, m.db)
}

func convertBacklog(t *testing.T, m *earlierMirror) {
	folder := filepath.Join(m.dir, "mirror.json")
	broker := filepath.Join(m.dir, "broker")
	brokerBefore := filepath.Join(t.TempDir(), "broker")
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}

	check(os.CopyFS(brokerBefore, os.DirFS(broker)))
	for range 2 { // the paused sink holds the conversion up, also after a kill
		m.Kill()
		m.change(t)
		m.start(t)
		m.awaitOutput(t, "The sources are waiting until sink "+m.db+"-lake")
	}

	m.resume(t)
	var text []byte
	for deadline := time.Now().Add(waitTimeout); !strings.Contains(string(text), `"version":2`); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("mirror.json is still %s", text)
		}
		text, _ = os.ReadFile(folder)
	}

	m.Kill() // somewhere in the last steps
	m.start(t)
	m.follows(t)

	// The last steps do no harm if they are repeated, whether or not the topics are deleted yet.
	for _, hasTopics := range []bool{true, false} {
		m.Kill()
		text, err := os.ReadFile(folder)
		check(err)
		check(os.WriteFile(folder, []byte(strings.Replace(string(text), "}", `,"converting":true}`, 1)), 0o644))
		if hasTopics {
			check(os.CopyFS(broker, os.DirFS(brokerBefore)))
		}

		m.start(t)
		m.awaitOutput(t, "Converting")
		m.follows(t)
	}

	if got := m.copiedRows(t); got != m.copied || got == 0 {
		t.Errorf("bronze has %d copied rows, and had %d before the conversion", got, m.copied)
	}
}

func convertLostBroker(t *testing.T, m *earlierMirror) {
	if err := os.RemoveAll(filepath.Join(m.dir, "broker")); err != nil {
		t.Fatal(err)
	}
	m.start(t)
	m.resume(t)
	m.follows(t)
}

// convertDamagedBroker changes a byte in a file with records of the items that is not the last one. The broker drops the rest of that file.
func convertDamagedBroker(t *testing.T, m *earlierMirror) {
	files, err := filepath.Glob(filepath.Join(m.dir, "broker", "partitions", "*items*", "*.dat"))
	if err != nil || len(files) < 2 {
		t.Fatalf("the broker has the files %v: %v", files, err)
	}
	data, err := os.ReadFile(files[0])
	if err != nil {
		t.Fatal(err)
	}

	data[len(data)-10] ^= 0xff
	if err := os.WriteFile(files[0], data, 0o600); err != nil {
		t.Fatal(err)
	}

	m.start(t)
	m.resume(t)
	m.follows(t)
	if m.copiedRows(t) <= m.copied {
		t.Error("the items were not copied again")
	}
}
