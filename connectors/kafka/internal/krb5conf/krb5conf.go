// Package krb5conf reads a krb5.conf as MIT Kerberos does, for a library that knows only a part of the format. Its errors name
// lines and never quote them, because the file may be one with secrets.
package krb5conf

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"

	krb5 "github.com/jcmturner/gokrb5/v8/config"

	"sluice.io/sluice/internal/sys/guard"
)

// maxFiles ends files that include each other.
const maxFiles = 200

// Conf is the content of a krb5.conf and of the files that it includes.
type Conf struct {
	*krb5.Config
	path, text string
}

// Read reads the file at path. Included files that do not exist are left out: a container often has only the main one.
func Read(path string) (*Conf, error) {
	r := reader{defaults: map[string]string{}, domains: map[string]string{}, realms: map[string]string{}}
	if err := r.file(path); err != nil {
		return nil, err
	}

	text := "[libdefaults]\n" + join(r.defaults, "%s = %s\n") + "[realms]\n" + join(r.realms, "%s = {\n%s}\n") +
		"[domain_realm]\n" + join(r.domains, "%s = %s\n")
	c := parse(text)
	if c == nil {
		return nil, fmt.Errorf("the section [realms] of %s cannot be read", path)
	}
	return &Conf{c, path, text}, nil
}

// File returns the path of a file in which the library finds c, and the function to call when it is not needed any more.
func (c *Conf) File() (path string, release func(), err error) {
	if b, err := os.ReadFile(c.path); err == nil && reflect.DeepEqual(parse(string(b)), c.Config) {
		return c.path, func() {}, nil
	}
	f, err := os.CreateTemp("", "sluice-krb5-")
	if err != nil {
		return "", nil, err
	}

	release = func() { _, _ = f.Close(), os.Remove(f.Name()) }
	if _, err := f.WriteString(c.text); err != nil {
		release()
		return "", nil, err
	}

	// A file without a name is safe from programs that clean the folder, and is not left behind by a crash.
	open := fmt.Sprintf("/proc/self/fd/%d", f.Fd())
	if _, err := os.Stat(open); err == nil && os.Remove(f.Name()) == nil {
		return open, func() { _ = f.Close() }, nil
	}
	return f.Name(), release, nil
}

// parse returns nil if the library cannot read text.
func parse(text string) (c *krb5.Config) {
	if guard.Do(func() (err error) { c, err = krb5.NewFromString(text); return err }) != nil {
		return nil
	}
	return c
}

func join(m map[string]string, format string) string {
	var b strings.Builder
	for _, name := range slices.Sorted(maps.Keys(m)) {
		fmt.Fprintf(&b, format, name, m[name])
	}
	return b.String()
}

// reader collects the sections. The first value of a name counts.
type reader struct {
	defaults, domains map[string]string
	realms            map[string]string // the lines of each
	files             int
}

var (
	directive = regexp.MustCompile(`^(include|includedir)\s+([^=\s].*)$`)
	included  = regexp.MustCompile(`^([\w-]+|[^.].*\.conf)$`)
)

func (r *reader) file(path string) error {
	r.files++
	if r.files > maxFiles {
		return fmt.Errorf("%s includes itself, or is one of more than %d files", path, maxFiles)
	}
	if info, err := os.Stat(path); err == nil && (!info.Mode().IsRegular() || info.Size() > 1<<20) {
		return fmt.Errorf("%s is not a krb5.conf", path)
	}

	b, err := os.ReadFile(path)
	if err != nil {
		return err
	}

	var section string
	var blocks []string // the names of those that are open
	for i, line := range strings.Split(strings.TrimPrefix(string(b), "\ufeff"), "\n") {
		if m := directive.FindStringSubmatch(strings.TrimSpace(line)); m != nil {
			if err := r.include(m[2], m[1] == "includedir"); err != nil {
				return err
			}
			continue
		}

		if at := strings.IndexAny(line, "#;"); at >= 0 {
			line = line[:at]
		}

		line = strings.TrimSpace(line)
		name, value, ok := strings.Cut(line, "=")
		name, value = strings.TrimSpace(name), strings.TrimSpace(value)
		switch {
		case strings.HasPrefix(line, "["):
			section, _, _ = strings.Cut(line[1:], "]")
			blocks = nil
		case line == "" || (section != "libdefaults" && section != "realms" && section != "domain_realm"):
		case line[0] == '}' && len(blocks) > 0:
			blocks = blocks[:len(blocks)-1]
		case value == "{":
			blocks = append(blocks, name)
		case !ok || !r.set(section, blocks, name, value):
			return fmt.Errorf("line %d of %s cannot be read", i+1, path)
		}
	}

	return nil
}

// set keeps a value if it matters, and reports whether it is valid.
func (r *reader) set(section string, blocks []string, name, value string) bool {
	switch {
	case section == "realms" && len(blocks) == 1 && !strings.HasPrefix(name, "v4_") && !strings.ContainsAny(value, "{}"):
		r.realms[blocks[0]] += name + " = " + value + "\n"
	case len(blocks) > 0, name == "dns_canonicalize_hostname": // brokers' names are used as they are announced
	case section == "domain_realm" && r.domains[name] == "":
		r.domains[name] = value
	case section == "libdefaults" && r.defaults[name] == "":
		r.defaults[name] = value
		return parse("[libdefaults]\n"+name+" = "+value) != nil
	}

	return true
}

func (r *reader) include(path string, folder bool) error {
	if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if !folder {
		return r.file(path)
	}

	entries, err := os.ReadDir(path)
	for _, e := range entries {
		if err == nil && !e.IsDir() && included.MatchString(e.Name()) {
			err = r.include(filepath.Join(path, e.Name()), false)
		}
	}

	return err
}
