package relay

import (
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/cdc/formats"
	"sluice.io/sluice/connectors/config"
)

// TestRows parses what Debezium sends for an outbox table, with and without its router.
func TestRows(t *testing.T) {
	t.Parallel()
	r := newRelay(Options{Topic: "outbox.event.customer"})
	var err error
	r.Router, err = formats.Default().New("outbox", cdc.Options{Config: map[string]string{config.OutboxTopics: ".*"}})
	if err == nil {
		r.Decoder, err = formats.Default().New("auto", cdc.Options{})
	}
	if err != nil {
		t.Fatal(err)
	}

	headers := func(pairs ...string) []connectors.Header {
		var out []connectors.Header
		for i := 0; i < len(pairs); i += 2 {
			out = append(out, connectors.Header{Key: pairs[i], Value: []byte(pairs[i+1])})
		}
		return out
	}

	const envelope = `{"before": null, "after": {"id": "e7", "aggregatetype": "customer", "aggregateid": "C1", "type": "Moved",
		"payload": "{\"city\": \"Porto\"}", "tenant": "t1"}, "source": {"connector": "postgresql", "db": "shop", "schema": "public",
		"table": "outbox", "lsn": 1, "ts_ms": 1}, "op": "OP", "ts_ms": 1}`
	with := func(columns string) string {
		return strings.NewReplacer("OP", "c", `"tenant": "t1"`, columns).Replace(envelope)
	}
	const typedRow = `{"schema": {"type": "struct", "fields": [{"field": "after", "type": "struct", "fields": [
		{"field": "id", "type": "bytes"}, {"field": "aggregateid", "type": "int64"}, {"field": "type", "type": "string"},
		{"field": "day", "type": "int32", "name": "io.debezium.time.Date"},
		{"field": "at", "type": "int64", "name": "io.debezium.time.MicroTimestamp"},
		{"field": "tags", "type": "array", "items": {"type": "string"}},
		{"field": "fee", "type": "bytes", "name": "org.apache.kafka.connect.data.Decimal", "parameters": {"scale": "2"}}]}]},
		"payload": {"after": {"id": "/wE=", "aggregateid": 7, "type": "Paid", "day": 1, "at": 1500000, "tags": ["a"], "fee": "BOI="},
		"source": {"connector": "postgresql", "table": "outbox", "lsn": 1, "ts_ms": 1}, "op": "c"}}`

	const typedEnvelope = `{"schema": {"type": "struct", "name": "shop.public.outbox.customer.Value", "fields": [
		{"field": "payload", "type": "struct", "name": "payload", "fields": [{"field": "rate", "type": "double"}]},
		{"field": "eventType", "type": "string"}, {"field": "at", "type": "int64", "name": "io.debezium.time.Timestamp"},
		{"field": "fee", "type": "bytes", "name": "org.apache.kafka.connect.data.Decimal", "parameters": {"scale": "2"}}]},
		"payload": {"payload": {"rate": 2.0}, "eventType": "Paid", "at": 1500, "fee": "BOI="}}`

	moved := headers("id", "e7", "eventType", "Moved")
	for _, c := range []struct {
		name, key, value string
		headers          []connectors.Header
		want, fault      string
	}{
		{
			name:    "the router's message",
			key:     "C1",
			value:   `{"city": "Porto"}`,
			headers: headers("id", "e7", "eventType", "Moved"),
			want:    `e7 customer/C1 Moved {"city": "Porto"} `,
		},
		{
			name:    "as text",
			key:     `"C1"`,
			value:   `"{\"city\": \"Porto\"}"`,
			headers: headers("id", "e7", "eventType", "Moved", "tenant", "t1"),
			want:    `e7 customer/C1 Moved {"city": "Porto"} {"tenant":"t1"}`,
		},
		{name: "no type", key: "C1", value: `{"city": "Porto"}`, headers: headers("id", "e7"), fault: "it has no type"},
		{name: "no object", key: "C1", value: `"moved"`, headers: headers("id", "e7", "eventType", "Moved"), fault: "not a JSON object"},
		{
			name:  "the row itself",
			key:   `{"id": "e7"}`,
			value: strings.Replace(envelope, "OP", "c", 1),
			want:  `e7 customer/C1 Moved {"city": "Porto"} {"tenant":"t1"}`,
		},
		{
			name:  "of a snapshot",
			key:   `{"id": "e7"}`,
			value: strings.Replace(envelope, "OP", "r", 1),
			want:  `e7 customer/C1 Moved {"city": "Porto"} {"tenant":"t1"}`,
		},
		{name: "no payload", key: "C1", headers: moved, want: "e7 customer/C1 Moved  "},
		{name: "a tombstone", key: "C1"},
		{name: "broken JSON", key: "C1", value: `{"city": `, headers: moved, fault: "not valid JSON"},
		{name: "a key in Avro, without converter", key: "\x00\x00\x00\x00\x01\x02A", headers: moved, fault: "key is not text"},
		{
			name:    "a header key",
			key:     "C1",
			value:   `{}`,
			headers: headers("id", "e7", "type", "Moved", "key", "k", "payload", "p"),
			want:    `e7 customer/C1 Moved {} {"key":"k","payload":"p"}`,
		},
		{
			name:    "a header with the aggregate",
			key:     "k",
			value:   `{}`,
			headers: headers("id", "e7", "type", "Moved", "aggregate_id", "C1"),
			want:    `e7 customer/C1 Moved {} `,
		},
		{
			name:    "an envelope",
			key:     "C1",
			value:   `{"payload": "{}", "id": "e7", "rate": 0.10, "Key": "k"}`,
			headers: moved,
			want:    `e7 customer/C1 Moved {} {"Key":"k","rate":"0.10"}`,
		},
		{
			name:    "an expanded envelope with its schema",
			key:     "C1",
			value:   typedEnvelope,
			headers: headers("id", "e7"),
			want:    `e7 customer/C1 Paid {"rate":2.0} {"at":"1970-01-01T00:00:01.5","fee":"12.50"}`,
		},
		{
			name:    "an expanded envelope without",
			key:     "C1",
			value:   `{"payload": {}, "type": "Paid"}`,
			headers: headers("id", "e7"),
			fault:   "it has no type",
		},
		{
			name:  "columns with like names",
			key:   `{"id": "e7"}`,
			value: with(`"key": "k", "event_id": 9, "event_type": "Left", "rate": 0.25`),
			want:  `e7 customer/C1 Left {"city": "Porto"} {"event_id":"9","key":"k","rate":"0.25","type":"Moved"}`,
		},
		{
			name:  "typed columns",
			key:   `{"id": "/wE="}`,
			value: typedRow,
			want:  `/wE= customer/7 Paid  {"at":"1970-01-01T00:00:01.5","day":"1970-01-02","fee":"12.50","tags":"[\"a\"]"}`,
		},
		{name: "a bare row", key: `{"id": "e7"}`, value: `{"id": "e7", "aggregateid": "C1", "type": "Moved"}`, want: "e7 customer/C1 Moved  "},
		{name: "a row that was marked as sent", key: `{"id": "e7"}`, value: strings.Replace(envelope, "OP", "u", 1)},
		{
			name: "a row that was taken away",
			key:  `{"id": "e7"}`,
			value: strings.NewReplacer("OP", "d", `"before": null, "after"`,
				`"after": null, "before"`).Replace(envelope),
		},
	} {
		rec := connectors.Record{Topic: "outbox.event.customer", Key: []byte(c.key), Value: []byte(c.value), Headers: c.headers}
		if c.value == "" {
			rec.Value = nil
		}

		rows, _, err := r.read([]connectors.Record{rec})
		got := ""
		for _, one := range rows {
			got += one.id + " " + one.aggregate + "/" + one.of + " " + one.event + " " + string(one.data) + " " + string(one.metadata)
		}
		if got != c.want || (err != nil) != (c.fault != "") || (err != nil && !strings.Contains(err.Error(), c.fault)) {
			t.Errorf("%s: %q, %v; want %q, %q", c.name, got, err, c.want, c.fault)
		}
	}
}

