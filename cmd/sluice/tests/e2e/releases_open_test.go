package e2e

import (
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/internal/testkit"
	"sluice.io/sluice/internal/testkit/ports"
	"sluice.io/sluice/internal/testkit/proc"
)

// TestReleasesOpen opens the directory that sluice dev of each release has left. All tables must have the rows that they
// had, and those of connectors that are not paused must get new changes. What else the release stored must be served.
func TestReleasesOpen(t *testing.T) {
	t.Parallel()
	recent := map[string]string{
		"/sluice/v1/dashboards":                     `"name":"shop"`,
		"/sluice/v1/erasures":                       `"state":"done"`,
		"/iceberg/v1/namespaces/gold/tables/buyers": `"current-snapshot-id"`,
	}

	for _, c := range []struct {
		release string
		answers map[string]string // a text that the answer to each path must contain
	}{
		{firstRelease, nil},
		{secondRelease, map[string]string{"/sluice/v1/dashboards": `"name":"shop"`}},
		{thirdRelease, recent},
		{fourthRelease, recent},
		{fifthRelease, recent},
		{sixthRelease, recent},
		{seventhRelease, recent},
		{eighthRelease, recent},
		{ninthRelease, recent},
		{tenthRelease, recent},
		{eleventhRelease, recent},
		{lastRelease, recent},
	} {
		t.Run(c.release, func(t *testing.T) {
			dir := unpackRelease(t, c.release)
			lake := filepath.Join(dir, "lake")
			stored := storedDigests(t, c.release)
			for table, want := range stored {
				if got := tableDigest(t, filepath.Join(lake, table)); got != want {
					t.Errorf("the rows of %s have the digest %s, want %s", table, got, want)
				}
			}

			rest := ports.Address(t)
			proc.Start(t, "sluice dev", nil, proc.Sluice(t), "dev", "--data", dir, "--node-id", "lake-1",
				"--rate", "30", "--rest-listen", rest, "--peer-listen", "127.0.0.1:0")
			for table, old := range stored {
				// The shop sends a malformed event only now and then, and an offsets table never has rows.
				if !strings.HasPrefix(table, "paused/") && table != "bronze/_dead_letters" && !strings.Contains(table, "/_sluice/offsets/") {
					awaitChange(t, filepath.Join(lake, table), old)
				}
			}

			n := &node{id: "lake-1", rest: "http://" + rest}
			n.checkSound(t)
			for path, want := range c.answers {
				if status, body := n.call(t, "GET", path, nil); status != 200 || !strings.Contains(body, want) {
					t.Errorf("GET %s: %d %s, want an answer with %s", path, status, body, want)
				}
			}
		})
	}
}

// awaitChange waits until the rows of a table have another digest. It reads them only after a commit, since that starts a process.
func awaitChange(t *testing.T, table, old string) {
	t.Helper()
	seen := 0
	proc.Eventually(t, 2*time.Minute, "changes in "+table, func() (bool, string) {
		log, err := os.ReadDir(filepath.Join(table, "_delta_log"))
		if err != nil {
			return false, err.Error()
		}
		if len(log) == seen {
			return false, "no commit has changed the rows"
		}
		seen = len(log)
		return tableDigest(t, table) != old, "the rows are as they were"
	})
}

// checkSound checks that no task has failed, and that the connector that the release has paused is still paused.
func (n *node) checkSound(t *testing.T) {
	t.Helper()
	status, body := n.call(t, "GET", "/connectors?expand=status", nil)
	if status != 200 || strings.Contains(body, "FAILED") || !strings.Contains(body, "PAUSED") {
		t.Fatalf("want one paused connector and no failed task: %d %s", status, body)
	}
}

// storedDigests returns the digest of each table that a release has left.
func storedDigests(t *testing.T, release string) map[string]string {
	t.Helper()
	list, err := os.ReadFile(testkit.Shared(t, "released/"+release+"/digests"))
	if err != nil || len(list) == 0 {
		t.Fatalf("no digests: %v", err)
	}

	digests := map[string]string{}
	for line := range strings.Lines(string(list)) {
		fields := strings.Fields(line) // table, digest, rows
		digests[fields[0]] = fields[1]
	}
	return digests
}

// tableDigest returns the digest of a table's sorted rows.
func tableDigest(t *testing.T, table string) string {
	t.Helper()
	cmd := exec.Command(proc.Sluice(t), "table", "cat", table, "--output", "json", "--sort")
	cmd.Stderr = t.Output()
	rows, err := cmd.Output()
	if err != nil {
		t.Fatalf("sluice table cat %s: %v\n%s", table, err, rows)
	}
	sum := sha256.Sum256(rows)
	return fmt.Sprintf("%x", sum[:8])
}
