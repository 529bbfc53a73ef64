package cli

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/testkit/proc"
)

// awaitNotice waits for a notice that matches a pattern, and returns all notices.
func (s *shop) awaitNotice(connector, pattern string) string {
	s.t.Helper()
	s.until("connector notices "+connector+" --output json", pattern)
	return s.run(0, "connector notices "+connector)
}

func (s *shop) awaitHealthy(connector string) {
	s.t.Helper()
	s.until("connector status "+connector, "health: ok")
}

func (s *shop) request(method, path string, body, into any) (int, error) {
	r := &restClient{base: s.url, http: http.DefaultClient}
	return r.do(s.t.Context(), method, path, body, into)
}

// refusesRebuild checks that the command and both routes refuse to rebuild a table of the connector shop, with the same words.
func (s *shop) refusesRebuild(path string, want ...string) string {
	s.t.Helper()
	out := s.run(1, "table rebuild "+path+" --yes", want...)
	route := "/sluice/v1/tables/" + url.PathEscape(path) + "/rebuild"
	for _, c := range []struct {
		path string
		body any
	}{{route, nil}, {route, apitypes.RebuildRequest{DryRun: true}}, {"/sluice/v1/connectors/shop/rebuild?table=" + path, nil}} {
		if status, err := s.request("POST", c.path, c.body, nil); status != http.StatusBadRequest || !strings.Contains(out, err.Error()) {
			s.t.Fatalf("%s %v answers %d, %v; the command says: %s", c.path, c.body, status, err, out)
		}
	}

	return out
}

// snapshotAgain sends the rows 1 to n again and one more, and waits until the table has merged them.
func (s *shop) snapshotAgain(topic, path string, n int) {
	s.t.Helper()
	for id := 1; id <= n+1; id++ {
		s.insert(topic, id)
	}
	s.awaitRows(path, n+1)
}

func (s *shop) deleteTopic(topic string) {
	s.t.Helper()
	req := kmsg.NewPtrDeleteTopicsRequest()
	req.TopicNames = []string{topic}
	req.Topics = []kmsg.DeleteTopicsRequestTopic{{Topic: &topic}}
	if _, err := req.RequestWith(s.t.Context(), s.br.Client()); err != nil {
		s.t.Fatal(err)
	}
}

// expire deletes the records of a topic below an offset, as Kafka's retention does.
func (s *shop) expire(topic string, offset int64) {
	s.t.Helper()
	req := kmsg.NewPtrDeleteRecordsRequest()
	req.Topics = []kmsg.DeleteRecordsRequestTopic{{Topic: topic, Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: offset}}}}
	if _, err := req.RequestWith(s.t.Context(), s.br.Client()); err != nil {
		s.t.Fatal(err)
	}
}

// halt stops or pauses the connector shop, and waits until none of its tasks runs.
func (s *shop) halt(verb string) {
	s.t.Helper()
	s.run(0, "connector "+verb+" shop")
	proc.Eventually(s.t, time.Minute, "no task runs", func() (bool, string) {
		out := s.run(0, "connector status shop")
		return !strings.Contains(out, "RUNNING"), out
	})
}

// dataFiles returns the Parquet files at the top of a table.
func (s *shop) dataFiles(path string) []string {
	s.t.Helper()
	files, err := filepath.Glob(s.table(path) + "/*.parquet")
	if err != nil || len(files) == 0 {
		s.t.Fatalf("%s has no files: %v", path, err)
	}
	return files
}

func (s *shop) remove(paths ...string) {
	s.t.Helper()
	for _, path := range paths {
		if err := os.RemoveAll(path); err != nil {
			s.t.Fatal(err)
		}
	}
}

