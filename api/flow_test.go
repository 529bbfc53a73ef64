package api

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/cluster/lineage"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestRootIsAPageOnlyForBrowsers(t *testing.T) {
	t.Parallel()
	s, _, _ := newTestServer(t, nil)
	const chromium = "text/html,application/xhtml+xml,application/xml;q=0.9,image/avif,*/*;q=0.8"
	for _, x := range []struct{ path, accept, want string }{
		{"/", chromium, "<title>Overview"},
		{"/", "", `"version":`},
		{"/", "*/*", `"version":`},
		{"/", "application/json", `"version":`},
		{"/", "text/html, image/gif, image/jpeg, *; q=.2, */*; q=.2", `"version":`}, // Java's default
		{"/tables/silver/x", chromium, "<title>Table "},
		{"/tables/silver%2Fx", chromium, "<title>Table "},
	} {
		r, w := httptest.NewRequest(http.MethodGet, x.path, nil), httptest.NewRecorder()
		r.Header.Set("Accept", x.accept)
		s.ServeHTTP(w, r)
		if w.Code != http.StatusOK || !strings.Contains(w.Body.String(), x.want) {
			t.Errorf("%s for %q: %d %s", x.path, x.accept, w.Code, w.Body)
		}
	}
}

func TestFiguresOfTables(t *testing.T) {
	t.Parallel()
	s, _, _ := newTestServer(t, nil)
	c := cluster.Connector{Name: "a", Config: map[string]string{"connector.class": "LakehouseSink"}}
	start := time.UnixMilli(1_000_000)
	poll := func(after time.Duration, read, merged int64, health string) (shownTable, totals) {
		partition := func(name, node, health string) ownTask {
			return ownTask{
				Name:    name,
				Kind:    "partitions",
				Topic:   "orders",
				Node:    node,
				State:   "RUNNING",
				Health:  health,
				Figures: &taskFigures{Records: read, Rows: &read, Lag: known(2)},
			}
		}

		var sum totals
		tables := s.tablesOf(c, []ownTask{partition("0", "n1", "ok"), partition("1", "n1", "ok"), partition("2", "n2", health),
			{
				Name:    "t",
				Kind:    "table",
				Table:   "silver/orders",
				Topics:  []string{"orders"},
				Node:    "n3",
				State:   "RUNNING",
				Health:  "ok",
				Figures: &taskFigures{Records: merged, P50Ms: 300, LastCommitMs: start.UnixMilli()},
			}}, start.Add(after), &sum)
		if len(tables) != 1 {
			t.Fatalf("%+v", tables)
		}
		return tables[0], sum
	}

	poll(0, 0, 0, "ok")
	x, sum := poll(10*time.Second, 100, 150, "ok")
	if want := (totals{Rate: 20, Lag: 6, DelayMs: 300}); sum != want || x.Rate != 15 || *x.Lag != 6 || x.Health != "ok" {
		t.Errorf("the tasks of a topic on one node count once: %+v, %+v", x, sum)
	}
	x, sum = poll(100*time.Second, 100, 150, "stalled")
	if sum.DelayMs != 90_000 || x.Rate != 0 || x.Health != "stalled" {
		t.Errorf("a table whose input waits looks fresh: %+v, %+v", x, sum)
	}
}

func TestAStalledSinkWithoutFiguresHasAnUnknownLag(t *testing.T) {
	t.Parallel()
	s, _, _ := newTestServer(t, func(*Options) {})

	for health, want := range map[string]bool{"ok": false, "stalled": true} {
		var sum totals
		s.tablesOf(cluster.Connector{Name: "a"}, []ownTask{
			{Kind: "partitions", Topic: "users", State: "RUNNING", Health: "ok"},
			{Kind: "partitions", Topic: "orders", State: "RUNNING", Health: health},
		}, time.Now(), &sum)
		expect.Equal(t, sum.LagUnknown, want, health)
	}
}

