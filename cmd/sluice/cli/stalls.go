package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"sluice.io/sluice/internal/lake/objstore/blob"
	"sluice.io/sluice/internal/sys/delay"
)

// A request is examined once it has been open for stallAfter, by another one that has probeTimeout. Together with stallPoll, that is less
// than five seconds.
const (
	stallPoll    = 500 * time.Millisecond
	stallAfter   = 2 * time.Second
	probeTimeout = 2 * time.Second
)

// stalls finds out what a command is waiting for. It is safe for concurrent use.
type stalls struct {
	open   sync.Map // the start of each openRequest
	reason atomic.Pointer[string]
}

// openRequest is a request to a node that has no answer yet.
type openRequest struct {
	client  *restClient
	request *http.Request
}

// note enters a request until the result is called. s may be nil.
func (s *stalls) note(r openRequest) (answered func()) {
	if s == nil {
		return func() {}
	}
	s.open.Store(r, time.Now())
	return func() { s.open.Delete(r) }
}

// current returns what the command was last found waiting for, or "".
func (s *stalls) current() string {
	if reason := s.reason.Load(); reason != nil {
		return *reason
	}
	return ""
}

// report prints each reason once, until ctx ends.
func (s *stalls) report(ctx context.Context, to io.Writer) {
	printed := map[string]bool{"": true}
	for delay.Sleep(ctx, stallPoll) {
		reason := s.find(ctx)
		s.reason.Store(&reason)
		if !printed[reason] && ctx.Err() == nil {
			printed[reason] = true
			fmt.Fprintf(to, "waiting: %s\n", reason)
		}
	}
}

// find returns "" for a node that is merely busy with a long request.
func (s *stalls) find(ctx context.Context) string {
	if host := blob.SilentHost(); host != "" {
		return "the object storage at " + host + " does not answer"
	}

	for r, began := range s.open.Range {
		if time.Since(began.(time.Time)) >= stallAfter {
			return probe(ctx, *r.(openRequest).client)
		}
	}
	return ""
}

// probe tells a node that does not answer from one that waits for its lake.
func probe(ctx context.Context, client restClient) string {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	client.stalls = nil
	client.server = nil

	var about struct {
		SilentStorage string `json:"silent_storage"`
	}
	_, err := client.do(ctx, http.MethodGet, "/sluice/v1", nil, &about)
	if _, isSilent := errors.AsType[silenceError](err); isSilent {
		return "the node at " + client.base + " does not answer; it may be frozen, overloaded or cut off"
	}
	if about.SilentStorage != "" {
		return "the object storage at " + about.SilentStorage + " does not answer the node"
	}
	return ""
}
