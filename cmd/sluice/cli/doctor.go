package cli

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"time"

	"github.com/spf13/cobra"

	"sluice.io/sluice/cmd/sluice/node"
	"sluice.io/sluice/cmd/sluice/settings"
	"sluice.io/sluice/internal/apitypes"
)

func (a *app) doctorCommand() *cobra.Command {
	var health bool
	c := &cobra.Command{
		Use:     "doctor",
		Short:   "Check settings, broker, lake and ports, and report what is wrong",
		Args:    cobra.NoArgs,
		Example: "  sluice doctor\n  sluice doctor --config sluice.yaml",
		Long: "Check everything that a node needs in order to start: settings, directories, ports, the broker and the lake.\n" +
			"If the settings describe a mirror, the command also checks its databases, and requires no broker.\n" +
			"If you give no settings, or if you give --url, the command asks a running node to check itself with its own settings.\n" +
			"With --health, it only asks whether the node is healthy, which is useful as a container health check.",
	}

	client := a.restFlag(c)
	sources := a.settingSources(c, nil)
	c.Flags().BoolVar(&health, "health", false, "only ask whether the node at --url, or else the one that runs here, is healthy")
	c.RunE = func(cmd *cobra.Command, _ []string) error {
		if health {
			return a.askHealth(cmd.Context(), sources)
		}
		findings, err := a.diagnose(cmd, client, sources)
		if err != nil {
			return err
		}

		bad := 0
		for _, f := range findings {
			if f.Problem != "" {
				bad++
			}
		}

		if a.output == "json" {
			if err := a.json(findings); err != nil {
				return err
			}
		} else {
			var rows [][]string
			for _, f := range findings {
				verdict := "ok"
				text := f.Note
				if f.Caveat {
					verdict = "note"
				}
				if f.Problem != "" {
					verdict, text = "BAD", f.Problem
				}
				rows = append(rows, []string{verdict, f.What, text})
			}

			if err := a.columns(nil, rows); err != nil {
				return err
			}
		}

		if bad > 0 {
			return foundError{fmt.Errorf("%d problems", bad)}
		}
		return nil
	}
	return c
}

// diagnose checks the settings that were given, or else the running node if there is one.
func (a *app) diagnose(cmd *cobra.Command, client clientFunc, sources func() (settings.Sources, error)) ([]node.Finding, error) {
	ctx, flags := cmd.Context(), cmd.Flags()
	inFlags, inEnvironment := flags.Changed("config") || flags.Changed("set"), lookup(a.environ, "SLUICE_CONFIG") != ""
	for _, d := range settings.Definitions() {
		if d.OfMirror() {
			continue
		}
		inFlags, inEnvironment = inFlags || flags.Changed(d.Flag()), inEnvironment || lookup(a.environ, d.Env()) != ""
	}

	if flags.Changed("url") {
		if inFlags {
			return nil, usagef("a running node is checked with its own settings: give either --url, or the settings to check")
		}
		return askDoctor(ctx, client, "")
	}

	given, err := sources()
	if err != nil {
		return nil, err
	}
	s, err := settings.Load(given)
	if err != nil {
		return nil, usageError{err}
	}

	// If the node cannot be asked, for want of a password for example, the settings are checked from here.
	if running := node.HolderOf(s); !inFlags && running != nil && running.URL != "" {
		if findings, err := askDoctor(ctx, client, running.URL); err == nil {
			return findings, nil
		}
	} else if !inFlags && !inEnvironment && running == nil {
		findings, err := askDoctor(ctx, client, "")
		no, ok := errors.AsType[*restError](err)
		if err == nil || (ok && (no.Status == http.StatusUnauthorized || no.Status == http.StatusForbidden)) {
			return findings, err // the defaults are not its settings
		}
	}

	if s.Mirror.HasDatabases() {
		return a.diagnoseMirror(cmd, given)
	}
	return node.Diagnose(ctx, s), nil
}

// askDoctor has a node check itself: the one at an address or, if that is empty, the one that other commands use.
func askDoctor(ctx context.Context, client clientFunc, address string) ([]node.Finding, error) {
	r, err := client()
	if err != nil {
		return nil, err
	}

	if address != "" && address != r.base {
		if u, err := url.Parse(r.base); err != nil || (u.Hostname() != "localhost" && !net.ParseIP(u.Hostname()).IsLoopback()) {
			r.own = credentials{} // they are for another machine
		}
		r.base = address
	}

	var findings []node.Finding
	if _, err := r.do(ctx, http.MethodGet, "/sluice/v1/doctor", nil, &findings); unknownPath(err) {
		return nil, fmt.Errorf("the node at %s cannot check itself: run sluice doctor on its machine, with its settings", r.base)
	} else if err != nil {
		return nil, fmt.Errorf("ask the running node: %w", err)
	}
	return append([]node.Finding{{What: "node", Note: "running at " + r.base + "; these are its settings"}}, findings...), nil
}

func (a *app) askHealth(ctx context.Context, sources func() (settings.Sources, error)) error {
	r, err := a.healthClient(sources)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()

	var h apitypes.NodeHealth
	_, err = r.do(ctx, http.MethodGet, "/health", nil, &h)
	var rest *restError
	if errors.As(err, &rest) && rest.Status == http.StatusUnauthorized { // a health probe does not need a password
		h.Status = "healthy"
		_, err = r.do(ctx, http.MethodGet, "/readyz", nil, nil)
	}

	if errors.As(err, &rest) {
		return fmt.Errorf("the node at %s is unhealthy: %s", r.base, rest.Message)
	}
	if err != nil {
		return err
	}
	if a.output == "json" {
		return a.json(h)
	}

	_, err = fmt.Fprintf(a.Out, "%s: %s\n", h.Status, h.Message)
	return err
}
