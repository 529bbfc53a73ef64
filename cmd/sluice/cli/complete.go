package cli

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"sluice.io/sluice/api/dashboards"
	"sluice.io/sluice/cmd/sluice/settings"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/sql"
)

// nameKind is a kind of thing that arguments name.
type nameKind struct {
	noun  string
	names func(*app, context.Context) ([]string, error)
	// list is the command that shows them. If it is empty, a name that is not among them needs no remark.
	list string
}

// kindOf returns what the argument of a command with an index names. It is the zero value for free text and files.
func kindOf(c *cobra.Command, i int) nameKind {
	group := ""
	if path := strings.Fields(c.CommandPath()); len(path) > 1 {
		group = path[1]
	}

	switch word := placeholder(c, i); {
	case word == "NAME" && group == "dashboard":
		return nameKind{"dashboard", fieldOf(dashboards.Path, "name"), "sluice dashboard list"}
	case word == "NAME" && group == "context":
		return nameKind{names: (*app).contextNames}
	case word == "NAME" && (group == "auth" || c.Name() == "create" || c.Name() == "loggers" || c.Name() == "adopt"):
		return nameKind{}
	case word == "NAME", word == "STORE", word == "URL|NAME|FILE":
		return nameKind{"connector", (*app).connectorNames, "sluice connector list"}
	case word == "NODE":
		return nameKind{"node", fieldOf("/sluice/v1/cluster/members", "id"), "sluice cluster members"}
	case word == "CLASS":
		return nameKind{"plugin", (*app).pluginNames, "sluice connector plugins --all"}
	case word == "TABLE", word == "OTHER":
		return nameKind{names: (*app).tablePaths}
	}

	return nameKind{}
}

// fieldOf returns a function that reads one field of each object in a list of the node.
func fieldOf(path, field string) func(*app, context.Context) ([]string, error) {
	return func(a *app, ctx context.Context) (names []string, err error) {
		var list []map[string]any
		err = a.get(ctx, path, &list)
		for _, x := range list {
			if name, ok := x[field].(string); ok {
				names = append(names, name)
			}
		}
		return names, err
	}
}

func (a *app) connectorNames(ctx context.Context) (names []string, err error) {
	err = a.get(ctx, "/connectors", &names)
	return names, err
}

func (a *app) contextNames(context.Context) ([]string, error) {
	cs, err := a.loadContexts()
	if err != nil {
		return nil, err
	}
	return slices.Sorted(maps.Keys(cs.Contexts)), nil
}

// pluginNames returns the classes of all plugins without their packages.
func (a *app) pluginNames(ctx context.Context) ([]string, error) {
	names, err := fieldOf("/connector-plugins?connectorsOnly=false", "class")(a, ctx)
	for i, class := range names {
		names[i] = class[strings.LastIndexByte(class, '.')+1:]
	}
	return names, err
}

func (a *app) tablePaths(ctx context.Context) (paths []string, err error) {
	tables, err := (&tableFinder{a: a, lake: a.givenLake()}).all(ctx)
	for _, t := range tables {
		paths = append(paths, t.Path)
	}
	return paths, err
}

// topicNames returns the topics of a connector, or those of the broker if it is "".
func (a *app) topicNames(ctx context.Context, connector string) []string {
	if connector == "" {
		names, _ := fieldOf("/sluice/v1/topics", "name")(a, ctx) // completion has no place for errors
		return names
	}
	var of map[string]struct{ Topics []string }
	_ = a.get(ctx, connectorPath(connector, "/topics"), &of)
	return of[connector].Topics
}

// completer returns the candidates for the word that is being typed.
type completer func(ctx context.Context, args []string, word string) []string

// shell adapts a completer. It falls back on the names of files if files is set and nothing else fits.
func (complete completer) shell(files bool) cobra.CompletionFunc {
	return func(c *cobra.Command, args []string, word string) ([]cobra.Completion, cobra.ShellCompDirective) {
		ctx, cancel := context.WithTimeout(c.Context(), lookupTimeout)
		defer cancel()

		found := filter(complete(ctx, args, word), func(s string) bool { return strings.HasPrefix(s, word) })
		slices.Sort(found)
		found = slices.Compact(found)
		switch {
		case len(found) == 0 && files:
			return nil, cobra.ShellCompDirectiveDefault
		case len(found) > 0 && strings.ContainsAny(found[0][len(found[0])-1:], "=/"): // more follows
			return found, cobra.ShellCompDirectiveNoFileComp | cobra.ShellCompDirectiveNoSpace
		}

		return found, cobra.ShellCompDirectiveNoFileComp
	}
}

// addCompletion lets the shell complete the arguments and flags of a command.
func (a *app) addCompletion(c *cobra.Command) {
	if !c.HasSubCommands() && c.ValidArgs == nil {
		c.ValidArgsFunction = func(c *cobra.Command, args []string, word string) ([]cobra.Completion, cobra.ShellCompDirective) {
			what := placeholder(c, len(args))
			files := strings.Contains(what, "FILE") || slices.Contains([]string{"TABLE", "OTHER", "LAKE", "SOURCE"}, what)
			return completer(func(ctx context.Context, args []string, word string) []string {
				return a.completeArgument(ctx, c, args, word)
			}).shell(files)(c, args, word)
		}
	}

	c.LocalFlags().VisitAll(func(f *pflag.Flag) {
		if complete := a.flagCompleter(c, f); complete != nil {
			_ = c.RegisterFlagCompletionFunc(f.Name, complete.shell(false)) // the flag exists, and is visited once
		}
	})
}

