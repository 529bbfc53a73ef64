//go:build real && unix

package pages

import (
	"fmt"
	"strings"
	"syscall"
	"testing"

	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/browser"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/internal/testkit/ports"
	"sluice.io/sluice/internal/testkit/proc"
)

// TestConsoleWithANodeAway kills one of three nodes while a connector needs attention, and then freezes another one.
func TestConsoleWithANodeAway(t *testing.T) {
	br, lake := broker.Start(t), "file://"+t.TempDir()
	br.Topic("users", 1)
	peers := []string{ports.Address(t), ports.Address(t), ports.Address(t)}

	var bases []string
	var nodes []*proc.Process
	for i, peer := range peers {
		base, start := cluster(t, br, "--node-id", fmt.Sprint("n", i+1), "--lake-url", lake, "--peer-listen", peer,
			"--cluster-join", strings.Join(peers, ","))
		bases = append(bases, base)
		nodes = append(nodes, start())
	}

	for i, n := range nodes {
		up(t, bases[i], n)
	}

	s := session{browser.Start(t).Open(t, bases[0]+"/", browser.Look{}), bases[0]}
	s.Wait(t, `document.querySelectorAll(".nodes li").length === 3`)
	s.put(t, "users", map[string]string{"topics": "users"})
	br.Put(broker.Rec("users", 0, "", "{not JSON"))
	s.Wait(t, says(".verdict", "1 connector needs attention"))

	nodes[2].Kill()
	advice := says(".absence", `Node n3 is dead or cut off \(.+\)\. Start it.*sluice cluster remove n3.*No more nodes may fail`)
	s.Wait(t, advice+" && "+says(".verdict", "1 connector needs attention"))
	shots(t, s.Page, "node-away")

	s.open(t, "/console/map")
	s.Wait(t, advice)

	// No leader is left who could record that the second node is away.
	expect.NoError(t, nodes[1].Signal(syscall.SIGSTOP))
	s.open(t, "/")
	s.Wait(t, says("main", "no leader")+" && "+texts(".nodes .badge")+` === "Up|Away|Away"`)
}
