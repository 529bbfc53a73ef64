package sourceclass

import (
	"errors"
	"reflect"
	"runtime"
	"strings"
	"testing"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/worker/class"
)

func TestEachClassOfSourcesIsOffered(t *testing.T) {
	var names []string
	for _, c := range Classes() {
		names = append(names, c.Name)
		if _, err := c.Parse(cluster.Connector{Config: map[string]string{"name": "x", "connector.class": c.Name}},
			config.Defaults{}); err == nil {
			t.Errorf("%s accepts a configuration without a database", c.Name)
		}
	}

	expect(t, "the classes", names, config.SourceClasses())
	for kind, driver := range map[config.DatabaseKind]string{
		config.Postgres: "/postgres.",
		config.MySQL:    "/mysql.",
		config.MongoDB:  "/mongo.",
	} {
		if name := runtime.FuncForPC(reflect.ValueOf(openers[kind]).Pointer()).Name(); !strings.Contains(name, driver) {
			t.Errorf("%s is opened by %s", kind, name)
		}
	}
}

func TestASourceHasOneTaskAndWritesTheTopicsWithItsPrefix(t *testing.T) {
	c := shop(t, "topic.prefix=db")
	topics, tasks, err := c.Plan(t.Context(), class.Node{})
	must(t, err)
	expect(t, "the topics that it reads, and the tables that it writes", len(topics)+len(c.Claims(nil)), 0)
	expect(t, "the tasks", tasks, []cluster.Task{
		{ID: cluster.TaskID{Connector: "shop", Kind: cluster.PartitionTask, Topic: "_sluice.source.shop"}, Partitions: []int32{0}}})

	for topic, want := range map[string]bool{
		"db.public.a":   true,
		"db2.public.a":  false,
		"db":            false,
		"shop.public.a": false,
		"x.db.a":        false,
	} {
		expect(t, "it writes "+topic, c.Flows(nil, nil)[0].Matches(topic), want)
	}
}

// connectorList is a cluster with some connectors.
type connectorList struct {
	class.Cluster
	all []cluster.Connector
}

func (c connectorList) Connectors() []cluster.Connector { return c.all }

func TestCheckRefusesWhatAnotherSourceHas(t *testing.T) {
	const pg, mysql, mongo = config.PostgresSourceClass, config.MySQLSourceClass, config.MongoSourceClass
	const publication, manual = "publication.name=p", "publication.autocreate.mode=disabled"
	for _, c := range []struct {
		name, class  string
		ours, theirs string // settings, separated by spaces
		want         string
	}{
		{"the defaults", pg, "", "", ""},
		{"a slot", pg, "slot.name=s", "slot.name=s database.hostname=DB.example database.dbname=other", "slot.name"},
		{"a slot on another host", pg, "slot.name=s", "slot.name=s database.hostname=other.example", ""},
		{"a slot on another port", pg, "slot.name=s", "slot.name=s database.port=5433", ""},
		{"a publication that we filter", pg, publication, publication + " " + manual, "publication.name"},
		{"a publication that they filter", pg, publication + " " + manual, publication, "publication.name"},
		{"a publication that nobody filters", pg, publication + " " + manual, publication + " " + manual, ""},
		{"a publication in another database", pg, publication, publication + " database.dbname=other", ""},
		{"a publication on another host", pg, publication, publication + " database.hostname=other.example", ""},
		{"a prefix", pg, "", "topic.prefix=shop database.hostname=other.example", "topic.prefix"},
		{"derived server ids", mysql, "", "", ""},
		{"a server id", mysql, "database.server.id=7", "database.server.id=7", "database.server.id"},
		{"two server ids", mysql, "database.server.id=7", "database.server.id=8", ""},
		{"a server id on another host", mysql, "database.server.id=7", "database.server.id=7 database.hostname=other.example", ""},
		{"one MongoDB", mongo, "", "", ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			ours, theirs := props("shop", c.class, strings.Fields(c.ours)...), props("other", c.class, strings.Fields(c.theirs)...)
			mustParse(t, theirs)
			delete(theirs, "name")
			cluster := connectorList{all: []cluster.Connector{{Name: "shop", Config: ours}, sink("lake"),
				{Name: "other", Config: theirs}}}
			var key string
			for _, p := range mustParse(t, ours).Check(t.Context(), class.Node{Cluster: cluster}) {
				key = p.Key
				expect(t, "the reason names the other connector", strings.Contains(p.Reason, "connector other uses the same value"), true)
			}
			expect(t, "the setting that is refused", key, c.want)
		})
	}
}

