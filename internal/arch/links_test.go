package arch

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"unicode"
)

var (
	link    = regexp.MustCompile(`\]\(([^()\s]+)\)`)
	heading = regexp.MustCompile(`^#+ +(.+)$`)
	quoted  = regexp.MustCompile("`[^`]*`")
	page    = regexp.MustCompile(`\bdocs/[a-z-]+\.md\b`)
)

// TestLinksResolve checks that links to pages, headings and files have a target.
func TestLinksResolve(t *testing.T) {
	top := root(t)
	pages := map[string]string{}
	err := filepath.WalkDir(top, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if n := d.Name(); d.IsDir() && path != top && (strings.HasPrefix(n, ".") || n == "testdata" || n == "data" || n == "node_modules") {
			return filepath.SkipDir
		}
		if filepath.Ext(path) != ".md" {
			return nil
		}
		text, err := os.ReadFile(path)
		pages[path] = string(text)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	n := 0
	for path, text := range pages {
		name, _ := filepath.Rel(top, path)
		for _, target := range links(text) {
			n++
			file, anchor, _ := strings.Cut(target, "#")
			to := path
			if file != "" {
				to = filepath.Join(filepath.Dir(path), filepath.FromSlash(file))
			}
			if _, err := os.Stat(to); err != nil {
				t.Errorf("%s links to %s, which is not there", name, target)
			} else if anchor != "" && !anchors(pages[to])[anchor] {
				t.Errorf("%s links to %s, and the page has no such heading", name, target)
			}
		}
	}
	if n < 50 {
		t.Errorf("only %d links were found", n)
	}
}

// TestIndexHasAllPages checks that docs/README.md leads to each page of docs/.
func TestIndexHasAllPages(t *testing.T) {
	top := root(t)
	index, err := os.ReadFile(filepath.Join(top, "docs", "README.md"))
	if err != nil {
		t.Fatal(err)
	}
	listed := map[string]bool{"README.md": true}
	for _, target := range links(string(index)) {
		listed[target] = true
	}
	pages, err := filepath.Glob(filepath.Join(top, "docs", "*.md"))
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range pages {
		if name := filepath.Base(p); !listed[name] {
			t.Errorf("docs/README.md has no link to %s: add it to its pages", name)
		}
	}
}

// TestCommentsNamePages checks that the pages of docs/ that comments and messages name exist.
func TestCommentsNamePages(t *testing.T) {
	top := root(t)
	for _, s := range sources(t) {
		text, err := os.ReadFile(filepath.Join(top, s.path))
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range page.FindAllString(string(text), -1) {
			if _, err := os.Stat(filepath.Join(top, name)); err != nil {
				t.Errorf("%s names %s, which is not there", s.path, name)
			}
		}
	}
}

// links returns the targets of a page's links that are in this repository.
func links(text string) []string {
	var out []string
	prose(text, func(line string) {
		for _, m := range link.FindAllStringSubmatch(quoted.ReplaceAllString(line, ""), -1) {
			if !strings.Contains(m[1], "://") && !strings.HasPrefix(m[1], "mailto:") {
				out = append(out, m[1])
			}
		}
	})
	return out
}

// anchors returns the names by which links reach the headings of a page: lower case, words joined by hyphens, without punctuation.
func anchors(text string) map[string]bool {
	out := map[string]bool{}
	prose(text, func(line string) {
		m := heading.FindStringSubmatch(line)
		if m == nil {
			return
		}
		name := strings.Map(func(r rune) rune {
			switch {
			case r == ' ':
				return '-'
			case r == '-' || r == '_' || unicode.IsLetter(r) || unicode.IsDigit(r):
				return unicode.ToLower(r)
			}
			return -1
		}, strings.TrimSpace(m[1]))
		for i, first := 1, name; out[name]; i++ {
			name = first + "-" + strconv.Itoa(i)
		}
		out[name] = true
	})
	return out
}

// prose calls f for each line of a page that is outside of fenced code.
func prose(text string, f func(line string)) {
	code := false
	for line := range strings.Lines(text) {
		line = strings.TrimRight(line, "\n")
		if strings.HasPrefix(strings.TrimSpace(line), "```") {
			code = !code
		} else if !code {
			f(line)
		}
	}
}
