package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/internal/testkit/proc"
)

// ownAddress is the address and the host name of a test that has its own network.
const ownAddress = "192.0.2.1"

// inOwnNetwork reports whether the test has a network namespace of its own, in which the default ports are free and nothing else can be
// reached. If it has none, inOwnNetwork runs it again in a process that has one, and the caller must return.
func inOwnNetwork(t *testing.T) bool {
	t.Helper()
	if os.Getenv("SLUICE_TEST_NETWORK") != "" {
		expect.NoError(t, syscall.Sethostname([]byte(ownAddress)))
		expect.NoError(t, runIP("link set lo up", "address add "+ownAddress+"/32 dev lo"))
		return true
	}

	if os.Getenv("SLUICE_REAL") == "" {
		t.Skip("tests with network namespaces belong to the real-systems suite (SLUICE_REAL=1)")
	}
	if out, err := exec.Command("unshare", "--net", "--uts", "ip", "link").CombinedOutput(); err != nil {
		t.Skipf("a network namespace needs root and iproute2: %v: %s", err, out)
	}

	// Nothing can be downloaded there, so the binaries are built here.
	again := exec.Command(os.Args[0], "-test.v", "-test.timeout=15m", "-test.run=^"+t.Name()+"$")
	again.Env = append(os.Environ(), "SLUICE_TEST_NETWORK=own", "NO_PROXY=*", "no_proxy=*", "SLUICE_BINARY="+proc.Sluice(t),
		"SLUICE_EARLIER_BINARY="+releasedBinary(t, lastRelease))
	again.SysProcAttr = proc.ChildAttributes()
	again.SysProcAttr.Cloneflags = syscall.CLONE_NEWNET | syscall.CLONE_NEWUTS

	out, err := again.CombinedOutput()
	t.Logf("%s", out)
	expect.NoError(t, err)
	return false
}

func runIP(commands ...string) error {
	ip := exec.Command("ip", "-batch", "-")
	ip.Stdin = strings.NewReader(strings.Join(commands, "\n") + "\n")
	if out, err := ip.CombinedOutput(); err != nil {
		return fmt.Errorf("ip %q: %w: %s", commands, err, out)
	}
	return nil
}

// thread runs functions on one thread of the test. The sockets that they create have its user and its network.
type thread func(f func() error) error

func newThread(t *testing.T, prepare func() error) thread {
	t.Helper()
	calls, results := make(chan func() error), make(chan error)
	t.Cleanup(func() { close(calls) })
	go func() {
		runtime.LockOSThread() // It is never unlocked, so the thread ends with the goroutine.
		for f := range calls {
			results <- f()
		}
	}()

	run := func(f func() error) error {
		calls <- f
		return <-results
	}
	expect.NoError(t, run(prepare))
	return run
}

func threadOfUser(t *testing.T, uid int) thread {
	t.Helper()
	return newThread(t, func() error { return syscall.Setfsuid(uid) })
}

// threadOfOtherMachine returns a thread in a second network namespace, which has a link to ownAddress.
func threadOfOtherMachine(t *testing.T) thread {
	t.Helper()
	var id int
	other := newThread(t, func() error {
		id = syscall.Gettid()
		return syscall.Unshare(syscall.CLONE_NEWNET)
	})

	expect.NoError(t, runIP(fmt.Sprint("link add near type veth peer name far netns ", id), "link set near up",
		"route add 192.0.2.2 dev near"))
	expect.NoError(t, other(func() error { return runIP("address add 192.0.2.2/24 dev far", "link set far up") }))
	return other
}
