package api

import (
	"context"
	"net/http"
	"strings"

	"sluice.io/sluice/internal/activity"
	"sluice.io/sluice/internal/ownership"
	"sluice.io/sluice/internal/restapi"
)

// Continuer is a Lake whose bronze tables can continue on topics that were recreated.
type Continuer interface {
	// ContinueOffsets begins a generation in each bronze table of a stopped sink whose topic is another one now. It returns these topics,
	// and those that the broker does not have.
	ContinueOffsets(ctx context.Context, c ownership.Connector) (continued, missing []string, err error)
}

func (s *Server) continueOffsets(r request) (answer, error) {
	c, err := s.stopped(r)
	if err != nil {
		return answer{}, err
	}
	if err := s.lake(); err != nil {
		return answer{}, err
	}

	lake, can := s.Lake.(Continuer)
	if !can {
		return answer{}, statusError(http.StatusNotFound)
	}

	doing(r.Context(), "starting new topic generations in the bronze tables of connector %s", c.Name)
	continued, missing, err := lake.ContinueOffsets(r.Context(), c)
	if err != nil {
		return answer{}, err
	}

	message := "No topic of " + c.Name + " was recreated since it was last read, so nothing has changed."
	if len(continued) > 0 {
		s.note(r, c.Name, activity.Offsets, "The offsets of {tables} were moved to the start of a recreated topic", continued...)
		message = c.Name + " keeps its tables. When it is resumed, it continues at the start of " + strings.Join(continued, ", ") + "."
	}
	if len(missing) > 0 {
		message += " The broker does not have " + strings.Join(missing, ", ") + ": create the missing topics, and repeat this command."
	}
	return ok(restapi.Continued{Message: message, Continued: append([]string{}, continued...), Missing: append([]string{}, missing...)})
}
