package query

import (
	"errors"
	"fmt"
	"net/http"

	"sluice.io/sluice/api/internal/local"
)

// Authorizer returns nil if the sender of a request may read the table with this path, and otherwise the reason. The path is
// empty for a query without tables.
type Authorizer func(r *http.Request, table string) error

var errClosed = errors.New("authentication is not configured on this node, so its tables can be read only on localhost and without a " +
	"proxy: set access.users, or set query.enabled=true to let everybody who reaches the node read them")

func closed(*http.Request, string) error {
	return errors.New("reading tables is disabled on this node")
}

// OwnMachine permits programs on this machine to read. It refuses pages in a browser that use another host name for this
// machine. If the node listens on other addresses too, it also refuses what a proxy passes on.
func OwnMachine(listen string) Authorizer {
	exposed := !local.Address(listen)
	return func(r *http.Request, _ string) error {
		switch {
		case exposed && (!local.Address(r.RemoteAddr) || local.Proxied(r)):
			return errClosed
		case !local.Address(r.Host):
			return errors.New("queries are accepted from this machine only: use the host name localhost, not " + r.Host)
		}
		return nil
	}
}

// Everybody permits all who reach the node to read. If it listens only locally, they must call it localhost or by one of names.
func Everybody(listen string, names []string) Authorizer {
	exposed := !local.Address(listen)
	return func(r *http.Request, _ string) error {
		if !exposed && !local.Named(r.Host, names) {
			return fmt.Errorf("%s is not a host name of this node: use localhost, or add the name to the setting rest.hosts", local.Host(r.Host))
		}
		return nil
	}
}
