package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"sluice.io/sluice/api"
)

func (a *app) clusterRestoreCommand(client clientFunc) *cobra.Command {
	var fromLake bool
	c := &cobra.Command{
		Use:   "restore {FILE | --from-lake [CLUSTER]}",
		Short: "Restore the connectors from a snapshot or from the lake",
		Args:  cobra.MaximumNArgs(1),
		Long: "With FILE, replace all connectors with those in a snapshot.\n\n" +
			"With --from-lake, add the connectors and dashboards that an earlier cluster saved in the lake. Use it after all data\n" +
			"directories were lost. Existing connectors are not changed, and connectors that had literal secrets are restored as\n" +
			"stopped. CLUSTER is the ID of the earlier cluster, and is only needed if the lake contains several.",
		Example: "  sluice cluster restore connectors.snapshot\n  sluice cluster restore --from-lake",
		RunE: func(cmd *cobra.Command, args []string) error {
			if !fromLake && len(args) == 0 {
				return usagef("specify the FILE of a snapshot, or --from-lake")
			}

			r, err := client()
			if err != nil {
				return err
			}
			if fromLake {
				return a.restoreFromLake(cmd.Context(), r, url.Values{"cluster": args})
			}
			return a.restoreSnapshot(cmd.Context(), r, args[0])
		},
	}

	c.Flags().BoolVar(&fromLake, "from-lake", false, "restore what an earlier cluster saved in the lake")
	a.revealFlag(c)
	return c
}

func (a *app) restoreFromLake(ctx context.Context, r *restClient, query url.Values) error {
	var done api.Adopted
	if _, err := r.do(ctx, "POST", "/sluice/v1/cluster/restore?"+query.Encode(), nil, &done); err != nil {
		return err
	}
	if a.output == "json" {
		return a.json(done)
	}
	_, err := fmt.Fprintln(a.Out, strings.Join(adoptedLines(done), "\n"))
	return err
}

func (a *app) restoreSnapshot(ctx context.Context, r *restClient, file string) error {
	text, err := os.ReadFile(file)
	if err != nil {
		return fmt.Errorf("read the snapshot: %w", err)
	}
	if !json.Valid(text) {
		return fmt.Errorf("%s is not a snapshot; `sluice cluster snapshot` creates one", file)
	}
	if _, err := r.do(ctx, "PUT", "/sluice/v1/cluster/snapshot", json.RawMessage(text), nil); err != nil {
		return err
	}
	if a.output == "json" {
		return a.json(map[string]string{"restored": file})
	}

	_, err = fmt.Fprintln(a.Out, "restored; tasks continue from the progress in their tables")
	return err
}
