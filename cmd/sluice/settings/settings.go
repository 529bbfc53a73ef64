package settings

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"sluice.io/sluice/api/access"
	"sluice.io/sluice/coordinator/peer"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/iceberg/catalog"
	"sluice.io/sluice/internal/lakeformat/sinkcatalog"
)

// Settings of one node, checked.
type Settings struct {
	NodeID string
	// NodeZone is the failure domain of the node, or "".
	NodeZone string
	DataDir  string
	// File is the file that the settings were read from, or "".
	File string
	// Kafka holds the client properties without the prefix "kafka.".
	Kafka          map[string]string
	LakeURL        string
	RESTListen     string
	RESTAdvertised string
	// RESTHosts are further names of this node for browsers.
	RESTHosts []string
	// OTelEndpoint is the collector of traces; empty: the environment may name one.
	OTelEndpoint string
	// Queries is auto, true or false, and decides who may read rows.
	Queries string
	// QueryDialect is the SQL dialect of queries and new gold tables that name none.
	QueryDialect string
	// IcebergInterval is how far readers of Iceberg may be behind.
	IcebergInterval time.Duration
	// Catalog is where tables are registered; the zero value is nowhere.
	Catalog catalog.Config
	// CatalogInterval is the time between two publications of a changing table in an Iceberg catalog.
	CatalogInterval time.Duration
	// CatalogIntervalGiven reports whether the user has set it.
	CatalogIntervalGiven bool
	// HidesBronze is the opposite of catalog.bronze.
	HidesBronze bool
	// CopiesBronze reports whether catalog.bronze=true is explicit, without which bronze is not copied to a catalog's storage,
	// and gets no new entry in catalog.url if its sink hides columns.
	CopiesBronze bool
	// CatalogEntries has catalog.storage and catalog.format.version.
	CatalogEntries sinkcatalog.Entries
	// MySQLListen is empty if the MySQL protocol is off.
	MySQLListen    string
	PeerListen     string
	PeerAdvertised string
	ClusterJoin    []string
	// PeerTLS has the files for mutual TLS between nodes: all of them, or none.
	PeerTLS peer.TLSFiles
	// PeerTLSOptional permits connections with nodes that have neither PeerTLS nor ClusterSecret.
	PeerTLSOptional bool
	// FailureTimeout scales the failure detector and the time-outs of Raft, whose defaults are for one second.
	FailureTimeout time.Duration
	// ClusterSecret is required of joining nodes; empty: none.
	ClusterSecret string
	// PreviousClusterSecret is valid beside ClusterSecret or PeerTLS while the secret is being replaced.
	PreviousClusterSecret string
	// RESTTLS names the files of TLS for REST; the zero value is plain HTTP.
	RESTTLS RESTTLS
	// Access has the rules for callers. The node sets its Logger.
	Access access.Config
	// AccessRequired keeps the ports that have no authentication closed to other machines and users.
	AccessRequired bool
	// RESTConfined and PeerConfined report whether the port is on loopback only because it has no authentication.
	RESTConfined, PeerConfined bool
	AuditLog                   string
	// CredentialHosts are further hosts to which connectors may send the node's credentials.
	CredentialHosts []string
	// AllowOrigin has the sites whose pages may use REST from a browser, separated by commas, and AllowMethods the
	// methods; empty: those of Kafka Connect.
	AllowOrigin, AllowMethods string
	// LakeAllowed are beginnings of URLs to which connectors may write; empty: the folders of LakeURL, and any store.
	LakeAllowed []string
	// AcceptsAnyLake is the opposite of lake.check.
	AcceptsAnyLake bool
	// RestoreResumes is restore.resume.
	RestoreResumes bool
	// ConnectorsDir is the directory of connector files, or "".
	ConnectorsDir string
	// ConfirmsReveals is connectors.reveal.confirm.
	ConfirmsReveals bool
	// EventHandlers are the hosts that may decide on commands of event stores.
	EventHandlers []string
	// SecretPaths and SecretNames limit what connectors' references may read; empty: no limit.
	SecretPaths []string
	SecretNames *regexp.Regexp
	// MemoryLimit and RowCacheLimit are in bytes.
	MemoryLimit     int64
	RowCacheLimit   int64
	ShutdownTimeout time.Duration
	LogLevel        slog.Level
	LogFormat       string
	// Converters holds the worker's defaults: key.converter, value.converter and their options.
	Converters map[string]string
	// Mirror describes what `sluice mirror` runs.
	Mirror Mirror
	// Warnings are logged once there is a log.
	Warnings []string

	excessiveMemory int64 // memory.limit, if FitMemory has replaced it
}

// RESTTLS names PEM files: the server's certificate and key, and the authority of client certificates.
type RESTTLS struct {
	Cert, Key, ClientCA string
}

