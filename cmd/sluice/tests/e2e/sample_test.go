package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/internal/demo/shop"
	"sluice.io/sluice/internal/testkit/proc"
)

// startSample runs `sluice dev` with flags that include --nodes, and waits for its instructions.
func startSample(t *testing.T, data string, flags ...string) *proc.Process {
	t.Helper()
	args := []string{"dev", "--data", data, "--rate", "50", "--rest-listen", "127.0.0.1:0", "--peer-listen", "127.0.0.1:0"}
	p := proc.Start(t, "sample cluster", nil, proc.Sluice(t), append(args, flags...)...)
	t.Cleanup(func() {
		_ = p.Stop(time.Minute) // its nodes must be gone before their directory is removed
		if !t.Failed() {
			return
		}
		logs, _ := filepath.Glob(filepath.Join(data, "n*.log"))
		for _, path := range logs {
			text, _ := os.ReadFile(path)
			t.Logf("--- %s\n%s", path, text[max(0, len(text)-8000):])
		}
	})

	awaitPrinted(t, p, `Add a node: .*\n`)
	return p
}

// awaitPrinted waits until a process has printed a pattern, and returns its last group.
func awaitPrinted(t *testing.T, p *proc.Process, pattern string) string {
	t.Helper()
	re := regexp.MustCompile(pattern)
	var match []string
	proc.Eventually(t, 2*time.Minute, p.Name+" prints "+pattern, func() (bool, string) {
		ended := p.ExitCode() >= 0
		match = re.FindStringSubmatch(p.Output())
		if match == nil && ended {
			t.Fatalf("%s has ended without printing %s", p.Name, pattern)
		}
		return match != nil, ""
	})
	return match[len(match)-1]
}

// livingNodes returns the process IDs that a sample has printed and that still run.
func livingNodes(sample *proc.Process) []string {
	var pids []string
	for _, m := range regexp.MustCompile(`pid (\d+)`).FindAllStringSubmatch(sample.Output(), -1) {
		if command, _ := os.ReadFile("/proc/" + m[1] + "/cmdline"); strings.Contains(string(command), "serve") {
			pids = append(pids, m[1])
		}
	}
	return pids
}

// TestSampleCluster pastes the commands that `sluice dev --nodes` prints, and kills it. The next run continues with fewer nodes on other
// ports. Neither run may leave a node behind.
func TestSampleCluster(t *testing.T) {
	t.Parallel()
	data := filepath.Join(t.TempDir(), "the shop's data")
	sample := startSample(t, data, "--nodes", "3", "--calm")
	terminal := openTerminal(t, data)
	paste := func(command string) {
		t.Helper()
		if output, succeeded := terminal.run(t, command); !succeeded {
			t.Fatalf("%s:\n%s", command, output)
		}
	}

	paste(awaitPrinted(t, sample, `(?s)(curl .*?)\nKill`))
	awaitPrinted(t, sample, `n\d .* silver/history`)
	awaitPrinted(t, sample, `n3 .* silver/`)
	paste(awaitPrinted(t, sample, `Kill a node: +(.*)`))
	awaitPrinted(t, sample, `silver/\S+ moved from n3 to n[12]`)
	paste(awaitPrinted(t, sample, `Add a node: +(.*)`) + " >n4.log 2>&1 &")
	awaitPrinted(t, sample, `n4 +alive`)
	paste("kill $! && wait $!")

	if pids := livingNodes(sample); len(pids) != 2 {
		t.Fatalf("the nodes that run are %v, want n1 and n2", pids)
	}
	sample.Kill()
	proc.Eventually(t, time.Minute, "the nodes end with their parent", func() (bool, string) {
		pids := livingNodes(sample)
		return len(pids) == 0, fmt.Sprint(pids)
	})

	sample = startSample(t, data, "--nodes", "1", "--calm", "--log-level", "info")
	awaitPrinted(t, sample, `n1 +leader +gold/revenue, silver/history(, silver/shop\S+){3}`)
	awaitPrinted(t, sample, `(shop\S+: .* last commit just now\n){3}`)
	if err := sample.Stop(time.Minute); err != nil {
		t.Fatal(err)
	}
	if pids := livingNodes(sample); len(pids) > 0 {
		t.Errorf("the nodes %v are still running", pids)
	}
	if log, _ := os.ReadFile(filepath.Join(data, "n1.log")); !strings.Contains(string(log), "level=INFO") {
		t.Errorf("--log-level has not reached the node: %.200s", log)
	}

	state, err := os.Open(filepath.Join(data, "shop.json"))
	if err != nil {
		t.Fatal(err)
	}
	defer state.Close()

	model, err := shop.Load(state)
	if err != nil {
		t.Fatal(err)
	}
	(&node{lake: filepath.Join(data, "lake")}).checkUncorrectedShop(t, &shopLoad{Shop: model})
}

// TestReadmeRequests sends the README's requests to the sample of `make run`.
func TestReadmeRequests(t *testing.T) {
	t.Parallel()
	terminal := openTerminal(t, t.TempDir())
	sample := proc.Start(t, "sluice dev", nil, proc.Sluice(t), "dev", "--data", t.TempDir(), "--rate", "10",
		"--rest-listen", "127.0.0.1:0", "--peer-listen", "127.0.0.1:0")
	address := awaitPrinted(t, sample, `Watch the shop: http://(.*?)/`)
	requests := 0
	for _, step := range consoleSteps(t, "README.md") {
		if strings.HasPrefix(step.command, "curl ") {
			requests++
			step.command = strings.ReplaceAll(step.command, "localhost:8083", address)
			terminal.follow(t, step)
		}
	}

	if requests < 3 {
		t.Errorf("only %d requests were found", requests)
	}
}
