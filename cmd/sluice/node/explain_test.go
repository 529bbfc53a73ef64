package node

import (
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"sluice.io/sluice/cmd/sluice/settings"
	"sluice.io/sluice/coordinator"
	"sluice.io/sluice/coordinator/peer"
	"sluice.io/sluice/coordinator/raftnode"
	"sluice.io/sluice/internal/testkit/expect"
)

// TestCoordinatorErrorsBlameTheirCause has the words of network errors in the names of files.
func TestCoordinatorErrorsBlameTheirCause(t *testing.T) {
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()

	file := filepath.Join(t.TempDir(), "bind listen address already in use")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}

	const port, log = "peer.listen is", "move it away"
	for _, c := range []struct {
		change func(*coordinator.Options)
		want   string
		not    []string
	}{
		{func(o *coordinator.Options) { o.PeerListen = taken.Addr().String() }, "that port is in use", []string{log}},
		{func(o *coordinator.Options) { o.PeerListen = "127.0.0.1:99999" }, "listening on it failed", []string{log}},
		{func(o *coordinator.Options) { o.DataDir = file }, "the Raft log in " + filepath.Join(file, "raft"), []string{port}},
		{func(o *coordinator.Options) { o.TLS = peer.TLSFiles{CA: file + ".pem", Cert: file, Key: file} }, "peer.tls.ca", []string{port, log}},
		{func(o *coordinator.Options) { o.NodeID = "a,b" }, "node.id", []string{port, log}},
	} {
		o := coordinator.Options{NodeID: "a", DataDir: t.TempDir(), PeerListen: "127.0.0.1:0"}
		c.change(&o)
		_, err := coordinator.New(o)
		if err == nil {
			t.Fatalf("no error, want %q", c.want)
		}

		text := explainCoordinator(err, &settings.Settings{DataDir: o.DataDir, PeerListen: o.PeerListen}).Error()
		if !strings.Contains(text, c.want) {
			t.Errorf("%s; want %q", text, c.want)
		}
		for _, not := range c.not {
			if strings.Contains(text, not) {
				t.Errorf("%s; want no %q", text, not)
			}
		}
	}
}

func TestAnErrorOfTheRaftLogWithItsOwnFixGetsNoOther(t *testing.T) {
	for _, cause := range []error{raftnode.ErrDamaged, raftnode.ErrDiskFull, &coordinator.FolderError{Was: "a", Node: "b"}} {
		var err error = &coordinator.OpenError{Dir: "raft", Err: cause}
		expect.Equal(t, explainCoordinator(err, &settings.Settings{}), err)
	}
}
