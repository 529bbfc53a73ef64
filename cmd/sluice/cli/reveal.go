package cli

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/apitypes"
)

// revealing decides about the changes that would reveal hidden data. A node refuses such a request with the status 428 if it requires
// confirmations, or if the request says that a person can be asked. The client then repeats it with a confirmation, or fails.
type revealing struct {
	// isAllowed is --reveal.
	isAllowed bool
	// ask is nil unless the command runs in a terminal.
	ask func(question string) bool
	// accepted has the refusals to which the user has said yes.
	accepted []string
}

func (a *app) revealFlag(c *cobra.Command) {
	c.Flags().BoolVar(&a.revealing.isAllowed, "reveal", false, "confirm a change that reveals hidden data")
}

// terminalQuestions returns the value of revealing.ask for some streams.
func terminalQuestions(s Streams) func(string) bool {
	in, isFile := s.In.(*os.File)
	if !isFile || !term.IsTerminal(int(in.Fd())) || !isTerminal(s.Out) {
		return nil
	}

	return func(question string) bool {
		fmt.Fprintf(s.Out, "%s\nReveal it? [y/N] ", question)
		answer, _ := bufio.NewReader(in).ReadString('\n') // The end of the input means no.
		return slices.Contains([]string{"y", "yes"}, strings.ToLower(strings.TrimSpace(answer)))
	}
}

// confirm returns nil if the request that a node has refused may be repeated with a confirmation.
func (r *revealing) confirm(refusal *restError) error {
	switch {
	case r.isAllowed, slices.Contains(r.accepted, refusal.Message):
		return nil
	case r.ask == nil:
		return refusal
	case !r.ask(refusal.Message):
		return errors.New("the change was not confirmed")
	}

	r.accepted = append(r.accepted, refusal.Message)
	return nil
}

// openConfirmed is like open for an answer in JSON, and repeats a request that needs a confirmation and gets it.
func (r *restClient) openConfirmed(ctx context.Context, method, path string, body any) (*http.Response, error) {
	headers := map[string]string{"Accept": "application/json"}
	if r.revealing != nil && r.revealing.ask != nil {
		headers[apitypes.RevealHeader] = apitypes.RevealAsk
	}

	resp, err := r.open(ctx, method, path, body, headers)
	refusal, isRefused := errors.AsType[*restError](err)
	if !isRefused || refusal.Status != http.StatusPreconditionRequired || r.revealing == nil {
		return resp, err
	}
	if err := r.revealing.confirm(refusal); err != nil {
		return nil, err
	}

	path, query, _ := strings.Cut(path, "?")
	return r.open(ctx, method, path+"?"+strings.TrimPrefix(query+"&reveal=true", "&"), body, headers)
}

// removedProperties returns the properties of a connector that a new configuration lacks, without the values of secrets.
func removedProperties(ctx context.Context, r *restClient, name string, next map[string]string) (removed []string) {
	var old map[string]string
	_, _ = r.do(ctx, "GET", connectorPath(name, "/config"), nil, &old) // A new connector has none, and the change reports other errors.
	for _, key := range slices.Sorted(maps.Keys(old)) {
		if _, isKept := next[key]; !isKept && key != "name" {
			removed = append(removed, key+"="+config.Hide(key, old[key]))
		}
	}
	return removed
}
