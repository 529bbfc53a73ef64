package dev

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"strings"
	"time"

	"sluice.io/sluice/cmd/sluice/node"
	"sluice.io/sluice/connectors/eventmodel"
)

// storeConnector is the event store of the sample shop.
const storeConnector = "crm"

// storeOfShop returns the configuration of an event store for the shop's customers, with the sample model. Customers can
// be forgotten: sluice events erase crm customer C7.
func storeOfShop() map[string]string {
	return map[string]string{
		"connector.class":        "EventStore",
		"events.partitions":      "4",
		"events.model":           strings.Replace(string(eventmodel.Sample), "# personal:", "personal:", 1),
		"events.personal.secret": "the customers of the sample shop have no secrets",
	}
}

// commandInterval is the interval between commands, and maxCustomers the maximum number of customers.
const (
	commandInterval = 100 * time.Millisecond
	maxCustomers    = 200
)

var cities = []string{"Lisbon", "Porto", "Oslo", "Vienna", "Ghent", "Turin", "Lyon", "Graz"}

// customers sends commands like an application: customers register, move, change their e-mail address and leave.
type customers struct {
	node       *node.Node
	there      map[int]bool
	log        *slog.Logger
	lastLogged string
}

func newCustomers(n *node.Node, log slog.Handler) *customers {
	if log == nil {
		log = slog.DiscardHandler
	}
	return &customers{node: n, there: map[int]bool{}, log: slog.New(log)}
}

// run sends commands until ctx ends or the store is full. It logs the first error; later commands may succeed.
func (c *customers) run(ctx context.Context) {
	tick := time.NewTicker(commandInterval)
	defer tick.Stop()

	for n := 0; !storeIsFull(c.node.Stats().Topics); n++ {
		id := 1 + rand.IntN(min(1+n/4, maxCustomers)) //nolint:gosec // a sample
		err := c.send(ctx, id)
		if ctx.Err() != nil {
			return
		}

		text := ""
		if err != nil {
			text = err.Error()
		}
		if text != c.lastLogged && text != "" {
			c.log.Warn("a command was not accepted", "store", storeConnector, "error", err)
		}

		c.lastLogged = text
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// send has something happen to a customer.
func (c *customers) send(ctx context.Context, id int) error {
	name, data := "ChangeAddress", fmt.Sprintf(`{"city": %q, "reason": "moved"}`, cities[rand.IntN(len(cities))]) //nolint:gosec // a sample
	switch kind := rand.IntN(20); {                                                                               //nolint:gosec // a sample
	case !c.there[id]:
		name, data = "CreateCustomer", fmt.Sprintf(`{"name": "Customer %d", "email": "c%d@example.org", "city": %q}`, id, id,
			cities[id%len(cities)])
	case kind == 0 && id > 1: // the first one is shown at the end
		name, data = "DeleteCustomer", "{}"
	case kind < 8:
		name, data = "UpdateEmail", fmt.Sprintf(`{"email": "c%d.%d@example.org"}`, id, kind)
	}

	url := fmt.Sprintf("%s/sluice/v1/events/%s/customer/C%d/commands/%s", c.node.URL(), storeConnector, id, name)
	status, text, err := c.post(ctx, url, data)
	switch {
	case err != nil:
		return err
	// refused by a rule: the new customer exists already, and the state of others is requested again
	case status == http.StatusUnprocessableEntity:
		c.there[id] = name == "CreateCustomer"
	case status >= 300:
		return fmt.Errorf("%s: %d: %s", name, status, text)
	default:
		c.there[id] = name != "DeleteCustomer"
	}

	return nil
}

func (c *customers) post(ctx context.Context, url, body string) (status int, text string, err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, url, strings.NewReader(body))
	if err != nil {
		return 0, "", err
	}

	req.Header.Set("Content-Type", "application/json")
	resp, err := c.node.Client().Do(req)
	if err != nil {
		return 0, "", err
	}
	defer resp.Body.Close()

	b, err := io.ReadAll(io.LimitReader(resp.Body, 4096))
	return resp.StatusCode, string(b), err
}
