package cli

import (
	"fmt"
	"net/url"

	"github.com/spf13/cobra"

	"sluice.io/sluice/internal/apitypes"
)

func (a *app) connectorSweep(client clientFunc) *cobra.Command {
	var confirm, reject bool
	var snapshot string
	c := &cobra.Command{
		Use:     "sweep NAME TABLE",
		Aliases: []string{"confirm-deletes"},
		Short:   "Confirm or reject a snapshot that would delete most rows of a table",
		Args:    cobra.ExactArgs(2),
		Long: "If most rows of a table are missing from a snapshot, the snapshot may have been filtered. Sluice therefore keeps those\n" +
			"rows until you confirm or reject the deletion.\n" +
			"TABLE is the table's path in the lake. The connector's notices list the tables that are waiting for a decision.",
		Example: "  sluice connector sweep shop-lake silver/shop.public.orders --reject",
		RunE: func(cmd *cobra.Command, args []string) error {
			if confirm == reject {
				return usagef("give either --confirm, which deletes the rows, or --reject, which keeps them")
			}
			r, err := client()
			if err != nil {
				return err
			}

			q := url.Values{"table": {args[1]}, "snapshot": {snapshot}, "answer": {"reject"}}
			if confirm {
				q.Set("answer", "confirm")
			}

			var out apitypes.Result
			if _, err := r.do(cmd.Context(), "POST", "/sluice/v1"+connectorPath(args[0], "/sweep?"+q.Encode()), nil, &out); err != nil {
				return err
			}
			if a.output == "json" {
				return a.json(out)
			}

			_, err = fmt.Fprintln(a.Out, out.Message)
			return err
		},
	}

	c.Flags().BoolVar(&confirm, "confirm", false, "delete the rows that are missing from the snapshot")
	c.Flags().BoolVar(&reject, "reject", false, "keep the rows that are missing from the snapshot")
	c.Flags().StringVar(&snapshot, "snapshot", "", "apply the decision only to this snapshot, as identified in its notice")
	return c
}
