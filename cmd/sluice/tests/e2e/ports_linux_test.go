package e2e

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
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

	"github.com/go-mysql-org/go-mysql/client"

	"sluice.io/sluice/api/access"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/internal/testkit/pgserver"
	"sluice.io/sluice/internal/testkit/proc"
)

// TestPortsAreClosedByDefault starts each command that listens, and tries each of its ports from another machine and as other users.
func TestPortsAreClosedByDefault(t *testing.T) {
	if !inOwnNetwork(t) {
		return
	}

	// The commands run in the group of the user daemon.
	const daemon, nobody = 1, 65534
	member, stranger, elsewhere := threadOfUser(t, daemon), threadOfUser(t, nobody), threadOfOtherMachine(t)

	pg := pgserver.Start(t)
	pg.Exec(t, "postgres", "CREATE TABLE items (id int PRIMARY KEY)")
	mirror := fmt.Sprintf("mirror postgres://postgres@127.0.0.1:%d/postgres", pg.Port)
	serve := "serve --lake-url file://DIR/lake --kafka-bootstrap-servers " + broker.Start(t).Servers()
	const mysql = " --mysql-listen 127.0.0.1:3306"
	ofTheTest := listeningPorts(t)

	for _, c := range []struct {
		name, command string
		ports         int
		directories   string
		reads, open   bool
	}{
		{name: "serve", command: serve, ports: 2, directories: "data lake"},
		{name: "dev", command: "dev --rate 1", ports: 3, directories: "data/dev data/dev/lake"},
		{name: "cluster", command: "dev --rate 1 --nodes 2", ports: 5, directories: "data/cluster"},
		{name: "mirror", command: mirror + " --broker-listen 127.0.0.1:0", ports: 3, directories: "data/mirror-postgres"},
		{name: "mysql", command: serve + mysql, ports: 3},
		{name: "everybody reads", command: serve + mysql + " --query-enabled true", ports: 3, reads: true},
		{name: "open", command: serve + " --access-required false", ports: 2, reads: true, open: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir := t.TempDir()
			t.Chdir(dir)
			args := []string{"--regid", strconv.Itoa(daemon), "--clear-groups", "--pdeathsig", "keep", proc.Sluice(t)}
			p := proc.Start(t, "sluice", nil, "setpriv", append(args, strings.Fields(strings.ReplaceAll(c.command, "DIR", dir))...)...)
			defer func() { _ = p.Stop(time.Minute) }() // the next command needs its ports

			var ports []int
			proc.Eventually(t, 2*time.Minute, "all ports serve the group", func() (bool, string) {
				ports = slices.DeleteFunc(listeningPorts(t), func(port int) bool { return slices.Contains(ofTheTest, port) })
				var err error
				for _, port := range ports {
					err = errors.Join(err, member(func() error { return usePort("127.0.0.1", port) }))
				}
				return err == nil && len(ports) == c.ports, fmt.Sprint(ports, err)
			})

			for _, port := range ports {
				err := elsewhere(func() error { return usePort(ownAddress, port) })
				if (err == nil) != c.open || (err != nil && !errors.Is(err, syscall.ECONNREFUSED)) {
					t.Errorf("port %d from another machine: %v", port, err)
				}

				err = stranger(func() error { return usePort("127.0.0.1", port) })
				if (err == nil) != (c.open || (c.reads && port == 3306)) {
					t.Errorf("port %d as nobody: %v", port, err)
				}
			}

			checkRoutesOfStranger(t, stranger, c.reads, c.open)
			for _, name := range strings.Fields(c.directories) {
				if mode := expect.Must(os.Stat(name)).Mode().Perm(); mode&^0o750 != 0 {
					t.Errorf("%s has the mode %o", name, mode)
				}
			}
		})
	}
}

func checkRoutesOfStranger(t *testing.T, stranger thread, reads, open bool) {
	t.Helper()
	for route, served := range map[string]bool{
		"GET /healthz":                          true,
		"GET /readyz":                           true,
		"GET /health":                           true,
		"GET /metrics":                          true,
		"GET /manual":                           true,
		"POST /sluice/v1/sql":                   reads,
		"POST /graphql":                         reads,
		"POST /sluice.events.v1.EventStore/Get": reads,
		"GET /connectors":                       open,
		"DELETE /connectors/none":               open,
		"POST /sluice.events.v1.EventStore/Append": open,
	} {
		err := stranger(func() error { return requestRoute("127.0.0.1:8083", route) })
		refused := err != nil && strings.Contains(err.Error(), "usermod -aG daemon nobody")
		if refused == served {
			t.Errorf("%s as nobody: %v", route, err)
		}
	}
}

func listeningPorts(t *testing.T) (ports []int) {
	t.Helper()
	out := expect.Must(exec.Command("ss", "--no-header", "--listening", "--tcp", "--numeric").Output())
	for _, m := range regexp.MustCompile(`:(\d+) `).FindAllSubmatch(out, -1) {
		ports = append(ports, expect.Must(strconv.Atoi(string(m[1]))))
	}
	return ports
}