func TestCheckConnectsOnlyIfItMay(t *testing.T) {
	for name, key := range map[string]string{
		config.PostgresSourceClass: "database.hostname",
		config.MySQLSourceClass:    "database.hostname",
		config.MongoSourceClass:    "mongodb.connection.string",
	} {
		t.Run(name, func(t *testing.T) {
			c, node := mustParse(t, props("shop", name)), class.Node{Cluster: connectorList{}}
			db := newFakeDB(t, c.Kind)
			expect(t, "the problems", len(c.Check(config.WithConnections(t.Context()), node)), 0)
			db.errs["connect"] = errors.New("the password is wrong")
			expect(t, "the problems while a user types", len(c.Check(t.Context(), node)), 0)
			expect(t, "the problems", c.Check(config.WithConnections(t.Context()), node),
				[]config.Problem{{Key: key, Reason: "the password is wrong"}})
		})
	}
}

func TestCheckWarnsOfAListEntryThatMatchesNothing(t *testing.T) {
	newFakeDB(t, config.Postgres, "orders", "tokens")
	c := shop(t, "table.exclude.list=public.orders,tokens")
	problems := c.Check(config.WithConnections(t.Context()), class.Node{Cluster: connectorList{}})
	expect(t, "the problems", problems, []config.Problem{{
		Note: true,
		Reason: "tokens in table.exclude.list matches no table that the source can read, so it excludes nothing; the nearest is " +
			"public.tokens. Write it as SCHEMA.TABLE, or remove it. Views are never read. A table that was already copied stays in the " +
			"lake: remove its topic from the sinks and from Kafka, and then delete its bronze and silver tables with `sluice table drop`",
	}})
}

func TestCheckShowsNoValuesOfReferences(t *testing.T) {
	newFakeDB(t, config.Postgres).errs["connect"] = errNoRoute
	expectHidden(t, "the problem", shop(t).Check(config.WithConnections(t.Context()), class.Node{Cluster: connectorList{}}))
}

func TestInspectReportsKafkaTheDatabaseAndSettingsThatLoseChanges(t *testing.T) {
	c := shop(t, "decimal.handling.mode=double")
	db := newFakeDB(t, config.Postgres)
	n := newFakeNode(t)
	db.findings = []capture.Finding{{Text: secretHost + " has no slot", Repair: "psql -h " + secretHost}}
	want := []capture.Finding{
		{Text: hostReference + " has no slot", Repair: "psql -h " + hostReference},
		{Text: "Decimals are rounded to about 15 digits.", Repair: "decimal.handling.mode=precise", Warning: true},
	}

	inspect := func(node class.Node) []capture.Finding {
		found, err := c.Inspect(t.Context(), node)
		must(t, err)
		return found
	}
	expect(t, "the findings", inspect(n.node()), want)
	expect(t, "the findings without Kafka", inspect(class.Node{}), want)

	w, err := n.client.Writer(t.Context(), "test")
	must(t, err)
	defer w.Close()
	must(t, w.Open(t.Context(), "_sluice.source.shop", c.config(nil).Topics))
	expect(t, "the number of findings with a topic of progress that is not compacted", len(inspect(n.node())), len(want)+1)

	n.kafkaErr = errors.New("no broker")
	expect(t, "the findings while Kafka is away", inspect(n.node()),
		append([]capture.Finding{{Text: "Kafka cannot be reached: no broker"}}, want...))
}

