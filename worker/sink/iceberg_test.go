package sink

import (
	"cmp"
	"fmt"
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
)

// change returns the next record of a topic with an event of PostgreSQL. An op of "last" is the last row of a snapshot.
func (l *topicLog) change(topic, table, op, key, before, after string) connectors.Record {
	snapshot, lsn := "false", l.tick()
	if op == "last" {
		op, snapshot = "r", "last"
	}
	return l.record(topic, 0, key, fmt.Sprintf(`{"op":%q,"ts_ms":1,"before":%s,"after":%s,"source":{"connector":"postgresql","name":"s",`+
		`"db":"d","schema":"public","table":%q,"lsn":%d,"ts_ms":%[5]d,"snapshot":%q}}`, op, cmp.Or(before, "null"), cmp.Or(after, "null"),
		table, lsn, snapshot))
}

func (l *topicLog) insert(topic, table string, id int) connectors.Record {
	return l.change(topic, table, "c", keyOf(id), "", keyOf(id))
}

func TestTruncateBehindATransformSparesOtherSourceTables(t *testing.T) {
	t.Parallel()
	var log topicLog
	table := newMergedTable(t, icebergSink+upsertsByID+debeziumSMT)
	table.merge(log.insert("a", "east", 1), log.insert("b", "west", 2))
	table.merge(log.insert("b", "west", 3), log.change("a", "east", "t", "", "", ""), log.change("b", "unrelated", "t", "", "", ""))
	table.want("id", "2 3")

	table.merge(log.insert("b", "north", 4))
	table.merge(log.change("b", "west", "t", "", "", ""))
	table.wantLetter("also has rows of other source tables")
	table.want("id", "2 3 4")
}

func TestTruncateSparesRowsOfAnUnknownSourceTable(t *testing.T) {
	t.Parallel()
	var log topicLog
	table := newMergedTable(t, icebergSink+upsertsByID+debeziumSMT)
	table.withoutPositions()
	table.merge(log.insert("a", "east", 1), log.insert("a", "west", 2))

	table.configure(icebergSink + upsertsByID + debeziumSMT)
	table.merge(log.insert("a", "east", 3), log.change("a", "east", "t", "", "", ""), log.change("b", "unrelated", "t", "", "", ""))
	table.wantLetter("rows whose source table is unknown")
	table.want("id", "1 2 3")
}

func TestTruncateSparesLateRowsOfOtherSourceTables(t *testing.T) {
	t.Parallel()
	var log topicLog
	table := newMergedTable(t, icebergSink+upsertsByID+debeziumSMT)
	first, lateEast, lateWest := log.insert("a", "east", 1), log.insert("a", "east", 2), log.insert("a", "west", 3)
	lateEast.Partition, lateWest.Partition = 1, 1

	table.merge(first, log.change("a", "east", "t", "", "", ""))
	table.merge(lateEast, lateWest)
	table.want("id", "3")
}

func TestTruncateThatTheDecoderRefusesDeletesNothing(t *testing.T) {
	t.Parallel()
	var log topicLog
	table := newMergedTable(t, icebergSink+upsertsByID+debeziumSMT)
	table.withoutPositions() // no decoder reads the envelopes
	table.merge(log.insert("a", "east", 1), log.insert("b", "west", 2))
	table.merge(log.change("a", "east", "t", "", "", ""))
	table.wantLetter("source table of the truncate cannot be read")
	table.want("id", "1 2")
}

func TestTruncateFollowsTheRoute(t *testing.T) {
	t.Parallel()
	for _, route := range []string{"_cdc.target .table.db.t.route-regex=public.east", "id .table.db.t.route-regex=1"} {
		var log topicLog
		table := newMergedTable(t, icebergSink+upsertsByID+debeziumSMT+".tables.route-field="+route)
		table.merge(log.insert("a", "east", 1), log.insert("a", "west", 2), log.change("a", "west", "t", "", "", ""))
		table.want("id", "1")
		table.merge(log.change("a", "east", "t", "", "", ""))
		table.want("id", "")
	}
}

