package config

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"sluice.io/sluice/connectors/config/props"
	"sluice.io/sluice/internal/text/textfile"
)

// reference matches a reference to a secret.
var reference = props.SecretReference

// Secrets limits what ${env:VAR}, ${file:path:key} and ${directory:path:file} may read. The zero value allows
// everything.
type Secrets struct {
	// EnvAllow must match the whole name of a variable; nil: any.
	EnvAllow *regexp.Regexp
	// Paths are the folders that files must be in; empty: any.
	Paths []string
	// Closed are files and folders that connectors must never read: the node's own settings, keys and state.
	Closed []string
	// Own keeps the node's own credentials at its own addresses. If it is nil connectors may send them anywhere.
	Own *Own
	// Reserved returns an error if a new configuration may not read an environment variable in the property key, because the variable
	// belongs to another connector. If it is nil, no variable is reserved.
	Reserved func(props map[string]string, key, variable string) error
	// Node names the node in errors, which a caller may get from any node of a cluster. It may be empty.
	Node string
	// Lookup replaces os.LookupEnv, in tests.
	Lookup func(string) (string, bool)
}

// defaultMark precedes the default in ${env:NAME:-default}, which other programs accept. That default may be a secret.
const defaultMark = ":-"

// ownCredentials are variables that give access to the cluster itself. Anybody who may create connectors could
// otherwise send them somewhere else, as a password.
var ownCredentials = []string{"SLUICE_CATALOG_CREDENTIAL", "SLUICE_CATALOG_TOKEN", "SLUICE_CLUSTER_SECRET",
	"SLUICE_CLUSTER_SECRET_PREVIOUS", "SLUICE_TOKEN"}

// HasReference reports whether a value holds a reference to a secret.
func HasReference(v string) bool { return reference.MatchString(v) }

// Resolve replaces the references in a value. The error never contains a secret.
func (s Secrets) Resolve(v string) (string, error) { return s.resolve(v, map[string]string{}) }

// resolve replaces references by their values and records the values in seen. Other text stays unchanged. The error
// never contains a value.
func (s Secrets) resolve(v string, seen map[string]string) (string, error) {
	var first error
	out := reference.ReplaceAllStringFunc(v, func(ref string) string {
		m := reference.FindStringSubmatch(ref)
		if name, _, hasDefault := strings.Cut(m[2], defaultMark); hasDefault && m[1] == "env" {
			first = cmp.Or(first, fmt.Errorf("${env:%s} cannot have a default: remove it, and set the variable", name))
			return ""
		}

		got, err := s.lookup(m[1], m[2])
		if err != nil && first == nil {
			first = fmt.Errorf("%s: %w", ref, err)
		}
		if err == nil {
			seen[got] = ref
		}
		return got
	})
	return out, first
}

// resolve replaces the references in the value of a property. A refused secret is not read at all, since validation already connects
// to the addresses in a configuration.
func (e *evaluation) resolve(key, value string) (string, error) {
	s := e.defaults.Secrets
	for _, ref := range reference.FindAllStringSubmatch(value, -1) {
		if err := e.checkReference(ref[0], ref[1], ref[2]); err != nil {
			return "", fmt.Errorf("%s: %w", ref[0], err)
		}
	}
	if s.Reserved == nil || e.defaults.accepted {
		return s.resolve(value, e.secrets)
	}

	props := make(map[string]string, len(e.props))
	for k, v := range e.props {
		if v != nil {
			props[k] = *v
		}
	}

	for _, ref := range reference.FindAllStringSubmatch(value, -1) {
		if ref[1] != "env" {
			continue
		}
		if err := s.Reserved(props, key, ref[2]); err != nil {
			return "", fmt.Errorf("%s: %w", ref[0], err)
		}
	}
	return s.resolve(value, e.secrets)
}

func (s Secrets) place() string {
	if s.Node == "" {
		return "this node"
	}
	return "node " + s.Node
}

func (s Secrets) lookup(provider, arg string) (string, error) {
	if provider == "env" {
		lookup := s.Lookup
		if lookup == nil {
			lookup = os.LookupEnv
		}

		switch v, ok := lookup(arg); {
		case slices.Contains(ownCredentials, arg):
			return "", fmt.Errorf("the environment variable %s grants access to this cluster, and connectors may not read it", arg)
		case s.EnvAllow != nil && s.EnvAllow.FindString(arg) != arg:
			return "", fmt.Errorf("the node's settings do not allow the environment variable %s to be read", arg)
		case !ok:
			return "", fmt.Errorf("the environment variable %s is not set on %s", arg, s.place())
		case !utf8.ValidString(v):
			return "", fmt.Errorf("the environment variable %s is not UTF-8", arg)
		default:
			return v, nil
		}
	}

	path, err := referencedFile(provider, arg)
	if err != nil {
		return "", err
	}
	if s.closed(path) {
		return "", fmt.Errorf("%s belongs to the node, and connectors may not read it: keep their secrets in a separate file", path)
	}
	if !s.allowed(path) {
		return "", fmt.Errorf("the node's settings do not allow %s to be read", path)
	}
	if provider == "directory" {
		return s.secretFile(path)
	}

	_, key, _ := strings.CutLast(arg, ":")
	return s.property(path, key)
}

func (s Secrets) allowed(path string) bool {
	return len(s.Paths) == 0 || slices.ContainsFunc(s.Paths, func(p string) bool { return lies(path, p) })
}

func (s Secrets) closed(path string) bool {
	info, err := os.Stat(path)
	return slices.ContainsFunc(s.Closed, func(p string) bool {
		mine, mineErr := os.Stat(p) // a hard link is the same file under another name
		return lies(path, p) || (err == nil && mineErr == nil && os.SameFile(info, mine))
	})
}

// lies reports whether path is within, or below it, after following links.
func lies(path, within string) bool {
	rel, err := filepath.Rel(truly(within), truly(path))
	return err == nil && rel != ".." && !strings.HasPrefix(rel, "../")
}

// truly returns the absolute path with links resolved, as far as the path exists: /var/run is a link to /run.
func truly(path string) string {
	if real, err := filepath.EvalSymlinks(path); err == nil {
		path = real
	}
	if whole, err := filepath.Abs(path); err == nil {
		path = whole
	}
	return path
}

// property returns the value of a key in a Java properties file.
func (s Secrets) property(path, key string) (string, error) {
	text, err := s.secretFile(path)
	if err != nil {
		return "", err
	}

	all, err := textfile.Properties(text)
	if at, ok := errors.AsType[*textfile.Error](err); ok {
		at.Name = path
	}
	if err != nil {
		return "", err
	}

	for _, p := range slices.Backward(all) { // the last one counts
		if p.Key == key {
			return p.Value, nil
		}
	}

	return "", fmt.Errorf("the file %s has no key %s", path, key)
}

// secretFile reads a file. Its errors never contain any of its content.
func (s Secrets) secretFile(path string) (string, error) {
	text, err := textfile.Read(path)
	if _, unreadable := errors.AsType[*textfile.Error](err); err != nil && !unreadable {
		return "", fmt.Errorf("the file %s cannot be read on %s", path, s.place())
	}
	return text, err
}
