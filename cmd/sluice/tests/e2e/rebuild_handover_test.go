package e2e

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/cdctest"
	"sluice.io/sluice/internal/testkit/proc"
)

// TestReleasesFinishEachOthersRebuilds kills a node whose rebuilt tables are about to replace the old ones, and starts it with the new
// binary: first as an upgrade, and then with a rebuild of its own, whose directory is hidden.
func TestReleasesFinishEachOthersRebuilds(t *testing.T) {
	if os.Getenv("SLUICE_REAL") == "" && os.Getenv("SLUICE_EARLIER") == "" {
		t.Skip("tests with the last release belong to the real-systems suite (SLUICE_REAL=1)")
	}
	must := func(errs ...error) {
		t.Helper()
		if err := errors.Join(errs...); err != nil {
			t.Fatal(err)
		}
	}

	b := broker.Start(t)
	n := newNode(t, b.Servers())
	n.bin = releasedBinary(t, fifthRelease)
	n.start(t)
	n.ready(t)
	templates := map[string]string{"fixed": "silver/fixed", "routed": "silver/${table}/rows"}
	tables := map[string]string{"fixed": "silver/fixed", "routed": "silver/routed/rows"}

	for name, template := range templates {
		b.Topic(name, 1)
		n.put(t, name, map[string]string{
			"connector.class":    "LakehouseSink",
			"topics":             name,
			"silver.path":        template,
			"commit.interval.ms": "100",
		})
	}

	rows := 0
	insert := func() {
		rows++
		for name := range tables {
			change := cdctest.Event{After: cdctest.ID(rows), LSN: rows, Server: "shop", Schema: "public", Table: name}
			b.Put(broker.Rec(name, 0, cdctest.ID(rows), change.String()))
		}
	}

	// awaitRows waits until each table, or a subdirectory of it that matches a pattern, has all rows.
	awaitRows := func(pattern string) (dirs []string) {
		t.Helper()
		for _, path := range tables {
			proc.Eventually(t, time.Minute, path+pattern+" has all rows", func() (bool, string) {
				logs, _ := filepath.Glob(n.at(path) + pattern + "/_delta_log/*1.json") // the pattern is valid
				if len(logs) == 0 {
					return false, "no table"
				}
				dir := filepath.Dir(filepath.Dir(logs[0]))
				dirs = append(dirs, dir)
				out, err := exec.Command(proc.Sluice(t), "table", "cat", dir, "--output", "json").Output()
				return err == nil && bytes.Count(out, []byte("\n")) == rows, string(out)
			})
		}

		return dirs
	}

	insert()
	awaitRows("")

	for _, pattern := range []string{"/anew-*", "/_rebuild-*"} {
		n.Kill()
		for _, path := range tables { // A file in the place of this directory makes only the last step of a rebuild fail.
			state := n.at(path) + "/_sluice/state"
			must(os.MkdirAll(state, 0o755), os.Rename(state, state+".away"), os.WriteFile(state, nil, 0o600))
			must(os.WriteFile(n.at(path)+"/_sluice/again", []byte("{}\n"), 0o600))
		}

		n.start(t)
		begun := awaitRows(pattern)
		n.Kill()
		for _, path := range tables {
			state := n.at(path) + "/_sluice/state"
			must(os.Remove(state), os.Rename(state+".away", state))
		}

		insert()
		n.bin = proc.Sluice(t)
		n.start(t)
		awaitRows("")

		for _, dir := range begun {
			proc.Eventually(t, time.Minute, "the table consists of the files in "+dir, func() (bool, string) {
				requests, _ := filepath.Glob(filepath.Dir(dir) + "/_sluice/a*") // the patterns are valid
				files, _ := filepath.Glob(dir + "/*.parquet")
				return len(requests) == 0 && len(files) > 0, fmt.Sprint(requests, files)
			})
		}
	}
}
