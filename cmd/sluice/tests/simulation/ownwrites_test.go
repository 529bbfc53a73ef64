package simulation

import (
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"sluice.io/sluice/internal/testkit/expect"
)

// createStore creates an event store in which each event changes all read models.
func (p *pacedSink) createStore(models int, props map[string]string) {
	const events = `events: {Counted: {set: "{'n': data.n}"}}`
	model := "item:\n  " + events + "\n  views:\n"
	for i := range models - 1 {
		model += fmt.Sprintf("    view_%c: {%s}\n", 'a'+i, events)
	}

	props["connector.class"] = "EventStore"
	props["events.partitions"] = "2"
	props["events.model"] = model
	p.call("PUT", "/connectors/shop/config", props, nil)
}

// exchange sends a request with a position, and returns the body and the position of the response.
func (p *pacedSink) exchange(method, path, body, position string) (string, string) {
	req := expect.Must(http.NewRequest(method, "http://"+restAddress+path, strings.NewReader(body)))
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("Sluice-Position", position)

	resp := expect.Must((&http.Client{Transport: p.process.client.Transport}).Do(req))
	defer resp.Body.Close()
	return string(expect.Must(io.ReadAll(resp.Body))), resp.Header.Get("Sluice-Position")
}

// readOwnWrite writes version n of an aggregate, reads it from some tables at once, and returns the time that this took.
func (p *pacedSink) readOwnWrite(n int, tables ...string) time.Duration {
	began := time.Now()
	event := fmt.Sprintf(`{"event_type":"Counted","event_data":{"n":%d}}`, n)
	_, position := p.exchange("POST", "/sluice/v1/events/shop/item/1/events", event, "")

	var queries sync.WaitGroup
	for _, table := range tables {
		column := "version"
		if table == "events.shop" {
			column = "event_version"
		}

		queries.Go(func() {
			text, _ := p.exchange("POST", "/sluice/v1/sql", fmt.Sprintf(`{"sql": "SELECT max(%s) AS n FROM %s"}`, column, table), position)
			expect.Contains(p.t, text, fmt.Sprintf(`{"n":%d}`, n), table)
		})
	}

	queries.Wait()
	return time.Since(began)
}

// There are more waiting queries than may run at once.
func TestOwnWritesAreReadUnderTheDefaultCostLimit(t *testing.T) {
	withPacedSink(t, 1, 1, func(p *pacedSink) {
		p.createStore(20, map[string]string{"events.history": "true"})
		for n := 1; n <= 10; n++ {
			took := p.readOwnWrite(n, "silver.shop.item", "history.shop.item", "silver.shop.view_a", "silver.shop.view_s", "history.shop.view_b",
				"events.shop")
			_, writes := p.takeBill("")
			t.Logf("write %d was read after %v and %d billed requests", n, took, writes)
		}
	})
}

func TestWaitingForOwnWritesDoesNotRaiseTheBill(t *testing.T) {
	// The store gets an event every second, which is more than its budget can commit one by one.
	bill := func(waits bool) (requests int) {
		withPacedSink(t, 1, 1, func(p *pacedSink) {
			p.createStore(5, map[string]string{})
			p.readOwnWrite(1, "silver.shop.item", "silver.shop.view_a")
			p.takeBill("")

			var clients sync.WaitGroup
			for n := range 120 {
				_, position := p.exchange("POST", "/sluice/v1/events/shop/item/1/events", `{"event_type":"Counted","event_data":{"n":1}}`, "")
				if !waits {
					position = ""
				}

				clients.Go(func() {
					text, _ := p.exchange("GET", fmt.Sprintf("/rest/v1/shop.item?select=n&version=gte.%d", n+2), "", position)
					expect.Equal(t, !waits || strings.Contains(text, `{"n":1}`), true, text)
				})
				p.wait(time.Second)
			}

			_, requests = p.takeBill("")
			clients.Wait()
		})
		return requests
	}

	without, with := bill(false), bill(true)
	t.Logf("%d billed requests with waits, and %d without", with, without)
	const twoRounds = 40 // of commits, which may fall on either side of the end
	expect.Equal(t, with <= without+twoRounds, true, with, without)
}

func TestOwnWritesAreReadSoonWithoutACostLimit(t *testing.T) {
	withPacedSink(t, 1, 1, func(p *pacedSink) {
		p.createStore(5, map[string]string{"commit.cost.limit": "0"})
		var times []time.Duration
		for n := 1; n <= 15; n++ {
			times = append(times, p.readOwnWrite(n, "silver.shop.item"))
		}

		slices.Sort(times)
		t.Log(times)
		expect.Equal(t, times[len(times)/2] < 2*time.Second, true, "in simulated time", times)
	})
}
