package node_test

import (
	"bytes"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice.io/sluice/cmd/sluice/node"
	"sluice.io/sluice/internal/testkit/broker"
)

// incident is something that goes wrong in everyday use. Before it, the connector shop has merged the rows 1 to 3, and gold counts them.
type incident struct {
	name    string
	options node.Options
	// config has further properties of the connector, and table is the path of its silver table if they change that.
	config []string
	table  string
	// teams gives the rows the column team, in which the rows 1 and 3 are equal.
	teams bool
	// before takes the place of the usual start: it gets a topic with the three rows, and creates the sink.
	before func(*scene)
	happen func(*scene)
	// notice is the kind of the notice that reports it. If it is empty, a task fails instead; see also stalls.
	notice string
	// inGold means that the gold connector has the notice, and that only its table must need attention.
	inGold bool
	// fix defaults to running the commands that the notice or the failure names.
	fix func(*scene)
	// rows are the ids in silver afterwards.
	rows []int
}

// stalls takes the place of the kind of a notice if a stalled task reports an incident.
const stalls = "a task stalls"

// secret is in the records that become dead letters.
const secret = "ana@example.org"

func garbage() *kgo.Record { return broker.Rec("orders", 0, `{"id":0}`, secret+" is no event") }

func keyless(r *kgo.Record) *kgo.Record {
	r.Key = nil
	return r
}

// Sluice reports each incident, its advice works when it is followed exactly, and the rows are right afterwards.
func TestIncidents(t *testing.T) {
	t.Parallel()
	for _, x := range incidents {
		t.Run(x.name, func(t *testing.T) {
			t.Parallel()
			s := startScene(t, x)
			x.happen(s)
			reporter, tables := s.connector, []string{s.table, "gold/total"}
			if x.inGold {
				reporter = "total"
			}
			if x.inGold || x.notice == stalls { // a table whose log cannot be read has no page
				tables = tables[1:]
			}

			advice := s.awaitReportOf(reporter, x.notice, tables...)
			if x.notice == "" && !strings.Contains(s.run(0, "cluster", "status"), "are stalled or have failed") {
				t.Error("the status of the cluster does not mention the failed task")
			}

			if x.fix != nil {
				x.fix(s)
			} else {
				s.follow(advice)
			}

			s.awaitRows(x.rows...)
			s.awaitHealthy()
			s.checkRaftLog()
		})
	}
}

// Vacuum and erasures delete the files of old versions. Whoever misses one of them raises no notice.
func TestMissingFileOfAnOldVersionIsNoIncident(t *testing.T) {
	t.Parallel()
	s := startScene(t, incident{options: readersOnly, config: []string{"silver.merge.mode=copy-on-write"}})
	old, err := filepath.Glob(filepath.Join(s.dir(), "*.parquet"))
	s.must(err)
	s.put(s.change("d", 1), s.change("d", 2), s.change("d", 3), s.change("c", 4))
	s.awaitRows(4)

	for _, file := range old {
		s.must(os.Remove(file))
		route := "/sluice/v1/tables/" + url.PathEscape(s.table) + "/missing?file=" + url.QueryEscape(filepath.Base(file))
		if status, text := s.Try("POST", route, ""); status != 204 {
			t.Fatal(status, text)
		}
	}

	if keys := s.Coordinator().Reporter(s.connector, 0).Keys("file-missing"); len(old) == 0 || len(keys) > 0 {
		t.Errorf("%d old files have raised %v", len(old), keys)
	}
}

// The status of a gold table does not quote the value that it cannot compute.
func TestGoldFailureQuotesNoRow(t *testing.T) {
	t.Parallel()
	s := startScene(t, incident{})
	mailed := s.change("c", 4)
	mailed.Value = bytes.Replace(mailed.Value, []byte(`{"id":4}`), []byte(`{"id":4,"mail":"`+secret+`"}`), 1)
	s.put(mailed)
	s.awaitRows(1, 2, 3, 4)
	const query = "SELECT sum(CAST(mail AS int)) AS n FROM silver.orders"
	s.run(0, "connector", "create", "bad", "connector.class=LakehouseGold", "gold.query="+query)
	s.Until("/connectors/bad/status", "[hidden] does not fit")
	s.checkRaftLog()
	if out := s.run(1, "sql", query); !strings.Contains(out, secret) {
		t.Errorf("the query does not show the value: %s", out)
	}
}

func TestRebuildOfAGoldTableThatHasLostItsFiles(t *testing.T) {
	t.Parallel()
	s := startScene(t, incident{})
	dir := filepath.Join(s.LakeDir(), "gold", "total")
	files, err := filepath.Glob(filepath.Join(dir, "*.parquet"))
	s.must(err)

	for _, file := range files {
		s.must(os.Remove(file))
	}
	s.run(3, "table", "fsck", dir)
	s.run(0, "table", "rebuild", "gold/total")
	s.awaitRows(1, 2, 3)
	s.awaitHealthy()
	s.run(0, "table", "fsck", dir)
}
