package cli

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"sluice.io/sluice/connectors/config"
)

// placeholders returns the words for the arguments of a command, as its usage line has them: NAME, [NODE], FILE…, [key=value.
func placeholders(c *cobra.Command) []string {
	return slices.DeleteFunc(strings.Fields(c.Use)[1:], func(w string) bool { return w == "…]" || w == "-f" })
}

// placeholder returns the bare word for the argument with an index, or "" if the command does not take so many.
func placeholder(c *cobra.Command, i int) string {
	words := placeholders(c)
	if strings.Contains(c.Use, "…") {
		i = min(i, len(words)-1)
	}
	if i >= len(words) {
		return ""
	}
	return strings.Trim(words[i], "[]…")
}

// firstExample returns the first line of a command's examples that runs the command itself.
func firstExample(c *cobra.Command) string {
	for line := range strings.Lines(c.Example) {
		if slices.Contains(strings.Fields(line), c.Name()) {
			return strings.TrimSpace(line)
		}
	}
	return c.CommandPath() + " --help"
}

// checkArguments makes a command name the arguments that are missing or too many, and the subcommand that was probably meant.
func checkArguments(c *cobra.Command) {
	if c.HasSubCommands() {
		c.Args = func(c *cobra.Command, args []string) error {
			if len(args) > 0 {
				return unknownCommand(c, args[0])
			}
			return nil
		}

		if c.RunE == nil {
			c.RunE = func(c *cobra.Command, _ []string) error { return c.Help() }
		}
		return
	}

	if check := c.Args; check != nil {
		c.Args = func(c *cobra.Command, args []string) error {
			if check(c, args) != nil {
				return argumentsError(c, args)
			}
			return nil
		}
	}
}

func argumentsError(c *cobra.Command, args []string) error {
	if len(c.ValidArgs) > 0 {
		wrong := filter(args, func(arg string) bool { return !slices.Contains(c.ValidArgs, arg) })
		return usageError{unknownName("benchmark", wrong[0], c.ValidArgs, "use one of "+strings.Join(c.ValidArgs, ", "))}
	}

	words := placeholders(c)
	missing := filter(words[min(len(args), len(words)):], func(w string) bool { return w[0] != '[' && !strings.HasSuffix(w, "]") })
	problem := strings.ReplaceAll(strings.Join(missing, " "), "…", "")
	switch {
	case len(missing) == 1:
		problem += " is missing"
	case len(missing) > 1:
		problem += " are missing"
	case c.Name() == "sql":
		problem = "the query was split into several arguments: put it in single quotes"
	default:
		extra := args[min(len(words), len(args)-1)]
		name, _, pair := strings.Cut(extra, "=")
		problem = fmt.Sprintf("unexpected argument %q", config.Hide(name, extra))
		if f := c.Flags().Lookup(name); pair && f != nil {
			return usagef("%s is a flag here: write --%s=…", name, f.Name)
		}
		if pair && c.Flags().Lookup("key") != nil {
			return usagef("%s: write --key %s", problem, extra)
		}
	}

	return usagef("%s; for example: %s", problem, firstExample(c))
}

// synonyms are the words of other tools for commands.
var synonyms = map[string][]string{
	"ls":       {"list"},
	"rm":       {"delete"},
	"remove":   {"delete"},
	"add":      {"create"},
	"new":      {"create"},
	"update":   {"put"},
	"edit":     {"put"},
	"set":      {"put"},
	"config":   {"get"},
	"show":     {"describe", "cat"},
	"head":     {"cat"},
	"describe": {"info"},
	"schema":   {"info"},
	"info":     {"describe"},
	"query":    {"sql"},
	"run":      {"serve"},
	"start":    {"resume", "serve"},
	"demo":     {"dev"},
	"health":   {"status"},
	"compact":  {"optimize"},
	"errors":   {"letters"},
	"dlq":      {"letters"},
}

