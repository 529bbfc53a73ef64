package cli

import (
	"fmt"

	"github.com/spf13/cobra"
)

func (a *app) clusterAcceptLakeCommand(client clientFunc) *cobra.Command {
	return &cobra.Command{
		Use:   "accept-lake",
		Short: "Start over in a lake that has no record of this cluster",
		Args:  cobra.NoArgs,
		Long: "A cluster writes nothing to a lake that has no record of it, because lake.url may be mistyped or not mounted.\n" +
			"This command confirms that the nodes' lake.url is right. The connectors then fill it from what Kafka still has.\n" +
			"The erasures of the former lake are forgotten, so erased rows can return. A copied or restored lake needs no confirmation.",
		Example: "  sluice cluster accept-lake",
		RunE: func(cmd *cobra.Command, _ []string) error {
			r, err := client()
			if err != nil {
				return err
			}

			var done struct {
				Message string `json:"message"`
			}
			if _, err := r.do(cmd.Context(), "POST", "/sluice/v1/cluster/accept-lake", nil, &done); err != nil {
				return err
			}

			if a.output == "json" {
				return a.json(done)
			}
			_, err = fmt.Fprintln(a.Out, done.Message)
			return err
		},
	}
}