func (a *app) completeArgument(ctx context.Context, c *cobra.Command, args []string, word string) []string {
	switch what := placeholder(c, len(args)); {
	case what == "key=value":
		return a.completePair(ctx, c, args, word)
	case strings.HasPrefix(what, "TOPIC/"):
		return around("", a.topicNames(ctx, args[0]), "/")
	}

	k := kindOf(c, len(args))
	if k.names == nil {
		return nil
	}
	names, _ := k.names(a, ctx) // completion has no place for errors
	if c.Parent().Name() == "table" && word != "" {
		names = withShortNames(names, word)
	}
	return filter(names, func(name string) bool { return !slices.Contains(args, name) })
}

// withShortNames returns the paths of tables if word begins one, and otherwise all their names.
func withShortNames(paths []string, word string) []string {
	if slices.ContainsFunc(paths, func(p string) bool { return strings.HasPrefix(p, word) }) {
		return paths
	}
	var names []string
	for _, p := range paths {
		names = append(names, sql.ShortNames(p)...)
	}
	return names
}

// completePair completes the key of a connector, or its value.
func (a *app) completePair(ctx context.Context, c *cobra.Command, args []string, word string) (out []string) {
	props := map[string]string{}
	if c.Name() == "put" {
		_ = a.get(ctx, connectorPath(args[0], "/config"), &props) // a new connector has none
	}
	for _, arg := range args {
		if k, v, ok := strings.Cut(arg, "="); ok {
			props[k] = v
		}
	}

	key, _, hasValue := strings.Cut(word, "=")
	switch {
	case hasValue && key == "topics":
		return around(word[:strings.LastIndexAny(word, "=,")+1], a.topicNames(ctx, ""), "")
	case hasValue && key == "connector.class":
		for _, p := range config.NewRegistry("").Plugins(true) {
			out = append(out, key+"="+p.Class[strings.LastIndexByte(p.Class, '.')+1:])
		}
		return out
	}

	for _, e := range config.Validate(map[string]string{"connector.class": props["connector.class"]}).Entries {
		switch name := e.Definition.Name; {
		case c.Name() == "rebuild" && !config.Overridable(name):
		case !hasValue:
			out = append(out, name+"=")
		case name == key && e.Definition.Type == config.Boolean:
			return []string{key + "=true", key + "=false"}
		case name == key:
			return around(key+"=", e.Recommended, "")
		}
	}

	return out
}

// flagCompleter returns the completer of a flag's value, or nil.
func (a *app) flagCompleter(c *cobra.Command, f *pflag.Flag) completer {
	choices := f.Annotations[settingMark]
	switch {
	case f.Name == "output" && c.Name() == "sql":
		choices = []string{"text", "json", "csv", "arrow", "parquet"}
	case f.Name == "output" && c.CommandPath() == "sluice connector get":
		choices = []string{"text", "json", "yaml"}
	case f.Name == "output":
		choices = []string{"text", "json"}
	case f.Name == "initial-state":
		choices = []string{"running", "paused", "stopped"}
	case f.Name == "set":
		for _, d := range settings.Definitions() {
			choices = append(choices, d.Name+"=")
		}
	case f.Name == "connector":
		return func(ctx context.Context, _ []string, _ string) []string {
			names, _ := a.connectorNames(ctx)
			return names
		}
	case f.Name == "topic", f.Name == "table":
		return func(ctx context.Context, args []string, _ string) []string {
			return a.topicNames(ctx, strings.Join(args[:min(1, len(args))], ""))
		}
	case (f.Name == "key" || f.Name == "columns") && placeholder(c, 0) == "TABLE":
		return func(ctx context.Context, args []string, word string) []string {
			columns, key := a.columnsOf(ctx, c, args)
			if f.Value.Type() == "stringArray" { // column=value
				return around("", key, "=")
			}
			return around(word[:strings.LastIndexByte(word, ',')+1], columns, "")
		}
	}

	if len(choices) == 0 {
		return nil
	}
	return func(context.Context, []string, string) []string { return choices }
}

// columnsOf returns the columns of the table in the first argument, and those of its key.
func (a *app) columnsOf(ctx context.Context, c *cobra.Command, args []string) (columns, key []string) {
	if len(args) == 0 {
		return nil, nil
	}
	t, err := openTable(ctx, args[0])

	if !a.isPath(args[0]) {
		f := &tableFinder{a: a, lake: a.givenLake(), kinds: kindsOf[c.Name()]}
		var found lakeTable
		found, err = f.find(ctx, args[0])
		if err == nil {
			_, t, err = f.open(ctx, found)
		}
	}

	if err != nil {
		return nil, nil
	}
	defer t.Bucket().Close()
	return columnNames(t.Cached().Schema()), sql.KeyOf(t.Cached())
}

// around returns words with a text before and after each.
func around(before string, words []string, after string) []string {
	out := make([]string, len(words))
	for i, w := range words {
		out[i] = before + w + after
	}
	return out
}
