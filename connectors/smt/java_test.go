package smt_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/cdc/flat"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/connectors/smt"
)

// trial is a transformation or predicate with one record.
type trial struct {
	Type    string            `json:"type"`
	Config  map[string]string `json:"config"`
	Topic   string            `json:"topic"`
	Value   *string           `json:"value"`
	Schemas string            `json:"schemas"`
	// Lenient reports whether Sluice may take a record that Kafka Connect refuses.
	Lenient bool `json:"-"`
}

// answer is the result of a trial.
type answer struct {
	Topic string  `json:"topic"`
	Value *string `json:"value"`
	Key   *string `json:"key"`
	Test  *bool   `json:"test"`
	Gone  bool    `json:"gone"`
	Error string  `json:"error"`
}

// recorded holds the answers of Kafka Connect 4.3.1 on Java 25, a line for each trial.
const recorded = "testdata/answers.jsonl"

// TestAgainstJava compares the transformations with recorded answers of Kafka Connect. If SLUICE_CONNECT_LIBS is the
// folder that .ci/stack/connect prints, it asks Kafka Connect again; SLUICE_RECORD=1 stores the answers.
func TestAgainstJava(t *testing.T) {
	t.Parallel()
	trials := trials()
	for i, a := range answers(t, trials, recorded, os.Getenv("SLUICE_CONNECT_LIBS")) {
		x := trials[i]
		want := a.text(t, x)
		got := ours(t, x)
		if want == "refused" && got != want && (strings.HasPrefix(x.Type, "MaskField") || strings.HasPrefix(x.Type, "InsertField")) {
			continue // Kafka Connect fails for a null value, a decimal with a scale, and a column that exists already; Sluice does not
		}
		if want == "refused" && got != want && x.Lenient {
			continue
		}

		if got != want {
			value := "null"
			if x.Value != nil {
				value = *x.Value
			}
			t.Errorf("%s %v of %s on %s\n%s\nKafka Connect returns\n%s", x.Type, x.Config, value, x.Topic, got, want)
		}
	}
}

// answers returns the answers to some trials that a file has recorded. If all folders of libraries are given, it asks their classes again.
func answers(t *testing.T, trials []trial, file string, libs ...string) []answer {
	t.Helper()
	out, err := os.ReadFile(file)

	if !slices.Contains(libs, "") {
		now := ask(t, libs, trials)
		if os.Getenv("SLUICE_RECORD") != "" {
			err = os.WriteFile(file, now, 0o644)
		} else if !bytes.Equal(now, out) {
			t.Errorf("Kafka Connect's answers differ from those in %s", file)
		}
		out = now
	}

	if err != nil {
		t.Fatal(err)
	}

	var all []answer
	for line := range bytes.Lines(out) {
		var a answer
		if err := json.Unmarshal(line, &a); err != nil {
			t.Fatal(err)
		}
		all = append(all, a)
	}

	if len(all) != len(trials) {
		t.Fatalf("%d answers to %d records", len(all), len(trials))
	}
	return all
}

// ask runs the trials with the classes in some folders of libraries.
func ask(t *testing.T, libs []string, trials []trial) []byte {
	t.Helper()
	var in, errors bytes.Buffer
	for _, x := range trials {
		if err := json.NewEncoder(&in).Encode(x); err != nil {
			t.Fatal(err)
		}
	}

	ctx, stop := context.WithTimeout(context.Background(), 3*time.Minute)
	defer stop()
	var classPath []string
	for _, folder := range libs {
		classPath = append(classPath, filepath.Join(folder, "*"))
	}

	java := exec.CommandContext(ctx, "java", "-cp", strings.Join(classPath, string(filepath.ListSeparator)), "testdata/Transforms.java")
	java.Stdin, java.Stderr = &in, &errors
	out, err := java.Output()
	if err != nil {
		t.Fatalf("%v\n%s", err, errors.String())
	}
	return out
}

// text returns Kafka Connect's result in the format of ours.
func (a *answer) text(t *testing.T, x trial) string {
	switch {
	case a.Error != "":
		return "refused"
	case a.Gone:
		return "gone"
	case a.Test != nil:
		return fmt.Sprint(*a.Test)
	}

	if x.Type == "ValueToKey" {
		a.Value = a.Key
	}
	return a.Topic + " " + row(change(t, trial{Topic: x.Topic, Value: a.Value}).After)
}

// ours returns the result of the chain.
func ours(t *testing.T, x trial) string {
	c := change(t, x)
	config := map[string]string{"transforms": "x", "transforms.x.type": x.Type}
	prefix, predicate := "transforms.x.", strings.HasPrefix(x.Type, "predicates.")
	if predicate {
		prefix = "predicates.p."
		config = map[string]string{
			"transforms":             "x",
			"transforms.x.type":      "Filter",
			"transforms.x.predicate": "p",
			"predicates":             "p",
			"predicates.p.type":      "org.apache.kafka.connect.transforms." + x.Type,
		}
	}

	for k, v := range x.Config {
		config[prefix+k] = v
	}
	chain, err := smt.New(config)
	if err != nil {
		return "refused"
	}

	keep, err := chain.Apply(c)
	switch {
	case err != nil:
		return "refused"
	case predicate:
		return fmt.Sprint(!keep)
	case !keep:
		return "gone"
	case x.Type == "ValueToKey":
		c.After = c.Key
	}

	return c.Topic() + " " + row(c.After)
}