func TestSnapshotBehindATransformDeletesMissingRowsOfItsTopic(t *testing.T) {
	t.Parallel()
	for isUpgraded, want := range map[bool]string{false: "1 3", true: "1 2 3"} {
		var log topicLog
		properties := icebergSink + upsertsByID + debeziumSMT + "silver.snapshot.sweep.max.percent=100"
		table := newMergedTable(t, properties)
		if isUpgraded { // Nothing shows then that row 2 is not from the beginning of the snapshot.
			table.withoutPositions()
		}
		table.merge(log.insert("a", "east", 1), log.insert("a", "east", 2), log.insert("b", "west", 3))

		table.configure(properties)
		table.merge(log.change("a", "east", "last", keyOf(1), "", keyOf(1)))
		table.merge(log.change("a", "east", "u", keyOf(1), "", keyOf(1)))
		table.want("id", want)
	}
}

func TestIDColumnsThatAreNotTheKeyOfTheSource(t *testing.T) {
	t.Parallel()
	var log topicLog
	table := newMergedTable(t, icebergSink+".tables.default-id-columns=code "+debeziumSMT)
	table.merge(log.change("a", "t", "c", keyOf(1), "", `{"id":1,"code":"x"}`))
	table.merge(log.change("a", "t", "u", keyOf(1), `{"id":1,"code":"x"}`, `{"id":1,"code":"y"}`))
	table.want("code", "y")

	table.merge(log.change("a", "t", "d", keyOf(1), `{"id":1,"code":""}`, ""))
	table.wantLetter("not the ID column code")

}

func TestDeleteWithoutItsRouteHasTheGuardsOfATombstone(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ source, key, route, letter string }{
		"NULL":                   {"t", keyOf(1), "null", ""},
		"empty":                  {"t", keyOf(1), `""`, ""},
		"another source table":   {"other", keyOf(1), "null", "several source tables"},
		"a wider key":            {"t", `{"id":1,"shop":2}`, "null", "does not match the ID columns"},
		"the key of another row": {"t", keyOf(2), "null", "no value in the route field code"},
	} {
		t.Run(name, func(t *testing.T) {
			var log topicLog
			table := newMergedTable(t, icebergSink+upsertsByID+debeziumSMT+".tables.route-field=code .table.db.t.route-regex=x")
			table.merge(log.change("a", "t", "c", keyOf(1), "", `{"id":1,"code":"x"}`))
			table.merge(log.change("a", "t", "c", keyOf(2), "", `{"id":2,"code":"x"}`))

			table.merge(log.change("a", c.source, "d", c.key, `{"id":1,"code":`+c.route+`}`, ""))
			if c.letter == "" {
				table.want("id", "2")
				return
			}
			table.wantLetter(c.letter)
			table.want("id", "1 2")
		})
	}
}

func TestDeleteWithoutRouteAndKeyIsADeadLetter(t *testing.T) {
	t.Parallel()
	var log topicLog
	table := newMergedTable(t, icebergSink+upsertsByID+".tables.cdc-field=op .tables.route-field=to .table.db.t.route-regex=t")
	table.merge(log.record("a", 0, "", `{"id":1,"to":"t"}`), log.record("a", 0, "", `{"id":2,"op":"U"}`))
	table.want("id", "1")

	table.merge(log.record("a", 0, "", `{"id":1,"op":"D"}`))
	table.wantLetter("no value in the route field to")
}

func TestOmittedValuesStayMasked(t *testing.T) {
	t.Parallel()
	var log topicLog
	table := newMergedTable(t, icebergSink+upsertsByID+debeziumSMT+
		"silver.columns.renames=mail:contact silver.columns.mask=contact,id silver.columns.mask.salt=s")
	table.merge(log.change("a", "t", "c", keyOf(1), "", `{"id":1,"mail":"ann","n":1}`))
	masked := table.rows("contact")
	if len(masked) != 64 {
		t.Fatalf("the masked value is %q", masked)
	}

	moved := log.change("a", "t", "c", keyOf(2), "", `{"id":2,"mail":"`+placeholder+`","n":2}`)
	moved.Headers = []connectors.Header{{Key: "__debezium.oldkey", Value: []byte(keyOf(1))}}
	table.merge(moved)
	table.want("contact,n", masked+",1 "+masked+",2")
}