func TestRebuildRoute(t *testing.T) {
	t.Parallel()
	s := newShop(t, "shop.a", "shop.b")
	s.run(0, "connector create shop topics=shop.a,shop.b commit.interval.ms=50")
	s.awaitRows("silver/shop.a", 3)
	const route = "/sluice/v1/tables/silver%2Fshop.a/rebuild"
	settings := map[string]string{"silver.keys": "code"}

	var plan apitypes.RebuildAnswer
	id := s.snapshot(s.table("silver/shop.a")).Metadata.ID
	status, err := s.request("POST", route, apitypes.RebuildRequest{Settings: settings, TableID: id, DryRun: true}, &plan)
	if status != http.StatusOK || plan.Connector != "shop" || !slices.Equal(plan.Topics, []string{"shop.a"}) ||
		plan.Config["topic.override.shop.a.silver.keys"] != "code" {
		t.Errorf("a dry run answers %d, %+v, %v", status, plan, err)
	}

	for _, c := range []struct {
		route  string
		body   any
		status int
		want   string
	}{
		{route, apitypes.RebuildRequest{TableID: "other"}, 400, "not the table with the id other"},
		{route, map[string]any{"dryrun": true}, 400, "dry_run"},
		{route + "?dry_run=true", nil, 400, "in the request body"},
		{route, apitypes.RebuildRequest{Settings: map[string]string{"silver.kees": "id"}}, 400, "did you mean"},
		{route, apitypes.RebuildRequest{Settings: map[string]string{"silver.path": "x/${topic}"}}, 400, "would not write this table"},
		{route, apitypes.RebuildRequest{Settings: map[string]string{"topic.override.shop.b.silver.keys": "code"}}, 400,
			"does not feed this table"},
		{"/sluice/v1/tables/bronze%2Fshop.a/rebuild", nil, 400, "not a Sluice silver table"},
		{"/sluice/v1/tables/silver%2Fnone/rebuild", nil, 404, "no table silver/none"},
	} {
		if status, err := s.request("POST", c.route, c.body, nil); status != c.status || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s %+v answers %d, %v; want %d, %s", c.route, c.body, status, err, c.status, c.want)
		}
	}

	s.run(2, "table rebuild shop.a silver.keys=code", "checks have passed", "with 3 rows", "add --yes")
	s.run(0, "table rebuild shop.a --dry-run silver.keys=code", "checks have passed")
	s.run(0, "table rebuild shop.a --dry-run --yes --output json", `"dry_run": true`, `"connector": "shop"`)
	s.run(1, "table rebuild shop.a --dry-run silver.keys=idd", `no column "idd"`, "sluice connector letters shop", "!passed")
	s.run(2, "table rebuild shop.a --dry-run --cancel", "cannot be combined")
	s.run(0, "table rebuild shop.a --cancel", "No rebuild")
	s.run(0, "table history shop.a", "!REBUILD")
	if props := s.config("shop"); len(props) != 4 {
		t.Errorf("the configuration has changed: %v", props)
	}

	if status, err := s.request("POST", route, apitypes.RebuildRequest{Settings: settings}, nil); status != http.StatusAccepted {
		t.Fatalf("%d, %v", status, err)
	}
	s.until("table info shop.a", `sluice.keys = \["code"\]`)

	// A copy has the same id, but is not the node's table.
	backup := filepath.Join(s.dir, "backup/silver/shop.b")
	s.awaitRows("silver/shop.b", 3)
	if err := os.CopyFS(filepath.Join(backup, "_delta_log"), os.DirFS(s.table("silver/shop.b/_delta_log"))); err != nil {
		t.Fatal(err)
	}
	s.run(1, "table rebuild --yes "+backup, "in none of its lakes")

	s.run(0, "connector create sums connector.class=LakehouseGold gold.query=@"+s.file("q.sql", `SELECT count(*) AS n FROM silver."shop.b"`))
	s.awaitRows("gold/sums", 1)
	s.run(0, "table rebuild sums --dry-run", "checks have passed", "!restarting")
	s.run(0, "table rebuild "+s.table("gold/sums"), "sums is restarting")
	s.run(1, "table rebuild sums --connector shop", "written by sums, not by shop")
	s.run(2, "table rebuild sums silver.keys=n", "its connector")
}

// remote returns the address of a proxy for the node, whose lake it shows at a place that does not exist. If old is set, the node seems to
// lack the route that rebuilds a table by its path.
func (s *shop) remote() string {
	here, there := s.table(""), "/of/another/machine"
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		target := s.url + strings.ReplaceAll(r.URL.RequestURI(), url.QueryEscape(there), url.QueryEscape(here))
		req, err := http.NewRequestWithContext(r.Context(), r.Method, target, r.Body)
		if err != nil {
			s.t.Error(err)
			return
		}

		req.Header = r.Header
		req.ContentLength = r.ContentLength
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			s.t.Error(err)
			return
		}
		defer resp.Body.Close()

		text, _ := io.ReadAll(resp.Body)
		w.WriteHeader(resp.StatusCode)
		_, _ = w.Write(bytes.ReplaceAll(text, []byte(here), []byte(there)))
	}))

	s.t.Cleanup(proxy.Close)
	return " --url " + proxy.URL
}

