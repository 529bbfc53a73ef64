package scenarios

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/internal/apitypes"
)

func TestSnapshotStories(t *testing.T) { forEachRun(t, snapshotStories, oneLayout, playSnapshotStory) }

func playSnapshotStory(t *testing.T, r run) {
	const firstWriteAfterSignal = 4
	r.playWithFaultAt(t, firstWriteAfterSignal)
}

// startBehindDebezium takes the place of start. With siblings, one task has both tables.
func (f *fixture) startBehindDebezium(args []string) {
	f.options, args = cutOptions(args)
	f.startNode()
	f.t.Cleanup(func() {
		f.faults.end()
		f.background.Wait()
		f.process.Load().kill()
	})

	f.shop = newShop(f)
	f.file = map[string]string{
		"connector.class":                       "LakehouseSink",
		"topics.regex":                          `shop\.public\..*`,
		"tasks.max":                             "2",
		"silver.path":                           "silver/${table}",
		"silver.columns.mask.salt":              salt,
		"schema.follow":                         "true",
		"schema.follow.delay.ms":                "6000",
		"debezium.connector.class":              "io.debezium.connector.postgresql.PostgresConnector",
		"debezium.topic.prefix":                 "shop",
		"debezium.signal.kafka.topic":           signalTopic,
		"debezium.notification.sink.topic.name": notificationTopic,
	}
	if f.options["mysql"] != "" {
		f.file["debezium.connector.class"] = "io.debezium.connector.mysql.MySqlConnector"
	}

	if !f.hasSiblings {
		for name := range f.shop.tables {
			f.file["topic.override.shop.public."+name+".silver.path"] = "silver/" + name
		}
	}

	f.editFile(args)
	f.request("PUT", "/connectors/"+sinkName+"/config", f.file, new(any))
	pass(5 * time.Second)
}

// listSignals returns the tables of each signal so far.
func (f *fixture) listSignals([]string) string {
	f.shop.readSignals()

	var all []string
	for _, tables := range f.shop.signals {
		all = append(all, cmp.Or(strings.Join(tables, ","), "unknown"))
	}
	return cmp.Or(strings.Join(all, "; "), "none")
}

// compareWithDatabase returns "equal", or else the columns and the ids that a silver table has.
func (f *fixture) compareWithDatabase(args []string) string {
	source, table := f.shop.tables[args[0]], f.snapshot("silver/"+args[0])
	var columns, got, want []string
	for _, field := range table.Schema().Fields {
		if !strings.HasPrefix(field.Name, "_") {
			columns = append(columns, field.Name)
		}
	}

	var ids []int
	for _, row := range f.scan(table) {
		maps.DeleteFunc(row, func(name string, _ json.RawMessage) bool { return !slices.Contains(columns, name) })
		got = append(got, toJSON(row))
		ids = append(ids, row.id())
	}

	for _, id := range source.ids {
		_, row := source.image(source.columns, id)
		want = append(want, toJSON(row))
	}

	slices.Sort(got)
	slices.Sort(want)
	slices.Sort(ids)
	if slices.Equal(got, want) && len(columns) == len(source.columns) {
		return "equal"
	}
	return strings.Join(columns, ",") + ": " + describeIDs(ids)
}

// readNotices prints the texts and the fixes of all notices.
func (f *fixture) readNotices([]string) (r result) {
	var notices []apitypes.Notice
	f.request("GET", "/sluice/v1/connectors/"+sinkName+"/notices", nil, &notices)
	for _, n := range notices {
		r.output += fmt.Sprintf("%s %s: %s\n%s\n", n.Kind, n.Table, n.Text, n.Repair)
	}
	return r
}
