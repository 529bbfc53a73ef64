// Package manual renders the pages of the manual as HTML, for the console.
package manual

import (
	"io/fs"
	"path"
	"regexp"
	"strconv"
	"strings"

	"github.com/yuin/goldmark"
	"github.com/yuin/goldmark/ast"
	"github.com/yuin/goldmark/extension"
	"github.com/yuin/goldmark/parser"
	"github.com/yuin/goldmark/text"
)

// Files contains the manual. Packages docs and deploy add their pages when the program starts.
var Files = directories{}

// directories is a file system that consists of others, by the names of their directories.
type directories map[string]fs.FS

// Open implements fs.FS for the files within the directories.
func (d directories) Open(name string) (fs.File, error) {
	directory, rest, _ := strings.Cut(name, "/")
	if files, ok := d[directory]; ok {
		return files.Open(rest)
	}
	return nil, &fs.PathError{Op: "open", Path: name, Err: fs.ErrNotExist}
}

// Render returns the title and the HTML of the page that has a name in files. HTML in its source is left out.
func Render(files fs.FS, name string, source []byte) (title, html string, err error) {
	tables := extension.NewTable(extension.WithTableCellAlignMethod(extension.TableCellAlignAttribute)) // The console forbids inline styles.
	markdown := goldmark.New(goldmark.WithExtensions(tables), goldmark.WithParserOptions(parser.WithAutoHeadingID()))
	page := markdown.Parser().Parse(text.NewReader(source), parser.WithContext(parser.NewContext(parser.WithIDs(anchors{}))))
	unlinkMissing(page, files, path.Dir(name))

	var out strings.Builder
	err = markdown.Renderer().Render(&out, source, page)
	title, _, _ = strings.Cut(strings.TrimPrefix(string(source), "# "), "\n")
	return title, out.String(), err
}

// unlinkMissing replaces each link to a file that is not among files by its text and the file's path.
func unlinkMissing(node ast.Node, files fs.FS, directory string) {
	for child := node.FirstChild(); child != nil; {
		next := child.NextSibling()
		unlinkMissing(child, files, directory)
		child = next
	}

	link, isLink := node.(*ast.Link)
	if !isLink || strings.Contains(string(link.Destination), ":") {
		return
	}
	target, _, _ := strings.Cut(string(link.Destination), "#")
	if target == "" { // The link stays on its page.
		return
	}

	target = path.Join(directory, target)
	if _, err := fs.Stat(files, target); err == nil {
		return
	}

	parent := link.Parent()
	for link.HasChildren() {
		parent.InsertBefore(parent, link, link.FirstChild())
	}
	parent.ReplaceChild(parent, link, ast.NewString([]byte(" ("+target+" in the repository)")))
}

// anchors names headings as GitHub does, since the links are written for that. goldmark would replace underscores.
type anchors map[string]bool

var punctuation = regexp.MustCompile(`[^\pL\pN _-]`)

// Generate implements parser.IDs.
func (a anchors) Generate(heading []byte, _ ast.NodeKind) []byte {
	base := strings.ReplaceAll(punctuation.ReplaceAllString(strings.ToLower(string(heading)), ""), " ", "-")
	name := base
	for i := 1; a[name]; i++ {
		name = base + "-" + strconv.Itoa(i)
	}
	a[name] = true
	return []byte(name)
}

// Put implements parser.IDs.
func (a anchors) Put(name []byte) { a[string(name)] = true }
