package main

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// instruction is a line of a Dockerfile's last stage.
type instruction struct {
	word, rest string
}

// lastStage returns the instructions after the last FROM, which define the image itself.
func lastStage(text string) []instruction {
	var out []instruction
	for line := range strings.SplitSeq(strings.ReplaceAll(text, "\\\n", " "), "\n") {
		word, rest, _ := strings.Cut(strings.TrimSpace(line), " ")
		word = strings.ToUpper(word)
		switch {
		case word == "" || word[0] == '#':
		case word == "FROM":
			out = nil
		default:
			out = append(out, instruction{word, strings.TrimSpace(rest)})
		}
	}

	return out
}

// readDockerfile returns how a container starts by the last stage of a Dockerfile, so that this program and docker build
// create the same image. A volume gets the owner of its folder in the image, so the user must own that folder before the
// volume is declared.
func readDockerfile(path string) (containerConfig, error) {
	c := containerConfig{Env: []string{"PATH=/usr/local/bin"}, ExposedPorts: map[string]struct{}{}, Volumes: map[string]struct{}{}}
	text, err := os.ReadFile(path)
	if err != nil {
		return c, fmt.Errorf("read the Dockerfile: %w", err)
	}

	var owned []string
	for _, in := range lastStage(string(text)) {
		words := strings.Fields(in.rest)
		var err error
		switch in.word {
		case "COPY":
			if slices.Contains(words, fmt.Sprintf("--chown=%d:0", user)) {
				owned = append(owned, strings.TrimSuffix(words[len(words)-1], "/"))
			}
		case "USER":
			c.User = in.rest
			if c.User != fmt.Sprintf("%d:%d", user, user) {
				err = fmt.Errorf("the image has the user %d alone", user)
			}
		case "WORKDIR":
			c.WorkingDir = in.rest
		case "STOPSIGNAL":
			c.StopSignal = in.rest
		case "ENV":
			c.Env = append(c.Env, words...)
		case "EXPOSE":
			for _, port := range words {
				c.ExposedPorts[port+"/tcp"] = struct{}{}
			}
		case "VOLUME":
			c.Volumes[in.rest] = struct{}{}
			if !slices.Contains(owned, filepath.Dir(in.rest)) {
				err = fmt.Errorf("it belongs to root, and the image runs as %d: copy its parent first, with --chown=%[1]d:0", user)
			}
		case "ENTRYPOINT":
			err = json.Unmarshal([]byte(in.rest), &c.Entrypoint)
		case "CMD":
			err = json.Unmarshal([]byte(in.rest), &c.Cmd)
		case "HEALTHCHECK":
			err = c.Healthcheck.read(in.rest)
		default:
			err = errors.New("unknown instruction")
		}

		if err != nil {
			return c, fmt.Errorf("%s: %s %s: %w", path, in.word, in.rest, err)
		}
	}

	return c, nil
}

// read parses --interval=10s --timeout=3s --start-period=20s CMD ["program", …].
func (h *healthcheck) read(text string) error {
	options, command, _ := strings.Cut(text, " CMD ")
	f := flag.NewFlagSet("HEALTHCHECK", flag.ContinueOnError)
	f.SetOutput(io.Discard) // the error says it
	f.DurationVar(&h.Interval, "interval", 0, "")
	f.DurationVar(&h.Timeout, "timeout", 0, "")
	f.DurationVar(&h.StartPeriod, "start-period", 0, "")
	if err := f.Parse(strings.Fields(options)); err != nil {
		return err
	}
	if err := json.Unmarshal([]byte(command), &h.Test); err != nil {
		return err
	}

	h.Test = append([]string{"CMD"}, h.Test...)
	return nil
}
