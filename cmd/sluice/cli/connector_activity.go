package cli

import (
	"cmp"
	"fmt"
	"strings"
	"time"
	"unicode"

	"github.com/spf13/cobra"

	"sluice.io/sluice/internal/apitypes"
)

func (a *app) connectorActivity(client clientFunc) *cobra.Command {
	var limit int
	c := &cobra.Command{
		Use:     "activity NAME",
		Short:   "List what has happened to a connector in the last 30 days",
		Args:    cobra.ExactArgs(1),
		Example: "  sluice connector activity shop-lake",
		RunE: func(cmd *cobra.Command, args []string) error {
			r, err := client()
			if err != nil {
				return err
			}

			var list apitypes.Activity
			if err := askOwn(cmd.Context(), r, args[0], fmt.Sprint("/activity?limit=", limit), &list); err != nil {
				return err
			}
			if list.Events == nil {
				return fmt.Errorf("%s does not record the activity of connectors: use --url to specify a node that runs this release", r.base)
			}

			if a.output == "json" {
				return a.json(list)
			}
			return a.columns(nil, activityRows(list))
		},
	}

	c.Flags().IntVar(&limit, "limit", 200, "the most events to list")
	return c
}

func activityRows(list apitypes.Activity) [][]string {
	if len(list.Events) == 0 {
		return [][]string{{"Nothing was recorded in the last 30 days."}}
	}

	rows := [][]string{{"TIME (UTC)", "BY", "EVENT"}}
	for _, e := range list.Events {
		rows = append(rows, []string{e.Time.UTC().Format(time.DateTime), withoutControls(cmp.Or(e.By, "-")), withoutControls(e.Text)})
		for _, change := range e.Changes {
			rows = append(rows, []string{"", "", "  " + withoutControls(change.Text)})
		}
	}

	if list.More {
		rows = append(rows, []string{"Raise --limit to list older events."})
	}
	return rows
}

// withoutControls keeps the name of a column or a caller from forging a line, or from sending commands to the terminal.
func withoutControls(text string) string {
	return strings.Join(strings.FieldsFunc(text, unicode.IsControl), " ")
}
