package cli

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"sluice.io/sluice/internal/text/textfile"
)

// contexts are clusters that a person works with, by name, in a file of their own.
type contexts struct {
	Current  string                  `json:"current,omitempty"`
	Contexts map[string]savedContext `json:"contexts"`

	path string
}

type savedContext struct {
	URL string `json:"url"`
}

// String returns the address without a password.
func (c savedContext) String() string {
	u, err := url.Parse(c.URL)
	if err != nil {
		return c.URL
	}
	return u.Redacted()
}

// loadContexts reads the file. If it does not exist there are no contexts.
func (a *app) loadContexts() (*contexts, error) {
	dir := lookup(a.environ, "XDG_CONFIG_HOME")
	if dir == "" {
		home := lookup(a.environ, "HOME")
		if home == "" {
			return &contexts{Contexts: map[string]savedContext{}}, nil
		}
		dir = filepath.Join(home, ".config")
	}

	cs := &contexts{path: filepath.Join(dir, "sluice", "contexts.json")}
	text, err := textfile.Read(cs.path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("read the saved contexts: %w", err)
	}
	if err == nil {
		if err := json.Unmarshal([]byte(text), cs); err != nil {
			return nil, fmt.Errorf("%s is not a valid `sluice context` file: %w; correct it or delete it", cs.path, err)
		}
	}
	if cs.Contexts == nil {
		cs.Contexts = map[string]savedContext{}
	}
	return cs, nil
}

func (cs *contexts) save() error {
	if cs.path == "" {
		return errors.New("there is no home directory for contexts: set HOME or XDG_CONFIG_HOME")
	}

	text, err := json.MarshalIndent(cs, "", "  ")
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(cs.path), 0o700); err != nil {
		return fmt.Errorf("save the contexts: %w", err)
	}

	half := cs.path + ".new" // a command that is interrupted leaves the old file whole
	if err := os.WriteFile(half, append(text, '\n'), 0o600); err != nil {
		return fmt.Errorf("save the contexts: %w", err)
	}
	return os.Rename(half, cs.path)
}

// find returns a context by name. The error for an unknown name lists the existing ones.
func (cs *contexts) find(name string) (savedContext, error) {
	c, ok := cs.Contexts[name]
	if near := nearest(name, slices.Sorted(maps.Keys(cs.Contexts))); !ok && near != "" {
		return c, usagef("there is no context %q; did you mean %s?", name, near)
	}
	if !ok {
		return c, usagef("there is no context %q; available: %s", name,
			strings.Join(append(slices.Sorted(maps.Keys(cs.Contexts)), "(`sluice context set NAME URL` creates one)"), ", "))
	}
	return c, nil
}

// savedAddress returns the address of the current context, or "" if there is none.
func (a *app) savedAddress() (string, error) {
	cs, err := a.loadContexts()
	if err != nil || cs.Current == "" {
		return "", err
	}
	c, err := cs.find(cs.Current)
	return c.URL, err
}

func (a *app) contextCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "context",
		Short: "Save cluster addresses and select one for later commands",
		Long: "Save cluster addresses under names, and select one for later commands to use.\n" +
			"--url and $SLUICE_URL override the selected context.",
		Example: "  sluice context set prod http://sluice.example.com:8083\n  sluice context use prod\n  sluice connector list",
	}

	change := func(use, short string, args cobra.PositionalArgs, do func(cs *contexts, args []string) (string, error)) *cobra.Command {
		example := "  sluice context " + strings.NewReplacer("NAME", "prod", "URL", "http://sluice.example.com:8083").Replace(use)
		return &cobra.Command{
			Use:     use,
			Short:   short,
			Args:    args,
			Example: example,
			RunE: func(_ *cobra.Command, args []string) error {
				cs, err := a.loadContexts()
				if err != nil {
					return err
				}

				done, err := do(cs, args)
				if err != nil {
					return err
				}
				if err := cs.save(); err != nil {
					return err
				}
				if a.output == "json" {
					return a.json(cs)
				}

				_, err = fmt.Fprintln(a.Out, done)
				return err
			},
		}
	}

	c.AddCommand(
		&cobra.Command{
			Use:     "list",
			Short:   "List the saved contexts; * marks the selected one",
			Args:    cobra.NoArgs,
			Example: "  sluice context list",
			RunE: func(*cobra.Command, []string) error {
				cs, err := a.loadContexts()
				if err != nil {
					return err
				}
				if a.output == "json" {
					return a.json(cs)
				}
				if len(cs.Contexts) == 0 {
					_, err := fmt.Fprintln(a.Out, "no contexts; `sluice context set NAME URL` creates one")
					return err
				}

				var rows [][]string
				for _, name := range slices.Sorted(maps.Keys(cs.Contexts)) {
					mark := " "
					if name == cs.Current {
						mark = "*"
					}
					rows = append(rows, []string{mark, name, cs.Contexts[name].String()})
				}

				return a.columns([]string{" ", "NAME", "URL"}, rows)
			},
		},
		change("set NAME URL", "Save the address of a cluster; the first one is chosen", cobra.ExactArgs(2),
			func(cs *contexts, args []string) (string, error) {
				at := args[1]
				if !strings.Contains(at, "://") {
					at = "http://" + at
				}
				if u, err := url.Parse(at); err != nil || u.Host == "" {
					return "", usagef("%q is not an address: use http://host:port", args[1])
				}

				cs.Contexts[args[0]] = savedContext{URL: at}
				if cs.Current == "" {
					cs.Current = args[0]
				}
				return fmt.Sprintf("%s is %s; commands connect to %s", args[0], cs.Contexts[args[0]], cs.Current), nil
			}),
		change("use NAME", "Choose the cluster that commands connect to", cobra.ExactArgs(1), func(cs *contexts, args []string) (string, error) {
			c, err := cs.find(args[0])
			cs.Current = args[0]
			return "commands connect to " + c.String(), err
		}),
		change("delete NAME", "Delete a context", cobra.ExactArgs(1), func(cs *contexts, args []string) (string, error) {
			_, err := cs.find(args[0])
			delete(cs.Contexts, args[0])
			if cs.Current == args[0] {
				cs.Current = ""
			}
			return args[0] + " is forgotten", err
		}),
	)
	return c
}