func TestInfiniteDateBehindATransformIsRescued(t *testing.T) {
	t.Parallel()
	const (
		row = `"type":"struct","optional":true,"fields":[{"field":"id","type":"int32"},{"field":"n","type":"int32"},` +
			`{"field":"ends","type":"int32","optional":true,"name":"io.debezium.time.Date"}]`
		source = `{"field":"source","type":"struct","fields":[{"field":"connector","type":"string"},{"field":"db","type":"string"},` +
			`{"field":"schema","type":"string"},{"field":"table","type":"string"},{"field":"lsn","type":"int64"}]}`
		event = `{"schema":{"type":"struct","name":"s.public.t.Envelope","fields":[{"field":"before",` + row + `},{"field":"after",` + row +
			`},` + source + `,{"field":"op","type":"string"}]},"payload":{"before":null,"after":{"id":1,"n":7,"ends":2147483647},` +
			`"source":{"connector":"postgresql","db":"d","schema":"public","table":"t","lsn":8},"op":"c"}}`
	)

	for _, opener := range []string{upsertsByID + debeziumSMT, upsertsByID + unwrapSMT, debeziumSMT} {
		table := newMergedTable(t, icebergSink+opener)
		table.merge(new(topicLog).record("a", 0, keyOf(1), event))
		table.want("id,ends", "1,<nil>")
		if rescued := table.rows("_rescued_data"); !strings.Contains(rescued, `"ends":`) {
			t.Errorf("with %s, the row has rescued %s", opener, rescued)
		}
	}

	// The rescued text is part of a key with that column, so a delete needs it too.
	deleted := strings.NewReplacer(`"before":null,"after":`, `"after":null,"before":`, `"op":"c"`, `"op":"d"`, `"lsn":8`, `"lsn":9`)
	var log topicLog
	table := newMergedTable(t, icebergSink+upsertsByID+debeziumSMT+" .tables.default-id-columns=id,ends")
	table.merge(log.record("a", 0, keyOf(1), event))
	table.want("id", "1")
	table.merge(log.record("a", 0, keyOf(1), deleted.Replace(event)))
	table.want("id", "")
}

func TestTombstonesUnderUpserts(t *testing.T) {
	t.Parallel()
	const (
		routed = ".tables.route-field=to .table.db.t.route-regex=t "
		binary = "\x00\x00\x00\x01"
	)

	for name, c := range map[string]struct {
		properties, topic, key, want string
		isReported                   bool
	}{
		"the ID column":      {key: `{"id":1}`, want: "2"},
		"further fields":     {key: `{"id":1,"region":"eu"}`, want: "2"},
		"a single value":     {key: `1`, want: "2"},
		"a number as text":   {key: `"1"`, want: "2"},
		"no key":             {want: "1 2"},
		"other fields":       {key: `{"user":1}`, want: "1 2", isReported: true},
		"other text":         {key: `member-1`, want: "1 2", isReported: true},
		"unreadable":         {key: binary, want: "1 2", isReported: true},
		"ignored deletes":    {properties: "silver.delete.mode=ignore", key: `{"user":1}`, want: "1 2"},
		"appended":           {properties: ".tables.upsert-mode-enabled=false", key: `{"id":1}`, want: "1 2"},
		"routed":             {properties: routed, key: `{"id":1}`, want: "2"},
		"routed elsewhere":   {properties: routed, topic: "b", key: `{"id":1}`, want: "1 2"},
		"routed with a type": {properties: routed, key: `{"id":1,"type":"other"}`, want: "1 2", isReported: true},
	} {
		t.Run(name, func(t *testing.T) {
			var log topicLog
			table := newMergedTable(t, icebergSink+upsertsByID+c.properties)
			table.merge(log.record("a", 0, "", `{"id":1,"to":"t"}`), log.record("a", 0, "", `{"id":2,"to":"t"}`))
			table.merge(log.record(cmp.Or(c.topic, "a"), 0, c.key, ""))
			table.want("id", c.want)

			if keys := table.notices.Keys("tombstones-ignored"); (len(keys) > 0) != c.isReported {
				t.Errorf("the notices are %v", keys)
			}
		})
	}
}

func TestTombstoneSparesARowIfKeysAreNotIDs(t *testing.T) {
	t.Parallel()
	for _, ids := range []string{upsertsByID, ".table.db.t.id-columns=id", ".tables.default-id-columns=code .table.db.t.id-columns=id"} {
		for keys, want := range map[[2]string]string{{"1", "2"}: "2", {"2", "1"}: "1 2"} {
			var log topicLog
			table := newMergedTable(t, icebergSink+ids)
			table.merge(log.record("a", 0, keys[0], `{"id":1}`), log.record("a", 0, keys[1], `{"id":2}`))
			table.merge(log.record("a", 0, "1", ""))
			table.want("id", want)

			if notices := table.notices.Keys("tombstones-ignored"); (len(notices) > 0) != (want == "1 2") {
				t.Errorf("with %s, the notices are %v", ids, notices)
			}
		}
	}
}