func TestTypeOfTopic(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ pattern, topics, model, want string }{ // want is of the first topic; empty: it tells none
		{`outbox\.event\..*`, "outbox.event.order outbox.event.customer", "", "order"},
		{`.*\.outbox\.event\.order`, "eu.outbox.event.order us.outbox.event.order", "", "order"},
		{`shop\..*`, "shop.order shop.customer", "", "order"},
		{`order|customer`, "order customer", "", "order"},
		{`(shop|crm)\.out\..*`, "shop.out.order", "", "order"},
		{`(.*)\.events`, "order.events customer.events", "", "order"},
		{`.*`, "shop.Order.events.v2", "", "Order"},
		{`outbox\.event\..*`, "outbox.event.order.v1", "", "order"},
		{`order\.changes`, "order.changes", "customer order", "order"},
		{`.*\.order`, "eu.order us.order", "order", "order"},
		{`(?<type>.*)-events|(?<type>.*)\.log`, "order.log", "", "order"},
		{`.*\.changes`, "order.changes", "", ""},
		{`shop\..*`, "shop.order.changes shop.customer.changes", "", ""},
		{`shop\.events`, "shop.events", "", ""},
		{`shop\..*`, "shop.public.outbox", "", ""},
		{`.*`, "events", "", ""},
		{`.*`, "order-events", "order", "order"},
		{`.*-events`, "order-events line-item-events", "", "order"},
		{`.*_events_v1`, "shop.line_item_events_v1", "", "line_item"},
		{`.*`, "shop-line-item-events", "item line-item", "line-item"},
		{`.*`, "order-events", "order order-events", "order-events"},
		{`outbox\.event\..*`, "outbox.event.line-item", "", "line-item"},
		{`outbox\.event\..*`, "outbox.event.calendar-event", "", "calendar-event"},
		{`.*`, "order-item-events", "order", ""},
		{`.*`, "order-v1 order-v2", "", ""},
		{`shop-events`, "shop-events", "", ""},
	} {
		n := Naming{Pattern: c.pattern, Topics: strings.Fields(c.topics), Types: strings.Fields(c.model)}
		if got, err := n.typeOf(n.Topics[0]); got != c.want || (err != nil) != (c.want == "") {
			t.Errorf("%+v: %q, %v", c, got, err)
		}
		n.Pattern = n.suggestion(n.Topics[0])
		pattern, _ := n.compile()
		if _, err := n.typeOf(n.Topics[0]); err != nil || !pattern.MatchString(n.Topics[len(n.Topics)-1]) {
			t.Errorf("%+v: with %s: %v", c, n.Pattern, err)
		}
	}
}
