package cli

import (
	"bufio"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"sluice.io/sluice/api/access"
)

func (a *app) authCommand() *cobra.Command {
	c := &cobra.Command{Use: "auth", Short: "Create users and tokens, and check permissions"}
	c.AddCommand(a.authUser(), a.authToken(), a.authCan())
	return c
}

func (a *app) authUser() *cobra.Command {
	return &cobra.Command{
		Use:   "user NAME",
		Short: "Hash a password for the access.users file",
		Args:  cobra.ExactArgs(1),
		Long: "Prompt for a password and print a line to add to the access.users file. If standard input is not a terminal, the\n" +
			"command reads the password from it.",
		Example: "  sluice auth user ana >> /etc/sluice/users",
		RunE: func(_ *cobra.Command, args []string) error {
			if strings.ContainsAny(args[0], ":\n") {
				return usagef("a name must not contain a colon")
			}
			password, err := a.askPassword()
			if err != nil {
				return err
			}

			hash, err := access.HashPassword(password)
			if err != nil {
				return fmt.Errorf("hash the password: %w", err)
			}
			_, err = fmt.Fprintf(a.Out, "%s:%s\n", args[0], hash)
			return err
		},
	}
}

func (a *app) askPassword() (string, error) {
	var password string
	if f, ok := a.In.(*os.File); ok && term.IsTerminal(int(f.Fd())) {
		fmt.Fprint(a.Err, "Password: ")
		b, err := term.ReadPassword(int(f.Fd()))
		fmt.Fprintln(a.Err)
		if err != nil {
			return "", fmt.Errorf("read the password: %w", err)
		}
		password = string(b)
	} else {
		line, err := bufio.NewReader(a.In).ReadString('\n')
		if err != nil && line == "" {
			return "", errors.New("no password on standard input")
		}
		password = strings.TrimRight(line, "\r\n")
	}

	if len(password) < 8 {
		return "", errors.New("the password has fewer than 8 characters")
	}
	return password, nil
}

func (a *app) authToken() *cobra.Command {
	return &cobra.Command{
		Use:   "token NAME",
		Short: "Create a token for the access.tokens file",
		Args:  cobra.ExactArgs(1),
		Long: "Create a bearer token. The token is written to standard error and is shown only once. The line to add to the\n" +
			"access.tokens file, which contains the token's hash, is written to standard output.",
		Example: "  sluice auth token ci >> /etc/sluice/tokens",
		RunE: func(_ *cobra.Command, args []string) error {
			if strings.ContainsAny(args[0], ":\n") {
				return usagef("a name must not contain a colon")
			}
			secret := make([]byte, 32)
			if _, err := rand.Read(secret); err != nil {
				return err
			}

			token := "slc_" + base64.RawURLEncoding.EncodeToString(secret)
			fmt.Fprintf(a.Err, "The token of %s, shown only once: %s\n", args[0], token)
			_, err := fmt.Fprintf(a.Out, "%s:%s\n", args[0], access.HashToken(token))
			return err
		},
	}
}

// verbs maps the verbs of `sluice auth can` to the rights that they require.
var verbs = map[string]access.Right{
	"list":         access.Read,
	"see":          access.Read,
	"status":       access.Read,
	"create":       access.Operate,
	"change":       access.Operate,
	"delete":       access.Operate,
	"pause":        access.Operate,
	"resume":       access.Operate,
	"stop":         access.Operate,
	"restart":      access.Operate,
	"move-offsets": access.Operate,
	"validate":     access.Operate,
	"drain":        access.Administer,
	"remove":       access.Administer,
	"snapshot":     access.Administer,
	"restore":      access.Administer,
	"set-loggers":  access.Administer,
	"read":         access.Query,
	"command":      access.Command,
}

func (a *app) authCan() *cobra.Command {
	var groups []string
	c := &cobra.Command{
		Use:   "can USER VERB [THING]",
		Short: "Report whether a user may do something, and which rule applies",
		Args:  cobra.RangeArgs(2, 3),
		Long: "Report whether a user may do something under the rules in access.rules, and why. USER is written as in the rules: ana, " +
			"cert:lake-1, oidc:ana@example.org.\n" +
			"Verbs: list, see, status; create, change, delete, pause, resume, stop, restart, move-offsets, validate; drain, remove, snapshot, " +
			"restore, set-loggers;\n" +
			"read, whose THING is a table: gold/revenue; command, whose THING is an event store.",
		Example: "  sluice auth can ana pause shop --access-rules /etc/sluice/rules.yaml\n  sluice auth can bi read gold/revenue --config " +
			"sluice.yaml",
	}

	load := a.settingFlags(c, nil)
	c.Flags().StringSliceVar(&groups, "group", nil, "the user's groups, as reported by the OpenID provider")
	c.RunE = func(_ *cobra.Command, args []string) error {
		need, known := verbs[args[1]]
		if !known {
			return usagef("%q is not a verb; `sluice auth can --help` lists them", args[1])
		}

		named := need.Data || need.Commands
		if named && len(args) < 3 {
			return usagef("%s needs a THING: a table such as gold/revenue, or an event store", args[1])
		}
		s, err := load()
		if err != nil {
			return err
		}

		rules := access.GrantAll("*")
		why := "access.rules is not set, so the only account has all permissions"

		if s.Access.Rules != "" {
			text, err := os.ReadFile(s.Access.Rules)
			if err != nil {
				return fmt.Errorf("access.rules: %w", err)
			}
			rules, err = access.ParseRules(text)
			if err != nil {
				return fmt.Errorf("%s: %w", s.Access.Rules, err)
			}
			why = ""
		} else if s.Access.Authenticates() {
			guard, err := access.New(s.Access)
			if err != nil {
				return err
			}
			rules = guard.Rules()
		}

		who := access.Caller{Name: args[0]}
		for _, g := range groups {
			who.Groups = append(who.Groups, "group:"+strings.TrimPrefix(g, "group:"))
		}

		role := rules.Role(who)
		may := role >= need.Role
		switch {
		case need.Data:
			may = rules.Reads(who, args[2])
		case need.Commands:
			may = rules.Commands(who, args[2])
		}

		if why == "" && named {
			why = fmt.Sprintf("%s of %s", need, s.Access.Rules)
		} else if why == "" {
			why = fmt.Sprintf("%s is %s, and %s needs %s", who.Name, role, args[1], need)
		}

		if !may {
			fmt.Fprintf(a.Out, "no: %s\n", why)
			return foundError{errors.New(why)} // for the exit code
		}
		_, err = fmt.Fprintf(a.Out, "yes: %s\n", why)
		return err
	}
	return c
}
