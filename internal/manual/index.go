package manual

import (
	"html"
	"io/fs"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
)

// Section is a heading of a page with the plain text up to the next one. The console searches these.
type Section struct {
	Link    string `json:"link"`
	Page    string `json:"page"`
	Heading string `json:"heading"`
	Text    string `json:"text"`
}

// Index returns the sections of all pages in some directories, such as those of Files.
func Index(files map[string]fs.FS) ([]Section, error) {
	all := []Section{}
	for _, directory := range slices.Sorted(maps.Keys(files)) {
		err := fs.WalkDir(files[directory], ".", func(name string, _ fs.DirEntry, err error) error {
			if err != nil {
				return err
			}
			if path.Ext(name) != ".md" {
				return nil
			}

			sections, err := sectionsOf(directories(files), path.Join(directory, name))
			all = append(all, sections...)
			return err
		})
		if err != nil {
			return nil, err
		}
	}

	return all, nil
}

// These match the output of Render, which escapes every angle bracket that is not part of a tag.
var (
	headingTag = regexp.MustCompile(`<h[1-6] id="`)
	anyTag     = regexp.MustCompile(`<[^>]*>`)
)

func sectionsOf(files fs.FS, name string) (sections []Section, err error) {
	source, err := fs.ReadFile(files, name)
	if err != nil {
		return nil, err
	}
	title, page, err := Render(files, name, source)
	if err != nil {
		return nil, err
	}

	for _, part := range headingTag.Split(page, -1)[1:] {
		anchor, rest, _ := strings.Cut(part, `">`)
		heading, body, _ := strings.Cut(rest, "\n")
		sections = append(sections, Section{Link: name + "#" + anchor, Page: title, Heading: plainText(heading), Text: plainText(body)})
	}
	return sections, nil
}

func plainText(markup string) string {
	text := html.UnescapeString(anyTag.ReplaceAllString(markup, ""))
	return strings.Join(strings.Fields(text), " ")
}