func TestTombstoneDeletesOnlyItsOwnRowIfTheIDIsMasked(t *testing.T) {
	t.Parallel()
	for keys, want := range map[[2]string]string{{"1", "2"}: "2", {"2", "1"}: "1 2"} {
		var log topicLog
		table := newMergedTable(t, icebergSink+upsertsByID+"silver.columns.mask=id silver.columns.mask.salt=s")
		table.merge(log.record("a", 0, keys[0], `{"id":1,"n":1}`), log.record("a", 0, keys[1], `{"id":2,"n":2}`))
		table.merge(log.record("a", 0, "1", ""))
		table.want("n", want)
	}
}

func TestTombstoneSparesARowIfNoKeyWasComparedWithItsID(t *testing.T) {
	t.Parallel()
	var log topicLog
	table := newMergedTable(t, icebergSink+upsertsByID)
	upserts := table.cfg
	table.cfg = newMergedTable(t, "connector.class=LakehouseSink silver.keys=id").cfg // like release 0.6, it compares no keys
	table.merge(log.record("a", 0, "2", `{"id":1}`))
	table.cfg = upserts
	table.merge(log.record("a", 0, "1", ""))
	table.want("id", "1")

	if notices := table.notices.Keys("tombstones-ignored"); len(notices) != 1 {
		t.Errorf("the notices are %v", notices)
	}
}

func TestTombstoneAfterADeleteAddsNothing(t *testing.T) {
	t.Parallel()
	var log topicLog
	table := newMergedTable(t, icebergSink+upsertsByID+".tables.cdc-field=op .tables.route-field=to .table.db.t.route-regex=t")
	table.merge(log.record("a", 0, "", `{"id":1,"to":"t"}`), log.record("a", 0, "", `{"id":2,"to":"t"}`))
	table.merge(log.record("a", 0, keyOf(1), `{"id":1,"to":"other","op":"d"}`))
	table.merge(log.record("a", 0, keyOf(1), ""), log.record("a", 0, "k", `{"id":2,"to":"t","op":"d"}`), log.record("a", 0, "k", ""))
	table.want("id", "1")

	if keys := table.notices.Keys("tombstones-ignored"); len(keys) > 0 {
		t.Errorf("the notices are %v", keys)
	}
}

const routedToEast = ".tables.route-field=_cdc.target .table.db.t.route-regex=public.east "

func TestTombstoneWithoutItsDeleteEventDeletesItsRow(t *testing.T) {
	t.Parallel()
	for _, route := range []string{"", routedToEast} {
		var log topicLog
		remove := func(id int) connectors.Record { return log.change("a", "east", "d", keyOf(id), keyOf(id), "") }
		tombstone := func(id int) connectors.Record { return log.record("a", 0, keyOf(id), "") }

		table := newMergedTable(t, icebergSink+upsertsByID+debeziumSMT+route)
		table.merge(log.insert("a", "east", 1), log.insert("a", "east", 2), log.insert("a", "east", 3), log.insert("a", "east", 4))
		table.merge(remove(1), tombstone(1), log.insert("a", "east", 1))
		table.want("id", "1 2 3 4")

		table.merge(tombstone(1))            // It does not belong to the earlier delete of its key,
		table.merge(remove(2), tombstone(3)) // nor to that of another key.
		table.want("id", "4")

		table.merge(log.insert("a", "east", 3))
		table.want("id", "3 4")
		if keys := table.notices.Keys("tombstones-ignored"); len(keys) > 0 {
			t.Errorf("the notices are %v", keys)
		}
	}
}

func TestTombstoneSparesTheRowsOfOtherSourceTables(t *testing.T) {
	t.Parallel()
	var log topicLog
	table := newMergedTable(t, icebergSink+upsertsByID+debeziumSMT+routedToEast)
	table.merge(log.insert("a", "east", 1), log.insert("a", "west", 1), log.change("a", "west", "d", keyOf(1), keyOf(1), ""))

	for _, notices := range []int{0, 1} { // Only the first tombstone follows the delete event.
		table.merge(log.record("a", 0, keyOf(1), ""))
		table.want("id", "1")
		if keys := table.notices.Keys("tombstones-ignored"); len(keys) != notices {
			t.Errorf("the notices are %v, want %d", keys, notices)
		}
	}
}

