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

// TestFirstReleaseOpens opens the folder that sluice dev of the first release has left: broker, Raft log and lake. All
// tables must have the rows that they had, and those of connectors that are not paused must get new changes.
func TestFirstReleaseOpens(t *testing.T) {
	release, dir := testkit.Shared(t, "released/"+firstRelease), t.TempDir()
	testkit.Unpack(t, filepath.Join(release, "dev.tar.zst"), dir)
	run := func(args ...string) []byte {
		cmd := exec.Command(proc.Sluice(t), args...)
		cmd.Stderr = t.Output()
		out, err := cmd.Output()
		if err != nil {
			t.Fatalf("sluice %s: %v\n%s", args, err, out)
		}
		return out
	}
	digest := func(table string) string {
		sum := sha256.Sum256(run("table", "cat", filepath.Join(dir, "dev", "lake", table), "--output", "json", "--sort"))
		return fmt.Sprintf("%x", sum[:8])
	}
	list, err := os.ReadFile(filepath.Join(release, "digests"))
	if err != nil || len(list) == 0 {
		t.Fatalf("no digests: %v", err)
	}
	stored := map[string]string{}
	for line := range strings.Lines(string(list)) {
		fields := strings.Fields(line) // table, digest, rows
		stored[fields[0]] = fields[1]
		if got := digest(fields[0]); got != fields[1] {
			t.Errorf("the rows of %s have the digest %s, want %s", fields[0], got, fields[1])
		}
	}

	rest := ports.Address(t)
	proc.Start(t, "sluice dev", nil, proc.Sluice(t), "dev", "--data", filepath.Join(dir, "dev"), "--node-id", "lake-1",
		"--rest-listen", rest, "--peer-listen", "127.0.0.1:0")
	for table, old := range stored {
		if !strings.HasPrefix(table, "paused/") {
			proc.Eventually(t, 2*time.Minute, "changes in "+table, func() (bool, string) { return digest(table) != old, "none" })
		}
	}
	status := string(run("connector", "list", "--url", "http://"+rest, "--output", "json"))
	if strings.Contains(status, "FAILED") || !strings.Contains(status, "PAUSED") {
		t.Errorf("want one paused connector and no failed task:\n%s", status)
	}
}
