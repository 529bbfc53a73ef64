package capture

import (
	"fmt"
	"net"
	"regexp"
	"slices"
	"strings"
	"time"
)

// Options is the configuration of a source. Defaults are filled in by whoever parses the keys.
type Options struct {
	// Name is the connector's name.
	Name string

	// Host, Port, User, Password and Database are database.{hostname,port,user,password,dbname}. Only PostgreSQL needs Database.
	// Host may be a list: see Servers.
	Host     string
	Port     int
	User     string
	Password string
	Database string
	// URL is mongodb.connection.string. It may hold a password.
	URL string
	TLS TLS
	// ServerID is database.server.id. With 0 the MySQL package derives one from Name.
	ServerID uint32

	// Slot is slot.name, SlotFailover slot.failover, and Publication publication.name.
	Slot         string
	SlotFailover bool
	Publication  string
	// PublicationMode is publication.autocreate.mode: "filtered", "all_tables" or "disabled".
	PublicationMode string
	// ViaPartitionRoot is publish.via.partition.root.
	ViaPartitionRoot bool

	// Schemas matches the schemas of PostgreSQL, and the databases of MySQL and MongoDB. Tables matches SCHEMA.TABLE, and Columns
	// SCHEMA.TABLE.COLUMN.
	Schemas, Tables, Columns List
	// Added has tables that count as selected whatever the lists say. Only a sink behind Debezium sets it.
	Added map[TableID]bool
	// FollowsExclusion reports whether a column is left out because Columns excludes a former name. It takes the Identity of an Entry and
	// the Number of its column. The source sets it, and it may be nil.
	FollowsExclusion func(identity string, number int) bool
	// IsCaptured reports whether the source already captures the table with this name or Identity. Such a table goes on although it
	// inherits from an excluded one, or is in a schema of the provider. The source sets it. If it is nil, all such tables go on, as they do
	// in Debezium.
	IsCaptured func(id TableID, identity string) bool
	// ExcludedFields has the entries of MongoDB's field.exclude.list.
	ExcludedFields []string
	// KeyColumns is message.key.columns.
	KeyColumns []KeyColumns

	// TopicPrefix is topic.prefix.
	TopicPrefix string
	// KeySchemas and ValueSchemas are {key,value}.converter.schemas.enable.
	KeySchemas, ValueSchemas bool
	// LosesShapes means that rows are compared with Debezium's records, which lack logpos.HeaderShapes.
	LosesShapes bool
	// Tombstones is tombstones.on.delete.
	Tombstones bool
	// Skipped is skipped.operations, as letters of "cudt".
	Skipped string
	// Placeholder is unavailable.value.placeholder. The prefix "hex:" is understood.
	Placeholder string
	Modes       Modes

	// SnapshotMode is snapshot.mode.
	SnapshotMode SnapshotMode
	// Readers is snapshot.max.threads, RangeRows incremental.snapshot.chunk.size, and Hold snapshot.hold.ms.
	Readers   int
	RangeRows int
	Hold      time.Duration
	// CopyOnSchemaChange is snapshot.on.schema.change.
	CopyOnSchemaChange bool
	// Follow is schema.follow. It is false if the other options forbid the copies that it needs.
	Follow bool

	// TempDir is a folder for transactions that do not fit into memory. It may not exist yet.
	TempDir string
}

// TLS says how connections to the database are secured.
type TLS struct {
	// Mode has PostgreSQL's words for all databases: "disable", "allow", "prefer", "require", "verify-ca" or "verify-full". It is empty
	// if the user has not chosen one. That means "prefer", but see AllowsPlainPassword.
	Mode string
	// RootCert, Cert and Key are paths of PEM files, or empty.
	RootCert, Cert, Key string
	KeyPassword         string
	// ChannelBinding and RequireAuth are channel_binding and require_auth of libpq, or empty.
	ChannelBinding, RequireAuth string
}

// AllowsPlainPassword reports whether a server may get the password itself without TLS. Anybody on the way to another machine could refuse
// TLS and then ask for the password, so that needs a mode which the user has chosen.
func (t TLS) AllowsPlainPassword(server net.Addr) bool {
	tcp, isTCP := server.(*net.TCPAddr)
	return t.Mode != "" || !isTCP || tcp.IP.IsLoopback()
}

