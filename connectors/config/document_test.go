package config

import (
	"fmt"
	"strings"
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

func TestFileDocuments(t *testing.T) {
	for _, c := range []struct{ file, in, want string }{
		{"", "topics.regex: shop\\.public\\..* # ours\nsilver.keys: \"id\"", `map[silver.keys:id topics.regex:shop\.public\..*]`},
		{"", `topics.regex: shop\\..*`, `map[topics.regex:shop\..*]`},
		{"a.yaml", `topics.regex: shop\\..*`, `map[topics.regex:shop\\..*]`},
		{"a.properties", "k: v # w", "map[k:v # w]"},
		{"", "k: a: b", "map[k:a: b]"},
		{"a.yaml", "a: 1\nb=2", "map[a:1 b:2]"},
		{"", "---\r\nname: a\r\nconfig:\r\n  topics:\r\n    - x\r\n    - y\r\n---\r\n---\r\n- {name: b}", "map[name:a topics:x,y] map[name:b]"},
		{"", "a: 007\nb: 1.50\nc: no\nd: True\ne: 2026-01-31\nf:\ng: |\n  x=1\n  y\n",
			"map[a:007 b:1.50 c:no d:true e:2026-01-31 f: g:x=1\ny\n]"},
		{"", "- &a {name: a, k: v}\n- {<<: *a, name: b}", "map[k:v name:a] map[k:v name:b]"},
		{"", "silver:\n  keys: [a, b]\n  columns:\n    types: {p: 'decimal(10,2)', b: date}\n    computed:\n      eur: after.total * 0.92",
			`map[silver.columns.computed:{"eur": after.total * 0.92} silver.columns.types:p:decimal(10,2),b:date silver.keys:a,b]`},
		{"", "topic.override.a.b.format.generic.mapping:\n  op: $.k\n  key: [id]",
			`map[topic.override.a.b.format.generic.mapping:{"op":"$.k","key":["id"]}]`},
		{"", `{"topics": ["a", "b"], "format.generic.mapping": {"op": "x"}}`, `map[format.generic.mapping:{"op":"x"} topics:a,b]`},
		{"", "commit.max.bytes=2Gi\na.ms=1m30s\nb.ms=7d\nc.ms=-1\nd=5s\ne.ms=1x1d",
			"map[a.ms:90000 b.ms:604800000 c.ms:-1 commit.max.bytes:2147483648 d:5s e.ms:1x1d]"},
		{"", "kind: KafkaConnector\nmetadata: {name: a}\nspec: {class: C, tasksMax: 2, config: {topics: x}}",
			"map[connector.class:C name:a tasks.max:2 topics:x]"},
		{"", `{"name": "a", "config": {}, "tasks": [], "type": "sink", "status": {}, "state": "present"}`, "map[name:a]"},
		{"", "kind: KafkaConnector\nmetadata: {name: a, namespace: n}\nspec: {tasksmax: 2, version: 1, listOffsets: {}, config: {}}",
			"map[name:a tasks.max:2]"},

		{"", "stat: paused\nconfig: {}", "error: stat is unknown: did you mean state?"},
		{"", `{"initialState": "PAUSED", "config": {}}`, "error: initialState is unknown: did you mean initial_state?"},
		{"", "state: pasued\nconfig: {}", `error: state is "pasued": did you mean paused?`},
		{"", "kind: KafkaConnector\nmetadata: {name: a}\nspec: {sate: paused, config: {}}",
			"error: the KafkaConnector a: spec.sate is unknown: did you mean spec.state?"},
		{"", "kind: KafkaConnector\nmetadata: {name: a}\nspec: {taskMax: 2, config: {}}",
			"error: the KafkaConnector a: spec.taskMax is unknown: did you mean spec.tasksMax?"},
		{"", "kind: KafkaConnector\nmetadata: {name: a}\nspec: {autoRestart: {enable: false}, config: {}}",
			"error: the KafkaConnector a: spec.autoRestart.enable is unknown"},
		{"", "kind: Pod\nspec: {}", "error: a Kubernetes resource is not a KafkaConnector"},
		{"a.yml", "a: 1\na: 2", `error: not valid YAML: line 2: mapping key "a" already defined`},
		{"a.yml", `a: "x\.y"`, "error: not valid YAML"},
		{"", "a: 1\nb:\u00a02", "error: line 2: column 1: there is a no-break space"},
		{"", "a:\n\tb: 1", "error: not valid YAML"},
		{"", "a: &a\n  b: *a", "error: not valid YAML"},
		{"", "a.b: 1\na:\n  b: 2", "error: a.b is set twice"},
		{"", "name: a\nconfig:\n  topics: x\nsilver.keys: id", "error: silver.keys is at the same level as config"},
		{"", "topics:\n  - a: b", "error: element 1 of topics is a list or an object"},
		{"", "topics.exclude:\n  - a{1,2}", "error: element 1 of topics.exclude has a comma"},
		{"a.yml", "topics.regex: [a, b]", "error: topics.regex is one regular expression"},
		{"", strings.Repeat(`{"a":`, 99) + "1" + strings.Repeat("}", 99), "error: a is nested more than 16 levels"},
	} {
		all, err := FileDocuments(c.file, c.in)
		var configs []string
		for _, d := range all {
			configs = append(configs, fmt.Sprint(d.Config))
		}
		if got := strings.Join(configs, " "); (err == nil && got != c.want) || (err != nil && !strings.HasPrefix("error: "+err.Error(), c.want)) {
			t.Errorf("%s %q: %s, %v; want %s", c.file, c.in, got, err, c.want)
		}
	}
}

func TestOnlyAFileMayRepeatAProperty(t *testing.T) {
	t.Parallel()

	for _, text := range []string{"a=1\na=2", "a: 1\na: 2", `{"a": "1",` + "\n" + `"a": "2"}`, `[{"config": {"a": 1,` + "\n" + `"a": 2}}]`} {
		_, err := Documents(text)
		expect.Error(t, err, "line 2", text)
		expect.Error(t, err, "a is set twice", text)
		expect.Equal(t, expect.Must(FileDocuments("", text))[0].Config["a"], "2", text)
	}

	_, err := Documents(`{"config": {"a": "1"}, "config": {"b": "2"}}`)
	expect.Error(t, err, "config is set twice")
}

func TestAFileMayNotReplaceAListOfHiddenColumns(t *testing.T) {
	t.Parallel()

	for _, key := range []string{
		MaskKey, ExcludeKey, BronzeExcludeKey, "column.exclude.list", "topic.override.users." + MaskKey,
		"transforms", "transforms.hide.fields", "transforms.hide.exclude",
	} {
		for _, form := range []string{"%[1]s=mail\n%[1]s=%[2]s", "%[1]s: mail\n%[1]s: %[2]s", `{"%[1]s": "mail", "%[1]s": "%[2]s"}`} {
			_, err := FileDocuments("", fmt.Sprintf(form, key, "phone"))
			expect.Error(t, err, key+" is set twice", form)

			equal := expect.Must(FileDocuments("", fmt.Sprintf(form, key, "mail")))
			expect.Equal(t, equal[0].Config[key], "mail", form)
		}
	}
}

func TestAMistakeInAPropertiesFileHasItsLine(t *testing.T) {
	t.Parallel()

	for line, want := range map[string]string{`topics="a"`: "the quotes around the value of topics", `"topics": a`: "neither JSON nor"} {
		_, err := propertiesDocument("name=a\n\n" + line)
		expect.Error(t, err, want, line)
		expect.Error(t, err, "line 3", line)
	}
}
