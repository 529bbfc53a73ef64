package cli

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"sluice.io/sluice/cmd/sluice/live"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/notice/phrase"
)

// lettersRequest is a request for some dead letters of a connector.
type lettersRequest struct {
	client    *restClient
	connector string
	query     url.Values
}

func (l lettersRequest) do(ctx context.Context, method, tail string, into any) error {
	_, err := l.client.do(ctx, method, "/sluice/v1"+connectorPath(l.connector, "/letters"+tail)+"?"+l.query.Encode(), nil, into)
	if unknownPath(err) {
		return fmt.Errorf("%s does not report the states of dead letters: use --url to specify a node that runs this release", l.client.base)
	}
	return err
}

// command returns the command for the same letters with a flag.
func (l lettersRequest) command(flag string) string {
	words := []string{"sluice", "connector", "letters", l.connector}
	for _, name := range []string{"topic", "record"} {
		for _, value := range l.query[name] {
			words = append(words, "--"+name, value)
		}
	}
	return notice.Command(append(words, flag)...)
}

// stopsAtLetters reports whether the connector is known to have errors.tolerance=none.
func (l lettersRequest) stopsAtLetters(ctx context.Context) bool {
	var config map[string]string
	_, err := l.client.do(ctx, "GET", connectorPath(l.connector, "/config"), nil, &config)
	return err == nil && config["errors.tolerance"] == "none"
}

// applyCommand returns the command that applies the letters. A task that has stopped at one cannot retry it, and reads the record again
// when it restarts.
func (l lettersRequest) applyCommand(ctx context.Context) string {
	var st connectorStatus
	if l.stopsAtLetters(ctx) {
		_, _ = l.client.do(ctx, "GET", connectorPath(l.connector, "/status"), nil, &st) // without it, the usual advice is given
	}

	for _, task := range st.Tasks {
		if task.State == "FAILED" {
			return notice.Command("sluice", "connector", "restart", l.connector, "--tasks", "--failed")
		}
	}

	return l.command("--retry")
}

// retryWarnings returns a warning if a connector has open letters, because a new configuration does not apply them by itself.
func retryWarnings(ctx context.Context, r *restClient, connector string) []string {
	ctx, cancel := context.WithTimeout(ctx, sampleWait)
	defer cancel()

	l := lettersRequest{client: r, connector: connector}
	var report apitypes.DeadLetterReport
	if err := l.do(ctx, "GET", "", &report); err != nil { // The change has succeeded, and the status shows the letters too.
		return nil
	}

	if report.Open == 0 || l.stopsAtLetters(ctx) { // The change restarts a task that has stopped, which then reads its record again.
		return nil
	}
	return []string{fmt.Sprintf("earlier records are still dead letters (%s). If this configuration corrects their cause, run `%s`",
		countText(report.Open), l.command("--retry"))}
}

func (a *app) connectorLetters(client clientFunc) *cobra.Command {
	var retry, dismiss bool
	var topics, records []string
	var state string
	var limit int
	c := &cobra.Command{
		Use:     "letters NAME",
		Aliases: []string{"dead-letters"},
		Short:   "List, retry or dismiss a connector's dead letters (failed records)",
		Args:    cobra.ExactArgs(1),
		Long: "A dead letter is a record that could not be applied. It stays open until a retry or a rebuild applies it, or until you\n" +
			"dismiss it.\n" +
			"--retry applies dead letters with the connector's current configuration, and reports when a rebuild is required\n" +
			"instead.",
		Example: "  sluice connector letters shop-lake\n  sluice connector letters shop-lake --topic shop.public.orders --retry\n" +
			"  sluice connector letters shop-lake --record shop.public.orders/0@17 --dismiss",
		RunE: func(cmd *cobra.Command, args []string) error {
			if retry && dismiss {
				return usagef("use either --retry, which applies the dead letters, or --dismiss, which skips them")
			}
			r, err := client()
			if err != nil {
				return err
			}

			l := lettersRequest{r, args[0], url.Values{"topic": topics, "record": records, "state": {state}, "limit": {strconv.Itoa(limit)}}}
			switch {
			case retry:
				return a.retryLetters(cmd.Context(), l)
			case dismiss:
				return a.dismissLetters(cmd.Context(), l)
			}

			return a.listLetters(cmd.Context(), l)
		},
	}

	c.Flags().BoolVar(&retry, "retry", false, "try to apply the dead letters again")
	c.Flags().BoolVar(&dismiss, "dismiss", false, "dismiss the dead letters, accepting that they are missing from the tables")
	c.Flags().StringArrayVar(&topics, "topic", nil, "select only the dead letters of this topic; may be repeated")
	c.Flags().StringArrayVar(&records, "record", nil, "select only this dead letter, as TOPIC/PARTITION@OFFSET; may be repeated")
	c.Flags().StringVar(&state, "state", "", "select dead letters by state: open, resolved, dismissed or all (default open; all with "+
		"--record)")
	c.Flags().IntVar(&limit, "limit", 5, "number of records to list for each reason")
	return c
}