// unknownCommand returns the error for a word that is no subcommand of c.
func unknownCommand(c *cobra.Command, word string) error {
	var names, meant []string
	for _, sub := range c.Commands() {
		names = append(names, sub.Name())
		if slices.Contains(synonyms[word], sub.Name()) || (len(word) > 2 && strings.HasPrefix(sub.Name(), word)) {
			meant = append(meant, sub.CommandPath())
		}
	}

	if len(meant) == 0 {
		walk(c, func(sub *cobra.Command) { // sluice list for sluice table list
			if sub.Name() == word {
				meant = append(meant, sub.CommandPath())
			}
		})
	}

	if near := nearest(word, names); len(meant) == 0 && near != "" {
		meant = []string{c.CommandPath() + " " + near}
	}
	if len(meant) == 0 {
		return usagef("unknown command %q; `%s --help` lists them", word, c.CommandPath())
	}
	return usagef("unknown command %q; did you mean `%s`?", word, strings.Join(meant, "` or `"))
}

// flagError returns the error for a wrong flag, with the one that was probably meant.
func flagError(c *cobra.Command, err error) error {
	if words := c.Flags().Args(); c.HasSubCommands() && len(words) > 0 {
		return unknownCommand(c, words[0]) // the flag may be right for the command that was meant
	}

	if unknown, ok := errors.AsType[*pflag.NotExistError](err); ok && unknown.GetSpecifiedShortnames() == "" {
		name := unknown.GetSpecifiedName()
		var names []string
		c.Flags().VisitAll(func(f *pflag.Flag) { names = append(names, f.Name) })
		meant := filter(names, func(n string) bool { return strings.HasPrefix(n, name+"-") || strings.HasSuffix(n, "-"+name) })
		if near := nearest(name, names); near != "" {
			meant = []string{near}
		}

		if len(meant) == 0 && strings.HasSuffix(c.Use, "[key=value …]") {
			for _, e := range config.Validate(nil).Entries {
				if key := e.Definition.Name; strings.ReplaceAll(name, "-", ".") == key {
					return usagef("%s is a connector property, not a flag: write %s=VALUE", key, key)
				}
			}
		}

		if len(meant) > 0 {
			return usagef("%w; did you mean --%s?", err, strings.Join(meant, " or --"))
		}
	}

	if invalid, ok := errors.AsType[*pflag.InvalidValueError](err); ok {
		forms := map[string]string{
			"duration": "a number with a unit, such as 30s, 10m or 168h",
			"int":      "a whole number",
			"int64":    "a whole number",
			"uint64":   "a whole number",
			"float64":  "a number",
			"bool":     "true or false",
		}
		if _, own := invalid.GetFlag().Value.(*tableVersion); !own && forms[invalid.GetFlag().Value.Type()] != "" {
			return usagef("--%s is %q: use %s", invalid.GetFlag().Name, invalid.GetValue(), forms[invalid.GetFlag().Value.Type()])
		}
	}

	return usagef("%w; `%s --help` lists the flags", err, c.CommandPath())
}

// settingMark is the annotation of flags that are settings of a node. Its values are the choices.
const settingMark = "setting"

// listedSettings is the annotation of a command whose help lists some settings among its own flags. Spaces separate them in its value.
const listedSettings = "listed settings"

// referToServe makes the help of a command refer to `sluice serve` for all settings but the given flags. The others are not hidden flags,
// so the shell still completes them.
func referToServe(c *cobra.Command, except ...string) {
	c.Annotations = map[string]string{listedSettings: strings.Join(except, " ")}
}

// plainValue hides that a value is a boolean, so that pflag does not print [=true|false] after its flag.
type plainValue struct{ pflag.Value }

// printUsage prints cobra's usage, but the many settings of a node come after the flags of the command itself.
func printUsage(c *cobra.Command) error {
	c.Flags().VisitAll(func(f *pflag.Flag) {
		if f.Value.Type() == "bool" {
			f.Value = plainValue{f.Value}
		}
	})

	listed, refers := c.Annotations[listedSettings]
	settings := pflag.NewFlagSet("", pflag.ContinueOnError)
	c.LocalFlags().VisitAll(func(f *pflag.Flag) {
		if _, ok := f.Annotations[settingMark]; ok && !slices.Contains(strings.Fields(listed), f.Name) {
			settings.AddFlag(new(*f))
			f.Hidden = true
		}
	})

	if err := new(cobra.Command).UsageFunc()(c); err != nil || !settings.HasFlags() {
		return err
	}
	text := "Settings of the node:\n" + settings.FlagUsages()
	if refers && c.Name() != "serve" {
		text = "This command also accepts the settings of a node, such as --memory-limit. `sluice serve --help` lists them.\n"
	}
	_, err := fmt.Fprint(c.OutOrStderr(), "\n", text)
	return err
}
