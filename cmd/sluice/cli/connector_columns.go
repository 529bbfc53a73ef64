package cli

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/config/approval"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/text/spelling"
)

// This file implements sluice connector columns. Each decision about a held column, such as an approval or a mask, is an entry in a list
// among the sink's properties, so the command only checks the names and patches the configuration.

// columnDecisions are the flags of sluice connector columns.
type columnDecisions struct {
	approve, mask, extend, lift []string
	approvePresent              bool
}

func (a *app) connectorColumns(client clientFunc) *cobra.Command {
	var d columnDecisions
	c := &cobra.Command{
		Use:   "columns NAME",
		Short: "Show what a sink does with each column, or review new ones",
		Args:  cobra.ExactArgs(1),
		Long: "Without flags, the command prints whether bronze stores each column, what silver does with it, and why.\n" +
			"The name of a source or a mirror stands for its sinks.\n" +
			"A pattern has the form TOPIC.COLUMN, in which * stands for any text. It also applies to columns that appear later.\n" +
			"The decisions become properties of the connector, so add them to its file if you keep one.",
		Example: "  sluice connector columns shop-lake\n" +
			"  sluice connector columns shop-lake --approve 'shop.*.users.phone'",
		RunE: func(cmd *cobra.Command, args []string) error {
			r, err := client()
			if err != nil {
				return err
			}

			if !d.approvePresent && len(d.approve)+len(d.mask)+len(d.extend)+len(d.lift) == 0 {
				return a.printSinkColumns(cmd.Context(), r, args[0])
			}
			return a.decideColumns(cmd.Context(), r, args[0], d)
		},
	}

	c.Flags().StringSliceVar(&d.approve, "approve", nil, "store the columns that match this `PATTERN`, and fill in their values")
	c.Flags().BoolVar(&d.approvePresent, "approve-present", false, "approve all present columns that are not hidden, to begin a review")
	c.Flags().StringSliceVar(&d.mask, "mask", nil, "mask this `COLUMN` in all tables of the connector")
	c.Flags().StringSliceVar(&d.extend, "extend-erasure", nil, "keep columns awaiting review out of new records if they match this `PATTERN`")
	c.Flags().StringSliceVar(&d.lift, "lift-erasure", nil, "store an erased column again; the notice column-erased has the `ID`")
	a.revealFlag(c)
	return c
}

func listColumns(ctx context.Context, r *restClient, connector string) (columns []apitypes.Column, err error) {
	_, err = r.do(ctx, "GET", "/sluice/v1"+connectorPath(connector, "/columns"), nil, &columns)
	return columns, err
}

func (a *app) printSinkColumns(ctx context.Context, r *restClient, connector string) error {
	columns, err := listColumns(ctx, r, connector)
	if err != nil {
		return err
	}
	if a.output == "json" {
		return a.json(columns)
	}

	var rows [][]string
	hasSeveralSinks := len(sinksOf(columns)) > 1
	for _, c := range columns {
		if hasSeveralSinks {
			c.Topic += " in " + c.Sink
		}
		if len(c.Members) > 0 {
			c.Silver += ", except " + strings.Join(c.Members, ", ")
		}
		if len(c.ShownIn) > 0 {
			c.Silver += ", but shown in " + strings.Join(c.ShownIn, ", ")
		}
		rows = append(rows, []string{c.Topic, c.Name, c.Bronze, c.Silver, cmp.Or(c.DecidedBy, "-")})
	}

	return a.columns([]string{"TOPIC", "COLUMN", "BRONZE", "SILVER", "DECIDED BY"}, rows)
}

// sinksOf returns the names of the sinks that have some columns.
func sinksOf(columns []apitypes.Column) (sinks []string) {
	for _, c := range columns {
		sinks = append(sinks, c.Sink)
	}
	return slices.Compact(sinks)
}

// awaitsReview reports whether a column is held only because the configuration does not name it.
//
// A column has a Reason only if it is held because it may contain hidden values.
func awaitsReview(c apitypes.Column) bool {
	return c.Silver == "held" && c.Bronze != "held" && c.Reason == ""
}