func TestRebuildFromAnotherMachine(t *testing.T) {
	t.Parallel()
	s := newShop(t, "shop.a")
	s.run(0, "connector create shop topics=shop.a commit.interval.ms=50")
	s.awaitRows("silver/shop.a", 3)
	node := s.remote()
	s.run(1, "table info shop.a"+node, "cannot be read from this machine")
	s.run(0, "table rebuild shop.a --yes silver.filter=after.id>1"+node, "2 rows. It had 3")
	s.run(0, "table why "+s.table("silver/shop.a")+" --key id=1", "filtered out by silver.filter")
	s.run(0, "table rebuild file:///of/another/machine/silver/shop.a --reveal --connector shop --yes silver.filter="+node, "3 rows. It had 2")
}

func TestRebuildOfJoinedTopics(t *testing.T) {
	t.Parallel()
	s := newShop(t, "shop.old")
	s.br.Topic("shop.new", 1)
	s.insert("shop.new", 1)
	s.run(0, "connector create shop topics.regex=shop.* commit.interval.ms=50")
	s.awaitRows("silver/shop.old", 3)
	s.awaitRows("silver/shop.new", 1)
	s.run(0, "table rebuild shop.new --yes topic.override.shop.old.silver.table.renames=shop.old:shop.new "+
		"topic.override.shop.new.silver.table.renames=shop.old:shop.new", "3 rows. It had 1")

	s.deleteTopic("shop.old")
	s.epochs("shop", 2)
	s.refusesRebuild("silver/shop.new", "would lose 2 rows", "through the topic shop.old", "send all rows to shop.new again")
	s.run(1, "connector put shop --patch silver.keys=code", "would lose 2 rows")
	s.snapshotAgain("shop.new", "silver/shop.new", 3)
	s.run(0, "table rebuild shop.new --yes", "4 rows. It had 4")
}

func TestRebuildAfterBronzeWasDeleted(t *testing.T) {
	t.Parallel()
	s := newShop(t, "shop.whole", "shop.short", "shop.again")
	s.run(0, "connector create shop topics=shop.whole,shop.short,shop.again commit.interval.ms=50")
	for _, topic := range []string{"shop.whole", "shop.short", "shop.again"} {
		s.awaitRows("silver/"+topic, 3)
	}

	s.halt("pause")
	s.expire("shop.short", 3)
	s.deleteTopic("shop.again")
	s.br.Forget()
	s.br.Topic("shop.again", 1)
	s.remove(s.table("bronze"))
	s.refusesRebuild("silver/shop.whole", "would lose 3 rows", "sluice connector restart shop --tasks --failed")

	s.insert("shop.short", 4)
	for id := 4; id <= 6; id++ { // they have the offsets of the first rows
		s.insert("shop.again", id)
	}

	s.run(0, "connector resume shop")
	s.awaitRows("bronze/shop.whole", 3)
	s.run(0, "table rebuild silver/shop.whole --yes", "3 rows. It had 3")
	proc.Eventually(t, time.Minute, "the new topic is merged", func() (bool, string) {
		status := s.run(0, "connector status shop")
		if strings.Contains(status, "FAILED") { // the task has seen the topic change before it was paused
			s.run(0, "connector restart shop --tasks")
		}
		rows, _ := s.snapshot(s.table("silver/shop.again")).NumRecords()
		return rows == 6, status
	})

	s.refusesRebuild("silver/shop.again", "would lose 3 rows")
	s.awaitRows("silver/shop.short", 4)
	s.refusesRebuild("silver/shop.short", "would lose 3 rows", "bronze no longer has their events")
	s.snapshotAgain("shop.short", "silver/shop.short", 4)
	s.run(0, "table rebuild silver/shop.short --yes", "5 rows. It had 5")

	// Rows whose files are lost do not prevent their repair.
	s.remove(s.dataFiles("silver/shop.short/_rebuild-*")...)
	s.run(0, "table rebuild silver/shop.short --yes", "5 rows")
	s.run(0, "table cat silver/shop.short", "m1@example.com")
}