func TestHistoryKeepsAnHour(t *testing.T) {
	t.Parallel()
	lag := int64(0)
	s, fake, _ := newTestServer(t, func(o *Options) {
		o.Figures = func(context.Context, string) []cluster.TaskFigures {
			lag++
			return []cluster.TaskFigures{{ID: cluster.TaskID{Connector: "a", Kind: cluster.PartitionTask, Topic: "orders"}, Lag: lag}}
		}
	})

	conf := map[string]string{"connector.class": "LakehouseSink", "topics": "orders"}
	if _, err := fake.Create(t.Context(), "a", conf, cluster.TargetRunning); err != nil {
		t.Fatal(err)
	}
	fake.settle()

	for _, minute := range []int64{1, 30, 62} {
		s.record(t.Context(), time.Unix(minute*60, 0))
	}
	got := sent(s, http.MethodGet, "/sluice/v1/history", "").Body.String()
	if !strings.HasPrefix(got, `[{"ms":1800000,"rate":0,"lag":2,`) || strings.Count(got, "{") != 2 {
		t.Error(got)
	}
}

func TestSampleNeedsTheRightToRows(t *testing.T) {
	t.Parallel()
	s := protected(t, new(strings.Builder))
	s.Explore(Explorer{})
	for _, path := range []string{"/sluice/v1/topics/orders/sample", "/sluice/v1/database/tables", "/sluice/v1/database/check",
		"/sluice/v1/database/config", "/sluice/v1/database/sink"} {
		if w := sent(s, http.MethodPost, path, "looks"); w.Code != http.StatusForbidden {
			t.Errorf("%s answers a reader: %d %s", path, w.Code, w.Body)
		}
	}

	r := httptest.NewRequest(http.MethodPost, "/sluice/v1/topics/orders/sample", strings.NewReader(`{}`))
	r.Header.Set("Authorization", "Bearer works")
	r.Header.Set("Content-Type", "application/json")
	w := httptest.NewRecorder()
	s.ServeHTTP(w, r)
	if w.Code != http.StatusForbidden || !strings.Contains(w.Body.String(), "bronze/orders") {
		t.Errorf("an operator without the right to bronze: %d %s", w.Code, w.Body)
	}
}

func TestTheLagOfAConnectorIsUnknownIfAPartCannotBeMeasured(t *testing.T) {
	counted := lagSum{}.with(&taskFigures{Lag: known(5)}, false)
	if lag := counted.with(&taskFigures{}, true).lag(); lag == nil || *lag != 5 {
		t.Errorf("with a table that does not see its partitions the lag is %v, want 5", lag)
	}
	if lag := counted.with(&taskFigures{unmeasured: true}, false).lag(); lag != nil {
		t.Errorf("with a partition that cannot be measured the lag is %d, want it to be unknown", *lag)
	}
}

func TestATableHasNoBronzeIfAllItsInputsAreTopics(t *testing.T) {
	t.Parallel()

	table := func(path string) lineage.Place { return lineage.Place{Lake: "mem://lake", Path: path} }
	g := lineage.New([]lineage.Connector{{
		Status: cluster.ConnectorStatus{Name: "shop"},
		Flows: []lineage.Flow{
			{Output: table("mixed"), Inputs: []lineage.Place{lineage.Topic("a"), table("bronze/b")}},
			{Output: table("direct"), Inputs: []lineage.Place{lineage.Topic("a"), lineage.Topic("c")}},
			{Output: table("unfed")},
		},
	}})

	s := newWorld(t, nil).server
	for path, want := range map[string]bool{"mixed": false, "direct": true, "unfed": false, "": false} {
		tables := []shownTable{{Path: path, Topics: []string{"c"}}}
		entries := s.tableEntries(g, cluster.Connector{Name: "shop"}, cluster.ConnectorStatus{}, tables, nil)
		expect.Equal(t, entries[0].Value.(*shownTable).NoBronze, want, path)
	}
}