// Modes says how values are encoded. Each has Debezium's words, and an empty one is Debezium's default.
type Modes struct {
	Decimal        string // decimal.handling.mode: precise, double, string
	Binary         string // binary.handling.mode: bytes, base64, base64-url-safe, hex
	Time           string // time.precision.mode: adaptive, adaptive_time_microseconds, connect, microseconds, nanoseconds, isostring
	Interval       string // interval.handling.mode: numeric, string
	Hstore         string // hstore.handling.mode: json, map
	UnsignedBigint string // bigint.unsigned.handling.mode: long, precise
}

// SnapshotMode says when tables are copied without being asked for.
type SnapshotMode string

// The values of snapshot.mode.
const (
	WhenNeeded  SnapshotMode = "when_needed"  // at the first start, and after a gap
	Initial     SnapshotMode = "initial"      // at the first start; a gap is a failure
	InitialOnly SnapshotMode = "initial_only" // as Initial, and the source stops reading once all tables are copied
	NoData      SnapshotMode = "no_data"      // never
	Always      SnapshotMode = "always"       // at each start of the task, and after a gap
)

// List is a pair of an include list and an exclude list. The zero value matches all names.
type List struct {
	Include, Exclude []*regexp.Regexp
}

// Pattern compiles an entry of a list, which matches whole names in any case.
func Pattern(expr string) (*regexp.Regexp, error) {
	if _, err := regexp.Compile(expr); err != nil {
		return nil, err
	}
	return regexp.Compile(`(?is)^(?:` + expr + `)$`)
}

// Matches reports whether the lists select a name.
func (l List) Matches(name string) bool {
	matches := func(r *regexp.Regexp) bool { return r.MatchString(name) }
	return (len(l.Include) == 0 || slices.ContainsFunc(l.Include, matches)) && !slices.ContainsFunc(l.Exclude, matches)
}

// Excludes reports whether the exclude list matches a name.
func (l List) Excludes(name string) bool { return !List{Exclude: l.Exclude}.Matches(name) }

// Expression returns the entry from which Pattern has made a pattern, as it is written in a list.
func Expression(pattern *regexp.Regexp) string {
	expr := strings.TrimSuffix(strings.TrimPrefix(pattern.String(), `(?is)^(?:`), `)$`)
	return strings.ReplaceAll(expr, ",", `\,`)
}

// KeyColumns is an entry of message.key.columns: in the tables that match, the columns that match are the key.
type KeyColumns struct {
	Table   *regexp.Regexp
	Columns []*regexp.Regexp
}

// Wants reports whether the lists select a table. The database's package leaves out its system tables itself.
func (o *Options) Wants(id TableID) bool {
	return o.Added[id] || (o.Schemas.Matches(id.Schema) && o.Tables.Matches(id.String()))
}

// KeyOf returns the names of the columns that are the key of a table's records: those of message.key.columns, or else primary.
func (o *Options) KeyOf(id TableID, columns, primary []string) ([]string, error) {
	var key []string
	for _, k := range o.KeyColumns {
		if !k.Table.MatchString(id.String()) {
			continue
		}

		for _, pattern := range k.Columns {
			if !slices.ContainsFunc(columns, pattern.MatchString) {
				return nil, &Finding{
					Table: id,
					Text: fmt.Sprintf("message.key.columns refers to a column that does not exist in table %s: choose "+
						"from its columns, which are %q", id, columns),
				}
			}

			for _, c := range columns {
				if pattern.MatchString(c) && !slices.Contains(key, c) {
					key = append(key, c)
				}
			}
		}
	}

	if key == nil {
		return primary, nil
	}
	return key, nil
}

// NewTable returns the shape of a table with the column lists and message.key.columns applied. It keeps columns. Primary has the
// names of the table's own key, in the key's order.
func (o *Options) NewTable(id TableID, columns []Column, primary []string) (*Table, error) {
	names := make([]string, len(columns))
	for i := range columns {
		names[i] = columns[i].Name
		columns[i].Hidden = !o.Columns.Matches(id.String() + "." + names[i])
	}
	key, err := o.KeyOf(id, names, primary)
	if err != nil {
		return nil, err
	}

	t := &Table{ID: id, Columns: columns}
	for _, name := range key {
		i := slices.Index(names, name)
		if i < 0 {
			return nil, &Finding{
				Table: id,
				Text: fmt.Sprintf("column %s of the key of table %s is not in the database's log: choose other "+
					"columns in message.key.columns", name, id),
			}
		}
		t.Key = append(t.Key, i)
	}

	return t, nil
}
