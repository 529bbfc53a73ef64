// Package localuser restricts a loopback port that has no authentication to the user of this process, the members of its group, and root.
// Only Linux reports who has opened a connection, so other systems admit every user.
package localuser

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"os/user"
	"runtime"
	"slices"
	"strconv"
	"sync"
)

var errClosed = errors.New("the connection is closed, or the kernel has no socket diagnostics for TCP")

// Check returns an error unless the program at the other end of a loopback TCP connection belongs to a user who is admitted.
func Check(c net.Conn) error {
	if runtime.GOOS != "linux" {
		return nil
	}

	remote := c.RemoteAddr().String()
	uid, err := owner(c.LocalAddr().String(), remote)
	if err != nil {
		return fmt.Errorf("this port has no authentication, and the user who has connected from %s cannot be identified: %w. "+
			"Set access.required=false to serve all users", remote, err)
	}
	if uid == 0 || uid == os.Geteuid() {
		return nil
	}
	return checkGroup(strconv.Itoa(uid), strconv.Itoa(os.Getegid()))
}

// checkGroup returns an error unless the user database lists a user as a member of a group.
func checkGroup(uid, gid string) error {
	name := uid
	if u, err := user.LookupId(uid); err == nil {
		name = u.Username
		if groups, err := u.GroupIds(); err == nil && slices.Contains(groups, gid) {
			return nil
		}
	}

	group := gid
	if g, err := user.LookupGroupId(gid); err == nil {
		group = g.Name
	}

	fix := fmt.Sprintf("run `sudo usermod -aG %s %s`", group, name)
	if gid == "0" { // That group grants much more than this port.
		fix = "use sudo"
	}
	return fmt.Errorf("this port has no authentication, so it serves only the user that runs Sluice, the group %s, and root, but not "+
		"the user %s: %s", group, name, fix)
}

type checkKey struct{}

// WithConn returns the context for the requests of a connection. It checks the user once, when CheckContext first needs the result.
func WithConn(ctx context.Context, c net.Conn) context.Context {
	return context.WithValue(ctx, checkKey{}, sync.OnceValue(func() error { return Check(c) }))
}

// CheckContext returns the result of Check for the connection of WithConn, or nil if the context has none.
func CheckContext(ctx context.Context) error {
	if check, ok := ctx.Value(checkKey{}).(func() error); ok {
		return check()
	}
	return nil
}

// Restrict returns a listener that closes the connections that Check refuses, and logs why. It is for protocols that cannot tell a client.
func Restrict(ln net.Listener, log *slog.Logger) net.Listener { return restricted{ln, log} }

type restricted struct {
	net.Listener
	log *slog.Logger
}

// Accept implements net.Listener.
func (l restricted) Accept() (net.Conn, error) {
	for {
		c, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}

		refusal := Check(c)
		if refusal == nil {
			return c, nil
		}

		// Port probes and dials that were given up close at once, and nobody is left to be refused.
		if !errors.Is(refusal, errClosed) {
			l.log.Warn("refused a connection", "port", l.Addr().String(), "error", refusal)
		}
		_ = c.Close()
	}
}
