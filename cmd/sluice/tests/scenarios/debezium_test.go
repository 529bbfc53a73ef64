package scenarios

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/expect"
)

// This file plays a database and its Debezium connector, including the faults that a real one cannot be made to have at a chosen moment.

const (
	signalTopic       = "signals"
	notificationTopic = "notifications"
	heartbeatTopic    = "__debezium-heartbeat.shop"
	shopPartitions    = 3
)

// shop is the database and the connector.
type shop struct {
	f        *fixture
	tables   map[string]*shopTable
	position int
	// notified counts the notifications, and answered the signals that were executed.
	notified, answered int
	signalReader       *kgo.Client
	signals            [][]string
	withheld           []*kgo.Record
	isMute             atomic.Bool
}

// shopTable has a row for each id. A column is NAME, whose value is the id, or NAME:string, whose value is the name and the id.
type shopTable struct {
	name         string
	columns, key []string
	ids          []int
}

type object = map[string]any

func (t *shopTable) image(columns []string, id int) (schema, row object) {
	row = object{}
	var fields []object
	for _, column := range columns {
		name, kind, isText := strings.Cut(column, ":")
		fields = append(fields, object{"field": name, "type": cmp.Or(kind, "int32"), "optional": false})
		row[name] = id
		if isText {
			row[name] = name + strconv.Itoa(id)
		}
	}

	return object{"type": "struct", "optional": true, "fields": fields}, row
}

func newShop(f *fixture) *shop {
	s := &shop{f: f, tables: map[string]*shopTable{}, position: 1000}
	for _, topic := range []string{signalTopic, notificationTopic, heartbeatTopic, "shop", "shop.public.orders", "shop.public.users"} {
		f.broker.Topic(topic, shopPartitions)
	}
	s.signalReader = f.broker.NewClient(kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{signalTopic: {0: kgo.NewOffset().AtStart()}}))

	for _, name := range []string{"orders", "users"} {
		s.tables[name] = &shopTable{name: name, columns: []string{"id", "total", "note:string"}, key: []string{"id"}}
		s.tables[name].ids = []int{1, 2, 3, 4, 5, 6}
	}

	if f.options["alike"] == "" {
		s.tables["users"].columns = []string{"id", "total", "name:string"}
	}
	if f.options["keyless"] != "" {
		s.tables["orders"].key = nil
	}
	s.snapshot([]string{"orders", "users"}, nil)

	f.background.Go(func() {
		for delay.Sleep(f.t.Context(), time.Second) {
			if !s.isMute.Load() {
				f.broker.Put(broker.Rec(heartbeatTopic, 0, `{"serverName":"shop"}`, toJSON(object{"ts_ms": time.Now().UnixMilli()})))
			}
		}
	})
	return s
}

// event returns the record of a change that the database has made some time ago.
func (s *shop) event(t *shopTable, id int, op, marker string, age time.Duration) *kgo.Record {
	source := object{"name": "shop", "table": t.name, "snapshot": marker, "ts_ms": time.Now().Add(-age).UnixMilli()}
	source["version"] = cmp.Or(s.f.options["version"], "3.5.0.Final")
	if s.f.options["mysql"] != "" {
		maps.Copy(source, object{"connector": "mysql", "db": "public", "server_id": 1, "file": "binlog.000001", "pos": s.position, "row": 0})
	} else {
		maps.Copy(source, object{"connector": "postgresql", "db": "shop", "schema": "public", "lsn": s.position})
		source["sequence"] = fmt.Sprintf(`["%d","%d"]`, s.position, s.position)
	}

	after, row := t.image(t.columns, id)
	before := maps.Clone(after)
	after["field"], before["field"] = "after", "before"
	schema := object{"type": "struct", "name": "shop.public." + t.name + ".Envelope", "fields": []object{before, after}}
	payload := object{"op": op, "source": source, "ts_ms": time.Now().UnixMilli(), "before": nil, "after": row}
	if op == "d" {
		payload["before"], payload["after"] = row, nil
	}

	key := ""
	if len(t.key) > 0 {
		key = withSchema(t.image(t.key, id))
	}
	return broker.Rec("shop.public."+t.name, int32(id%shopPartitions), key, withSchema(schema, payload))
}

func withSchema(schema, payload object) string {
	return `{"schema":` + toJSON(schema) + `,"payload":` + toJSON(payload) + "}"
}

