package cli

import (
	"context"
	"errors"
	"fmt"
	"maps"
	pathpkg "path"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"sluice.io/sluice/connectors/cdc/formats"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/schemaregistry"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/stores"
	"sluice.io/sluice/worker/controlplane"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/sink/sinktask"
	"sluice.io/sluice/worker/sink/tabletask"
)

func (a *app) tableWhy() *cobra.Command {
	var keys []string
	q := silver.Question{Key: map[string]string{}}
	c := &cobra.Command{
		Use:   "why TABLE",
		Args:  cobra.ExactArgs(1),
		Short: "Explain a row of a silver table by showing the events that produced it",
		Long: "Read all events of a row from bronze and print them in source order. For each event, the command shows its effect,\n" +
			"which event superseded it, which values it omitted and where those values came from. It then compares the resulting\n" +
			"row with the row in the table. Nothing is written.\n\n" +
			"If a node is reachable, events are decoded with the configuration of the connector that writes the table. Otherwise,\n" +
			"the formats are detected automatically and no transformations are applied.",
		Example: "  sluice table why orders --key id=7\n" +
			"  sluice table why orders --key id=7 --at 2026-01-31T12:00:00Z",
	}

	client := a.client
	c.RunE = func(cmd *cobra.Command, args []string) error {
		for _, text := range keys {
			name, value, ok := strings.Cut(text, "=")
			if !ok {
				return usagef("--key is %q: use column=value, as in --key id=7", text)
			}
			q.Key[name] = value
		}

		story, err := a.why(cmd.Context(), args[0], client, q)
		if errors.Is(err, silver.ErrQuestion) && len(keys) == 0 {
			return usagef("%w: add --key COLUMN=VALUE for each column", err)
		}
		if errors.Is(err, silver.ErrQuestion) {
			return usageError{err}
		}
		if err != nil {
			return err
		}
		if a.output == "json" {
			return a.json(story)
		}
		return a.printStory(story)
	}

	c.Flags().StringArrayVar(&keys, "key", nil, "primary key of the row, as column=value; repeat for each key column")
	c.Flags().StringVar(&q.At, "at", "",
		"show the row as of a time such as 2026-01-31T12:00:00Z, or after an event, named as in the first column")
	return c
}

func (a *app) why(ctx context.Context, target string, client func() (*restClient, error), q silver.Question) (*silver.Story, error) {
	at, path, b, err := openLake(ctx, target)
	if err != nil {
		return nil, err
	}
	defer b.Close()

	t, err := delta.Open(ctx, b, path)
	if err != nil {
		return nil, tableError(target, err)
	}

	name, merged, err := silver.MergedVersions(t.Cached())
	if err != nil {
		return nil, fmt.Errorf("%s: %w: specify the silver table that contains the row", target, err)
	}
	if err := controlplane.NotReadModel(ctx, b, path, name); err != nil {
		return nil, fmt.Errorf("%s: %w", target, err)
	}

	if silver.WithoutBronze(t.Cached()) {
		return nil, fmt.Errorf("%s has no key and no bronze table: each row is one event, whose record is named in _event_id", target)
	}

	root, err := lakeRoot(ctx, b, path, merged)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", target, err)
	}
	base, options, _ := strings.Cut(at, "?")
	url := strings.TrimSuffix(base, "/") + "/" + root
	if options != "" {
		url += "?" + options
	}

	lake, err := stores.Open(ctx, url)
	if err != nil {
		return nil, err
	}
	defer lake.Close()

	allFormats, registries := formats.Default(), schemaregistry.New()
	defer registries.Close()
	if err := registries.Register(allFormats); err != nil {
		return nil, err
	}

	o := sinktask.WhyOptions{Lake: lake, Table: strings.TrimPrefix(strings.TrimPrefix(path, root), "/"), Formats: allFormats}
	o.Config, err = connectorConfig(ctx, client, name, url)
	if err != nil {
		fmt.Fprintf(a.Err, "events are read without the configuration of %s, so without its transforms: %v\n", name, err)
		o.Anywhere = true
		o.Config, err = controlplane.PlainConfig(name, url, t.Cached())
		if err != nil {
			return nil, err
		}
	}

	return tabletask.Why(ctx, o, q)
}

var errNoBronze = errors.New("the events of its rows no longer exist")

