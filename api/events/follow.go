package events

import (
	"encoding/json"
	"errors"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"sluice.io/sluice/connectors/eventmodel"
	"sluice.io/sluice/connectors/eventmodel/ask"
	"sluice.io/sluice/internal/apitypes"
)

// following is the path of the stream.
const following = ":store/events"

func follows(r *http.Request) bool { return strings.EqualFold(r.URL.Query().Get("follow"), "true") }

// line is an event of the stream. To continue later, clients send the last position of each partition.
type line struct {
	Position string `json:"position"`
	*eventmodel.Event
}

// LookAgain is the interval in which the rights of a stream's client are checked again.
const LookAgain = time.Minute

// writeTimeout is the time that a client may pause reading. After that it must reconnect with its last positions.
const writeTimeout = time.Minute

// Patience ends an answer if its client does not read.
type Patience struct{ out *http.ResponseController }

// NewPatience returns a Patience for an answer.
func NewPatience(out *http.ResponseController) *Patience { return &Patience{out: out} }

// Renew is called before something is written.
func (p *Patience) Renew() {
	_ = p.out.SetWriteDeadline(time.Now().Add(writeTimeout)) // recorders in tests do not support it
}

// End must be called after the answer, because the connection may be used for others.
func (p *Patience) End() { _ = p.out.SetWriteDeadline(time.Time{}) }

// follow writes the events of a store, one per line. Events of different partitions are in no particular order.
func (h *Handler) follow(w http.ResponseWriter, c *call) error {
	if err := h.may(c); err != nil {
		return err
	}

	store, query := c.at["store"], c.URL.Query()
	span, err := SpanOf(store, query["after"])
	if err != nil {
		return err
	}
	span.GoesOn = follows(c.Request) && c.Method != http.MethodHead
	s := stream{w: w, c: c, store: store, types: query["type"], checked: time.Now(), pace: NewPatience(c.out)}
	defer s.pace.End()

	err = h.o.Store.Follow(c.Context(), store, span, s.begin, func(list []Placed) error {
		if time.Since(s.checked) > LookAgain {
			s.checked = time.Now()
			if h.may(c) != nil {
				return http.ErrAbortHandler
			}
		}
		return s.write(list)
	})

	switch {
	case err == nil:
		return nil
	case !s.begun:
		w.Header().Del("Content-Type")
		return err
	case span.GoesOn && c.Context().Err() != nil:
		return nil // the client reconnects with its last positions
	}

	s.explain(err)
	panic(http.ErrAbortHandler) // so that the client notices that the rest is missing
}

// stream is an answer that is written while events arrive.
type stream struct {
	w       http.ResponseWriter
	c       *call
	store   string
	types   []string
	begun   bool
	checked time.Time
	pace    *Patience
}

// begin sends the headers and the first positions to the client.
func (s *stream) begin(after map[int32]int64) {
	s.w.Header().Set("Content-Type", "application/x-ndjson")
	s.w.Header().Set("Sluice-Position", Positions(s.store, after))
	s.w.WriteHeader(http.StatusOK)
	s.begun = true
	_ = s.c.out.Flush() // a client that has disconnected is noticed at the first event
}

// explain writes the reason why the stream breaks off, if reconnecting will not help.
func (s *stream) explain(err error) {
	if fault, ok := errors.AsType[*ask.Fault](err); ok && fault.Lasting {
		s.pace.Renew()
		_, _ = io.WriteString(s.w, apitypes.StreamErrorPrefix+fault.Text) // The connection is closed in any case.
		_ = s.c.out.Flush()
	}
}

// Positions names a place in each partition.
func Positions(store string, at map[int32]int64) string {
	var all []string
	for _, p := range slices.Sorted(maps.Keys(at)) {
		all = append(all, Position(store, p, at[p]))
	}
	return strings.Join(all, ", ")
}

func (s *stream) write(list []Placed) error {
	enc := json.NewEncoder(s.w)
	enc.SetEscapeHTML(false)
	wrote := false
	for _, e := range list {
		if len(s.types) > 0 && !slices.Contains(s.types, e.Type) {
			continue
		}
		s.pace.Renew()
		wrote = true
		if err := enc.Encode(line{Position(s.store, e.Partition, e.Offset), e.Event}); err != nil {
			return err
		}
	}

	if !wrote {
		return nil
	}
	return s.c.out.Flush()
}
