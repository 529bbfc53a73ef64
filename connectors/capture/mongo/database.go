// Package mongo reads MongoDB 6.0.9 and later: the log by a change stream, and cuts by snapshot reads at one cluster time.
//
// A commit is a cluster time: its seconds in the upper 32 bits, its increment in the lower. All changes of a transaction share one, so
// the stream continues at a cluster time and not at the server's resume token, which could lie within a transaction or within an event
// that was split. A position also has a token of its own, the anchor, which shows whether the server still has the same history.
// The package changes nothing in the server, which keeps its oplog by size and not for a reader.
package mongo

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	driver "go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"
	"go.mongodb.org/mongo-driver/v2/mongo/readpref"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/internal/sys/delay"
)

const (
	connectTimeout = 10 * time.Second
	queryTimeout   = time.Minute
	closeTimeout   = 2 * time.Second
)

// The server's error codes that are told apart.
const (
	codeUnauthorized        = 13
	codeNotAuthenticated    = 18
	codeNamespaceNotFound   = 26
	codeQueryPlanKilled     = 175
	codeSnapshotTooOld      = 239
	codeSnapshotUnavailable = 246
	codeHistoryLost         = 286
)

func hasCode(err error, codes ...int) bool {
	server, ok := errors.AsType[driver.ServerError](err)
	return ok && slices.ContainsFunc(codes, server.HasErrorCode)
}

// database implements capture.Database.
type database struct {
	options *capture.Options
	config  *options.ClientOptions
	client  *driver.Client
	// server names the hosts, without the credentials of the connection string.
	server           string
	sharded, replica bool
	// excluded has the collections that the exclude list has left out of the last call of collections.
	excluded []capture.Excluded
	// inventory has all names that the same call has found.
	inventory capture.Inventory
}

// Open is a capture.Opener.
func Open(ctx context.Context, o *capture.Options) (capture.Database, error) {
	config := options.Client().SetServerSelectionTimeout(connectTimeout).SetAppName("sluice " + o.Name).ApplyURI(o.URL).
		SetReadPreference(readpref.Primary())
	if err := config.Validate(); err != nil {
		why := ": " + err.Error()
		if strings.Contains(o.URL, "@") || strings.Contains(strings.ToLower(o.URL), "password") {
			why = "" // the driver quotes parts of the string
		}
		return nil, &capture.Finding{Text: "mongodb.connection.string cannot be used" + why + ". Write it as " +
			"mongodb://USER:PASSWORD@HOST:PORT/?OPTIONS, with special characters percent-encoded, and check that its hosts and files exist"}
	}

	ambient := []string{"MONGODB-AWS", "MONGODB-OIDC"}
	if a := config.Auth; a != nil && a.Password == "" && slices.Contains(ambient, strings.ToUpper(a.AuthMechanism)) {
		return nil, &capture.Finding{Text: "authMechanism=" + a.AuthMechanism + " would present the node's own identity to the server: " +
			"use a user with a password, or a certificate"}
	}

	d := &database{options: o, config: config, server: "MongoDB at " + strings.Join(config.Hosts, ",")}
	var err error
	d.client, err = driver.Connect(config)
	if err != nil {
		return nil, &capture.Finding{Text: fmt.Sprintf("cannot connect to %s: %v. Correct mongodb.connection.string", d.server, err)}
	}

	hello, err := d.admin(ctx, "hello")
	if err != nil {
		d.Close()
		return nil, cmp.Or[error](ctx.Err(), d.explainConnect(err))
	}
	role, _ := hello.Lookup("msg").StringValueOK()
	_, d.replica = hello.Lookup("setName").StringValueOK()
	d.sharded = role == "isdbgrid"
	return d, nil
}

func (d *database) explainConnect(err error) *capture.Finding {
	if a := d.config.Auth; a != nil && (hasCode(err, codeNotAuthenticated) || strings.Contains(err.Error(), "auth error")) {
		return &capture.Finding{Text: fmt.Sprintf("%s rejected the password of user %q, or the user does not exist in database %q: correct the "+
			"user, the password or authSource in mongodb.connection.string", d.server, a.Username, cmp.Or(a.AuthSource, "admin"))}
	}

	cause := err.Error()
	if _, last, found := strings.Cut(cause, "Last error: "); found { // after a description of the whole topology
		cause, _, _ = strings.Cut(last, " }")
	}
	return &capture.Finding{Text: fmt.Sprintf("cannot connect to the primary of %s (%s): start the server, or correct "+
		"mongodb.connection.string; if the members' own names cannot be reached from here, add directConnection=true", d.server, cause)}
}

