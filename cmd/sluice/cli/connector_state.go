package cli

import (
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"sluice.io/sluice/internal/lake/consistent"
)

// shownState is the answer of GET /sluice/v1/connectors/NAME/state.
type shownState struct {
	Connector string `json:"connector"`
	consistent.State
	Missing map[string]string `json:"missing"`
}

func (a *app) connectorState(client clientFunc) *cobra.Command {
	var tables []string
	c := &cobra.Command{
		Use:   "state NAME",
		Short: "List the versions of a sink's tables that contain only whole transactions",
		Args:  cobra.ExactArgs(1),
		Long: "A sink with transactions.source publishes states. A state lists one version of each silver table, and together these\n" +
			"versions show the database as it was between two transactions. Other engines can read them with VERSION AS OF.",
		Example: "  sluice connector state shop-lake\n  sluice connector state shop-lake --table orders --table order_lines -o json",
		RunE: func(cmd *cobra.Command, args []string) error {
			r, err := client()
			if err != nil {
				return err
			}

			var state shownState
			path := "/sluice/v1" + connectorPath(args[0], "/state?"+url.Values{"table": tables}.Encode())
			if _, err := r.do(cmd.Context(), "GET", path, nil, &state); err != nil {
				return err
			}
			if a.output == "json" {
				return a.json(state)
			}
			return a.printState(state)
		},
	}

	c.Flags().StringArrayVar(&tables, "table", nil, "show the newest state that contains this table; may be repeated")
	return c
}

func (a *app) printState(s shownState) error {
	fmt.Fprintf(a.Out, "State %d of %s shows the database at %s (position %s).\n\n", s.Number, s.Connector, s.Time.Format(time.RFC3339),
		s.Position.Text)
	paths := slices.AppendSeq(slices.Collect(maps.Keys(s.Tables)), maps.Keys(s.Missing))
	slices.Sort(paths)

	var rows [][]string
	for _, path := range slices.Compact(paths) {
		version, note := "-", ""
		if t, ok := s.Tables[path]; ok {
			version = strconv.FormatInt(t.Version, 10)
		}
		if why := s.Missing[path]; why != "" {
			note = "not in the newest state, because " + why
		}
		rows = append(rows, []string{path, version, note})
	}

	return a.columns([]string{"TABLE", "VERSION", "NOTE"}, rows)
}