// reviewWarnings returns a warning if the properties that a connector was just given ask for a review that holds present columns.
func reviewWarnings(ctx context.Context, r *restClient, connector string, props map[string]string) []string {
	if approval.Read(props).Mode != approval.Review {
		return nil
	}

	columns, err := listColumns(ctx, r, connector)
	if err != nil { // the change has succeeded, and notices report held columns too
		return nil
	}
	if !slices.ContainsFunc(columns, awaitsReview) {
		return nil
	}

	list := notice.Command("sluice", "connector", "columns", connector)
	return []string{fmt.Sprintf("%s=review leaves out present columns that are not approved, and a table stops if its key is "+
		"among them. `%s` lists them. If all may be visible, run `%[2]s --approve-present`", approval.ModeKey, list)}
}

// presentColumns returns the patterns for the columns that are shown, or that only await a review. One that may have hidden values
// needs an approval of its own.
func presentColumns(columns []apitypes.Column) (patterns []string) {
	for _, c := range columns {
		if (c.Silver == "shown" || awaitsReview(c)) && approval.IsLiteral(c.Name) {
			patterns = append(patterns, approval.Pattern(c.Topic, c.Name))
		}
	}
	return patterns
}

// maskLists returns the properties that must list a column so that every table with a salt masks it. A topic's own list replaces the
// connector's.
func maskLists(props map[string]string) (keys []string) {
	for key := range props {
		// A property that is set for one topic counts too: plain is its name without the topic.
		if _, plain, _ := config.SplitOverride(key); plain == config.MaskKey {
			keys = append(keys, key)
		}
	}

	if props[config.SaltKey] != "" || len(keys) == 0 {
		keys = append(keys, config.MaskKey)
	}
	return keys
}

// erasureID matches the start of the ID of an erasure.
var erasureID = regexp.MustCompile(`^\d{8}-\d{6}-`)

// validate refuses the decisions that would never have an effect, given the present columns.
func (d columnDecisions) validate(columns []apitypes.Column) error {
	for _, path := range d.mask {
		// A mask touches a column if it names that column or a member within it, as address.zip does for address.
		isPresent := slices.ContainsFunc(columns, func(c apitypes.Column) bool { return spelling.Touches([]string{path}, c.Name) })

		// Unlike --approve, --mask takes no pattern. shop.users.phone would be read as a member of a column named shop.
		hasTopic := slices.ContainsFunc(columns, func(c apitypes.Column) bool { return strings.HasPrefix(path, c.Topic+".") })
		if !isPresent && (hasTopic || strings.Contains(path, "*")) {
			return fmt.Errorf("--mask %s would mask nothing: give the name of the column, without a topic or *", path)
		}
	}

	for _, id := range d.lift {
		if !erasureID.MatchString(id) {
			return fmt.Errorf("%s is not the ID of an erasure: copy the command from the notice column-erased", id)
		}
	}
	return nil
}

// warnings returns what the decisions do not achieve for some columns. A name that matches none may be meant for a later migration.
func (d columnDecisions) warnings(columns []apitypes.Column) (warnings []string) {
	check := func(name string, matches func(apitypes.Column) bool) {
		if !slices.ContainsFunc(columns, matches) {
			warnings = append(warnings, name+" matches no present column, so it applies only to columns that appear later. Without flags, "+
				"this command lists the present ones")
		}
	}

	for _, pattern := range slices.Concat(d.approve, d.extend) {
		pattern = strings.TrimSuffix(pattern, approval.MovedSuffix)
		check(pattern, func(c apitypes.Column) bool { return approval.Matches(pattern, c.Topic, c.Name) })
	}
	for _, path := range d.mask {
		check(path, func(c apitypes.Column) bool { return spelling.Touches([]string{path}, c.Name) })
	}

	for _, pattern := range d.approve {
		if column := pattern[strings.LastIndex(pattern, ".")+1:]; strings.Contains(column, "*") {
			warnings = append(warnings, pattern+" also approves columns that appear later, even if they have hidden values. To review "+
				"those, replace it in "+approval.ApprovedKey+" with entries that end in the name of a column")
		}
	}

	for _, c := range columns {
		matches := func(pattern string) bool { return approval.Matches(pattern, c.Topic, c.Name) }
		if c.Bronze == "stored" && slices.ContainsFunc(d.extend, matches) {
			warnings = append(warnings, fmt.Sprintf("the stored values of %s in %s remain, and so do new ones unless it awaits review. To erase "+
				"them, run `%s`", c.Name, c.Topic, notice.Command("sluice", "table", "erase", "TABLE", "--column", c.Name)))
		}
	}

	return warnings
}

