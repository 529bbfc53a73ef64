package e2e

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"sluice.io/sluice/internal/testkit/ports"
	"sluice.io/sluice/internal/testkit/proc"
)

// TestClusterTutorial types the console blocks of the tutorial into a shell. It changes only their ports.
func TestClusterTutorial(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	build := exec.Command("go", "build", "-tags", "crashhooks,grpcnotrace", "-ldflags", "-s -w -X main.version=next",
		"-o", filepath.Join(dir, "bin", "sluice"), "./cmd/sluice")
	build.Dir = proc.Root(t)
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build the next version: %v\n%s", err, out)
	}

	const defaultPort, tutorialNodes = 8083, 5
	first := ports.Consecutive(t, 2*tutorialNodes)
	onOurPorts := func(command string) string {
		return regexp.MustCompile(`\b808\d\b`).ReplaceAllStringFunc(command, func(text string) string {
			port, _ := strconv.Atoi(text)
			return strconv.Itoa(first + port - defaultPort)
		})
	}

	sample := startSample(t, filepath.Join(dir, "data", "cluster"), "--nodes", "3", "--shutdown-timeout", "30s",
		"--rest-listen", fmt.Sprint("127.0.0.1:", first), "--peer-listen", fmt.Sprint("127.0.0.1:", first+tutorialNodes))
	terminal := openTerminal(t, dir, fmt.Sprint("SLUICE_URL=http://127.0.0.1:", first))

	steps := consoleSteps(t, "docs/cluster-tutorial.md")
	if len(steps) < 20 {
		t.Fatalf("only %d commands were found", len(steps))
	}

	for _, step := range steps {
		step.command = onOurPorts(step.command)
		terminal.follow(t, step)
	}
	if err := sample.Stop(time.Minute); err != nil {
		t.Error(err)
	}
}

// consoleStep is a command of a page, with the output that the page shows.
type consoleStep struct{ command, shown string }

// consoleSteps returns the commands in a page's console blocks. Indented lines continue a command.
func consoleSteps(t *testing.T, path string) []consoleStep {
	page, err := os.ReadFile(filepath.Join(proc.Root(t), path))
	if err != nil {
		t.Fatal(err)
	}
	var steps []consoleStep
	for _, m := range regexp.MustCompile("(?m)^\\$ (.*(?:\n .*)*)\n((?:[^$`].*\n)*)").FindAllStringSubmatch(string(page), -1) {
		steps = append(steps, consoleStep{command: m[1], shown: m[2]})
	}
	return steps
}

// repeatable reports whether a reader could repeat the command while the cluster is still changing.
func (s consoleStep) repeatable() bool {
	return strings.HasPrefix(s.command, "sluice ") || strings.HasPrefix(s.command, "curl -X PUT ") || strings.HasSuffix(s.command, "/status")
}

// stableWords are the parts of a listing that are the same in every run.
var stableWords = regexp.MustCompile(`\b(n\d|alive|dead|draining|next|[A-Z]{5,}|every offset once|0 missing, 0 extra)\b|\(\d rows\)`)

// matches compares the output of curl exactly, except where the page has an ellipsis, and other output by its stable words.
func (s consoleStep) matches(output string) bool {
	if strings.HasPrefix(s.command, "curl ") {
		pattern := strings.ReplaceAll(regexp.QuoteMeta(strings.TrimSpace(s.shown)), "…", ".*")
		return regexp.MustCompile("^" + pattern + "$").MatchString(output)
	}
	return slices.Equal(stableWords.FindAllString(output, -1), stableWords.FindAllString(s.shown, -1))
}

// terminal is a shell that keeps its functions and background jobs between commands.
type terminal struct {
	in  io.Writer
	out *os.File
}

// openTerminal starts a shell that has sluice on its PATH. The end of the test kills it, with everything that it has started.
func openTerminal(t *testing.T, dir string, env ...string) *terminal {
	if _, err := exec.LookPath("curl"); err != nil {
		t.Skip("SKIPPED: the commands need curl")
	}
	path := t.TempDir()
	if err := os.Symlink(proc.Sluice(t), filepath.Join(path, "sluice")); err != nil {
		t.Fatal(err)
	}

	out, shellOut, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer shellOut.Close()

	cmd := exec.Command("bash")
	cmd.Dir = dir
	cmd.Env = slices.Concat(os.Environ(), env, []string{"PATH=" + path + ":" + os.Getenv("PATH"), "no_proxy=localhost,127.0.0.1"})
	cmd.Stdout = shellOut
	cmd.Stderr = shellOut
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	in, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}

	t.Cleanup(func() {
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
		_ = cmd.Wait()
		_ = out.Close()
	})
	term := &terminal{in: in, out: out}
	term.run(t, `curl() { command curl --silent "$@"; }`) // without a real terminal, it would print its progress
	term.run(t, `trap 'kill -9 $(jobs -p)' EXIT`)         // in case the test dies without its cleanup
	return term
}

func (term *terminal) run(t *testing.T, command string) (output string, succeeded bool) {
	t.Helper()
	const marker = "the command has exited with "
	if _, err := fmt.Fprintf(term.in, "%s\nprintf '\\n%s%%d\\n' $?\n", command, marker); err != nil {
		t.Fatal(err)
	}
	if err := term.out.SetReadDeadline(time.Now().Add(3 * time.Minute)); err != nil {
		t.Fatal(err)
	}

	lines := bufio.NewScanner(term.out)
	for lines.Scan() {
		if status, done := strings.CutPrefix(lines.Text(), marker); done {
			return strings.TrimSpace(output), status == "0"
		}
		output += lines.Text() + "\n"
	}

	t.Fatalf("%s has not finished: %v\n%s", command, lines.Err(), output)
	return "", false
}

// follow runs a command and expects the output that its page shows.
func (term *terminal) follow(t *testing.T, step consoleStep) {
	t.Helper()
	proc.Eventually(t, time.Minute, step.command, func() (bool, string) {
		output, succeeded := term.run(t, step.command)
		if succeeded && step.matches(output) {
			t.Logf("$ %s\n%s", step.command, output)
			return true, ""
		}
		if !step.repeatable() {
			t.Fatalf("%s:\n%s", step.command, output)
		}

		time.Sleep(300 * time.Millisecond)
		return false, output
	})
}
