package query

import (
	"errors"
	"net"
	"net/http"
)

// Door returns nil if the sender of a request may read the table with this path, and otherwise the reason. The path is
// empty for a query without tables.
type Door func(r *http.Request, table string) error

var errClosed = errors.New("this node accepts requests from other machines, but there are no rules for who may read its tables: set " +
	"access.users, or bind rest.listen to 127.0.0.1")

func closed(*http.Request, string) error {
	return errors.New("reading tables is disabled on this node")
}

// OwnMachine permits programs on this machine to read, if the node listens only locally. It refuses pages in a browser
// that use another host name for this machine.
func OwnMachine(listen string) Door {
	if !loopback(listen) {
		return func(*http.Request, string) error { return errClosed }
	}
	return func(r *http.Request, _ string) error {
		if !loopback(r.Host) {
			return errors.New("queries are accepted from this machine only: use the host name localhost, not " + r.Host)
		}
		return nil
	}
}

// loopback reports whether an address, with or without a port, is of the machine itself.
func loopback(address string) bool {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		host = address
	}
	ip := net.ParseIP(host)
	return host == "localhost" || ip != nil && ip.IsLoopback()
}
