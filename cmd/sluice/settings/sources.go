package settings

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"

	"sluice.io/sluice/internal/text/spelling"
	"sluice.io/sluice/internal/text/textfile"
)

// assignment is a setting in one source.
type assignment struct {
	name, value string
	where       string // sluice.yaml:12, SLUICE_REST_LISTEN, --rest-listen
}

// layer is the content of one source.
type layer []assignment

// Sources are the sources of settings, in ascending priority.
type Sources struct {
	// Defaults of the command that override those of the definitions (sluice dev has its own data.dir).
	Defaults map[string]string
	// File is the path of a YAML file, or "".
	File string
	// Environ are KEY=value pairs, as os.Environ returns them.
	Environ []string
	// Flags are the flags that were set on the command line, by setting name.
	Flags map[string]string
}

// merge returns the settings in force, by name, and warnings.
func (src Sources) merge() (map[string]assignment, []string, error) {
	var problems []error
	var warnings []string
	inForce := map[string]assignment{}
	load := func(l layer) {
		for _, s := range l {
			inForce[s.name] = s
		}
	}

	var defaults layer
	for _, d := range definitions {
		if v, ok := src.Defaults[d.Name]; ok {
			defaults = append(defaults, assignment{d.Name, v, "default"})
		} else if d.Default != "" {
			defaults = append(defaults, assignment{d.Name, d.Default, "default"})
		}
	}

	load(defaults)
	if src.File != "" {
		l, err := fileLayer(src.File)
		if err != nil {
			problems = append(problems, err)
		}
		load(l)
	}

	l, warn := envLayer(src.Environ)
	warnings = append(warnings, warn...)
	load(l)
	var flags layer
	for name, v := range src.Flags {
		flags = append(flags, assignment{name, v, "--" + Definition{Name: name}.Flag()})
	}
	load(flags)

	out := map[string]assignment{}
	for name, s := range inForce {
		if !utf8.ValidString(s.value) {
			problems = append(problems, fmt.Errorf("%s: the value of %s is not UTF-8", s.where, name))
			continue
		}
		if _, ok := find(name); !ok {
			problems = append(problems, unknown(s))
			continue
		}
		out[name] = s
	}

	return out, warnings, errors.Join(sorted(problems)...)
}

func sorted(errs []error) []error {
	slices.SortStableFunc(errs, func(a, b error) int { return strings.Compare(a.Error(), b.Error()) })
	return errs
}

// property matches a line of a properties file.
var property = regexp.MustCompile(`(?m)^\s*\w+(\.\w+)+ ?=`)

const notProperties = "write each line as `name: value`, not as name=value"

func unknown(s assignment) error {
	if property.MatchString(s.value) { // YAML takes such lines for one text
		return fmt.Errorf("%s: the lines under %s are not settings; %s", s.where, s.name, notProperties)
	}
	if meant := Nearest(s.name, names()); meant != "" {
		return fmt.Errorf("%s: unknown setting %q; did you mean %s?", s.where, s.name, meant)
	}
	return fmt.Errorf("%s: unknown setting %q; `sluice serve --help` lists all of them (the configuration of connectors goes to the REST "+
		"API, not here)", s.where, s.name)
}

// fileLayer reads a YAML file, nested or dotted.
func fileLayer(path string) (layer, error) {
	text, err := textfile.Read(path)
	if _, unreadable := errors.AsType[*textfile.Error](err); unreadable {
		return nil, err
	}
	if err != nil {
		return nil, fmt.Errorf("read the settings file: %w", err)
	}

	text = strings.ReplaceAll(text, "\u00a0", " ") // non-breaking spaces, which are copied from web pages
	var doc yaml.Node
	if err := yaml.Unmarshal([]byte(text), &doc); err != nil {
		hint := ""
		if strings.Contains(text, "\n\t") {
			hint = "; lines are indented with spaces, not with tabs"
		} else if property.MatchString(text) {
			hint = "; " + notProperties
		}
		return nil, fmt.Errorf("%s is not YAML: %w%s", path, err, hint)
	}

	if len(doc.Content) == 0 {
		return nil, nil
	}

	var l layer
	var problems []error
	seen := map[string]int{}
	var walk func(prefix string, n *yaml.Node)
	walk = func(prefix string, n *yaml.Node) {
		if n.Kind == yaml.AliasNode {
			n = n.Alias
		}

		at := fmt.Sprintf("%s:%d", path, n.Line)
		add := func(value string) {
			if line, twice := seen[prefix]; twice {
				problems = append(problems, fmt.Errorf("%s: %s is set twice, first in line %d", at, prefix, line))
				return
			}
			seen[prefix] = n.Line
			l = append(l, assignment{prefix, value, at})
		}

		switch n.Kind {
		case yaml.MappingNode:
			for i := 0; i+1 < len(n.Content); i += 2 {
				name := n.Content[i].Value
				if prefix != "" {
					name = prefix + "." + name
				}
				walk(name, n.Content[i+1])
			}
		case yaml.SequenceNode:
			var items []string
			for _, item := range n.Content {
				if item.Kind != yaml.ScalarNode {
					problems = append(problems, fmt.Errorf("%s: the list %s has a nested value; use plain values", at, prefix))
					return
				}
				items = append(items, item.Value)
			}
			add(strings.Join(items, ","))
		case yaml.ScalarNode:
			if n.Tag == "!!null" {
				return // a name without value has no effect
			}
			add(n.Value)
		}
	}

	root := doc.Content[0]
	if root.Kind != yaml.MappingNode {
		return nil, fmt.Errorf("%s:%d: this line is not of the form `name: value`", path, root.Line)
	}
	walk("", root)
	return l, errors.Join(problems...)
}

// envLayer reads SLUICE_*. It only warns about an unknown name that looks like a setting, since Kubernetes and others
// add variables with this prefix.
func envLayer(environ []string) (layer, []string) {
	var l layer
	var warnings []string
	byEnv := map[string]string{}
	var envs []string
	for _, d := range definitions {
		byEnv[d.Env()] = d.Name
		envs = append(envs, d.Env())
	}

	for _, kv := range environ {
		key, value, _ := strings.Cut(kv, "=")
		rest, ours := strings.CutPrefix(key, "SLUICE_")
		if !ours {
			continue
		}
		if name, ok := byEnv[key]; ok {
			l = append(l, assignment{name, value, key})
			continue
		}
		if name, ok := mirrorDatabaseSetting(key); ok {
			l = append(l, assignment{name, value, key})
			continue
		}

		open := false
		for _, p := range Prefixes {
			if tail, ok := strings.CutPrefix(rest, strings.TrimPrefix(p.Env(), "SLUICE_")); ok && tail != "" {
				l = append(l, assignment{p.Name + strings.ReplaceAll(strings.ToLower(tail), "_", "."), value, key})
				open = true
				break
			}
		}

		if meant := spelling.Nearest(key, envs, 2); !open && meant != "" {
			warnings = append(warnings, fmt.Sprintf("%s in the environment is not a setting; did you mean %s?", key, meant))
		}
	}

	slices.Sort(warnings)
	return l, warnings
}
