package settings

import (
	"log/slog"
	"regexp"
	"slices"
	"strings"
	"time"

	"sluice.io/sluice/internal/lakeformat/sinkcatalog"
	"sluice.io/sluice/internal/text/spelling"
)

// Kind is how a setting's text is read.
type Kind string

// The kinds of settings.
const (
	Text     Kind = "text"
	Address  Kind = "host:port"
	List     Kind = "list" // separated by commas, or a YAML list
	URL      Kind = "url"
	Size     Kind = "size"     // 512MiB, 2GB, 75%
	Duration Kind = "duration" // 10s, 1m30s
	Level    Kind = "level"
	Choice   Kind = "choice"
	Switch   Kind = "true or false"
)

// Definition is one setting.
type Definition struct {
	Name    string
	Kind    Kind
	Default string
	// Choices of a Choice or Level.
	Choices []string
	// Help is one line for --help and docs/configuration.md.
	Help string
	// DefaultText replaces Default if the default is computed at start.
	DefaultText string

	set    setter
	secret bool // errors do not show the value
}

// Flag is the name on the command line, without dashes.
func (d Definition) Flag() string { return strings.ReplaceAll(d.Name, ".", "-") }

// Env is the name in the environment.
func (d Definition) Env() string {
	return "SLUICE_" + strings.ToUpper(strings.NewReplacer(".", "_", "-", "_").Replace(d.Name))
}

// Prefixes are open groups of settings: any name with the prefix is accepted, and the package that uses it checks it.
var Prefixes = []Definition{
	{
		Name: "kafka.",
		Kind: Text,
		Help: "any Kafka client property: kafka.security.protocol, kafka.sasl.mechanism, " +
			"kafka.ssl.truststore.location …",
		set: setKafka,
	},
	{
		Name: "key.converter.",
		Kind: Text,
		Help: "options of the default key.converter, as in a Kafka Connect worker",
		set:  setConverter,
	},
	{
		Name: "value.converter.",
		Kind: Text,
		Help: "options of the default value.converter, as in a Kafka Connect worker",
		set:  setConverter,
	},
	{
		Name: mirrorProperties,
		Kind: Text,
		Help: "source or sink property that sluice mirror applies to every database",
		set:  setMirrorProperty,
	},
}

