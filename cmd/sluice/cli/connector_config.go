package cli

import (
	"fmt"
	"io"
	"os"
	"strings"
	"unicode/utf8"

	"sluice.io/sluice/cmd/sluice/node/connectorfile"
)

// readConfig reads one connector's configuration: a file in any of the shapes of readDefinitions, "-" for the input, and key=value
// arguments over it.
func (a *app) readConfig(file string, sets []string) (connectorfile.Definition, error) {
	d := connectorfile.Definition{Config: map[string]string{}}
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
		d.Config[k], err = connectorfile.Expand(k, strings.TrimPrefix(v, "\ufeff"))
		if err != nil {
			return d, err
		}
	}

	return d, nil
}

// readDefinitions reads a file with connectors, "-" for the input.
func (a *app) readDefinitions(file string) ([]connectorfile.Definition, error) {
	raw, err := a.readInput(file)
	if err != nil {
		return nil, fmt.Errorf("read the connector's configuration: %w", err)
	}
	return connectorfile.Parse(file, raw)
}

// readInput returns the content of a file, or of the standard input for "-".
func (a *app) readInput(file string) ([]byte, error) {
	if file == "-" {
		return io.ReadAll(a.In)
	}
	return os.ReadFile(file)
}
