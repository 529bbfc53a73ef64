package e2e

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/proc"
)

const costlyModel = `doc:
  commands:
    Grow: {events: "[{'type': 'Made', 'data': {'s': data.s.replace('a', data.s)}}]"}
    Match: {events: "[{'type': 'Made', 'data': {'s': string(data.s.matches(data.p))}}]"}
  events:
    Made: {set: "{'s': data.s}"}
`

// TestNoRequestHarmsTheNode sends requests that ask for gigabytes or hours to a node whose address space is capped,
// and lets it merge a row after each.
func TestNoRequestHarmsTheNode(t *testing.T) {
	prlimit, err := exec.LookPath("prlimit")
	if err != nil {
		t.Skip("prlimit is not installed")
	}

	const limit, topic, table, rows = 2 << 30, "cap.s.t", `silver."cap.s.t"`, 3000
	b := broker.Start(t)
	n := newNode(t, b.Servers())
	n.bin, n.args = prlimit, append([]string{fmt.Sprint("--as=", 2*limit), proc.Sluice(t)}, n.args...)
	n.env = []string{fmt.Sprint("SLUICE_MEMORY_LIMIT=", limit)}
	n.start(t)
	n.ready(t)
	if _, err := kadm.NewClient(b.Client()).CreateTopic(t.Context(), 1, 1, nil, topic); err != nil {
		t.Fatal(err)
	}

	n.put(t, "cap", map[string]string{"connector.class": "LakehouseSink", "topics": topic, "commit.interval.ms": "50"})
	n.put(t, "docs", map[string]string{"connector.class": "EventStore", "events.model": costlyModel})
	offset, long := int64(0), strings.Repeat("a", 220_000)
	merge := func(count int, name string) {
		t.Helper()
		var records []*kgo.Record
		for range count {
			records = append(records, event(topic, offset, offset, "c",
				`{"type":"int64","optional":true,"field":"k"},{"type":"string","optional":true,"field":"name"}`, `"k":1,"name":"`+name+`"`))
			offset++
		}

		if err := b.Client().ProduceSync(t.Context(), records...).FirstErr(); err != nil {
			t.Fatal(err)
		}
		n.caughtUp(t, "cap", ends{topic: {0: offset}}, feeds{"silver/" + topic: {topic}}, time.Minute)
	}

	merge(1, long)
	merge(rows, "n")

	// ask reads the first megabytes of the answer, and leaves.
	ask := func(timeout time.Duration, query string) (int, string) {
		ctx, cancel := context.WithTimeout(t.Context(), timeout)
		defer cancel()

		req, _ := http.NewRequestWithContext(ctx, "POST", n.rest+"/sluice/v1/sql", strings.NewReader(query))
		req.Header.Set("Content-Type", "application/sql")
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			return 0, err.Error()
		}
		defer resp.Body.Close()
		body, _ := io.ReadAll(io.LimitReader(resp.Body, 4<<20))
		return resp.StatusCode, string(body)
	}

	times := func(n int, text string) string { return strings.Repeat(text+",", n-1) + text }
	tenMB := strings.Repeat("replace(", 6) + "'aaaaaaaaaa'" + strings.Repeat(",'a','aaaaaaaaaa')", 6)
	doubled := "SELECT name AS s FROM " + table
	for range 30 {
		doubled = "SELECT s||s AS s FROM (" + doubled + ") x"
	}

	var ids []string
	for i := range 100_000 {
		ids = append(ids, fmt.Sprint(2*i))
	}

	joined := " FROM " + table + " a JOIN " + table + " b ON a.k = b.k AND b.id = 0"
	for query, want := range map[string]int{
		"SELECT " + times(300, "s") + " FROM (SELECT " + tenMB + " AS s) x": 422,
		"SELECT " + times(300, tenMB):                                       422,
		"SELECT " + times(20_000, "id") + " FROM " + table:                  422,
		"SELECT '" + strings.Repeat(long, 5) + "'":                          422,
		"SELECT '" + strings.Repeat(long, 10) + "'":                         413,
		doubled: 422,
		"SELECT " + times(20, "name || '"+long[:50_000]+"'") + " FROM " + table:           200,
		"SELECT " + times(10, "upper(b.name)") + joined:                                   200,
		"SELECT count(*) FROM " + table + " WHERE id IN (" + strings.Join(ids, ",") + ")": 200,
	} {
		if status, body := ask(time.Minute, query); status != want {
			t.Errorf("%.80s: %d %.300s; want %d", query, status, body, want)
		}
		merge(1, "n")
	}

	endless := "SELECT count(*) AS n FROM " + table + " a"
	for _, as := range []string{"b", "c", "d"} {
		endless += " JOIN " + table + " " + as + " ON a.k = " + as + ".k"
	}

	for _, query := range []string{endless, "SELECT count(*)" + joined + " WHERE a.name || b.name LIKE '%" + long[:100_000] + "b'"} {
		var clients sync.WaitGroup
		for range 4 {
			clients.Go(func() { ask(300*time.Millisecond, query) })
		}
		clients.Wait()
		if status, body := ask(time.Minute, "SELECT 1"); status != 200 {
			t.Errorf("after the clients of %.80s have left: %d %s", query, status, body)
		}
	}

	for _, command := range []string{"Grow", "Match"} {
		proc.Eventually(t, time.Minute, command+" is refused", func() (bool, string) {
			status, body := n.call(t, "POST", "/sluice/v1/events/docs/doc/1/commands/"+command,
				map[string]string{"s": long, "p": strings.Repeat("[ab]{1000}", 3) + "c"})
			return status == 422 && strings.Contains(body, "too many steps"), fmt.Sprintf("%d %.300s", status, body)
		})
	}

	n.put(t, "endless", map[string]string{"connector.class": "LakehouseGold", "gold.query": endless})
	proc.Eventually(t, time.Minute, "the gold table is being computed", func() (bool, string) {
		status, body := ask(time.Minute, "SELECT * FROM gold.endless")
		return status == 200, body
	})

	if status, body := n.call(t, "DELETE", "/connectors/endless", nil); status != 204 {
		t.Errorf("DELETE: %d %s", status, body)
	}
	merge(1, "n")
	if err := n.Stop(time.Minute); err != nil { // it waits for its tasks
		t.Errorf("SIGTERM: %v", err)
	}
}
