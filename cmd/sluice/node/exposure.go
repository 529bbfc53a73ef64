package node

import (
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"sluice.io/sluice/cmd/sluice/settings"
	"sluice.io/sluice/coordinator"
	"sluice.io/sluice/coordinator/raftnode"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/sys/localuser"
)

// checkExposure refuses settings that need other machines to reach a port that has no authentication.
func checkExposure(s *settings.Settings) error {
	if !s.AccessRequired {
		return nil
	}

	var causes []string
	note := func(applies bool, setting string, addresses ...string) {
		if applies && slices.ContainsFunc(addresses, isRemote) {
			causes = append(causes, setting+" is "+strings.Join(addresses, ","))
		}
	}

	note(!asksCallers(s), "rest.listen", s.RESTListen)
	note(s.RESTConfined, "rest.advertised", s.RESTAdvertised)
	note(!asksCallers(s) && s.Queries != "false", "mysql.listen", s.MySQLListen)
	note(!hasPeerTLS(s), "peer.listen", s.PeerListen)
	note(s.PeerConfined, "peer.advertised", s.PeerAdvertised)
	note(!hasPeerTLS(s), "cluster.join", s.ClusterJoin...)
	if len(causes) == 0 {
		return nil
	}

	needsSecret := !hasPeerTLS(s) && slices.ContainsFunc(append([]string{s.PeerListen, s.PeerAdvertised}, s.ClusterJoin...), isRemote)
	return exposureError(s, strings.Join(causes, ", and "), needsSecret)
}

func isRemote(address string) bool { return address != "" && !loopback(address) }

// checkMembers refuses to move a port to loopback if the data directory lists members on other machines. The caller holds its lock.
func checkMembers(s *settings.Settings) error {
	movesREST := s.RESTConfined && !loopback(lastHolder(s.DataDir).RESTListen)
	if !movesREST && !s.PeerConfined {
		return nil
	}

	// A new node has no log, and the coordinator reports one that cannot be read.
	stored, _ := coordinator.Inspect(coordinator.Options{NodeID: s.NodeID, DataDir: s.DataDir})
	i := slices.IndexFunc(stored.Servers, func(m raftnode.Server) bool { return m.ID != s.NodeID && isRemote(m.Address) })
	if i < 0 {
		return nil
	}

	member := stored.Servers[i]
	return exposureError(s, fmt.Sprintf("the cluster in %s has the member %s at %s", s.DataDir, member.ID, member.Address), s.PeerConfined)
}

// lastHolder returns the node that has last run in a data directory, or the zero value if that is unknown.
func lastHolder(dir string) (h Holder) {
	if text, err := os.ReadFile(filepath.Join(dir, "lock")); err == nil {
		_ = json.Unmarshal(text, &h) // the file may be empty
	}
	return h
}

// exposureError returns the error for a port that other machines must reach, with the settings for both ways to open it.
func exposureError(s *settings.Settings, cause string, needsSecret bool) error {
	lines := []string{cause + ", but a port without authentication stays closed to other machines. To secure the node, add these settings " +
		"(docs/access.md):"}
	if !asksCallers(s) {
		lines = append(lines, "    access.users: /etc/sluice/users   # sluice auth user NAME >> /etc/sluice/users")
	}

	if needsSecret {
		lines = append(lines, "    cluster.secret: SECRET            # openssl rand -hex 32; the same on all nodes")
	}

	formerID, _ := cluster.ReadNodeID(filepath.Join(s.DataDir, "raft")) // A directory that cannot be read fails the next start.
	if needsSecret && formerID != "" {
		lines = append(lines, "    peer.tls.optional: true           # remove it in a second rolling restart, once all nodes have the secret")
	}

	lines = append(lines, "Or, to let in everybody who can reach the node:", "    access.required: false")
	return errors.New(strings.Join(lines, "\n"))
}

// CheckBrokerListen refuses an address for the embedded broker that other machines can reach, unless the settings allow open ports.
func CheckBrokerListen(s *settings.Settings, address string) error {
	if s.AccessRequired && isRemote(address) {
		return fmt.Errorf("--broker-listen is %s, but the embedded broker has no authentication: listen on 127.0.0.1, or add "+
			"--access-required=false to let in everybody who can reach it", address)
	}
	return nil
}

// listenForPeers returns the function that opens the peer port.
func listenForPeers(s *settings.Settings, log *slog.Logger) func(network, address string) (net.Listener, error) {
	if !s.AccessRequired || asksPeers(s) || !loopback(s.PeerListen) {
		return net.Listen
	}

	return func(network, address string) (net.Listener, error) {
		ln, err := net.Listen(network, address)
		if err != nil {
			return nil, err
		}
		return localuser.Restrict(ln, log), nil
	}
}