// usePort returns nil if a port answers a request of its protocol.
func usePort(host string, port int) error {
	address := net.JoinHostPort(host, strconv.Itoa(port))
	request := []byte{0, 0, 0, 10, 0, 18, 0, 0, 0, 0, 0, 1, 0xff, 0xff} // Kafka's ApiVersions
	switch port {
	case 3306:
		session, err := client.Connect(address, "ana", "", "")
		if err != nil {
			return err
		}
		return session.Close()
	case 8083, 8084:
		return requestRoute(address, "GET /connectors")
	case 8093, 8094:
		request = []byte{2, 0, 0, 0, 0} // an empty request of another node
	}

	return exchange(address, request, func(r *bufio.Reader) error {
		_, err := r.ReadByte()
		return err
	})
}

// requestRoute returns nil if a route answers with 200, and otherwise the answer.
func requestRoute(address, route string) error {
	request := route + " HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: 0\r\n\r\n"
	return exchange(address, []byte(request), func(r *bufio.Reader) error {
		resp, err := http.ReadResponse(r, nil)
		if err != nil {
			return err
		}
		defer resp.Body.Close()

		body, err := io.ReadAll(resp.Body)
		if resp.StatusCode != http.StatusOK {
			return fmt.Errorf("%s: %s", resp.Status, body)
		}
		return err
	})
}

func exchange(address string, request []byte, read func(*bufio.Reader) error) error {
	conn, err := net.DialTimeout("tcp", address, time.Minute)
	if err != nil {
		return err
	}
	defer conn.Close()

	_ = conn.SetDeadline(time.Now().Add(time.Minute))
	if _, err := conn.Write(request); err != nil {
		return err
	}
	return read(bufio.NewReader(conn))
}

// TestAnOpenClusterUpgrades upgrades an open cluster of the last release under load, first as it is and then with authentication, and rolls
// both back. Its founder has no setting about addresses, so only its data directory tells that it has members on other machines.
func TestAnOpenClusterUpgrades(t *testing.T) {
	if !inOwnNetwork(t) {
		return
	}

	old, present := releasedBinary(t, lastRelease), proc.Sluice(t)
	c := newCluster(t, 3)
	for i, n := range c.nodes {
		file := filepath.Join(n.dir, "sluice.yaml")
		settings := regexp.MustCompile(`(?m)^(rest|peer|cluster)\..*\n`).ReplaceAll(expect.Must(os.ReadFile(file)), nil)
		if i > 0 {
			settings = fmt.Appendf(settings, "rest.listen: :%d\npeer.listen: :%d\ncluster.join: %s:8093\n", 8083+i, 8093+i, ownAddress)
		}
		expect.NoError(t, os.WriteFile(file, settings, 0o600))

		n.rest = "http://ana:slc_ana@" + net.JoinHostPort(ownAddress, strconv.Itoa(8083+i))
		n.bin = old
		n.start(t)
		n.ready(t)
	}

	c.shop(t, 13, nil)
	c.load.run(c.client, 100)
	c.spread(t, time.Minute, 0, 1, 2)

	const secret = "SLUICE_CLUSTER_SECRET=the secret of the cluster"
	refuses := func(n *node, env []string, want string) {
		t.Helper()
		expect.NoError(t, n.Stop(time.Minute))
		n.bin, n.env = present, env
		n.start(t)
		proc.Eventually(t, time.Minute, n.id+" exits", func() (bool, string) { return !n.running(), n.Output() })
		for _, part := range []string{want, "access.users: ", "access.required: false"} {
			expect.Equal(t, strings.Contains(n.Output(), part), true, part, n.Output())
		}

		n.bin, n.env = old, nil
		n.start(t)
		n.ready(t)
		c.whole(t)
	}

	refuses(c.nodes[0], nil, "cluster.secret: ")
	refuses(c.nodes[0], []string{secret, "SLUICE_PEER_TLS_OPTIONAL=true"}, "has the member")
	refuses(c.nodes[1], nil, "cluster.join is")

	roll := func(bin string, env ...string) {
		t.Helper()
		for _, n := range c.nodes {
			n.env = env
		}
		c.roll(t, bin)
		c.whole(t)
	}

	roll(present, "SLUICE_ACCESS_REQUIRED=false")
	roll(old)

	file := filepath.Join(t.TempDir(), "tokens")
	expect.NoError(t, os.WriteFile(file, []byte("ana:"+access.HashToken("slc_ana")), 0o600))
	tokens := "SLUICE_ACCESS_TOKENS=" + file
	roll(present, tokens, secret, "SLUICE_PEER_TLS_OPTIONAL=true")
	roll(present, tokens, secret)
	roll(old, tokens, secret)
	c.finish(t)
}