// lakeRoot returns the root folder of a table's lake, which the paths of its bronze tables are relative to.
func lakeRoot(ctx context.Context, b objstore.Bucket, table string, feeds map[string]int64) (string, error) {
	for dir := pathpkg.Dir(table); ; dir = pathpkg.Dir(dir) {
		if dir == "." {
			dir = ""
		}

		for feed := range feeds {
			if _, err := delta.Open(ctx, b, strings.TrimPrefix(dir+"/"+feed, "/")); err == nil {
				return dir, nil
			} else if !errors.Is(err, delta.ErrNotTable) {
				return "", err
			}
		}

		if dir == "" {
			return "", fmt.Errorf("%w: there is no bronze table %s", errNoBronze, strings.Join(slices.Sorted(maps.Keys(feeds)), ", "))
		}
	}
}

// connectorConfig asks a node for a connector's configuration, as far as events are read by it.
func connectorConfig(ctx context.Context, client func() (*restClient, error), name, lakeURL string) (*config.Sink, error) {
	r, err := client()
	if err != nil {
		return nil, err
	}
	var props map[string]string
	if _, err := r.do(ctx, "GET", connectorPath(name, "/config"), nil, &props); err != nil {
		return nil, err
	}

	for k := range props { // properties for tasks only may refer to secrets of the nodes
		foreign := func(prefix string) bool { return strings.HasPrefix(k, prefix) }
		if reachesLake(k) || slices.ContainsFunc([]string{"consumer.", "producer.", "admin.", "kafka.", "errors."}, foreign) {
			delete(props, k)
		}
	}

	props["name"] = name
	return config.Parse(props, config.Defaults{LakeURL: lakeURL}.ForTasks())
}

// reachesLake reports whether a property locates the lake or is a secret of the catalog. A command that has opened the lake needs neither.
func reachesLake(key string) bool {
	ofCatalog := strings.HasPrefix(strings.TrimPrefix(key, "iceberg."), "catalog.")
	return config.NamesLake(key) || (ofCatalog && config.SecretName(key))
}

// printStory prints a story.
func (a *app) printStory(s *silver.Story) error {
	rows := make([][]string, 0, len(s.Events))
	for _, e := range s.Events {
		rows = append(rows, []string{e.Event, timeText(e.Time), e.Operation, didText(e), string(e.Values)})
	}

	fmt.Fprintf(a.Out, "%s of %s, version %d\n\n", s.Key, s.Table, s.Version)
	if err := a.columns([]string{"EVENT", "TIME", "", "WHAT IT DID", "VALUES"}, rows); err != nil {
		return err
	}
	when := ""
	if s.At != "" {
		when = " as of " + s.At
	}

	fmt.Fprintf(a.Out, "\nby these events%s: %s\n", when, rowOf(s.Row))
	if s.Begins != "" {
		fmt.Fprintf(a.Out, "bronze.retention.ms has deleted earlier events: bronze begins in %s\n", s.Begins)
	}
	if s.Agrees == nil && s.Note != "" {
		fmt.Fprintf(a.Out, "in the table: %s\n%s\n", rowOf(s.InTable), s.Note)
	}
	if s.Agrees == nil {
		return nil
	}
	if *s.Agrees {
		_, err := fmt.Fprintln(a.Out, "the table matches")
		return err
	}

	fmt.Fprintf(a.Out, "THE TABLE DIFFERS: %s\n", rowOf(s.InTable))
	for _, name := range slices.Sorted(maps.Keys(s.Differs)) {
		fmt.Fprintf(a.Out, "  %s is %s by the events, and %s in the table\n", name, s.Differs[name].Events, s.Differs[name].Table)
	}
	_, err := fmt.Fprintln(a.Out, s.Note)
	return err
}

func rowOf(text []byte) string {
	if string(text) == "null" {
		return "no row"
	}
	return string(text)
}

// didText describes what an event did.
func didText(e silver.StoryEvent) string {
	text := map[string]string{
		silver.DidApply:     "made the row as it is",
		silver.DidSupersede: "superseded by " + e.By,
		silver.DidDelete:    "deleted the row of " + e.By,
		silver.DidNothing:   "found no row",
		silver.DidRepeat:    "repeats " + e.By,
		silver.DidLeave:     "left out by a transform",
		silver.DidRefuse:    "dead letter: " + e.Reason,
		silver.DidWait:      "not merged yet",
	}[e.Did]
	if e.Reason != "" && e.Did != silver.DidRefuse {
		text = e.Reason + "; " + text
	}

	if len(e.FromKey) > 0 {
		text += "; came from key " + string(e.FromKey)
	}
	if len(e.ToKey) > 0 {
		text += "; went to key " + string(e.ToKey)
	}

	for _, column := range slices.Sorted(maps.Keys(e.Carried)) {
		if from := e.Carried[column]; from != "" {
			text += "; " + column + " carried from " + from
		} else {
			text += "; " + column + " set by no event"
		}
	}

	if e.Late {
		text += "; came late"
	}
	return text
}
