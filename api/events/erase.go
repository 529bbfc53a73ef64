package events

import (
	"net/http"
	"time"

	"sluice.io/sluice/connectors/eventmodel/ask"
)

// erasure is the answer to who has personal data erased.
type erasure struct {
	Version  int64     `json:"version"`
	ErasedAt time.Time `json:"erased_at"`
	Repeated bool      `json:"repeated,omitempty"`
	// Plain is the number of events that have the data in plain text in the topic and in bronze.
	Plain int `json:"plain_events,omitempty"`
}

// erase erases the personal data of an aggregate. Repeating the request has no effect.
func (h *Handler) erase(w http.ResponseWriter, c *call) error {
	q, err := c.request()
	if err != nil {
		return err
	}
	if err := c.expects(q); err != nil {
		return err
	}

	h.o.Erases(c.Request, q)
	a, err := h.o.Store.Do(c.Context(), q)
	if err != nil {
		return err
	}

	head(w, q.Store, a)
	write(w, http.StatusOK, erasure{a.Version, a.ErasedAt, a.Repeated || len(a.Events) == 0, a.Plain})
	return nil
}

// Erases turns a request into an erasure of personal data in the name of its sender.
func (o *Options) Erases(r *http.Request, q *ask.Request) {
	q.Erase = true
	if o.Who != nil {
		q.By = o.Who(r)
	}
}