func TestRoutedTombstoneSparesRowsOfAnUnknownSourceTable(t *testing.T) {
	t.Parallel()
	var log topicLog
	properties := icebergSink + upsertsByID + debeziumSMT + routedToEast
	table := newMergedTable(t, properties)
	table.withoutPositions()
	delete(table.cfg.Raw, "iceberg.tables.route-field") // like release 0.6, the table records nothing about its route
	table.merge(log.insert("a", "east", 1), log.insert("a", "west", 1))

	table.configure(properties)
	table.merge(log.insert("a", "east", 2), log.record("a", 0, keyOf(1), ""))
	table.want("id", "1 2")
	if keys := table.notices.Keys("tombstones-ignored"); len(keys) != 1 {
		t.Errorf("the notices are %v", keys)
	}
}

func TestRoutedTombstoneDeletesARowThatHadNoEnvelope(t *testing.T) {
	t.Parallel()
	var log topicLog
	table := newMergedTable(t, icebergSink+upsertsByID+unwrapSMT+
		"transforms.t.drop.tombstones=false .tables.route-field=to .table.db.t.route-regex=t")
	table.merge(log.record("a", 0, "", `{"id":1,"to":"t"}`), log.record("a", 0, "", `{"id":2,"to":"t"}`))
	table.merge(log.record("a", 0, keyOf(1), ""))
	table.want("id", "2")
}

func TestTombstoneOfAFilteredSourceTableSparesTheRowsOfOthers(t *testing.T) {
	t.Parallel()
	const filter = "transforms.f.type=org.apache.kafka.connect.transforms.Filter transforms.f.predicate=p predicates=p " +
		"predicates.p.type=org.apache.kafka.connect.transforms.predicates.HasHeaderKey predicates.p.name=skip "

	for _, order := range []string{"f,t", "t,f"} {
		for filtered, want := range map[string]string{"west": "1 2", "east": "2"} {
			t.Run(order+" "+filtered, func(t *testing.T) {
				var log topicLog
				table := newMergedTable(t, icebergSink+upsertsByID+debeziumSMT+routedToEast+filter+"transforms="+order)
				table.merge(log.insert("a", "east", 1), log.insert("a", "east", 2))

				event := log.change("a", filtered, "d", keyOf(1), keyOf(1), "")
				event.Headers = []connectors.Header{{Key: "skip", Value: []byte("yes")}}
				table.merge(event, log.record("a", 0, keyOf(1), ""))
				table.want("id", want)

				if keys := table.notices.Keys("tombstones-ignored"); (len(keys) > 0) != (filtered == "west") {
					t.Errorf("the notices are %v", keys)
				}
			})
		}
	}
}

func TestDeletesBehindExtractNewRecordState(t *testing.T) {
	t.Parallel()
	const kept, removed, rewritten = "1,<nil> 2,<nil>", "2,<nil>", "1,true 2,false"
	for options, want := range map[string]string{
		"":                                       removed,
		"delete.tombstone.handling.mode=drop":    kept,
		"delete.tombstone.handling.mode=rewrite": rewritten,
		"delete.tombstone.handling.mode=rewrite-with-tombstone": "2,false",
		"delete.tombstone.handling.mode=delete-to-tombstone":    removed,
		"delete.handling.mode=drop":                             kept,
		"delete.handling.mode=none":                             removed,
		"delete.handling.mode=rewrite":                          rewritten,
		"drop.tombstones=true":                                  kept,
		"drop.tombstones=false":                                 removed,

		"delete.handling.mode=rewrite transforms.t.add.fields=op .tables.cdc-field=__op": "2,false",
	} {
		t.Run(options, func(t *testing.T) {
			var log topicLog
			if options != "" {
				options = "transforms.t." + options
			}
			table := newMergedTable(t, icebergSink+upsertsByID+unwrapSMT+options)
			table.merge(log.insert("a", "t", 1), log.insert("a", "t", 2))
			table.merge(log.change("a", "t", "d", keyOf(1), keyOf(1), ""), log.record("a", 0, keyOf(1), ""))
			table.want("id,__deleted", want)
		})
	}
}

