package cli

import (
	"context"
	"fmt"
	"net/http"
	"net/url"

	"github.com/spf13/cobra"

	"sluice.io/sluice/internal/apitypes"
)

// askFiles returns the status of connectors.dir, or nil if the node does not have that setting.
func askFiles(ctx context.Context, r *restClient) (files *apitypes.Files, err error) {
	status, err := r.do(ctx, "GET", "/sluice/v1/connector-files", nil, &files)
	if status == http.StatusNotFound {
		err = nil
	}
	return files, err
}

// definingFile returns the file in connectors.dir that defines a connector, or "". f may be nil.
func definingFile(f *apitypes.Files, connector string) string {
	if f == nil {
		return ""
	}
	return f.Connectors[connector]
}

// summarizeFiles returns one line. The detail is left out if it is among the cluster's problems.
func summarizeFiles(f *apitypes.Files) string {
	text := string(f.State)
	if f.Version != "" {
		text += ", version " + f.Version
	}
	if f.Detail != "" && !f.NeedsAttention {
		text += ": " + f.Detail
	}
	return text
}

func (a *app) connectorConfirm(client clientFunc) *cobra.Command {
	return &cobra.Command{
		Use:     "confirm VERSION",
		Short:   "Apply a version of connectors.dir that removes a mask or an exclusion",
		Args:    cobra.ExactArgs(1),
		Long:    "`sluice status` shows the version that is waiting, and what it would reveal.",
		Example: "  sluice connector confirm 3f9a1c0b77de",
		RunE: func(cmd *cobra.Command, args []string) error {
			r, err := client()
			if err != nil {
				return err
			}

			path := "/sluice/v1/connector-files/confirm?" + url.Values{"version": args}.Encode()
			if _, err := r.do(cmd.Context(), "POST", path, nil, nil); err != nil {
				return err
			}
			if a.output == "json" {
				return a.json(map[string]string{"confirmed": args[0]})
			}
			_, err = fmt.Fprintf(a.Out, "version %s is confirmed; `sluice status` shows when it is applied\n", args[0])
			return err
		},
	}
}