// Load reads all sources. The error has a line for every problem.
func Load(src Sources) (*Settings, error) {
	values, warnings, err := src.merge()
	problems := []error{err}
	s := &Settings{File: src.File, Kafka: map[string]string{}, Converters: map[string]string{}, Warnings: warnings}
	for name, v := range values {
		d, _ := find(name)
		if err := d.apply(s, v); err != nil {
			problems = append(problems, err)
		}
	}

	if err := errors.Join(sorted(flatten(problems))...); err != nil {
		return nil, err
	}

	s.CatalogIntervalGiven = values["catalog.interval"].where != "default"
	return s, s.complete()
}

func flatten(errs []error) []error {
	var out []error
	for _, err := range errs {
		if j, ok := err.(interface{ Unwrap() []error }); ok {
			out = append(out, flatten(j.Unwrap())...)
		} else if err != nil {
			out = append(out, err)
		}
	}
	return out
}

// complete sets the values that depend on others.
func (s *Settings) complete() error {
	host, err := os.Hostname()
	if err != nil || host == "" {
		host = "localhost"
	}

	// Each new container has another host name, so the name in the data directory comes first.
	stored, _ := cluster.ReadNodeID(filepath.Join(s.DataDir, "raft")) // A node that cannot read it reports that when it starts.
	s.NodeID = cmp.Or(s.NodeID, stored, host)

	s.DataDir, err = filepath.Abs(s.DataDir)
	if err != nil {
		return fmt.Errorf("data.dir: %w", err)
	}
	if (s.RESTTLS.Cert == "") != (s.RESTTLS.Key == "") || (s.RESTTLS.Cert == "" && s.RESTTLS.ClientCA != "") {
		return errors.New("TLS for REST needs both rest.tls.cert and rest.tls.key; rest.tls.client.ca requires them, too")
	}
	if s.ClusterSecret != "" && s.PeerTLS != (peer.TLSFiles{}) {
		return errors.New("cluster.secret and peer.tls cannot be combined; set one of them. While certificates replace the secret, " +
			"put it into cluster.secret.previous")
	}

	hasPeerTLS := s.ClusterSecret != "" || s.PeerTLS != (peer.TLSFiles{})
	if s.PreviousClusterSecret != "" && !hasPeerTLS {
		return errors.New("cluster.secret.previous is set, but cluster.secret is not; set cluster.secret to the new secret")
	}
	if s.PeerTLSOptional && !hasPeerTLS {
		return errors.New("peer.tls.optional is set, but this node has no TLS between nodes; set cluster.secret, or remove " +
			"peer.tls.optional")
	}

	if _, err := catalog.Open(s.Catalog); err != nil {
		return err
	}
	if err := s.CatalogEntries.Check(s.Catalog.URL); err != nil {
		return err
	}
	if err := s.Mirror.check(); err != nil {
		return err
	}

	s.Access.Certificates = s.RESTTLS.ClientCA != ""
	if s.RESTListen == "" {
		s.RESTConfined = s.AccessRequired && !s.Access.Authenticates()
		s.RESTListen = defaultListen("8083", s.RESTConfined)
	}
	if s.PeerListen == "" {
		s.PeerConfined = s.AccessRequired && !hasPeerTLS
		s.PeerListen = defaultListen("8093", s.PeerConfined)
	}

	s.RESTAdvertised = cmp.Or(s.RESTAdvertised, Advertise(s.RESTListen, host))
	s.PeerAdvertised = cmp.Or(s.PeerAdvertised, Advertise(s.PeerListen, host))
	return nil
}

func defaultListen(port string, confined bool) string {
	if confined {
		return "127.0.0.1:" + port
	}
	return ":" + port
}

// Advertise returns the address for others to reach a listener: its own host if it names one.
func Advertise(listen, host string) string {
	h, port, err := net.SplitHostPort(listen)
	if err != nil {
		return listen
	}
	if h == "" || h == "0.0.0.0" || h == "::" {
		h = host
	}
	return net.JoinHostPort(h, port)
}

// checkURL checks the form of a lake's address; whether it can be reached is the store's question.
func checkURL(text string) error {
	u, err := url.Parse(text)
	if err != nil {
		return fmt.Errorf("that is not a URL: %w", err)
	}

	switch u.Scheme {
	case "s3", "gs", "azblob":
		if u.Host == "" {
			return fmt.Errorf("the bucket is missing: %s://bucket/prefix", u.Scheme)
		}
	case "file":
		if u.Host != "" || !strings.HasPrefix(u.Path, "/") {
			return errors.New("a directory URL needs three slashes and an absolute path, as in file:///srv/lake")
		}
	case "":
		abs, err := filepath.Abs(text)
		if err != nil {
			abs = "/path/to/lake"
		}
		return fmt.Errorf("the lake must be a URL: file://%s, s3://bucket/prefix, gs://… or azblob://…", filepath.ToSlash(abs))
	default:
		return fmt.Errorf("unknown storage type %s; use file, s3, gs or azblob", u.Scheme)
	}

	return nil
}
