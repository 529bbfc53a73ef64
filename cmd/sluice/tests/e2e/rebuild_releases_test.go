package e2e

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/internal/testkit/proc"
)

// TestRebuildsAndUndosAcrossReleases runs the stories in testdata/releases.txt, which also explains their steps.
func TestRebuildsAndUndosAcrossReleases(t *testing.T) {
	if os.Getenv("SLUICE_REAL") == "" && os.Getenv("SLUICE_EARLIER") == "" {
		t.Skip("tests with the last release belong to the real-systems suite (SLUICE_REAL=1)")
	}
	binaries := map[string]string{"0.8": releasedBinary(t, eighthRelease), "0.12": releasedBinary(t, lastRelease), "new": proc.Sluice(t)}

	stories := strings.Split(string(expect.Must(os.ReadFile("testdata/releases.txt"))), "\n== ")
	for _, story := range stories[1:] {
		title, steps, _ := strings.Cut(story, "\n")
		t.Run(title, func(t *testing.T) {
			t.Parallel()

			s := &releaseStory{t: t, broker: broker.Start(t), binaries: binaries}
			s.node = newNode(t, s.broker.Servers())
			s.broker.Topic("t", 2)
			for step := range strings.Lines(steps) {
				s.take(strings.TrimSpace(step))
			}
		})
	}
}

// releaseStory is a node whose binary changes, with one topic of events.
type releaseStory struct {
	t        *testing.T
	broker   *broker.Broker
	node     *node
	binaries map[string]string
	sent     int
}

var eventKinds = []string{"a", "b", "a"}

func (s *releaseStory) take(step string) {
	if step == "" || step[0] == '#' {
		return
	}
	s.t.Log(step)

	step, want, _ := strings.Cut(step, " -> ")
	words := strings.Fields(step)
	switch args := words[1:]; words[0] {
	case "start":
		s.node.bin = s.binaries[args[0]]
		s.node.start(s.t)
		s.node.ready(s.t)
	case "kill":
		s.node.Kill()
	case "sink":
		s.createSink(args)
	case "send":
		s.send()
	case "sluice", "refused":
		out, err := s.run(args...)
		if wasRefused := err != nil; wasRefused != (words[0] == "refused") || !strings.Contains(out, want) {
			s.t.Fatalf("the command has ended with %v: %s", err, out)
		}
		s.t.Log(out)
	case "logged":
		s.awaitCommit(args[0], want)
	case "text", "numbers":
		for _, table := range args {
			s.awaitRows(table, words[0] == "text")
		}
	case "healthy":
		proc.Eventually(s.t, time.Minute, "the sink is ok", func() (bool, string) {
			_, body := s.node.call(s.t, "GET", "/sluice/v1/connectors/s/health", nil)
			return strings.HasPrefix(string(members(s.t, body)["health"]), `"ok"`), body
		})
	default:
		s.t.Fatalf("unknown step %q", step)
	}
}

func (s *releaseStory) createSink(properties []string) {
	config := map[string]string{
		"connector.class":           "LakehouseSink",
		"topics":                    "t",
		"cdc.format":                "append",
		"bronze.enabled":            "false",
		"format.append.table.field": "kind",
		"silver.path":               "silver/${table}",
		"commit.interval.ms":        "100",
	}

	for _, property := range properties {
		name, value, _ := strings.Cut(property, "=")
		config[name] = value
	}
	s.node.put(s.t, "s", config)
}

func (s *releaseStory) send() {
	for range 7 {
		value := fmt.Sprintf(`{"id":%d,"zip":"0%[1]d","kind":%q}`, s.sent, eventKinds[s.sent%len(eventKinds)])
		s.broker.Put(broker.Rec("t", int32(s.sent%2), "k", value))
		s.sent++
	}
}

// run runs a command of the node's own release.
func (s *releaseStory) run(args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(s.t.Context(), 2*time.Minute)
	defer cancel()

	command := exec.CommandContext(ctx, s.node.bin, args...)
	command.Env = append(os.Environ(), "SLUICE_URL="+s.node.rest)
	out, err := command.CombinedOutput()
	return string(out), errors.Join(err, ctx.Err())
}

// awaitCommit returns as soon as possible after a commit with some text, so that a kill interrupts what follows it.
func (s *releaseStory) awaitCommit(table, text string) {
	hasText := func(path string) bool {
		commit, _ := os.ReadFile(path) // The next attempt reads it again.
		return bytes.Contains(commit, []byte(text))
	}

	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); time.Sleep(2 * time.Millisecond) {
		if slices.ContainsFunc(expect.Must(filepath.Glob(s.node.at("silver/"+table+"/_delta_log/*.json"))), hasText) {
			return
		}
	}
	s.t.Fatalf("no commit of %s contains %s", table, text)
}

// awaitRows waits until a table has each of its events once. The table t has those of all kinds.
func (s *releaseStory) awaitRows(table string, hasZeros bool) {
	var want []string
	for id := range s.sent {
		zip := fmt.Sprint(id)
		if hasZeros {
			zip = "0" + zip
		}
		if table == "t" || table == eventKinds[id%len(eventKinds)] {
			want = append(want, zip)
		}
	}

	slices.Sort(want)

	proc.Eventually(s.t, time.Minute, fmt.Sprint(table, " has the zips ", want), func() (bool, string) {
		out, err := s.run("table", "cat", s.node.at("silver/"+table), "--output", "json")
		var got []string
		for line := range strings.Lines(out) {
			var row struct{ Zip any }
			if json.Unmarshal([]byte(line), &row) == nil {
				got = append(got, fmt.Sprint(row.Zip))
			}
		}

		slices.Sort(got)
		if slices.Equal(got, want) {
			return true, ""
		}
		time.Sleep(500 * time.Millisecond) // Each attempt starts a process.
		return false, fmt.Sprint(got, err)
	})
}
