package connectorfile

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/text/textfile"
)

// Expand returns the value that a key=value argument sets: for @FILE the text of that file, and for a size or a duration its number.
func Expand(key, value string) (string, error) { return includer{}.expand(key, value) }

// includer replaces @FILE, whose path is relative to dir.
type includer struct {
	dir string
	// confined refuses files outside dir. A node would otherwise show its own secrets to anyone who can edit a connector file.
	confined bool
}

// fileName matches what can hardly be anything but the name of a file.
var fileName = regexp.MustCompile(`(?i)^[./~]|\.(sql|json|ya?ml|txt|cel|pem|avsc|proto)$`)

// expand implements Expand. Passwords and names of columns may begin with @, too, so the value stays unless the file exists or is clearly
// meant.
func (in includer) expand(key, value string) (string, error) {
	file, named := strings.CutPrefix(value, "@")
	if !named || file == "" {
		return config.WithoutUnit(key, value), nil
	}

	meant := key == "events.model" || key == "gold.query" || (fileName.MatchString(file) && !config.SecretName(key))
	if in.dir != "" && !filepath.IsAbs(file) {
		file = filepath.Join(in.dir, file)
	}
	if info, err := os.Stat(file); !meant && (err != nil || info.IsDir()) {
		return value, nil
	}
	if in.confined && !isFileBelow(in.dir, file) {
		return "", fmt.Errorf("%s: %s is not a file in connectors.dir: put the file there", key, value)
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

// isFileBelow reports whether a path leads to a regular file below dir, after following links.
func isFileBelow(dir, path string) bool {
	target, err := filepath.EvalSymlinks(path)
	if err != nil {
		return false
	}

	relative, err := filepath.Rel(dir, target)
	if err != nil || !filepath.IsLocal(relative) {
		return false
	}
	info, err := os.Stat(target)
	return err == nil && info.Mode().IsRegular()
}
