package node

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/internal/testkit/broker"
)

const (
	cartEvents = "cart:\n  events: {Added: , Counted: , Removed: }\n"
	cartLines  = `
  views:
    line:
      key: [sku]
      events:
        Added: {each: data.skus, set: "{'sku': item, 'n': data.n, 'price': int(data.n) * FACTOR}"}
        Counted: {set: "{'sku': data.sku, 'n': data.n}"}
        Removed: {delete: "{'sku': data.sku}"}`
)

// TestViewsFollowTheirModel sends random events while a view is added, changed, removed and added again. Each time it
// must have the rows of all events. A query with the position of an event sees that event at once.
func TestViewsFollowTheirModel(t *testing.T) {
	t.Parallel()
	n := startNode(t, broker.Start(t).Servers(), nil, "query.enabled", "true")
	type line struct{ N, Price int }
	want, rng, sent := map[string]line{}, rand.New(rand.NewPCG(1, 2)), 0
	send := func(count int) (position string) {
		for range count {
			sent++
			cart, sku, other := rng.IntN(4), rng.IntN(5), rng.IntN(5)
			key, event := fmt.Sprint(cart, " ", sku), []string{"Added", "Counted", "Removed"}[rng.IntN(3)]
			switch event {
			case "Added":
				want[key], want[fmt.Sprint(cart, " ", other)] = line{sent, sent}, line{sent, sent}
			case "Counted":
				want[key] = line{sent, want[key].Price}
			default:
				delete(want, key)
			}

			body := fmt.Sprintf(`[{"event_type": %q, "event_data": {"sku": %d, "skus": [%[2]d, %d], "n": %d}}]`, event, sku, other, sent)
			for status := 0; status != 200; {
				var text string
				status, text, _, position = n.send("POST", fmt.Sprintf("/sluice/v1/events/shop/cart/%d/events", cart), body,
					fmt.Sprint("Idempotency-Key: ", sent))
				if status != 200 && status < 503 {
					t.Fatal(status, text)
				}
			}
		}

		return position
	}

	differs := func(factor int, position string) string {
		_, text, _, _ := n.send("GET", "/rest/v1/shop.line", "", "Sluice-Position: "+position)
		var rows []struct {
			line
			Cart string `json:"aggregate_id"`
			SKU  string
		}

		err := json.Unmarshal([]byte(text), &rows)
		got := map[string]line{}
		for _, r := range rows {
			got[r.Cart+" "+r.SKU] = r.line
		}
		if err == nil && len(rows) == len(want) && maps.EqualFunc(got, want, func(a, b line) bool { return a == line{b.N, b.Price * factor} }) {
			return ""
		}
		return fmt.Sprintf("the view has %s, want %v with prices times %d", text, want, factor)
	}

	status := 201
	for _, factor := range []int{0, 1, 2, 0, 2} { // 0: no view
		model := cartEvents
		if factor > 0 {
			model += strings.Replace(cartLines, "FACTOR", fmt.Sprint(factor), 1)
		}

		n.call("PUT", "/connectors/shop/config", object("connector.class", "EventStore", "events.partitions", "2", "events.history", "true",
			"events.model", model), status)
		status = 200
		position := send(20)
		if factor == 0 {
			n.send("GET", "/rest/v1/shop.cart", "", "Sluice-Position: "+position) // the progress passes these events
			continue
		}

		for end := time.Now().Add(time.Minute); differs(factor, position) != ""; time.Sleep(50 * time.Millisecond) {
			if time.Now().After(end) {
				t.Fatal(differs(factor, position))
			}
		}

		if why := differs(factor, send(1)); why != "" {
			t.Fatal(why)
		}
	}
}
