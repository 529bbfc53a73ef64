package lineage

import (
	"net/url"
	"path"
	"path/filepath"
	"strings"
)

// lakes has the URLs of lakes in a form for comparisons, since one lake can be written in many ways.
type lakes map[string]string

// place returns the lake and the path of a claim as one, since one lake may be a folder of another.
func (l lakes) place(c *Claim) string { return l.root(c.Lake) + path.Clean("/"+c.Path) }

func (l lakes) root(lake string) string {
	root, known := l[lake]
	if !known {
		root = LakeRoot(lake)
		l[lake] = root
	}
	return root
}

// LakeRoot returns a text that is equal for all spellings of a lake. A table is identified by it, a slash and the table's path.
func LakeRoot(lake string) string { return strings.TrimRight(canonical(lake), "/") }

// canonical returns the same text for all spellings of a lake. Of the parameters only those count that select a service.
func canonical(lake string) string {
	u, err := url.Parse(lake)
	switch {
	case lake == "" || err != nil:
		return lake
	case u.Scheme == "":
		return folder(lake)
	case u.Scheme == "file" && (u.Host == "" || u.Host == "localhost") && u.RawQuery == "":
		return folder(u.Opaque + u.Path)
	}

	var service strings.Builder
	for _, name := range []string{"endpoint", "storage_account", "domain", "universe_domain"} {
		service.WriteString(strings.TrimRight(u.Query().Get(name), "/") + " ")
	}
	return service.String() + u.Scheme + "://" + u.Opaque + u.Host + path.Clean("/"+u.Path)
}

// folder returns a path without symbolic links, as far as it exists on this node.
func folder(name string) string {
	name = filepath.Clean(name)
	if resolved, err := filepath.EvalSymlinks(name); err == nil {
		return filepath.ToSlash(resolved)
	}
	if parent := filepath.Dir(name); parent != name {
		return path.Join(folder(parent), filepath.Base(name))
	}
	return name
}