// repeatedApprovals returns a warning for each column that is held although a sink's properties approve it, and is only approved again.
//
// Such a column may have received hidden values since its approval. Only a pattern with approval.MovedSuffix releases it.
func (d columnDecisions) repeatedApprovals(columns []apitypes.Column, props map[string]string) (warnings []string) {
	before := approval.Read(props)
	for _, c := range columns {
		matches := func(pattern string) bool { return approval.Matches(pattern, c.Topic, c.Name) }
		hasMoved := c.Silver == "held" && c.Bronze != "held" && c.Reason != "" && before.For(c.Topic, c.Name) == approval.Approved
		if hasMoved && slices.ContainsFunc(d.approve, matches) {
			warnings = append(warnings, fmt.Sprintf("%s was approved before but still awaits review, because %s. To show it, use %s",
				c.Name, c.Reason, notice.Command("--approve", approval.Pattern(c.Topic, c.Name)+approval.MovedSuffix)))
		}
	}

	return warnings
}

// decideColumns applies some decisions to a sink, or to the only sink of a source.
func (a *app) decideColumns(ctx context.Context, r *restClient, connector string, d columnDecisions) error {
	columns, listErr := listColumns(ctx, r, connector)
	props, err := fetchConfig(ctx, r, connector) // It is read last, since the decisions replace lists that others may change too.
	if err != nil {
		return err
	}

	if err := d.validate(columns); err != nil {
		return err
	}

	isSource := config.IsSource(props, config.Defaults{})
	needsColumns := isSource || d.approvePresent
	sinks := sinksOf(columns)
	warnings := d.warnings(columns)

	switch {
	case listErr != nil && needsColumns:
		return listErr
	case listErr != nil: // a damaged table must not prevent a decision about another
		warnings = []string{"the names were not checked: " + listErr.Error()}
	case len(columns) == 0 && needsColumns:
		return fmt.Errorf("no sink has stored rows of %s yet, so its columns are unknown: try again when bronze has some", connector)
	case len(sinks) > 1:
		return fmt.Errorf("each sink of %s decides for itself: repeat the command with one of %s", connector, strings.Join(sinks, ", "))
	case isSource:
		connector = sinks[0]
		fmt.Fprintf(a.Err, "The decision applies to the sink %s.\n", connector)
		props, err = fetchConfig(ctx, r, connector)
		if err != nil {
			return err
		}
	}

	warnings = append(warnings, d.repeatedApprovals(columns, props)...)
	if d.approvePresent {
		d.approve = append(d.approve, presentColumns(columns)...)
	}
	if err := a.addDecisions(ctx, r, connector, props, d); err != nil {
		return err
	}
	a.warn(configReport{Warnings: warnings})
	return nil
}

// fetchConfig returns the properties of a connector.
func fetchConfig(ctx context.Context, r *restClient, connector string) (props map[string]string, err error) {
	_, err = r.do(ctx, "GET", connectorPath(connector, "/config"), nil, &props)
	return props, err
}

// addDecisions adds to the lists in the properties of a sink, and prints those that it has added to.
func (a *app) addDecisions(ctx context.Context, r *restClient, connector string, props map[string]string, d columnDecisions) error {
	added := map[string][]string{approval.ApprovedKey: d.approve, approval.ExtendedKey: d.extend, approval.LiftedKey: d.lift}
	for _, key := range maskLists(props) {
		added[key] = d.mask
	}

	patch := map[string]string{}
	for key, more := range added {
		entries := approval.Entries(props[key])
		for _, entry := range more {
			if !slices.Contains(entries, entry) {
				entries = append(entries, entry)
			}
			patch[key] = strings.Join(entries, ",")
		}
	}

	if _, err := r.do(ctx, "PATCH", connectorPath(connector, "/config"), patch, nil); err != nil {
		return err
	}

	if a.output == "json" {
		return a.json(patch)
	}
	_, err := fmt.Fprint(a.Out, configFormats["text"](patch))
	return err
}
