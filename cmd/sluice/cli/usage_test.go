package cli

import (
	"slices"
	"strings"
	"testing"

	"sluice.io/sluice/api/access"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestEveryCommandIsDescribedAndChecksItsArguments(t *testing.T) {
	t.Parallel()

	a, _ := printingApp("text")
	for commands := a.root().Commands(); len(commands) > 0; commands = slices.Concat(commands[1:], commands[0].Commands()) {
		c := commands[0]
		if c.Use == "" || c.Short == "" {
			t.Errorf("%s has no name or no description", c.CommandPath())
		}

		if c.Flags().Lookup("file") != nil { // Its arguments depend on that flag.
			continue
		}

		takesMany := strings.Contains(c.Use, "…") || c.HasSubCommands()
		if !takesMany && c.ValidateArgs(make([]string, 9)) == nil {
			t.Errorf("%s accepts surplus arguments", c.UseLine())
		}

		_, arguments, _ := strings.Cut(c.Use, " ")
		needsOne := arguments != "" && 'A' <= arguments[0] && arguments[0] <= 'Z'
		if needsOne && c.ValidateArgs(nil) == nil {
			t.Errorf("%s does not need its first argument", c.UseLine())
		}
	}
}

func TestEveryVerbOfTheHelpHasItsRight(t *testing.T) {
	t.Parallel()

	for right, list := range map[access.Right]string{
		access.Read:       "list see status",
		access.Operate:    "create change delete pause resume stop restart move-offsets validate",
		access.Administer: "drain remove snapshot restore set-loggers",
		access.Query:      "read",
		access.Command:    "command",
	} {
		for verb := range strings.FieldsSeq(list) {
			expect.Equal(t, verbs[verb], right, verb)
		}
	}
}

func TestOnlyAMissingSaltGetsTheAdviceToSetIt(t *testing.T) {
	t.Parallel()

	for problem, want := range map[string]string{
		"null for configuration " + config.SaltKey: "why: set " + config.SaltKey,
		"a for configuration " + config.SaltKey:    config.SaltKey + ` is "a": why`,
		"null for configuration other":             `other is "null": why`,
	} {
		expect.Equal(t, plainProblem("Invalid value "+problem+": why"), want)
	}
}
