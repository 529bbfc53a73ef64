package cli

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"unicode/utf8"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/textfile"
)

// definition is a connector in a file.
type definition struct {
	config.Document
	from string // the file
}

// readConfig reads one connector's configuration: a file in any of the shapes of readDefinitions, "-" for the input, and key=value
// arguments over it.
func (a *app) readConfig(file string, sets []string) (definition, error) {
	d := definition{Document: config.Document{Config: map[string]string{}}}
	if file != "" {
		all, err := a.readDefinitions(file)
		if err != nil {
			return d, err
		}
		if len(all) != 1 {
			return d, fmt.Errorf("%s has %d connectors, but this command accepts one; `sluice connector apply -f %s` applies all of them", file,
				len(all), file)
		}
		d = all[0]
	}
	for _, s := range sets {
		k, v, ok := strings.Cut(s, "=")
		if !ok && namesFile(s) {
			return d, usagef("%q is not of the form key=value; to read a file, write -f %s", s, s)
		}
		if !ok || k == "" {
			return d, usagef("%q is not of the form key=value; write for example topics=orders,customers, without spaces", s)
		}
		if !utf8.ValidString(s) {
			return d, usagef("the value of %s is not UTF-8: the terminal or the script uses another encoding", k)
		}
		// The mark is of a file that a shell has put there.
		var err error
		d.Config[k], err = expand(k, strings.TrimPrefix(v, "\ufeff"), "")
		if err != nil {
			return d, err
		}
	}
	return d, nil
}

// expand returns the value that a key gets: for @FILE the text of that file, relative to the folder dir, and for a size or a duration
// its number. Passwords and names of columns may begin with @, too, so the value stays unless the file exists or is clearly meant.
func expand(key, value, dir string) (string, error) {
	file, named := strings.CutPrefix(value, "@")
	if !named || file == "" {
		return config.WithoutUnit(key, value), nil
	}
	meant := key == "events.model" || key == "gold.query" || fileName.MatchString(file) && !config.SecretName(key)
	if dir != "" && !filepath.IsAbs(file) {
		file = filepath.Join(dir, file)
	}
	if info, err := os.Stat(file); !meant && (err != nil || info.IsDir()) {
		return value, nil
	}
	text, err := textfile.Read(file)
	if err != nil {
		return "", fmt.Errorf("%s: %w", key, err)
	}
	if key == "topics" || key == "topics.exclude" || strings.HasSuffix(key, ".list") { // one on each line
		return strings.Join(strings.FieldsFunc(text, func(r rune) bool { return r == ',' || r == '\n' || r == '\r' }), ","), nil
	}
	if line := strings.TrimRight(text, "\r\n"); !strings.Contains(line, "\n") {
		return line, nil
	}
	return text, nil
}

// fileName matches what can hardly be anything but the name of a file.
var fileName = regexp.MustCompile(`(?i)^[./~]|\.(sql|json|ya?ml|txt|cel|pem|avsc|proto)$`)

// readDefinitions reads a file with connectors, "-" for the input.
func (a *app) readDefinitions(file string) ([]definition, error) {
	var raw []byte
	var err error
	if file == "-" {
		raw, err = io.ReadAll(a.In)
	} else {
		raw, err = os.ReadFile(file)
	}
	if err != nil {
		return nil, fmt.Errorf("read the connector's configuration: %w", err)
	}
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
	all := make([]definition, 0, len(documents))
	for _, d := range documents {
		for k, v := range d.Config {
			if d.Literal(k) {
				continue
			}
			d.Config[k], err = expand(k, v, filepath.Dir(file))
			if err != nil {
				return nil, fmt.Errorf("%s: %w", file, err)
			}
		}
		all = append(all, definition{d, file})
	}
	return all, nil
}
