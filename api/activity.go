package api

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"strconv"

	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/cluster/activity"
)

// activityLog keeps what has happened to connectors. The Cluster records its own changes, which may also come from files.
type activityLog interface {
	activity.Recorder
	// List returns the newest events first. The error wraps cluster.ErrInvalid if the node keeps none.
	List(ctx context.Context, connector string) ([]apitypes.ActivityEvent, error)
}

// withActivityCaller returns an admitted request whose events are attributed to its caller, or else to its address.
func withActivityCaller(r *http.Request) *http.Request {
	if inProcess(r.Context()) {
		return r
	}
	return r.WithContext(activity.WithCaller(r.Context(), cmp.Or(callerOf(r.Context()).Name, remoteHost(r))))
}

// recording gives each successful request that may change a connector a line in its activity, so that no route can forget to. A handler
// uses note for a better text. Kafka Connect's routes are left to the Cluster, which knows whether they have changed anything.
func (s *Server) recording(handle handler) handler {
	return func(r request) (answer, error) {
		r.isExplained = new(bool)
		a, err := handle(r)
		if err == nil && !*r.isExplained && ours(r.Request) && r.connector() != "" && !inProcess(r.Context()) {
			s.note(r, r.connector(), activity.Request, "The request "+r.Method+" "+r.URL.EscapedPath()+" was accepted")
		}
		return a, err
	}
}

// needsNoLine tells recording that a request has its line already, or has changed nothing.
func (r request) needsNoLine() {
	if r.isExplained != nil {
		*r.isExplained = true
	}
}

// note records what a request has done to a connector.
func (s *Server) note(r request, connector string, kind activity.Kind, text string, tables ...string) {
	r.needsNoLine()
	if s.Activity != nil {
		s.Activity.Record(r.Context(), connector, activity.New(kind, text, tables...))
	}
}

// listActivity also answers for a deleted connector, as long as it has events.
func (s *Server) listActivity(r request) (answer, error) {
	if s.Activity == nil {
		return answer{}, statusError(http.StatusNotFound)
	}
	limit, _ := strconv.Atoi(cmp.Or(r.URL.Query().Get("limit"), "200")) // It is 0 for anything but a number.
	if limit < 1 {
		return answer{}, fail(http.StatusBadRequest, "The limit must be a positive number")
	}

	doing(r.Context(), "reading the activity of connector %s", r.connector())
	events, err := s.Activity.List(r.Context(), r.connector())
	if errors.Is(err, cluster.ErrInvalid) {
		return answer{}, err
	}
	if err != nil {
		return answer{}, fail(http.StatusServiceUnavailable, "The activity of %s cannot be read from the lake; try again when that is "+
			"available: %v", r.connector(), err)
	}

	if len(events) == 0 {
		if _, err := s.found(r, notFound); err != nil {
			return answer{}, err
		}
	}
	return ok(apitypes.Activity{Events: events[:min(limit, len(events))], More: len(events) > limit})
}
