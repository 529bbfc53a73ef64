//go:build real

package pages

import (
	"encoding/binary"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/connectors/cdc/serde"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/cdctest"
)

// largeID is the first integer that JavaScript rounds, to its predecessor.
const largeID = 1<<53 + 1

const shownKeys = ".records td.key"

// search filters the records by one field, and waits for the records with some keys.
func (s session) search(t *testing.T, field, text string, keys ...string) {
	t.Helper()
	click(t, s.Page, "Clear")
	fill(t, s.Page, ".record-filter [name="+field+"]", text)
	click(t, s.Page, "Search")
	s.Wait(t, `document.querySelector(".record-list:not([aria-busy])")`)
	s.awaitTexts(t, shownKeys, keys...)
}

// writeInOrder returns a function that writes each record with a later time than the one before.
func writeInOrder(br *broker.Broker, topic string) func(partition int32, key, value string) {
	br.Topic(topic, 2)
	at := time.Now().Add(-time.Hour)

	return func(partition int32, key, value string) {
		at = at.Add(time.Second)
		record := broker.Rec(topic, partition, key, value)
		record.Timestamp = at
		br.Put(record)
	}
}

func TestRecordsOfBronze(t *testing.T) {
	br := broker.Start(t)
	s := newSession(t, br)

	findTheEventOfARow(t, s, br)
	readKeysWithoutSchemas(t, s, br)
	findEscapedLetters(t, s, br)
	readAvro(t, s, br)
	readAppendedEvents(t, s, br)
	turnPagesOfRecords(t, s, br)
}

func findTheEventOfARow(t *testing.T, s session, br *broker.Broker) {
	const (
		id     = `{"field":"id","type":"int64"}`
		fields = id + `,{"field":"who","type":"string"},` +
			`{"field":"total","type":"bytes","name":"org.apache.kafka.connect.data.Decimal","parameters":{"scale":"2"}}`
		large = "id=9007199254740993"
	)

	key := func(n int) string {
		return `{"schema":{"type":"struct","version":1,"fields":[` + id + `]},"payload":` + cdctest.ID(n) + "}"
	}
	row := func(n int, total string) string { return fmt.Sprintf(`{"id":%d,"who":%q,"total":%q}`, n, odd2, total) }

	write := writeInOrder(br, "orders")
	for i, n := range []int{1, 11, largeID - 1, largeID} {
		write(int32(i%2), key(n), cdctest.Event{Fields: fields, After: row(n, "B9A="), LSN: i + 1}.String())
	}
	write(1, key(largeID), cdctest.Event{Fields: fields, Op: "u", Before: row(largeID, "B9A="), After: row(largeID, "+w=="), LSN: 5}.String())
	write(0, key(2), cdctest.Event{Fields: fields, After: row(2, "B9A="), LSN: 6}.String())

	s.put(t, odd1, map[string]string{"topics": "orders"})
	s.awaitRows(t, "silver/orders", 5)
	s.awaitRows(t, "bronze/orders", 6)

	s.open(t, "/tables/silver/orders")
	press(t, s.Page, `[aria-label="Why? id 9007199254740993"]`)
	click(t, s.Page, "orders-1-2")
	s.awaitTexts(t, "dialog .changed > *", "total (changed)", "20.00", "-0.05")
	s.awaitTexts(t, "dialog tr:not(.changed) td:last-child", "9007199254740993", odd2)
	press(t, s.Page, "dialog summary")
	s.inspect(t, "record")

	click(t, s.Page, "All records with this key")
	s.awaitTexts(t, shownKeys, large, large)
	s.Wait(t, `!document.querySelector("dialog") && `+says(".gist", "^total 20.00 → -0.05 $"))

	s.search(t, "key", "1", "id=1")
	s.search(t, "key", "other=1")
	s.search(t, "text", "-0.05", large)
	s.search(t, "text", "struct") // Only the schemas have this word.
	s.search(t, "text", "int64")
}

