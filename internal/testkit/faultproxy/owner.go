package faultproxy

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"
)

// Unidentified is the owner of a connection that could be anybody's. A Proxy cuts it while it cuts those of any one owner.
const Unidentified = "?"

// Pid returns the process among pids that owns the client's end of a local TCP connection, or 0 if another process does. listed is false
// if the system does not report the connection. Only Linux does, and its list can skip entries while sockets are opened and closed.
func Pid(server, client net.Addr, pids []int) (pid int, listed bool) {
	inode := inodeOf(portPair{hexPort(client), hexPort(server)})
	if inode == "" {
		return 0, false
	}

	link := "socket:[" + inode + "]"
	for _, pid := range pids {
		dir := fmt.Sprintf("/proc/%d/fd", pid)
		fds, err := os.ReadDir(dir)
		if err != nil {
			continue
		}

		for _, fd := range fds {
			if to, err := os.Readlink(filepath.Join(dir, fd.Name())); err == nil && to == link {
				return pid, true
			}
		}
	}

	return 0, true
}

// portPair identifies a socket. Its local port alone does not, since connections to different servers may share that.
type portPair struct{ local, remote string }

// hexPort returns the port of an address as /proc/net/tcp has it.
func hexPort(addr net.Addr) string {
	if tcp, ok := addr.(*net.TCPAddr); ok {
		return fmt.Sprintf("%04X", tcp.Port)
	}
	return ""
}

// sockets is the last list of the system's TCP sockets.
var sockets struct {
	sync.Mutex
	readAt time.Time
	inodes map[portPair]string
}

// inodeOf returns the inode of the socket with these ports.
//
// Listing the sockets takes many milliseconds, so all callers that have waited for one list share the next. Otherwise the connections of
// nodes that keep dialing a dead server would pile up on a busy machine, and starve the test.
func inodeOf(ports portPair) string {
	askedAt := time.Now()
	sockets.Lock()
	defer sockets.Unlock()

	if !sockets.readAt.After(askedAt) {
		sockets.readAt = time.Now()
		sockets.inodes = readInodes()
	}
	return sockets.inodes[ports]
}

func readInodes() map[portPair]string {
	inodes := map[portPair]string{}
	for _, table := range []string{"tcp", "tcp6"} {
		text, err := os.ReadFile("/proc/net/" + table)
		if err != nil {
			continue
		}

		for _, line := range strings.Split(string(text), "\n")[1:] {
			f := strings.Fields(line)
			if len(f) < 10 || f[9] == "0" {
				continue
			}

			_, local, _ := strings.Cut(f[1], ":")
			_, remote, _ := strings.Cut(f[2], ":")
			inodes[portPair{local, remote}] = f[9]
		}
	}

	return inodes
}