func change(t *testing.T, x trial) *connectors.Change {
	t.Helper()
	d, err := flat.New(cdc.Options{})
	if err != nil {
		t.Fatal(err)
	}

	rec := &connectors.Record{
		Topic:       x.Topic,
		Partition:   3,
		Offset:      42,
		TimestampMs: 1766300000123,
		Headers:     []connectors.Header{{Key: "trace", Value: []byte("x")}},
	}
	if x.Value != nil {
		rec.Value = []byte(*x.Value)
	}

	cs, err := d.Decode(nil, rec)
	if err != nil {
		t.Fatal(err)
	}
	return &cs[0]
}

// row formats the columns of a row by name. Without a schema Kafka Connect has no order of columns and only one size of
// integers, and masked fields that do not exist are null.
func row(r connectors.Row) string {
	if r.IsZero() {
		return "nothing"
	}

	var out []string
	for i, n := range r.Shape.Names {
		v := r.Values[i]
		if v.State != connectors.Present {
			continue
		}
		if r.Shape.Types == nil && v.Kind <= schema.Long && v.Kind >= schema.Byte {
			v.Kind = schema.Long
		}

		if r.Shape.Types == nil && v.Kind >= schema.Date && v.Kind <= schema.TimestampNTZ { // JSON has milliseconds
			v = connectors.Int(schema.Long, v.Int*map[bool]int64{true: 86_400_000_000, false: 1}[v.Kind == schema.Date]/1000)
		}
		if r.Shape.Types == nil && v.Kind == schema.Float {
			f, _ := strconv.ParseFloat(strconv.FormatFloat(v.Float64(), 'g', -1, 32), 64)
			v = connectors.Float(f)
		}
		out = append(out, fmt.Sprintf("%s=%v:%q:%d:%v", n, v.Kind, v.Str, v.Int, v.Kids()))
	}

	slices.Sort(out)
	return strings.Join(out, " ")
}

func trials() (out []trial) {
	const plain = `{"id":7,"name":"Ada","ok":true,"x":1.5,"none":null}`
	const typed = `{"schema":{"type":"struct","fields":[{"type":"int32","field":"id"},{"type":"string","optional":true,"field":"name"},` +
		`{"type":"boolean","field":"ok"},{"type":"double","field":"x"},` +
		`{"type":"string","optional":true,"field":"none"},{"type":"int8","field":"b"},{"type":"int64","field":"l"},` +
		`{"type":"float","field":"f"},` +
		`{"type":"bytes","name":"org.apache.kafka.connect.data.Decimal","parameters":{"scale":"2"},"field":"d"},{"type":"array",` +
		`"items":{"type":"int32"},"field":"a"}]},` +
		`"payload":{"id":7,"name":"Ada","ok":true,"x":1.5,"none":null,"b":3,"l":5,"f":2.5,"d":"AfQ=","a":[1,2]}}`

	add := func(class string, config map[string]string, topics ...string) {
		if topics == nil {
			topics = []string{"shop.orders"}
		}

		for _, topic := range topics {
			for _, v := range []struct{ schemas, value string }{{"false", plain}, {"true", typed}, {"false", ""}} {
				x := trial{Type: class, Config: config, Topic: topic, Schemas: v.schemas}
				if v.value != "" {
					x.Value = &v.value
				}
				out = append(out, x)
			}
		}
	}

	set := func(pairs ...string) map[string]string {
		m := map[string]string{}
		for i := 0; i < len(pairs); i += 2 {
			m[pairs[i]] = pairs[i+1]
		}
		return m
	}

	for _, c := range []map[string]string{
		set("exclude", "name"), set("exclude", " name , id"), set("include", "id,name"), set("include", "id,name", "exclude", "id"),
		set("renames", "id:key,name:id"), set("include", "id", "renames", "id:key"),
		set("exclude", "absent"), set("include", "absent"), set(), set("renames", "none:nil"), set("renames", "id"),
	} {
		add("ReplaceField$Value", c)
	}

	for _, c := range []map[string]string{set("fields", "id,name,ok,x,none"), set("fields", "b,l,f,d,a"),
		set("fields", "name", "replacement", "***"), set("fields", "id", "replacement", "9"), set("fields", "id", "replacement", "nine"),
		set("fields", "none", "replacement", "9"), set("fields", "absent"), set("fields", "l,b,f,d", "replacement", "12"),
		set("fields", "ok", "replacement", "true"), set()} {
		add("MaskField$Value", c)
	}

	for _, c := range []map[string]string{set("topic.field", "t!"), set("partition.field", "p?", "offset.field", "o"),
		set("static.field", "s", "static.value", "v"), set("topic.field", "name"), set()} {
		add("InsertField$Value", c)
	}
	for _, c := range []struct{ regex, replacement string }{{`(.*)\.(.*)`, "$2_$1"}, {`(?<db>[^.]+)\.(?<table>.+)`, "${table}"},
		{`(.*)\.(.*)`, "$12"}, {`shop`, "x"}, {`.*`, `a\$b`}, {`(.*)`, "$2"}, {`(.*)`, "${x}"}, {`(shop|shop\.o)(.*)`, "$1"},
		{`(?i)SHOP.*`, "$0.v2"}} {
		add("RegexRouter", set("regex", c.regex, "replacement", c.replacement), "shop.orders", "a.b")
	}

	add("Filter", set())
	add("predicates.TopicNameMatches", set("pattern", `shop\..*`), "shop.orders", "my.shop.orders")
	add("predicates.HasHeaderKey", set("name", "trace"))
	add("predicates.HasHeaderKey", set("name", "other"))
	add("predicates.RecordIsTombstone", set())
	return slices.Concat(out, conversionTrials(), nestingTrials())
}