func (d *database) admin(ctx context.Context, command string) (bson.Raw, error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	return d.client.Database("admin").RunCommand(ctx, bson.D{{Key: command, Value: 1}}).Raw()
}

func disconnect(client *driver.Client) {
	ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	_ = client.Disconnect(ctx) // the sockets are closed in any case
}

func (d *database) Close() { disconnect(d.client) }

func (d *database) Dialect() capture.Dialect {
	return capture.Dialect{
		Connector: "mongodb",
		Fields: []capture.Field{
			{Name: "collection", Type: capture.String},
			{Name: "ord", Type: capture.Int32},
			{Name: "lsid", Type: capture.String, Optional: true},
			{Name: "txnNumber", Type: capture.Int64, Optional: true},
			{Name: "wallTime", Type: capture.Int64, Optional: true},
		},
	}
}

func commitOf(seconds, increment uint32) uint64 { return uint64(seconds)<<32 | uint64(increment) }

func timestamp(commit uint64) bson.Timestamp {
	return bson.Timestamp{T: uint32(commit >> 32), I: uint32(commit)}
}

func position(commit uint64) capture.Position {
	return capture.Position{Commit: commit, Text: fmt.Sprintf("Timestamp(%d, %d)", commit>>32, uint32(commit))}
}

// now returns the commit after the last write. A replica set that has just been initiated tells no time until it has made the keys
// with which it signs times, so now waits for that.
func (d *database) now(ctx context.Context) (uint64, error) {
	const pause = 100 * time.Millisecond
	deadline := time.Now().Add(connectTimeout)

	for {
		answer, err := d.admin(ctx, "ping")
		if err != nil {
			return 0, fmt.Errorf("asking %s for its time: %w", d.server, err)
		}

		seconds, increment, ok := answer.Lookup("operationTime").TimestampOK()
		switch {
		case ok:
			return commitOf(seconds, increment) + 1, nil
		case !d.sharded && !d.replica:
			return 0, d.noOplog()
		case time.Now().After(deadline):
			return 0, fmt.Errorf("%s has no cluster time yet: try again once a majority of its members are running", d.server)
		}

		delay.Sleep(ctx, pause) // If ctx ends, the next command fails.
	}
}

func (d *database) noOplog() *capture.Finding {
	return &capture.Finding{
		Text:   d.server + " is not a member of a replica set, so it has no oplog. A replica set with one member is enough",
		Repair: "mongod --replSet rs0 # with its other options; with access control also --keyFile\nmongosh --eval 'rs.initiate()'",
	}
}

func selects(o *capture.Options, id capture.TableID) bool {
	return !isSystem(id.Schema) && !strings.HasPrefix(id.Name, "system.") && o.Wants(id)
}

var systemDatabases = []string{"admin", "config", "local"}

func isSystem(database string) bool { return slices.Contains(systemDatabases, database) }

// databases returns those that the lists select and the user may see.
func (d *database) databases(ctx context.Context) ([]string, error) {
	names, err := d.visibleDatabases(ctx)
	return slices.DeleteFunc(names, d.ignores), err
}

func (d *database) ignores(name string) bool {
	return isSystem(name) || !d.options.Schemas.Matches(name)
}

func (d *database) visibleDatabases(ctx context.Context) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	names, err := d.client.ListDatabaseNames(ctx, bson.D{}, options.ListDatabases().SetAuthorizedDatabases(true))
	if err != nil {
		return nil, d.explain(err, "list the databases", "")
	}
	return names, nil
}

var plainPattern = regexp.MustCompile(`^\(\?is\)\^\(\?:([\w-]+)\)\$$`)

// scope returns the database to watch if the include list names exactly one, which needs no rights on the others. Otherwise it
// returns "".
func (d *database) scope(ctx context.Context) (string, error) {
	include := d.options.Schemas.Include
	if len(include) != 1 || !plainPattern.MatchString(include[0].String()) {
		return "", nil
	}
	names, err := d.databases(ctx) // the list matches in any case
	if len(names) > 1 {
		return "", nil
	}
	return append(names, plainPattern.FindStringSubmatch(include[0].String())[1])[0], err
}

