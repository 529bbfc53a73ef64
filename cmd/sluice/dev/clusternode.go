package dev

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"time"

	"sluice.io/sluice/cmd/sluice/node"
	"sluice.io/sluice/cmd/sluice/node/nodeclient"
	"sluice.io/sluice/cmd/sluice/settings"
)

// SupervisedFlag makes `sluice serve` stop when its standard input is closed. That input is a pipe from this process, which the operating
// system closes however this process ends. So no node is left behind, not even after SIGKILL.
const SupervisedFlag = "supervised"

const (
	nodeStartTimeout    = 2 * time.Minute
	nodeShutdownTimeout = 10 * time.Second
)

// clusterNode is a node of the sample cluster. It may be run by this process, by the user, or not at all.
type clusterNode struct {
	id       string
	dir      string
	settings map[string]string

	// These are set by start.
	pid    int
	stop   context.CancelFunc
	exited chan struct{}
}

var _ nodeclient.Endpoint = (*clusterNode)(nil)

func (n *clusterNode) settingsFile() string { return n.dir + ".yaml" }
func (n *clusterNode) logFile() string      { return n.dir + ".log" }
func (n *clusterNode) pidFile() string      { return n.dir + ".pid" }

// address returns where this machine reaches one of the node's listeners.
func (n *clusterNode) address(setting string) string {
	return settings.Advertise(n.settings[setting], "127.0.0.1")
}

// URL implements endpoint.
func (n *clusterNode) URL() string { return "http://" + n.address("rest.listen") }

// Client implements endpoint.
func (n *clusterNode) Client() *http.Client { return &http.Client{Timeout: time.Minute} }

// checkAvailable returns an error if the node's directory or ports are in use. Otherwise another program on those ports would be taken for
// this node, and would get the sample's connectors.
func (n *clusterNode) checkAvailable() error {
	if node.HolderOf(&settings.Settings{DataDir: n.dir}) != nil {
		return fmt.Errorf("node %s of the previous run is still running: stop the `sluice serve` process that uses %s", n.id, n.settingsFile())
	}

	for _, setting := range []string{"rest.listen", "peer.listen"} {
		l, err := net.Listen("tcp", n.settings[setting])
		if err != nil {
			return fmt.Errorf("node %s: %w", n.id, &node.ListenError{Setting: setting, Address: n.settings[setting], Err: err})
		}
		_ = l.Close()
	}

	return nil
}

// start runs the node as a child process, which is killed if it still runs killAfter after stopNodes has asked it to stop.
func (n *clusterNode) start(environ []string, killAfter time.Duration) error {
	program, err := os.Executable()
	if err != nil {
		return err
	}
	log, err := os.Create(n.logFile())
	if err != nil {
		return err
	}
	defer log.Close()

	ctx, stop := context.WithCancel(context.Background())
	n.stop = stop
	cmd := exec.CommandContext(ctx, program, "serve", "--config", n.settingsFile(), "--"+SupervisedFlag) //nolint:gosec // this program
	cmd.Env = environ
	cmd.Stdout = log
	cmd.Stderr = log
	cmd.SysProcAttr = ownProcessGroup()
	stdin, err := cmd.StdinPipe()
	if err != nil {
		return err
	}

	cmd.Cancel = stdin.Close
	cmd.WaitDelay = killAfter
	if err := cmd.Start(); err != nil {
		return err
	}

	n.pid = cmd.Process.Pid
	n.exited = make(chan struct{})
	pid := strconv.Itoa(n.pid) + "\n"
	err = os.WriteFile(n.pidFile(), []byte(pid), 0o600)
	go func() {
		defer close(n.exited)
		_ = cmd.Wait() // the user is invited to kill it
		if stored, _ := os.ReadFile(n.pidFile()); string(stored) == pid {
			_ = os.Remove(n.pidFile())
		}
	}()
	return err
}

// awaitReady waits until a started node belongs to a cluster with a leader.
func (n *clusterNode) awaitReady(ctx context.Context) error {
	return n.await(ctx, func() error {
		_, err := nodeclient.Send(ctx, n, http.MethodGet, "/health", "", nil)
		return err
	})
}

// await repeats a check of a starting node until it passes.
func (n *clusterNode) await(ctx context.Context, check func() error) error {
	timeout := time.After(nodeStartTimeout)
	for {
		err := check()
		if err == nil {
			return nil
		}

		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-n.exited:
			return fmt.Errorf("node %s has exited, and its log %s ends with: %s", n.id, n.logFile(), n.lastLogLine())
		case <-timeout:
			return fmt.Errorf("node %s is not ready after %s: %w; its log is %s", n.id, nodeStartTimeout, err, n.logFile())
		case <-time.After(100 * time.Millisecond):
		}
	}
}

func (n *clusterNode) lastLogLine() string {
	content, err := os.ReadFile(n.logFile())
	if err != nil {
		return err.Error()
	}
	text := strings.TrimSpace(string(content))
	return text[strings.LastIndexByte(text, '\n')+1:]
}

// stopNodes stops those of the nodes that this process has started, and waits for them.
func stopNodes(nodes []*clusterNode) {
	for _, n := range nodes {
		if n.stop != nil {
			n.stop()
		}
	}

	for _, n := range nodes {
		if n.exited != nil {
			<-n.exited
		}
	}
}
