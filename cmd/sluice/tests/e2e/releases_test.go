package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"

	"sluice.io/sluice/internal/testkit"
	"sluice.io/sluice/internal/testkit/proc"
)

// The commits of the releases 0.1 to 0.12. A rolling upgrade must work from the last one.
const (
	firstRelease    = "421c4f5"
	secondRelease   = "a65f80c4"
	thirdRelease    = "43d0d747"
	fourthRelease   = "dfa60885"
	fifthRelease    = "62faff77"
	sixthRelease    = "4f1660ad"
	seventhRelease  = "5808bb17"
	eighthRelease   = "b8fd84ea"
	ninthRelease    = "aeedddb9"
	tenthRelease    = "0d234590"
	eleventhRelease = "3585d98e"
	lastRelease     = "9b2b4108"
)

// releasedBinary builds the binary of a release from the history of the repository, and fails if the clone does not
// contain it. SLUICE_EARLIER names another commit to build, and SLUICE_EARLIER_BINARY a binary that is built already.
func releasedBinary(tb testing.TB, release string) string {
	tb.Helper()
	if bin := os.Getenv("SLUICE_EARLIER_BINARY"); bin != "" {
		return bin
	}
	if commit := os.Getenv("SLUICE_EARLIER"); commit != "" {
		return buildCommit(tb, commit, tb.TempDir())
	}

	// A release never changes and takes a minute to build, so its binary is kept with the other tools of the tests.
	cache, err := os.UserCacheDir()
	if err != nil {
		return buildCommit(tb, release, tb.TempDir())
	}
	buildingRelease.Lock()
	defer buildingRelease.Unlock()

	dir := filepath.Join(cache, "sluice", "releases", release)
	bin := filepath.Join(dir, "sluice")
	if _, err := os.Stat(bin); err == nil {
		return bin
	}
	return buildCommit(tb, release, dir)
}

var buildingRelease sync.Mutex

// buildCommit builds the binary of a commit into a directory. The file appears only when it is complete.
func buildCommit(tb testing.TB, commit, into string) string {
	tb.Helper()
	dir := tb.TempDir()
	archive := filepath.Join(dir, "src.tar.gz")
	git := exec.Command("git", "archive", "--output", archive, commit)
	git.Dir = proc.Root(tb)
	if out, err := git.CombinedOutput(); err != nil {
		tb.Fatalf("this test needs commit %s; in a shallow clone, run git fetch --unshallow: %v\n%s", commit, err, out)
	}

	src := filepath.Join(dir, "src")
	testkit.Unpack(tb, archive, src)
	bin := filepath.Join(into, "sluice")
	unfinished := fmt.Sprintf("%s.%d", bin, os.Getpid())
	build := exec.Command("go", "build", "-ldflags", "-s -w", "-o", unfinished, "./cmd/sluice")
	build.Dir = src
	if out, err := build.CombinedOutput(); err != nil {
		tb.Fatalf("build commit %s: %v\n%s", commit, err, out)
	}
	if err := os.Rename(unfinished, bin); err != nil {
		tb.Fatal(err)
	}

	tb.Logf("the earlier binary is that of commit %s", commit)
	return bin
}

// unpackRelease returns a copy of the directory that sluice dev of a release has left: broker, Raft log and lake.
func unpackRelease(t *testing.T, release string) string {
	dir := t.TempDir()
	testkit.Unpack(t, filepath.Join(testkit.Shared(t, "released/"+release), "dev.tar.zst"), dir)
	return filepath.Join(dir, "dev")
}