// explain returns an error for something that could not be done in a database, or in all for "".
func (d *database) explain(err error, what, name string) error {
	a := d.config.Auth
	switch {
	case !hasCode(err, codeUnauthorized):
		return fmt.Errorf("cannot %s of %s: %w", what, d.server, err)
	case a == nil:
		return &capture.Finding{Text: d.server + " requires authentication: add a user and password to mongodb.connection.string"}
	}

	role := `{role: "readAnyDatabase", db: "admin"}`
	if name != "" {
		role = fmt.Sprintf(`{role: "read", db: %q}`, name)
	}
	return &capture.Finding{
		Text:   fmt.Sprintf("user %q may not %s of %s", a.Username, what, d.server),
		Repair: fmt.Sprintf("db.getSiblingDB(%q).grantRolesToUser(%q, [%s])", cmp.Or(a.AuthSource, "admin"), a.Username, role),
	}
}

// collection is an entry of the catalogue.
type collection struct {
	id         capture.TableID
	uuid       string
	timeSeries bool
	postImages bool
}

func (d *database) list(ctx context.Context, client *driver.Client, name string, filter bson.D) (found []collection, err error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()

	specs, err := client.Database(name).ListCollectionSpecifications(ctx, filter)
	if err != nil {
		return nil, d.explain(err, "list the collections in database "+name, name)
	}

	for _, s := range specs {
		c := collection{id: capture.TableID{Schema: name, Name: s.Name}, timeSeries: s.Type == "timeseries"}
		if s.UUID != nil {
			c.uuid = fmt.Sprintf("%x", s.UUID.Data)
		}
		c.postImages, _ = s.Options.Lookup("changeStreamPreAndPostImages", "enabled").BooleanOK()
		if s.Type != "view" {
			found = append(found, c)
		}
	}

	return found, nil
}

func (d *database) collections(ctx context.Context) (all []collection, err error) {
	names, err := d.visibleDatabases(ctx)
	if err != nil {
		return nil, err
	}

	d.excluded = nil
	d.inventory = capture.Inventory{Schemas: slices.Concat(names, systemDatabases)}
	for _, name := range slices.DeleteFunc(names, d.ignores) {
		some, err := d.list(ctx, d.client, name, bson.D{})
		if err != nil {
			return nil, err
		}

		for _, c := range some {
			d.inventory.Tables = append(d.inventory.Tables, c.id)
			if selects(d.options, c.id) {
				all = append(all, c)
			} else if d.options.Excludes(c.id) {
				d.excluded = append(d.excluded, capture.Excluded{ID: c.id, As: c.id, Identity: c.uuid})
			}
		}
	}

	slices.SortFunc(all, func(a, b collection) int { return a.id.Compare(b.id) })
	return all, nil
}

var _ capture.ExclusionLister = (*database)(nil)

// Excluded implements capture.ExclusionLister. It leaves out excluded databases, since a collection loses its identity when it is moved.
func (d *database) Excluded() []capture.Excluded { return d.excluded }

var _ capture.InventoryLister = (*database)(nil)

// Inventory implements capture.InventoryLister.
func (d *database) Inventory() capture.Inventory { return d.inventory }

func (c *collection) problem() *capture.Finding {
	if !c.timeSeries {
		return nil
	}
	return &capture.Finding{
		Table: c.id,
		Text: fmt.Sprintf("%s is a time series, for which MongoDB provides no change stream: add it to "+
			"collection.exclude.list", c.id),
	}
}

func (d *database) Tables(ctx context.Context) ([]capture.Entry, error) {
	all, err := d.collections(ctx)
	entries := make([]capture.Entry, len(all))
	for i, c := range all {
		entries[i] = capture.Entry{ID: c.id, Identity: c.uuid, Key: []string{"id"}, Stamp: c.uuid, Problem: c.problem()}
		limited, cancel := context.WithTimeout(ctx, queryTimeout)
		if !c.timeSeries { // an estimate may be missing
			entries[i].Rows, _ = d.client.Database(c.id.Schema).Collection(c.id.Name).EstimatedDocumentCount(limited)
		}
		cancel()
	}

	return entries, err
}

func (d *database) Changed(string, string) string { return "another collection has taken its name" }

