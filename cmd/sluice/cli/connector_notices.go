package cli

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"sluice.io/sluice/cmd/sluice/live"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/notice"
)

// health is the answer to GET /sluice/v1/connectors/NAME/health. It is empty if the node is too old to know.
type health struct {
	Health  string `json:"health,omitempty"`
	Why     string `json:"health_reason,omitempty"`
	Notices int    `json:"notices,omitempty"`
	// MirrorSink is set for the source of a mirror.
	MirrorSink string `json:"mirror_sink,omitempty"`
}

// askOwn gets one of Sluice's own resources of a connector. It leaves into alone if the server does not know the route.
func askOwn(ctx context.Context, r *restClient, name, tail string, into any) error {
	_, err := r.do(ctx, "GET", "/sluice/v1"+connectorPath(name, tail), nil, into)
	if unknownPath(err) {
		return nil
	}
	return err
}

// checkHealth returns an error unless all connectors are ok.
func checkHealth(ctx context.Context, r *restClient, names []string) error {
	var errs []error
	for _, name := range names {
		var h health
		switch err := askOwn(ctx, r, name, "/health", &h); {
		case err != nil:
			return err
		case h.Health == "":
			return fmt.Errorf("%s does not report the health of connectors: use --url to specify a node that runs this release", r.base)
		case h.Health != "ok":
			errs = append(errs, fmt.Errorf("the health of %s is %s: %s", name, h.Health, h.Why))
		}
	}

	return errors.Join(errs...)
}

// noticeLines prints notices. Repairs are not wrapped, so that they can be pasted.
func noticeLines(all []apitypes.Notice, width int) (out []string) {
	for _, n := range all {
		head := strings.Join(strings.Fields(n.Kind+" "+n.Table+" "+n.Subject), " ")
		times := noticeTimes(n)
		if n.Information {
			times += ", for information"
		}
		if n.Dismissed {
			times += ", dismissed"
		}

		out = append(out, "", fmt.Sprintf("notice %s (%s)", head, times))
		out = append(out, live.Wrap("  "+n.Text, "  ", width)...)
		if n.Repair != "" {
			out = append(append(out, "  repair:"), indented(indented(strings.Split(n.Repair, "\n")))...)
		}
	}

	return out
}

// noticeTimes says when and how often a notice was raised.
func noticeTimes(n apitypes.Notice) string {
	first := timeText(time.UnixMilli(n.FirstMs))
	if n.Count > 1 {
		return fmt.Sprintf("%s times, first at %s, last at %s", countText(n.Count), first, timeText(time.UnixMilli(n.LastMs)))
	}
	return "at " + first
}

// maxStatusNotices limits the notices in a status. A connector with hundreds of tables may have one for each.
const maxStatusNotices = 10

// statusNotices prints the open notices of a connector for its status, with information last.
func statusNotices(ctx context.Context, r *restClient, name string, width int) ([]string, error) {
	var all []apitypes.Notice
	if err := askOwn(ctx, r, name, "/notices", &all); err != nil {
		return nil, err
	}

	total := len(all)
	out, all := foldSnapshots(name, "notice "+kindSnapshotDue, all, width)
	all = slices.Concat(filter(all, func(n apitypes.Notice) bool { return !n.Information }),
		filter(all, func(n apitypes.Notice) bool { return n.Information }))
	out = append(out, noticeLines(all[:min(len(all), maxStatusNotices)], width)...)
	if len(all) > maxStatusNotices {
		out = append(out, "", fmt.Sprintf("`%s` lists all %d notices", notice.Command("sluice", "connector", "notices", name), total))
	}
	return out, nil
}

func (a *app) connectorNotices(client clientFunc) *cobra.Command {
	var all bool
	var kind, table, subject string
	c := &cobra.Command{
		Use:   "notices NAME",
		Short: "List or dismiss a connector's notices (warnings and their fixes)",
		Args:  cobra.ExactArgs(1),
		Example: "  sluice connector notices shop-lake\n" +
			"  sluice connector notices shop-lake --dismiss dead-letters --table shop.public.orders\n" +
			"  sluice connector notices shop-lake --dismiss schema-changed --table silver/shop.public.orders",
		RunE: func(cmd *cobra.Command, args []string) error {
			r, err := client()
			if err != nil {
				return err
			}

			method, tail, q := "GET", "/notices", url.Values{}
			switch {
			case kind != "":
				method, tail = "POST", "/notices/"+url.PathEscape(kind)+"/dismiss"
				for name, value := range map[string]string{"table": table, "subject": subject} {
					if cmd.Flags().Changed(name) {
						q.Set(name, value)
					}
				}
			case table != "" || subject != "":
				return usagef("--table and --subject select what to dismiss: add --dismiss KIND")
			case all:
				q.Set("all", "true")
			}

			var list []apitypes.Notice
			if _, err := r.do(cmd.Context(), method, "/sluice/v1"+connectorPath(args[0], tail)+"?"+q.Encode(), nil, &list); err != nil {
				return err
			}

			switch {
			case a.output == "json":
				return a.json(list)
			case kind != "":
				_, err = fmt.Fprintf(a.Out, "%s: %d dismissed\n", args[0], len(list))
			case len(list) == 0:
				_, err = fmt.Fprintf(a.Out, "%s has no open notices\n", args[0])
			case isTerminal(a.Out) && !all:
				urgent, information := groupedNoticeLines(args[0], list, a.size().Width, len(list))
				_, err = fmt.Fprintln(a.Out, strings.Join(append(urgent, information...)[1:], "\n"))
			default:
				_, err = fmt.Fprintln(a.Out, strings.Join(noticeLines(list, a.size().Width)[1:], "\n"))
			}

			return err
		},
	}

	c.Flags().BoolVar(&all, "all", false, "also list the notices that were dismissed, and each one of a table that waits for a snapshot")
	c.Flags().StringVar(&kind, "dismiss", "", "dismiss the notices of this kind")
	c.Flags().StringVar(&table, "table", "", "with --dismiss: only notices about this table path or topic, exactly as the list shows it")
	c.Flags().StringVar(&subject, "subject", "", "with --dismiss: only notices about this subject, such as a column")
	return c
}
