package api

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/text/redact"
)

// consent is what a request says about a change that would reveal hidden data.
type consent struct {
	// isGiven means that the caller has confirmed it, and isWanted that the caller can ask a person if it is refused.
	isGiven, isWanted bool
	// isOfConnect means that the request is one of Kafka Connect's, whose clients cannot confirm. initial is the state that it gives a new
	// connector, or "".
	isOfConnect bool
	initial     cluster.TargetState
}

func consentOf(r request) consent {
	return consent{isGiven: r.flag("reveal", false), isWanted: r.Header.Get(apitypes.RevealHeader) == apitypes.RevealAsk}
}

// connectConsent is consentOf for Kafka Connect's requests that store a configuration.
func connectConsent(r request, initial cluster.TargetState) consent {
	c := consentOf(r)
	c.isOfConnect = true
	c.initial = initial
	return c
}

// Confirm returns an error if a request must confirm what was found to reveal hidden data, and has not.
type Confirm func(found []string) error

// refuseUnconfirmed returns an error if find returns anything, and the request lacks a confirmation that the node or the caller wants. A
// mirror's own requests need none, since its command line decides what it hides.
func (s *Server) refuseUnconfirmed(ctx context.Context, c consent, find func() []string) error {
	if s.Reveals == nil || c.isGiven || (!c.isWanted && !s.ConfirmsReveals) || inProcess(ctx) {
		return nil
	}

	doing(ctx, "checking whether the change reveals hidden data")
	found := find()
	if len(found) == 0 {
		return nil
	}

	text := "This change would reveal hidden data: " + strings.Join(found, "; ") + "."
	if !c.isWanted {
		text += " If that is intended, repeat it with --reveal, or with the parameter reveal=true."
	}
	return fail(http.StatusPreconditionRequired, "%s", text)
}

// refuseToReveal is refuseUnconfirmed for storing a configuration. deletes has the connectors that the caller is going to delete first.
func (s *Server) refuseToReveal(ctx context.Context, c consent, next map[string]string, deletes ...string) error {
	err := s.refuseUnconfirmed(ctx, c, func() []string { return s.Reveals(ctx, next, deletes) })
	if err == nil {
		return nil
	}
	if !c.isOfConnect || c.isWanted {
		return err
	}

	old, _ := s.Cluster.Connector(next["name"]) // It may be a new one.
	return fail(http.StatusPreconditionRequired, "%v If your client cannot, make the change with this command first:\n%s", err,
		confirmingCommand(old.Config, next, c.initial))
}

// warnOfUncheckedNames adds a warning to the report about a valid configuration if a misspelt name of a hidden column would pass.
func (s *Server) warnOfUncheckedNames(ctx context.Context, rep *config.Report, old cluster.Connector, props map[string]*string) {
	if s.UnmatchedNames == nil || rep.ErrorCount > 0 {
		return
	}

	next := withName(props)
	if _, err := s.UnmatchedNames(ctx, old, cluster.Connector{Name: next["name"], Config: next}); err != nil {
		text := "not checked: " + redact.Text(err) + ". A misspelt name hides nothing, and only raises the notice column-unknown later."
		rep.Warnings = append(rep.Warnings, text)
		rep.Effects = append(rep.Effects, config.Problem{Note: true, Kind: apitypes.EffectUnchecked, Reason: text})
	}
}

// confirmingCommand returns a command after which storing next reveals nothing. old is nil for a new connector. The command leaves a
// changed secret to the client's request, and takes a new one from a variable of the shell.
func confirmingCommand(old, next map[string]string, initial cluster.TargetState) string {
	words := []string{"sluice", "connector", "put", next["name"], "--reveal", "--patch"}
	if old == nil {
		words = []string{"sluice", "connector", "create", next["name"], "--reveal"}
	}
	if initial != "" && initial != cluster.TargetRunning {
		words = append(words, "--initial-state", string(initial))
	}

	keys := slices.AppendSeq(slices.Collect(maps.Keys(old)), maps.Keys(next))
	slices.Sort(keys)

	var secrets string
	for _, key := range slices.Compact(keys) {
		value, isSet := next[key]
		before, wasSet := old[key]
		switch isSecret := config.Hide(key, value) != value; {
		case key == "name", isSet == wasSet && value == before:
		case isSet && value == "" && config.PlainKey(key) != key: // In a patch, an empty value would remove the override.
			words = append(words, key+"= ")
		case value == "" || !isSecret:
			words = append(words, key+"="+value)
		case before == "":
			secrets += fmt.Sprintf(` %s"${%s:?}"`, notice.Command(key+"="), notInVariable.ReplaceAllString(strings.ToUpper(key), "_"))
		}
	}

	return notice.Command(words...) + secrets
}

var notInVariable = regexp.MustCompile(`\W`)