// zeroFirstFile damages a data file of a table, but keeps its size.
func (s *shop) zeroFirstFile(path string) {
	s.t.Helper()
	file := s.dataFiles(path)[0]
	data, err := os.ReadFile(file)
	if err != nil {
		s.t.Fatal(err)
	}
	if err := os.WriteFile(file, make([]byte, len(data)), 0o600); err != nil {
		s.t.Fatal(err)
	}
}

// A rebuild cannot get past a file that is damaged but has its size. A cancellation takes back its settings, too.
func TestCancelRebuild(t *testing.T) {
	t.Parallel()
	s := newShop(t, "shop.a")
	s.run(0, "connector create shop topics=shop.a commit.interval.ms=50 topic.override.shop.a.silver.filter=after.id>0")
	s.awaitRows("silver/shop.a", 3)
	before := fmt.Sprint(s.config("shop"))
	s.zeroFirstFile("bronze/shop.a")

	for _, settings := range []map[string]string{{"silver.keys": "code", "silver.filter": "after.id>1"}, {"silver.filter": "after.id>9"}} {
		if _, err := s.request("POST", "/sluice/v1/tables/silver%2Fshop.a/rebuild?reveal=true",
			apitypes.RebuildRequest{Settings: settings}, nil); err != nil {
			t.Fatal(err)
		}
	}

	s.insert("shop.a", 4)
	s.until("connector status shop", `(?s)rebuild-running silver/shop.a.*being rebuilt`)
	s.until("connector status shop", `task 1: .*--cancel`)

	s.run(0, "table rebuild shop.a --reveal --cancel", "is cancelled", "silver.keys")
	s.awaitRows("silver/shop.a", 4)
	s.awaitHealthy("shop")
	if now := fmt.Sprint(s.config("shop")); now != before {
		t.Errorf("the configuration is %s, and was %s", now, before)
	}
	if left, _ := filepath.Glob(s.table("silver/shop.a/_sluice/a*")); len(left) > 0 {
		t.Errorf("%v is left behind", left)
	}
}

// Only a table that contradicts new settings waits. It loses no change, whether it is rebuilt or the settings are taken back.
func TestTableWaitsForItsRebuild(t *testing.T) {
	t.Parallel()
	for template, prefix := range map[string]string{"silver/${topic}": "silver/shop.", "silver/${table}": "silver/"} {
		t.Run(prefix, func(t *testing.T) {
			t.Parallel()
			s := newShop(t, "shop.a", "shop.b")
			a, b := prefix+"a", prefix+"b"
			s.run(0, "connector create shop topics=shop.a,shop.b commit.interval.ms=50 topic.override.shop.b.silver.keys=id silver.path="+template)
			s.awaitRows(a, 3)
			s.awaitRows(b, 3)
			changeKey := func(id int) string {
				s.run(0, "connector put shop --patch silver.keys=code")
				notices := s.awaitNotice("shop", a+` has the key \(id\)`)
				s.insert("shop.a", id)
				s.awaitRows("bronze/shop.a", id)
				s.insert("shop.b", id)
				s.awaitRows(b, id)
				s.run(0, "connector status shop", "health: attention", "!FAILED", "!rebuild-needed "+b)
				s.awaitRows(a, id-1)
				return notices
			}

			changeKey(4)
			s.run(0, "connector put shop --patch silver.keys=")
			s.awaitRows(a, 4)
			s.awaitHealthy("shop")

			s.follow(changeKey(5), "5 rows. It had 4")
			s.run(0, "table info "+s.table(a), `sluice.keys = \["code"\]`)
			s.awaitHealthy("shop")
		})
	}
}

func TestRebuildEndsWithAPageOfTheNewTable(t *testing.T) {
	t.Parallel()
	w := rebuildWatch{before: &tablePage{Version: 3}}
	history := []delta.CommitLine{{Version: 4, Operation: "REBUILD"}, {Version: 3, Operation: "STREAMING UPDATE"}}
	for version, want := range map[int64]bool{3: false, 4: true} {
		if got := w.replaced(&tablePage{Version: version, History: history}); got != want {
			t.Errorf("a page of version %d counts as replaced: %t", version, got)
		}
	}
}
