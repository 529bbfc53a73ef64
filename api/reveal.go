package api

import (
	"context"
	"net/http"
	"strings"

	"sluice.io/sluice/internal/apitypes"
)

// consent is what a request says about a change that would reveal hidden data.
type consent struct {
	// isGiven means that the caller has confirmed it, and isWanted that the caller can ask a person if it is refused.
	isGiven, isWanted bool
}

func consentOf(r request) consent {
	return consent{isGiven: r.flag("reveal", false), isWanted: r.Header.Get(apitypes.RevealHeader) == apitypes.RevealAsk}
}

// refuseToReveal returns an error if a configuration would reveal hidden data, and lacks a confirmation that the node or the caller
// wants. A mirror's own requests need none, since its command line decides what it hides. deletes has the connectors that the caller
// is going to delete first.
func (s *Server) refuseToReveal(ctx context.Context, c consent, next map[string]string, deletes ...string) error {
	if s.Reveals == nil || c.isGiven || (!c.isWanted && !s.ConfirmsReveals) || inProcess(ctx) {
		return nil
	}

	found := s.Reveals(ctx, next, deletes)
	if len(found) == 0 {
		return nil
	}

	text := "This change would reveal hidden data: " + strings.Join(found, "; ") + "."
	if !c.isWanted {
		text += " If that is intended, repeat it with --reveal, or with the parameter reveal=true."
	}
	return fail(http.StatusPreconditionRequired, "%s", text)
}