func (d *database) Check(ctx context.Context) (findings []capture.Finding, err error) {
	if !d.sharded && !d.replica {
		return []capture.Finding{*d.noOplog()}, nil
	}
	all, err := d.collections(ctx)
	if err == nil {
		err = d.checkStream(ctx)
	}

	if f, ok := errors.AsType[*capture.Finding](err); ok {
		return []capture.Finding{*f}, nil
	} else if err != nil {
		return nil, err
	}

	var repairs []string
	for _, c := range all {
		if f := c.problem(); f != nil {
			findings = append(findings, *f)
		} else if !c.postImages {
			repairs = append(repairs, fmt.Sprintf("db.getSiblingDB(%q).runCommand({collMod: %q, changeStreamPreAndPostImages: {enabled: true}})",
				c.id.Schema, c.id.Name))
		}
	}

	if repairs != nil {
		findings = append(findings, capture.Finding{
			Warning:        true,
			SparesDebezium: true,
			Repair:         strings.Join(repairs, "\n"),
			Text: "some collections do not store post-images, so each update requires a query, and an update that is read late may contain a " +
				"later version of its document",
		})
	}

	if len(all) == 0 {
		findings = append(findings, capture.Finding{
			Warning: true,
			Text: d.server + " has no collection that matches the include and exclude " +
				"lists: correct database.include.list, and write the entries of collection.include.list as DATABASE.COLLECTION",
		})
	}
	return findings, nil
}

// checkStream finds out whether a change stream can be opened.
func (d *database) checkStream(ctx context.Context) error {
	info, err := d.admin(ctx, "buildInfo")
	if err != nil {
		return err
	}

	var build struct {
		Version string
		Numbers []int `bson:"versionArray"`
	}
	if err := bson.Unmarshal(info, &build); err != nil {
		return err
	}

	if slices.Compare(build.Numbers, []int{6, 0, 9}) < 0 {
		return &capture.Finding{
			ServerTooOld: true,
			Text: fmt.Sprintf("%s runs version %s, but the source requires 6.0.9 or later: upgrade the server, or read it with Debezium",
				d.server, build.Version),
		}
	}

	from, err := d.Attach(ctx)
	if err != nil {
		return err
	}
	l, err := d.Open(ctx, from, nil)
	if err == nil {
		l.Close()
	}
	return err
}

func (d *database) Attach(ctx context.Context) (capture.Position, error) {
	commit, err := d.now(ctx)
	return position(commit), err
}

func (d *database) Publish(context.Context, []capture.TableID) error { return nil }
func (d *database) Drop(context.Context) ([]string, error)           { return nil, nil }

func (d *database) End(ctx context.Context) (uint64, error) { return d.now(ctx) }

func (d *database) Retained(context.Context, capture.Position) (capture.Retention, error) {
	return capture.Retention{}, nil
}

// FromDebezium repeats the changes at the offset's cluster time, since Debezium may have stopped among them.
func (d *database) FromDebezium(_ context.Context, offset map[string]any) (capture.Position, error) {
	if offset["initsync"] == true || offset["initsync"] == "true" {
		return capture.Position{}, &capture.Finding{Text: "the offset was recorded during a Debezium snapshot, which cannot be resumed: start " +
			"the source without an offset, so that it copies the collections"}
	}

	token, _ := offset["resume_token"].(string) // the token's data, or the whole token as BSON in base64
	if raw, err := base64.StdEncoding.DecodeString(token); err == nil && bson.Raw(raw).Validate() == nil {
		token, _ = bson.Raw(raw).Lookup("_data").StringValueOK()
	}
	if commit, ok := tokenTime(token); ok {
		return position(commit), nil
	}

	sec, _ := offset["sec"].(json.Number)
	ord, _ := offset["ord"].(json.Number)
	seconds, err1 := strconv.ParseUint(sec.String(), 10, 32)
	increment, err2 := strconv.ParseUint(ord.String(), 10, 32)
	if err1 != nil || err2 != nil || seconds == 0 {
		return capture.Position{}, &capture.Finding{Text: `the offset has neither "resume_token" nor "sec" and "ord": pass the offset of ` +
			"a Debezium connector for MongoDB unchanged"}
	}
	return position(commitOf(uint32(seconds), uint32(increment))), nil
}