// changeDatabase takes a table, a verb and its arguments.
func (f *fixture) changeDatabase(args []string) {
	options, args := cutOptions(args)
	s, t, verb := f.shop, f.shop.tables[args[0]], args[1]
	switch verb {
	case "create":
		s.tables[args[0]] = &shopTable{name: args[0], columns: []string{"id"}, ids: []int{1, 2, 3}}
		f.broker.Topic("shop.public."+args[0], shopPartitions)
		return
	case "columns":
		t.columns = args[2:]
		return
	case "key":
		t.key = args[2:]
		return
	}

	for _, word := range args[2:] {
		id := expect.Must(strconv.Atoi(word))
		t.ids = slices.DeleteFunc(t.ids, func(other int) bool { return other == id })
		if verb != "delete" {
			t.ids = append(t.ids, id)
		}

		s.position += 10
		if options["unlogged"] == "" {
			op := map[string]string{"insert": "c", "update": "u", "delete": "d"}[verb]
			f.broker.Put(s.event(t, id, op, "false", time.Duration(numberIn(options, "lag"))*time.Second))
		}
		pass(time.Second)
	}
}

func (s *shop) notify(kind string, data object) {
	time.Sleep(time.Millisecond)
	s.notified++
	data["connector_name"] = "shop"
	payload := object{"id": "x", "aggregate_type": "Initial Snapshot", "type": kind, "additional_data": data}
	payload["timestamp"] = time.Now().UnixMilli()
	s.f.broker.Put(broker.Rec(notificationTopic, int32(s.notified%shopPartitions), "", withSchema(object{"type": "struct"}, payload)))
}

// snapshot sends the rows of some tables. README.md lists the options.
func (s *shop) snapshot(tables []string, options map[string]string) {
	s.position += 10
	s.notify("STARTED", object{})

	for _, name := range tables {
		t := s.tables[name]
		records := s.snapshotRows(t)
		switch {
		case options["break"] != "":
			s.f.broker.Put(records[:2]...)
			return
		case options["mislabel"] != "":
			records[1].Value = bytes.Replace(records[1].Value, []byte(`"table":"`), []byte(`"table":"not_`), 1)
		case options["withhold"] != "": // The repeat makes up for the number of records, but not for that of keys.
			s.withheld = append(s.withheld, records[1])
			records[1] = s.snapshotRows(t)[2]
		}

		s.f.broker.Put(records...)
		rows := strconv.Itoa(len(t.ids) - numberIn(options, "undercount"))
		s.notify("TABLE_SCAN_COMPLETED", object{"scanned_collection": "public." + name, "status": "SUCCEEDED", "total_rows_scanned": rows})
	}

	s.notify("COMPLETED", object{})
}

func (s *shop) snapshotRows(t *shopTable) (records []*kgo.Record) {
	for i, id := range t.ids {
		marker := "true"
		switch i {
		case len(t.ids) - 1:
			marker = "last_in_data_collection"
		case 0:
			marker = "first_in_data_collection"
		}
		records = append(records, s.event(t, id, "r", marker, 0))
	}

	return records
}

// readSignals waits a moment for new signals, and notes the tables that each of them matches.
func (s *shop) readSignals() {
	ctx, cancel := context.WithTimeout(s.f.ctx, time.Second)
	defer cancel()

	for ctx.Err() == nil {
		for _, r := range s.signalReader.PollFetches(ctx).Records() {
			var signal struct {
				Type string
				Data struct {
					Type     string
					Patterns []string `json:"data-collections"`
				}
			}
			s.f.must(json.Unmarshal(r.Value, &signal))
			expect.Equal(s.f.t, []string{string(r.Key), signal.Type, signal.Data.Type}, []string{"shop", "execute-snapshot", "blocking"})

			pattern := regexp.MustCompile("^(" + strings.Join(signal.Data.Patterns, "|") + ")$")
			isOther := func(name string) bool { return !pattern.MatchString("public." + name) }
			s.signals = append(s.signals, slices.DeleteFunc(slices.Sorted(maps.Keys(s.tables)), isOther))
		}
	}
}

// answer waits for the next signal, and executes it.
func (s *shop) answer(options map[string]string) {
	for deadline := time.Now().Add(patience); len(s.signals) == s.answered; s.readSignals() {
		if time.Now().After(deadline) {
			s.f.t.Fatalf("no signal has arrived. The notices are:\n%s", s.f.readNotices(nil).output)
		}
	}

	s.answered++
	s.snapshot(s.signals[s.answered-1], options)
}

func (f *fixture) driveDebezium(args []string) {
	options, args := cutOptions(args)
	s := f.shop
	switch args[0] {
	case "answer":
		s.answer(options)
	case "snapshot":
		s.snapshot(args[1:], options)
	case "deliver":
		f.broker.Put(s.withheld...)
	case "notify":
		s.notify(args[1], object{})
	case "heartbeats":
		s.isMute.Store(args[1] == "off")
	case "write":
		f.broker.Put(broker.Rec(args[1], 0, "shop", args[2]))
	default:
		f.t.Fatalf("Debezium cannot %s", args[0])
	}
}