func TestTablesAreListedWithoutTheValuesOfReferences(t *testing.T) {
	c, db := shop(t), newFakeDB(t, config.Postgres, "a", "b")
	db.entries[1].Problem = &capture.Finding{Text: "not on " + secretHost, Repair: "psql -h " + secretHost}
	entries, err := c.Tables(t.Context())
	must(t, err)
	expect(t, "the tables", []capture.TableID{entries[0].ID, entries[1].ID}, []string{"public.a", "public.b"})
	expectHidden(t, "the problem", entries[1].Problem.Text)
	expectHidden(t, "its fix", entries[1].Problem.Repair)

	for _, call := range []string{"tables", "connect"} {
		db.errs[call] = errNoRoute
		_, err = c.Tables(t.Context())
		expectError(t, err, cluster.ErrInvalid, "no route to "+hostReference)
	}
}

func TestDropReportsWhatItHasRemoved(t *testing.T) {
	db := newFakeDB(t, config.Postgres)
	done, err := shop(t).Drop(t.Context())
	must(t, err)
	expect(t, "the result", done, []string{"The slot is dropped."})
	db.errs["connect"] = errNoRoute
	_, err = shop(t).Drop(t.Context())
	expectError(t, err, errNoRoute, "no route to "+hostReference)
}

func TestThePositionIsReadSetAndClearedInThePartitionOfDebezium(t *testing.T) {
	for name, key := range map[string]string{config.PostgresSourceClass: "server", config.MongoSourceClass: "server_id"} {
		t.Run(name, func(t *testing.T) {
			c, n := mustParse(t, props("shop", name, "topic.prefix=db")), newFakeNode(t)
			newFakeDB(t, c.Kind)
			ours, debezium := map[string]any{key: "db"}, map[string]any{"lsn": 7}
			set := func(partition, offset map[string]any) error {
				return c.SetPosition(t.Context(), n.node(), partition, offset)
			}
			position := func() any {
				partition, offset, err := c.Position(t.Context(), n.node())
				must(t, err)
				expect(t, "the partition", partition, ours)
				return offset["text"]
			}

			expect(t, "the position of a new source", position(), nil)
			for _, partition := range []map[string]any{ours, nil} {
				must(t, set(ours, debezium))
				expect(t, "the position", position(), "0/7")
				must(t, set(partition, nil))
				expect(t, "the position after it was cleared", position(), nil)
			}

			must(t, set(ours, debezium))
			for _, err := range []error{set(nil, debezium), set(map[string]any{key: "shop"}, debezium),
				set(map[string]any{key: "shop"}, nil)} {
				expectError(t, err, cluster.ErrInvalid, `{"`+key+`": "db"}`)
			}
			expect(t, "the position after requests that were refused", position(), "0/7")

			n.kafkaErr = errors.New("no broker")
			_, _, err := c.Position(t.Context(), n.node())
			expect(t, "the errors while Kafka is away", []error{err, set(ours, nil)}, []error{n.kafkaErr, n.kafkaErr})
		})
	}
}

func TestAPositionThatTheDatabaseRefusesIsAnInvalidRequest(t *testing.T) {
	c, db, n := shop(t), newFakeDB(t, config.Postgres), newFakeNode(t)
	set := func(cause error) error {
		db.errs["connect"] = cause
		return c.SetPosition(t.Context(), n.node(), map[string]any{"server": "shop"}, map[string]any{"lsn": 7})
	}

	expectError(t, set(&capture.Finding{Text: errNoRoute.Error()}), cluster.ErrInvalid, "no route to "+hostReference)
	expectError(t, set(&capture.GapError{Text: errNoRoute.Error()}), cluster.ErrInvalid, "no route to "+hostReference)
	outage := set(errNoRoute)
	expectError(t, outage, errNoRoute, "no route to "+hostReference)
	expect(t, "an outage is an invalid request", errors.Is(outage, cluster.ErrInvalid), false)
}