func readKeysWithoutSchemas(t *testing.T, s session, br *broker.Broker) {
	const composite, quote = `shop="a, <b>ana</b>", n=7`, `it's 100% "?" \`

	write := writeInOrder(br, "mixed")
	write(0, `{"shop": "a, \u003cb>ana<\/b>", "n": 7}`, cdctest.Event{After: fmt.Sprintf(`{"id":1,%q:%q}`, odd1, quote), LSN: 1}.String())
	write(1, `{"schema":{"type":"struct","fields":[{"field":"id","type":"int32"}]},"payload":{"id":7}}`,
		cdctest.Event{Op: "u", Before: `{"id":7,"n":0}`, After: `{"id":7,"n":1}`, LSN: 2}.String())
	write(0, quote, odd1)
	write(0, "\x01\xff", "\x01\xfe")
	write(1, "", cdctest.Event{After: `{"id":3,"who":"M\u00fcller\/\u00d6z"}`, LSN: 3}.String())

	s.put(t, "mixed", map[string]string{"topics": "mixed", "cdc.format": "debezium", "silver.enabled": "false"})
	s.awaitRows(t, "bronze/mixed", 5)
	s.open(t, "/tables/bronze/mixed")
	s.awaitTexts(t, shownKeys, "none", "0x01ff", quote, "id=7", composite)
	s.awaitTexts(t, ".records ins") // The update's before image has only the key, and a filler.
	s.inspect(t, "records")

	// A large lake takes minutes to list, so the records must not wait for the table's name in the catalog.
	s.Wait(t, `performance.getEntriesByType("resource").some((r) => r.name.endsWith("mixed?catalog_name=false"))`)

	for _, key := range []string{"0x01ff", quote, "id=7", composite} {
		s.search(t, "key", key, key)
	}

	s.search(t, "key", "7", "id=7", composite)
	s.search(t, "key", ".*")
	s.search(t, "text", quote, quote, composite)
	s.search(t, "text", odd2, composite)
	s.search(t, "text", "<IMG", quote, composite)
	s.search(t, "text", "müller/Öz", "none")
	s.search(t, "text", "MÜLLER/öz", "none")
	s.search(t, "text", "' OR ''='")
	s.search(t, "text", "struct")
	s.search(t, "partition", "1", "none", "id=7")
	s.search(t, "offset", "1-", "none", "0x01ff", quote)

	s.open(t, "/tables/bronze/mixed?operation=undecoded")
	s.awaitTexts(t, shownKeys, "0x01ff", quote)
	s.Eval(t, `document.querySelector(".records tr:last-child button").focus()`, nil)
	s.Press(t, "Enter")
	s.awaitTexts(t, "dialog pre", quote, odd1)
}

// findEscapedLetters has JSON that escapes characters which need no escape.
func findEscapedLetters(t *testing.T, s session, br *broker.Broker) {
	const alphabet = "abcdefghijklmnopqrstuvwxyz_0123456789 .,:@-"

	var escaped string
	for _, character := range alphabet {
		escaped += fmt.Sprintf(`\u%04X`, character)
	}

	// A bronze table stores change events as their rows, and other records as their bytes.
	for _, format := range []string{"debezium", "append"} {
		topic := "escaped-" + format
		write := writeInOrder(br, topic)
		for i, who := range []string{`\u0041nn`, `Jo\u0061\u006eN \u003c4\u0032`, `Ann \u003c`, `\u0041my`, strings.Repeat(escaped, 20)} {
			write(0, cdctest.ID(i), cdctest.Event{After: fmt.Sprintf(`{"id":%d,"who":"%s"}`, i, who), LSN: i + 1}.String())
		}
		write(1, `{"id":"\u005aoe"}`, cdctest.Event{After: cdctest.ID(9), LSN: 9}.String())

		s.put(t, topic, map[string]string{"topics": topic, "cdc.format": format, "silver.enabled": "false"})
		s.awaitRows(t, "bronze/"+topic, 6)
		s.open(t, "/tables/bronze/"+topic)
		s.search(t, "text", "ann", "id=2", "id=1", "id=0")
		s.search(t, "text", "ANN <42", "id=1")
		s.search(t, "text", `\u0041m`, "id=3")
		s.search(t, "text", "zoe", "id=Zoe")
		s.search(t, "text", strings.Repeat(alphabet, 20), "id=4")
	}
}

func readAvro(t *testing.T, s session, br *broker.Broker) {
	const fields = `"fields":[{"name":"id","type":"long"},{"name":"who","type":["null","string"]}]`

	schemas := map[string]string{
		"/schemas/ids/1": `{"type":"record","name":"Key",` + fields + "}",
		"/schemas/ids/2": `{"type":"record","name":"Envelope","fields":[` +
			`{"name":"before","type":["null",{"type":"record","name":"Value",` + fields + `}]},{"name":"after","type":["null","Value"]},` +
			`{"name":"source","type":{"type":"record","name":"Source","fields":[{"name":"ts_ms","type":"long"},` +
			`{"name":"table","type":"string"}]}},{"name":"op","type":"string"}]}`,
	}

	registry := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintf(w, `{"schema":%q}`, schemas[r.URL.Path])
	}))
	t.Cleanup(registry.Close)

	const keyFrame, valueFrame = "\x00\x00\x00\x00\x01", "\x00\x00\x00\x00\x02"

	long := func(n int) string { return string(binary.AppendVarint(nil, int64(n))) }
	text := func(value string) string { return long(len(value)) + value }
	row := func(id int) string { return long(id) + long(1) + text(odd2) }
	shown := func(id int) string { return fmt.Sprintf("id=%d, who=%s", id, odd2) }

	// The encoding of 128 ends with that of 1.
	write := writeInOrder(br, "avro")
	for i, id := range []int{1, 128, -largeID} {
		write(int32(i%2), keyFrame+row(id), valueFrame+long(0)+long(1)+row(id)+long(i+1)+text("t")+text("c"))
	}
	write(0, keyFrame+row(-largeID), "")

	s.put(t, "avro", map[string]string{
		"topics":                              "avro",
		"value.converter":                     "io.confluent.connect.avro.AvroConverter",
		"value.converter.schema.registry.url": registry.URL,
	})
	s.awaitRows(t, "bronze/avro", 4)
	s.open(t, "/tables/bronze/avro")
	s.awaitTexts(t, shownKeys, shown(-largeID), shown(-largeID), shown(128), shown(1))
	s.awaitTexts(t, ".records .badge", "Tombstone", "Create", "Create", "Create")

	s.search(t, "key", shown(-largeID), shown(-largeID), shown(-largeID))
	s.search(t, "key", "1, "+odd2, shown(1))
	s.search(t, "key", "id=128", shown(128))
}

// readAppendedEvents has records that bronze stores only as bytes.
func readAppendedEvents(t *testing.T, s session, br *broker.Broker) {
	schemas := map[string]serde.Document{
		"/schemas/ids/1": {Type: serde.Avro, Schema: `{"type":"record","name":"Event","fields":[{"name":"cents","type":"long"}]}`},
		"/schemas/ids/2": {Type: serde.Protobuf, Schema: `syntax = "proto3"; message Event { sint64 cents = 1; }`},
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, schemas[r.URL.Path].Text()) }))
	t.Cleanup(server.Close)

	for topic, start := range map[string]string{"avro-events": "\x00\x00\x00\x00\x01", "proto-events": "\x00\x00\x00\x00\x02\x00\x08"} {
		event := func(cents int64) string { return string(binary.AppendVarint([]byte(start), cents)) }
		write := writeInOrder(br, topic)
		write(0, event(1), event(4711))
		write(1, event(2), event(815))

		s.put(t, topic, map[string]string{
			"topics":                              topic,
			"cdc.format":                          "append",
			"value.converter":                     "io.confluent.connect.avro.AvroConverter",
			"value.converter.schema.registry.url": server.URL,
		})

		s.awaitRows(t, "bronze/"+topic, 2)
		s.open(t, "/tables/bronze/"+topic)
		s.Wait(t, says(".gist", "cents 815"))
		s.search(t, "text", "4711", "cents=1")
		s.search(t, "key", "2", "cents=2")
	}
}

// turnPagesOfRecords has pages that end between two records with the same time and offset.
func turnPagesOfRecords(t *testing.T, s session, br *broker.Broker) {
	start := time.Now().UTC().Add(-time.Hour).Truncate(time.Minute)
	second := func(n int) time.Time { return start.Add(time.Duration(n) * time.Second) }
	write := func(n int) {
		record := broker.Rec("clicks", int32(n%3), strconv.Itoa(n), cdctest.ID(n))
		record.Timestamp = second(n / 30).Add(time.Millisecond)
		br.Put(record)
	}

	awaitRange := func(newest, oldest int) {
		t.Helper()

		var keys []string
		for n := newest; n >= oldest; n-- {
			keys = append(keys, strconv.Itoa(n))
		}
		s.awaitTexts(t, shownKeys, keys...)
	}

	br.Topic("clicks", 3)
	for n := range 120 {
		write(n)
	}
	s.put(t, "clicks", map[string]string{"topics": "clicks", "cdc.format": "append"})
	s.awaitRows(t, "bronze/clicks", 120)
	s.open(t, "/tables/bronze/clicks")
	awaitRange(119, 70)
	s.Wait(t, says(".gist", "id 119"))

	// A new record does not shift the older pages.
	write(120)
	s.awaitRows(t, "bronze/clicks", 121)
	click(t, s.Page, "Older")
	awaitRange(69, 20)
	click(t, s.Page, "Older")
	awaitRange(19, 0)
	s.Wait(t, button("Older")+".disabled")
	click(t, s.Page, "Newer")
	awaitRange(69, 20)

	s.open(t, fmt.Sprintf("/tables/bronze/clicks?from=%[1]s&until=%[1]s", second(1).Format(time.RFC3339)))
	awaitRange(59, 30)
	sound(t, s.Page, s.base)
}
