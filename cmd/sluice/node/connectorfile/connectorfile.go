// Package connectorfile reads the files in which people keep connectors, for `sluice connector apply` and for the setting
// connectors.dir.
package connectorfile

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/text/textfile"
)

// Definition is a connector in a file.
type Definition struct {
	config.Document
	// From is the file, or "-" for the standard input.
	From string
}

// Parse returns the connectors in the bytes of a file. It replaces each @FILE by the text of that file.
func Parse(file string, raw []byte) ([]Definition, error) {
	return parse(file, raw, includer{dir: filepath.Dir(file)})
}

// ParseConfined is Parse for a file in dir that may only include files below dir. The links in dir's own path must be resolved.
func ParseConfined(dir, name string, raw []byte) ([]Definition, error) {
	return parse(name, raw, includer{dir: dir, confined: true})
}

func parse(file string, raw []byte, in includer) ([]Definition, error) {
	text, err := textfile.Decode(file, raw)
	if err != nil {
		return nil, err
	}

	documents, err := config.FileDocuments(file, text)
	if at, ok := errors.AsType[*textfile.Error](err); ok {
		at.Name = file
		return nil, at
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}

	all := make([]Definition, 0, len(documents))
	for _, d := range documents {
		for k, v := range d.Config {
			if d.Literal(k) {
				continue
			}
			d.Config[k], err = in.expand(k, v)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", file, err)
			}
		}

		all = append(all, Definition{d, file})
	}

	return all, nil
}

// Append appends the connectors of one file to those of others, and completes their names and classes. A connector without a name is
// named after its file.
func Append(all, ofFile []Definition) ([]Definition, error) {
	for _, d := range ofFile {
		if d.Name == "" && len(ofFile) == 1 && d.From != "-" {
			d.Name = strings.TrimSuffix(filepath.Base(d.From), filepath.Ext(d.From))
		}
		if d.Name == "" {
			return nil, fmt.Errorf("%s: a connector has no name", d.From)
		}
		if i := slices.IndexFunc(all, func(o Definition) bool { return o.Name == d.Name }); i >= 0 {
			return nil, fmt.Errorf("connector %s is in %s and in %s; keep one of them", d.Name, all[i].From, d.From)
		}

		d.Config["name"] = cmp.Or(d.Config["name"], d.Name)
		d.Config["connector.class"] = cmp.Or(d.Config["connector.class"], "LakehouseSink")
		all = append(all, d)
	}

	return all, nil
}

// HasExtension reports whether a name has the extension of a file with connectors.
func HasExtension(name string) bool {
	return slices.Contains([]string{".json", ".properties", ".yaml", ".yml"}, strings.ToLower(filepath.Ext(name)))
}

// List returns the sorted names of the files in a directory that may contain connectors. That excludes hidden files and editors' backups.
func List(dir string) (names []string, err error) {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		if !e.IsDir() && !strings.HasPrefix(e.Name(), ".") && HasExtension(e.Name()) {
			names = append(names, e.Name())
		}
	}
	return names, err
}

// connectorKey finds a key of which every connector has one.
var connectorKey = regexp.MustCompile(`(?m)(^|[\s{,])["']?(connector(\.class)?|topics(\.regex)?|kind: *["']?KafkaConnector)["']?\s*(:|=|$)`)

// listBegins finds a bracket outside comments.
var listBegins = regexp.MustCompile(`(?m)^[^#\n]*\[`)

// IsOtherYAML reports whether a file is YAML that is not about connectors, such as a model, a dashboard or a Compose file.
func IsOtherYAML(name string, raw []byte) bool {
	text, err := textfile.Decode(name, raw)
	if err != nil || !strings.HasPrefix(strings.ToLower(filepath.Ext(name)), ".y") || connectorKey.MatchString(text) {
		return false
	}
	documents, err := config.FileDocuments(name, text)
	isEmptyList := err == nil && len(documents) == 0 && listBegins.MatchString(text)
	return !isEmptyList
}

// yamlFiller finds comments, white space and the markers of documents.
var yamlFiller = regexp.MustCompile(`(?m)#.*|^(---|\.\.\.|%.*)|\s`)

// IsPlainEmptyList reports whether a file contains only []. A person writes that on purpose, whereas kubectl prints a List without items
// if it is given the wrong namespace.
func IsPlainEmptyList(name string, raw []byte) bool {
	text, err := textfile.Decode(name, raw)
	return err == nil && yamlFiller.ReplaceAllString(text, "") == "[]"
}