func (a *app) listLetters(ctx context.Context, l lettersRequest) error {
	var report apitypes.DeadLetterReport
	if err := l.do(ctx, "GET", "", &report); err != nil {
		return err
	}
	if a.output == "json" {
		return a.json(report)
	}
	out := []string{fmt.Sprintf("dead letters of %s: %s open, %s resolved, %s dismissed", l.connector, countText(report.Open),
		countText(report.Resolved), countText(report.Dismissed))}

	for _, g := range report.Groups {
		records := strings.Join(g.Records, " ")
		if more := g.Count - int64(len(g.Records)); more > 0 && records != "" {
			records += " and " + countText(more) + " more"
		}
		out = append(out, "", fmt.Sprintf("%s %s in %s (stage %s)", countText(g.Count), g.State, g.Topic, g.Stage), "  "+oneLine(g.Reason))
		if records != "" {
			out = append(out, live.Wrap("  records: "+records, "    ", a.size().Width)...)
		}

		if advice, ok := report.Advice[g.Topic]; ok && g.State == apitypes.LettersOpen && apitypes.IsPlainRecordReason(g.Reason) {
			out = append(out, "  "+advice.Text)
			out = append(out, indented(indented(strings.Split(advice.Repair, "\n")))...)
		}
	}

	if len(report.Groups) > 0 {
		out = append(out, "", "the dead letters are stored in "+report.Table)
	}
	if report.Open > 0 {
		out = append(out, "once the cause is corrected: "+l.applyCommand(ctx), "if they are not needed:      "+l.command("--dismiss"))
	}
	_, err := fmt.Fprintln(a.Out, strings.Join(out, "\n"))
	return err
}

func (a *app) dismissLetters(ctx context.Context, l lettersRequest) error {
	var out struct {
		Dismissed int64 `json:"dismissed"`
	}
	if err := l.do(ctx, "POST", "/dismiss", &out); err != nil {
		return err
	}
	if a.output == "json" {
		return a.json(out)
	}

	_, err := fmt.Fprintf(a.Out, "%s: %s dismissed\n", l.connector, countText(out.Dismissed))
	return err
}

// awaitRetry starts a retry and waits until it has ended, or until it waits for a task that does not run.
func (a *app) awaitRetry(ctx context.Context, l lettersRequest) (retry apitypes.DeadLetterRetry, err error) {
	stuck := func(o apitypes.RetryOutcome) bool {
		return o.Waits != "" && !strings.HasPrefix(o.Waits, phrase.TaskIs+" RUNNING")
	}

	for said, stopped := "", 0; stopped < 2; { // a task that restarts gets a second round
		retry = apitypes.DeadLetterRetry{}
		if err := l.do(ctx, "POST", "/retry", &retry); err != nil || retry.Done {
			return retry, err
		}
		l.query.Set("id", retry.ID)
		stopped++
		if !slices.ContainsFunc(retry.Outcomes, stuck) {
			stopped = 0
		}

		o := retry.Outcomes[slices.IndexFunc(retry.Outcomes, func(o apitypes.RetryOutcome) bool { return o.Waits != "" })]
		if text := fmt.Sprintf("waiting for %s: %s. The retry continues if you stop this command", o.Table, o.Waits); text != said {
			said = text
			fmt.Fprintln(a.Err, text)
		}
	}

	return retry, nil
}

// pathVariable matches a variable such as ${table} in the path of a task with many tables.
var pathVariable = regexp.MustCompile(`\$\{[^}]*\}`)

func (a *app) retryLetters(ctx context.Context, l lettersRequest) error {
	retry, err := a.awaitRetry(ctx, l)
	if err != nil {
		return err
	}

	var out []string
	for _, o := range retry.Outcomes {
		o.Table = pathVariable.ReplaceAllString(o.Table, "*")
		if o.Waits != "" {
			out = append(out, fmt.Sprintf("%s: the retry will start when the task is running; %s", o.Table, o.Waits))
			continue
		}

		out = append(out, fmt.Sprintf("%s: %s resolved", o.Table, countText(o.Resolved)))
		if o.Refused > 0 {
			out = append(out, fmt.Sprintf("  %s refused again, such as: %s", countText(o.Refused), oneLine(o.Reason)))
		}
		if o.Missing > 0 {
			out = append(out, fmt.Sprintf("  %s not in the lake (skipped, or deleted since): send their rows again, and dismiss the dead letters",
				countText(o.Missing)))
		}

		for _, r := range o.Rebuilds {
			out = append(out, fmt.Sprintf("  %s can only be applied by a rebuild: %s", countText(r.Count), r.Why), "    "+r.Command)
		}
	}

	if len(out) == 0 {
		out = []string{l.connector + " has no matching dead letters to retry"}
	}
	if a.output == "json" {
		err = a.json(retry)
	} else {
		_, err = fmt.Fprintln(a.Out, strings.Join(out, "\n"))
	}

	if err == nil && slices.ContainsFunc(retry.Outcomes, func(o apitypes.RetryOutcome) bool {
		return o.Waits != "" || o.Refused+o.Missing > 0 || len(o.Rebuilds) > 0
	}) {
		return foundError{errors.New("some dead letters are not resolved")}
	}
	return err
}