func TestConnectTimestampsAreInstantsInNewColumns(t *testing.T) {
	t.Parallel()
	event := func(atName string) string {
		field := func(name, logical string) string {
			return fmt.Sprintf(`{"field":%q,"type":"int64","name":%q}`, name, logical)
		}
		const connect = "org.apache.kafka.connect.data.Timestamp"
		return fmt.Sprintf(`{"schema":{"type":"struct","fields":[%s,%s,%s,{"field":"inner","type":"struct","fields":[%s]}]},`+
			`"payload":{"at":1000,"local":1000,"n":1000,"inner":{"at":1000}}}`,
			field("at", atName), field("local", "io.debezium.time.Timestamp"), field("n", ""), field("at", connect))
	}

	for first, want := range map[string]string{
		"org.apache.kafka.connect.data.Timestamp": "timestamp timestamp_ntz timestamp timestamp",
		"io.debezium.time.Timestamp":              "timestamp_ntz timestamp_ntz timestamp timestamp", // the column of release 0.6
	} {
		var log topicLog
		table := newMergedTable(t, icebergSink+transform+"TimestampConverter$Value transforms.t.field=n transforms.t.target.type=Timestamp")
		table.merge(log.record("a", 0, "", event(first)))
		row := table.rows("at,_rescued_data")
		table.merge(log.record("a", 0, "", event("org.apache.kafka.connect.data.Timestamp")))
		table.want("at,_rescued_data", row+" "+row)

		fields := table.snapshot().Schema().Fields
		if got := fmt.Sprint(fields[0].Type, fields[1].Type, fields[2].Type, fields[3].Type.Fields[0].Type); got != want {
			t.Errorf("the types are %s, want %s", got, want)
		}
	}
}

func TestSchemaAndPayloadAreMembersIfNoSchemaIsExpected(t *testing.T) {
	t.Parallel()
	const (
		noSchemas = "value.converter=org.apache.kafka.connect.json.JsonConverter value.converter.schemas.enable=false "
		envelope  = `{"op":"c","after":{"mail":"ann"},"source":{"table":"t"},"mail":"ann"}`
	)

	for properties, want := range map[string]string{
		icebergSink + noSchemas: "<nil>," + envelope,
		icebergSink + noSchemas + "silver.columns.exclude=mail,after.mail": `<nil>,{"op":"c","after":{},"source":{"table":"t"}}`,
		icebergSink + noSchemas + debeziumSMT:                              "ann,<nil>",
		icebergSink:                                                        "ann,<nil>",
		"connector.class=LakehouseSink cdc.format=append " + noSchemas:     "ann,<nil>",
	} {
		t.Run(strings.TrimPrefix(properties, icebergSink), func(t *testing.T) {
			table := newMergedTable(t, properties)
			table.merge(new(topicLog).record("a", 0, "", `{"schema":null,"payload":`+envelope+`}`))
			table.want("mail,payload", want)
		})
	}
}

func TestPayloadIsOpenedIfThePropertiesNameItsFields(t *testing.T) {
	t.Parallel()
	const opened, closed = "ann,<nil>", `<nil>,{"mail":"ann"}`
	for properties, want := range map[string]string{
		".tables.default-id-columns=mail":                                                 opened,
		".tables.route-field=mail .table.db.t.route-regex=ann":                            opened,
		".tables.route-field=payload.mail .table.db.t.route-regex=ann":                    closed,
		transform + "ExtractField$Value transforms.t.field=payload":                       opened,
		transform + "MaskField$Value transforms.t.fields=mail transforms.t.replacement=x": "x,<nil>",
	} {
		t.Run(properties, func(t *testing.T) {
			table := newMergedTable(t, icebergSink+"value.converter.schemas.enable=false "+properties)
			table.merge(new(topicLog).record("a", 0, "", `{"schema":null,"payload":{"mail":"ann"}}`))
			table.want("mail,payload", want)
		})
	}
}

func TestUnopenedSchemasInATableOfPayloadsAreReported(t *testing.T) {
	t.Parallel()
	const (
		converter = "value.converter=org.apache.kafka.connect.json.JsonConverter value.converter.schemas.enable="
		event     = `{"schema":{"type":"struct","fields":[{"field":"id","type":"int32"}]},"payload":{"id":1}}`
	)

	for _, transforms := range []string{"", " " + transform + "Flatten$Value"} {
		for first, want := range map[string]int{"true": 1, "false": 0} { // release 0.6 took any value for true
			var log topicLog
			table := newMergedTable(t, icebergSink+converter+first+transforms)
			table.merge(log.record("a", 0, "", event))
			table.configure(icebergSink + converter + "false" + transforms)
			table.merge(log.record("a", 0, "", event))

			if keys := table.notices.Keys("schemas-unopened"); len(keys) != want {
				t.Errorf("after %s%s, the notices are %v", first, transforms, keys)
			}
		}
	}
}
