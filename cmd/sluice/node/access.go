package node

import (
	"crypto/tls"
	"fmt"
	"log/slog"
	"net"
	"net/url"
	"os"
	"slices"
	"strings"

	"sluice.io/sluice/api/access"
	"sluice.io/sluice/cmd/sluice/settings"
	"sluice.io/sluice/coordinator/peer"
	"sluice.io/sluice/internal/auth/reload"
	"sluice.io/sluice/internal/text/textfile"
)

// Openness returns a warning about what unidentified callers may do with a node that has these settings, and how to
// prevent it, or "". Loopback addresses can be reached only from this machine and count as closed.
func Openness(s *settings.Settings) string {
	if closedToCallers(s) && !closedToPeers(s) && s.PeerTLSOptional {
		return "anyone who can reach peer.listen " + s.PeerListen + " may join the cluster while peer.tls.optional is set. Remove that " +
			"setting when all nodes use TLS"
	}

	var open []string
	if !closedToCallers(s) {
		open = append(open, "anyone who can reach rest.listen "+s.RESTListen+" may change connectors and the cluster")
	}
	if !closedToPeers(s) {
		open = append(open, "anyone who can reach peer.listen "+s.PeerListen+" may join the cluster")
	}
	if len(open) == 0 {
		return ""
	}

	return strings.Join(open, ", and ") + ". To secure the node, set access.users: FILE (sluice auth user NAME prints its lines) " +
		"and cluster.secret: TEXT (the same on all nodes), and remove access.required: false"
}

// closedText returns what protects a node that Openness has nothing to say about.
func closedText(s *settings.Settings) string {
	callers, nodes := "callers are authenticated", "so are joining nodes"
	if !asksCallers(s) {
		callers, nodes = "only this machine reaches rest.listen", "joining nodes are authenticated"
	}
	if !asksPeers(s) {
		nodes = "only this machine reaches peer.listen"
	}
	return callers + ", and " + nodes
}

// ownNames returns the host names of the node besides localhost.
func ownNames(s *settings.Settings) []string {
	names := append(slices.Clone(s.RESTHosts), hostOf(s.RESTAdvertised))
	if host, err := os.Hostname(); err == nil {
		names = append(names, host)
	}
	return names
}

func closedToCallers(s *settings.Settings) bool { return asksCallers(s) || loopback(s.RESTListen) }

func asksCallers(s *settings.Settings) bool { return s.Access.Authenticates() }

func closedToPeers(s *settings.Settings) bool { return asksPeers(s) || loopback(s.PeerListen) }

func asksPeers(s *settings.Settings) bool { return hasPeerTLS(s) && !s.PeerTLSOptional }

func hasPeerTLS(s *settings.Settings) bool {
	return s.ClusterSecret != "" || s.PeerTLS != (peer.TLSFiles{})
}

func loopback(address string) bool {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return false
	}
	ip := net.ParseIP(host)
	return host == "localhost" || (ip != nil && ip.IsLoopback())
}

// checkAccess returns the errors in the settings for access that a start would find.
func checkAccess(s *settings.Settings, log *slog.Logger) (*access.Guard, error) {
	c := s.Access
	c.Logger = log
	g, err := access.New(c)
	if err != nil {
		return nil, err
	}
	if err := checkMySQL(s); err != nil {
		return nil, err
	}
	return g, checkExposure(s)
}

// restTLS returns the TLS configuration of REST; nil: plain HTTP. Files are read again for each connection, so renewed
// ones need no restart. If one cannot be read, the last good one remains in force.
func restTLS(f settings.RESTTLS, log *slog.Logger) (*tls.Config, error) {
	if f.Cert == "" {
		return nil, nil
	}

	load := func() (*tls.Config, error) {
		cert, err := textfile.KeyPair(f.Cert, f.Key)
		if err != nil {
			return nil, fmt.Errorf("load rest.tls.cert %s with rest.tls.key %s: %w", f.Cert, f.Key, err)
		}
		conf := &tls.Config{MinVersion: tls.VersionTLS12, Certificates: []tls.Certificate{cert}, NextProtos: []string{"h2", "http/1.1"}}

		if f.ClientCA != "" {
			conf.ClientCAs, err = textfile.Authorities(f.ClientCA)
			if err != nil {
				return nil, fmt.Errorf("read rest.tls.client.ca: %w", err)
			}
			conf.ClientAuth = tls.VerifyClientCertIfGiven // clients without one may have a password or a token
		}

		return conf, nil
	}

	current, err := reload.New(load, f.Cert, f.Key, f.ClientCA)
	if err != nil {
		return nil, err
	}
	conf := current.Get(log).Clone()
	conf.GetConfigForClient = func(*tls.ClientHelloInfo) (*tls.Config, error) { return current.Get(log), nil }
	return conf, nil
}

// lakeAllowed returns a function that decides whether connectors may write to a lake. Without lake.allowed they may
// write to any object store, where the node's credentials are the limit. On the machine's own disk they could write
// wherever the process can. So a node that identifies callers allows only folders in its own lake, and a node that does
// not warns.
func lakeAllowed(s *settings.Settings) func(url string) (refused, doubtful string) {
	return func(lake string) (string, string) {
		for _, prefix := range append(slices.Clone(s.LakeAllowed), s.LakeURL) {
			if prefix != "" && below(lake, prefix) {
				return "", ""
			}
		}

		switch {
		case len(s.LakeAllowed) > 0:
			return "connectors of this node may write to " + strings.Join(s.LakeAllowed, ", ") +
				" only, with the same parameters or none (lake.allowed)", ""
		case onDisk(lake) && s.LakeURL != "" && asksCallers(s):
			return "connectors of this node may write only to directories under its own lake, " + s.LakeURL +
				"; set lake.allowed to allow other locations", ""
		case s.LakeURL != "":
			return "", "this is not the node's own lake; the setting lake.allowed controls where connectors may write"
		}

		return "", ""
	}
}

func onDisk(lake string) bool {
	scheme, _, _ := strings.Cut(lake, ":")
	return strings.EqualFold(scheme, "file")
}

// below reports whether a lake is the one that prefix names, or a folder in it. Parameters select endpoint and
// credentials, so with other parameters it is another store.
func below(lake, prefix string) bool {
	l, err := url.Parse(lake)
	p, badPrefix := url.Parse(prefix)
	if err != nil || badPrefix != nil {
		return false
	}

	sameStore := l.Scheme == p.Scheme && l.Host == p.Host && (l.RawQuery == "" || l.RawQuery == p.RawQuery)
	if !sameStore || l.Fragment != "" {
		return false
	}
	rest, ok := strings.CutPrefix(l.Path, strings.TrimSuffix(p.Path, "/"))
	return ok && (rest == "" || rest[0] == '/') && !slices.Contains(strings.Split(l.Path, "/"), "..")
}