var definitions = []Definition{
	{
		Name:        "node.id",
		Kind:        Text,
		DefaultText: "host name at the first start",
		Help:        "name of this node in the cluster; it is stored in data.dir, and cannot change",
		set:         as(nodeID, func(s *Settings) *string { return &s.NodeID }),
	},
	{
		Name:        "node.zone",
		Kind:        Text,
		DefaultText: "empty",
		Help:        "availability zone or rack of this node; voters, and a table and its standby, are spread over zones",
		set:         asText(func(s *Settings) *string { return &s.NodeZone }),
	},
	{
		Name:    "data.dir",
		Kind:    Text,
		Default: "./data",
		Help:    "directory for the Raft log, key indexes and temporary files; the tables do not depend on it",
		set:     as(folder, func(s *Settings) *string { return &s.DataDir }),
	},
	{
		Name: "kafka.bootstrap.servers",
		Kind: List,
		Help: "Kafka bootstrap brokers, as a comma-separated list of host:port",
		set:  setKafka,
	},
	{
		Name: "lake.url",
		Kind: URL,
		Help: "default lake for connectors: file:///path, s3://bucket/prefix, gs://…, azblob://…",
		set:  asText(func(s *Settings) *string { return &s.LakeURL }),
	},
	{
		Name:        "lake.allowed",
		Kind:        List,
		DefaultText: "any object storage; directories under lake.url",
		Help:        "comma-separated URL prefixes of the lakes that connectors may write to, such as s3://lake/,file:///srv/",
		set:         asList(func(s *Settings) *[]string { return &s.LakeAllowed }),
	},
	{
		Name:    "lake.check",
		Kind:    Switch,
		Default: "true",
		Help:    "whether a cluster that has had tables refuses a lake.url without its record, such as a mistyped or unmounted one",
		set: as(func(text string) (bool, error) {
			checks, err := boolean(text)
			return !checks, err
		}, func(s *Settings) *bool { return &s.AcceptsAnyLake }),
	},
	{
		Name:    "restore.resume",
		Kind:    Switch,
		Default: "false",
		Help:    "whether a cluster that starts on a backup at another address also resumes connectors that could disturb the original",
		set:     as(boolean, func(s *Settings) *bool { return &s.RestoreResumes }),
	},
	{
		Name:        "connectors.dir",
		Kind:        Text,
		DefaultText: "empty: none",
		Help:        "directory of connector files that the cluster applies whenever they change; all nodes need the same files",
		set:         asText(func(s *Settings) *string { return &s.ConnectorsDir }),
	},
	{
		Name:    "connectors.reveal.confirm",
		Kind:    Switch,
		Default: "true",
		Help:    "refuse each request that may reveal hidden data, unless it is confirmed with --reveal; set it on all nodes",
		set:     as(boolean, func(s *Settings) *bool { return &s.ConfirmsReveals }),
	},
	{
		Name:        "config.providers.file.paths",
		Kind:        List,
		DefaultText: "empty: any file; with access control, /etc/sluice and /run/secrets for new references",
		Help:        "directories that ${file:…} and ${directory:…} references in connectors may read",
		set:         asList(func(s *Settings) *[]string { return &s.SecretPaths }),
	},
	{
		Name:        "config.providers.env.pattern",
		Kind:        Text,
		DefaultText: "empty: any variable",
		Help:        "regular expression for the environment variables that ${env:…} references in connectors may read",
		set:         as(pattern, func(s *Settings) **regexp.Regexp { return &s.SecretNames }),
	},
	{
		Name:        "events.handler.hosts",
		Kind:        List,
		DefaultText: "empty: none",
		Help:        "hosts, with or without a port, that event store models may use as command handlers",
		set:         asList(func(s *Settings) *[]string { return &s.EventHandlers }),
	},
	{
		Name:        "rest.listen",
		Kind:        Address,
		DefaultText: "127.0.0.1:8083, or :8083 with authentication or access.required=false",
		Help:        "address on which the REST API listens",
		set:         asText(func(s *Settings) *string { return &s.RESTListen }),
	},
	{
		Name:        "rest.advertised",
		Kind:        Address,
		DefaultText: "host name and port of rest.listen",
		Help:        "address at which other nodes and clients reach the REST API",
		set:         asText(func(s *Settings) *string { return &s.RESTAdvertised }),
	},
	{
		Name:        "rest.hosts",
		Kind:        List,
		DefaultText: "localhost, the host name, and the host in rest.advertised",
		Help: "additional host names, such as a proxy's, that browsers may use to reach a node " +
			"without access control through this machine",
		set: as(hosts, func(s *Settings) *[]string { return &s.RESTHosts }),
	},
	{
		Name:    "query.enabled",
		Kind:    Choice,
		Default: "auto",
		Choices: []string{"auto", "true", "false"},
		Help: "who may read rows through SQL, REST, GraphQL, Iceberg, the MySQL protocol, dashboards and event stores. With authentication, " +
			"auto and true allow callers with read permission. Without it, auto allows only this machine and true allows anyone who can " +
			"reach the node. false allows nobody",
		set: asText(func(s *Settings) *string { return &s.Queries }),
	},
	{
		Name:    "query.dialect",
		Kind:    Choice,
		Default: "sluice",
		Choices: []string{"sluice", "postgres"},
		Help: "default SQL dialect for queries and new gold tables; with postgres, a query either returns the same result as PostgreSQL or " +
			"is rejected",
		set: asText(func(s *Settings) *string { return &s.QueryDialect }),
	},
	{
		Name:        "mysql.listen",
		Kind:        Address,
		DefaultText: "empty: off",
		Help: "address on which to accept MySQL protocol clients, such as 127.0.0.1:3306; it uses the access control and TLS settings of the " +
			"REST API",
		set: asText(func(s *Settings) *string { return &s.MySQLListen }),
	},
	{
		Name:    "iceberg.interval",
		Kind:    Duration,
		Default: "10s",
		Help:    "how far readers of the Iceberg catalog may lag behind a table",
		set:     as(duration, func(s *Settings) *time.Duration { return &s.IcebergInterval }),
	},
	{
		Name:        "catalog.url",
		Kind:        Text,
		DefaultText: "empty: none",
		Help: "catalog for the tables of lake.url: iceberg+https://HOST/PATH?warehouse=NAME or iceberg+glue://?region=REGION; for Delta " +
			"tables, glue://?region=REGION or unity+https://HOST/CATALOG",
		set: asText(func(s *Settings) *string { return &s.Catalog.URL }),
	},
	{
		Name:        "catalog.token",
		Kind:        Text,
		DefaultText: "empty",
		Help:        "bearer token for the catalog",
		set:         asText(func(s *Settings) *string { return &s.Catalog.Token }),
		secret:      true,
	},
	{
		Name:        "catalog.credential",
		Kind:        Text,
		DefaultText: "empty",
		Help:        "OAuth2 client credentials for an Iceberg catalog or Unity Catalog, as ID:SECRET",
		set:         asText(func(s *Settings) *string { return &s.Catalog.Credential }),
		secret:      true,
	},
	{
		Name:    "catalog.interval",
		Kind:    Duration,
		Default: "1m",
		Help:    "how often a changing table is published in an Iceberg catalog; in a new lake, the default depends on the table",
		set:     as(duration, func(s *Settings) *time.Duration { return &s.CatalogInterval }),
	},
	{
		Name:        "catalog.prefix",
		Kind:        Text,
		DefaultText: "empty",
		Help:        "prefix for database names in the catalog at catalog.url; for example, prod_ results in prod_silver",
		set:         asText(func(s *Settings) *string { return &s.Catalog.Prefix }),
	},
	{
		Name:    "catalog.storage",
		Kind:    Choice,
		Default: "lake",
		Choices: []string{"lake", "catalog"},
		Help:    "where the files of a new entry in an Iceberg catalog are; catalog copies them to a location that the catalog chooses",
		set:     as(sinkcatalog.ParseStorage, func(s *Settings) *sinkcatalog.Storage { return &s.CatalogEntries.Storage }),
	},
	{
		Name:    "catalog.format.version",
		Kind:    Choice,
		Default: "2",
		Choices: []string{"2", "3"},
		Help:    "format version of a new entry in an Iceberg catalog",
		set:     as(sinkcatalog.ParseFormatVersion, func(s *Settings) *int { return &s.CatalogEntries.FormatVersion }),
	},
	{
		Name:        "catalog.bronze",
		Kind:        Switch,
		DefaultText: "true, but you must set it for copies, and for the entries of a sink that hides columns",
		Help:        "whether bronze tables and dead letters, which masks do not cover, are in catalog.url and in the node's Iceberg catalog",
		set: func(s *Settings, _, text string) error {
			publishes, err := boolean(text)
			s.HidesBronze = !publishes
			s.CopiesBronze = publishes
			return err
		},
	},
	{
		Name:        "peer.listen",
		Kind:        Address,
		DefaultText: "127.0.0.1:8093, or :8093 with cluster.secret, peer.tls.cert or access.required=false",
		Help: "address on which this node listens for Raft traffic and requests from " +
			"other nodes",
		set: asText(func(s *Settings) *string { return &s.PeerListen }),
	},
	{
		Name:        "peer.advertised",
		Kind:        Address,
		DefaultText: "host name and port of peer.listen",
		Help:        "address at which other nodes reach this node",
		set:         asText(func(s *Settings) *string { return &s.PeerAdvertised }),
	},
	{
		Name:        "cluster.join",
		Kind:        List,
		DefaultText: "empty: a single-node cluster",
		Help:        "other nodes to join, as a comma-separated list of host:port; the list may include this node",
		set:         as(peers, func(s *Settings) *[]string { return &s.ClusterJoin }),
	},
	{
		Name:    "cluster.failure.timeout",
		Kind:    Duration,
		Default: "1s",
		Help: "roughly how long a node may be silent before its tasks move or a new leader is elected, from 1s to 10s; raise it for slow " +
			"networks and throttled containers",
		set: as(failureTimeout, func(s *Settings) *time.Duration { return &s.FailureTimeout }),
	},
	{
		Name:        "peer.tls.ca",
		Kind:        Text,
		DefaultText: "empty: no TLS",
		Help: "PEM file with the CA certificates for all nodes, which is reloaded when it changes; set it with peer.tls.cert and " +
			"peer.tls.key to enable mutual TLS between nodes",
		set: asText(func(s *Settings) *string { return &s.PeerTLS.CA }),
	},
	{
		Name:        "peer.tls.cert",
		Kind:        Text,
		DefaultText: "empty",
		Help: "PEM file with this node's certificate for the host in peer.advertised; it must be valid for server and client authentication, " +
			"and is reloaded when it changes",
		set: asText(func(s *Settings) *string { return &s.PeerTLS.Cert }),
	},
	{
		Name:        "peer.tls.key",
		Kind:        Text,
		DefaultText: "empty",
		Help:        "PEM file with the private key of the certificate",
		set:         asText(func(s *Settings) *string { return &s.PeerTLS.Key }),
	},
	{
		Name:    "peer.tls.optional",
		Kind:    Switch,
		Default: "false",
		Help: "also communicate with nodes that have no TLS, so that cluster.secret or certificates can be added or removed one node " +
			"at a time; anyone who can reach peer.listen may join while it is set",
		set: as(boolean, func(s *Settings) *bool { return &s.PeerTLSOptional }),
	},
	{
		Name:        "cluster.secret",
		Kind:        Text,
		DefaultText: "empty",
		Help:        "shared secret of at least 16 characters; when it is set, nodes communicate over TLS and cannot join without it",
		set:         as(clusterSecret, func(s *Settings) *string { return &s.ClusterSecret }),
		secret:      true,
	},
	{
		Name:        "cluster.secret.previous",
		Kind:        Text,
		DefaultText: "empty",
		Help: "the secret that cluster.secret or peer.tls.cert replaces; while it is set, this node also communicates with nodes that " +
			"have only that secret",
		set:    as(clusterSecret, func(s *Settings) *string { return &s.PreviousClusterSecret }),
		secret: true,
	},
	{
		Name:        "rest.tls.cert",
		Kind:        Text,
		DefaultText: "empty: plain HTTP",
		Help:        "PEM file with the TLS certificate of the REST API; it is reloaded when it changes",
		set:         asText(func(s *Settings) *string { return &s.RESTTLS.Cert }),
	},
	{
		Name:        "rest.tls.key",
		Kind:        Text,
		DefaultText: "empty",
		Help:        "PEM file with the private key of the certificate",
		set:         asText(func(s *Settings) *string { return &s.RESTTLS.Key }),
	},
	{
		Name:        "rest.tls.client.ca",
		Kind:        Text,
		DefaultText: "empty",
		Help:        "PEM file with the CA certificate for client certificates; such a client is authenticated as cert:COMMON-NAME",
		set:         asText(func(s *Settings) *string { return &s.RESTTLS.ClientCA }),
	},
	{
		Name:        "access.users",
		Kind:        Text,
		DefaultText: "empty",
		Help:        "file of user names and bcrypt hashes for basic authentication; create its lines with sluice auth user",
		set:         asText(func(s *Settings) *string { return &s.Access.Users }),
	},
	{
		Name:        "access.tokens",
		Kind:        Text,
		DefaultText: "empty",
		Help:        "file of names and hashes of bearer tokens; create its lines with sluice auth token",
		set:         asText(func(s *Settings) *string { return &s.Access.Tokens }),
	},
	{
		Name:        "access.rules",
		Kind:        Text,
		DefaultText: "empty: the only account has all permissions",
		Help:        "YAML file with the access rules that grant permissions to callers; it is required if there is more than one account",
		set:         asText(func(s *Settings) *string { return &s.Access.Rules }),
	},
	{
		Name:        "access.oidc.issuer",
		Kind:        Text,
		DefaultText: "empty",
		Help:        "URL of the OpenID provider whose tokens are accepted",
		set:         asText(func(s *Settings) *string { return &s.Access.OIDC.Issuer }),
	},
	{
		Name:        "access.oidc.audience",
		Kind:        Text,
		DefaultText: "empty",
		Help:        "audience that OpenID tokens must contain",
		set:         asText(func(s *Settings) *string { return &s.Access.OIDC.Audience }),
	},
	{
		Name:        "access.oidc.keys",
		Kind:        Text,
		DefaultText: "taken from the issuer's discovery document",
		Help: "URL of the OpenID provider's " +
			"signing keys (JWKS)",
		set: asText(func(s *Settings) *string { return &s.Access.OIDC.Keys }),
	},
	{
		Name:    "access.oidc.name",
		Kind:    Text,
		Default: "sub",
		Help:    "token claim that contains the caller's name",
		set:     asText(func(s *Settings) *string { return &s.Access.OIDC.Name }),
	},
	{
		Name:    "access.oidc.groups",
		Kind:    Text,
		Default: "groups",
		Help:    "token claim that contains the caller's groups",
		set:     asText(func(s *Settings) *string { return &s.Access.OIDC.Groups }),
	},
	{
		Name:        "access.control.allow.origin",
		Kind:        Text,
		DefaultText: "empty: none",
		Help: "comma-separated origins (CORS) that may call the REST API from a browser with the user's credentials, such as " +
			"https://shop.example",
		set: asText(func(s *Settings) *string { return &s.AllowOrigin }),
	},
	{
		Name:        "access.control.allow.methods",
		Kind:        Text,
		DefaultText: "GET,POST,HEAD",
		Help: "HTTP methods allowed in cross-origin (CORS) " +
			"requests",
		set: asText(func(s *Settings) *string { return &s.AllowMethods }),
	},
	{
		Name:        "access.credentials.hosts",
		Kind:        List,
		DefaultText: "empty: only the node's own brokers and registries",
		Help: "additional hosts to which connectors may send the node's credentials when access control is enabled: host, host:port or " +
			"*.domain",
		set: as(hosts, func(s *Settings) *[]string { return &s.CredentialHosts }),
	},
	{
		Name:    "access.required",
		Kind:    Switch,
		Default: "true",
		Help: "keep each port that has no authentication on loopback, where Linux nodes serve only their own user, their group and root; " +
			"false opens such ports to everybody",
		set: as(boolean, func(s *Settings) *bool { return &s.AccessRequired }),
	},
	{
		Name:        "audit.log",
		Kind:        Text,
		DefaultText: "empty: the node's log, as logger audit",
		Help:        "audit log file, which records all changes and denied requests as JSON lines",
		set:         asText(func(s *Settings) *string { return &s.AuditLog }),
	},
	{
		Name:    "memory.limit",
		Kind:    Size,
		Default: "75%",
		Help: "maximum memory that the node may use; a percentage refers to the memory of the machine or cgroup, and a size above that " +
			"counts as 75%",
		set: as(size, func(s *Settings) *int64 { return &s.MemoryLimit }),
	},
	{
		Name:    "row.cache.limit",
		Kind:    Size,
		Default: "auto",
		Help: "maximum disk space in data.dir for the row cache, which speeds up histories and change data feeds; auto uses what is free " +
			"beyond a fifth of the disk and the size of the key indexes, and 0 turns the cache off",
		set: as(diskLimit, func(s *Settings) *int64 { return &s.RowCacheLimit }),
	},
	{
		Name:    "shutdown.timeout",
		Kind:    Duration,
		Default: "30s",
		Help:    "maximum time to wait for the node to drain before it stops anyway",
		set:     as(duration, func(s *Settings) *time.Duration { return &s.ShutdownTimeout }),
	},
	{
		Name:        "otel.endpoint",
		Kind:        Text,
		DefaultText: "the value of OTEL_EXPORTER_OTLP_ENDPOINT; empty: off",
		Help:        "OpenTelemetry collector for traces, such as http://localhost:4318",
		set:         asText(func(s *Settings) *string { return &s.OTelEndpoint }),
	},
	{
		Name:    "log.level",
		Kind:    Level,
		Default: "info",
		Choices: []string{"debug", "info", "warn", "error"},
		Help:    "lowest level that is logged",
		set:     as(level, func(s *Settings) *slog.Level { return &s.LogLevel }),
	},
	{
		Name:    "log.format",
		Kind:    Choice,
		Default: "auto",
		Choices: []string{"auto", "text", "json"},
		Help:    "log format; auto selects text on a terminal and JSON otherwise",
		set:     asText(func(s *Settings) *string { return &s.LogFormat }),
	},
	{
		Name:    "key.converter",
		Kind:    Text,
		Default: "org.apache.kafka.connect.json.JsonConverter",
		Help:    "default converter for connectors that do not set their own",
		set:     setConverter,
	},
	{
		Name:    "value.converter",
		Kind:    Text,
		Default: "org.apache.kafka.connect.json.JsonConverter",
		Help:    "default converter for connectors that do not set their own",
		set:     setConverter,
	},
	{
		Name:        "mirror.url",
		Kind:        Text,
		DefaultText: "empty",
		Help:        "database that sluice mirror uses when no URL is given; add more databases with mirror.databases.NAME.url",
		set:         asText(func(s *Settings) *string { return &s.Mirror.URL }),
		secret:      true,
	},
	{
		Name:        "mirror.password",
		Kind:        Text,
		DefaultText: "empty",
		Help: "password for the database at mirror.url, or a reference such as " +
			"${file:PATH:KEY}",
		set:    asText(func(s *Settings) *string { return &s.Mirror.Password }),
		secret: true,
	},
	{
		Name:        "mirror.name",
		Kind:        Text,
		DefaultText: "the database name in mirror.url, otherwise default",
		Help:        "name of the mirror, and of the source for mirror.url",
		set:         as(mirrorName, func(s *Settings) *string { return &s.Mirror.Name }),
	},
	{
		Name:        "mirror.data",
		Kind:        Text,
		DefaultText: "data/mirror-NAME",
		Help: "directory that stores all of a mirror's data; a mirror " +
			"ignores data.dir",
		set: asText(func(s *Settings) *string { return &s.Mirror.Data }),
	},
}

// Definitions lists all settings that have a name of their own, in the order of docs/configuration.md.
func Definitions() []Definition { return slices.Clone(definitions) }

func find(name string) (Definition, bool) {
	for _, d := range definitions {
		if d.Name == name {
			return d, true
		}
	}

	if strings.HasPrefix(name, mirrorDatabases) {
		return Definition{Name: name, Kind: Text, set: setMirrorDatabase, secret: true}, true
	}
	for _, p := range Prefixes {
		if strings.HasPrefix(name, p.Name) && len(name) > len(p.Name) {
			return Definition{Name: name, Kind: Text, Help: p.Help, set: p.set, secret: isMirror(name)}, true
		}
	}
	return Definition{}, false
}

// Nearest returns the known name that resembles name most, or "" if none does.
func Nearest(name string, known []string) string {
	return spelling.Nearest(name, known, max(2, len(name)/3))
}

func names() []string {
	out := make([]string, 0, len(definitions))
	for _, d := range definitions {
		out = append(out, d.Name)
	}
	return out
}
