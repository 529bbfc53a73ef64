package api

import (
	"strings"

	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/cluster/activity"
)

func (s *Server) continueOffsets(r request) (answer, error) {
	c, err := s.stopped(r)
	if err != nil {
		return answer{}, err
	}
	if err := s.lake(); err != nil {
		return answer{}, err
	}

	doing(r.Context(), "starting new topic generations in the bronze tables of connector %s", c.Name)
	continued, missing, err := s.Lake.ContinueOffsets(r.Context(), c)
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
	return ok(apitypes.Continued{Message: message, Continued: append([]string{}, continued...), Missing: append([]string{}, missing...)})
}
