package e2e

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/proc"
)

// newForm is a kind of table or object that release 0.11 cannot write. Its sink reads the topic t into silver/t.
type newForm struct {
	name       string
	properties map[string]string
	// record returns a version of a row, from 1 on. The row must have that version in its column n.
	record func(id, n int) (key, value string)
	// isNew reports whether a row of silver, as `table cat` prints it in JSON, or the output of `table info` has the new form.
	isNew func(row, info string) bool
	// rebuilds has the properties of the rebuilds that give an older table the new form.
	rebuilds []string
}

var newForms = []newForm{
	{
		name: "keys that are hashed with a salt",
		properties: map[string]string{
			"cdc.format":               "debezium-flat",
			"transforms":               "m",
			"transforms.m.type":        "org.apache.kafka.connect.transforms.MaskField$Value",
			"transforms.m.fields":      "mail",
			"silver.columns.mask.salt": "pepper",
		},
		record: func(id, n int) (string, string) {
			return fmt.Sprintf(`{"mail":"%d@example.org"}`, id), fmt.Sprintf(`{"mail":"%d@example.org","n":%d}`, id, n)
		},
		isNew:    func(_, info string) bool { return strings.Contains(info, "sha256:") },
		rebuilds: []string{""},
	},
	{
		name: "a history with the times of its ordering column",
		properties: map[string]string{
			"silver.keys":          "id",
			"silver.scd.type":      "2",
			"silver.sequence.by":   "at",
			"silver.columns.types": "at:timestamp",
		},
		record: func(id, n int) (string, string) {
			return fmt.Sprintf(`{"id":%d}`, id), fmt.Sprintf(`{"id":%d,"at":"2001-01-%02dT00:00:00Z","n":%[2]d}`, id, n)
		},
		isNew:    func(row, _ string) bool { return strings.Contains(row, `"__START_AT":"2001-`) },
		rebuilds: []string{""},
	},
	{
		name:       "a binary _id",
		properties: map[string]string{"silver.mongo.types": "native"},
		record: func(id, n int) (string, string) {
			uuid := fmt.Sprintf(`{"$binary": "AY88HnsqfD2eT6Gyw9T%d9g==", "$type": "04"}`, id)
			source := fmt.Sprintf(`{"connector":"mongodb","name":"shop","db":"shop","collection":"t","ts_ms":%d000,"ord":%d}`, n, id)
			after := fmt.Sprintf(`{"_id": %s, "n": %d}`, uuid, n)
			return fmt.Sprintf(`{"id":%q}`, uuid), fmt.Sprintf(`{"after":%q,"source":%s,"op":"u"}`, after, source)
		},
		isNew:    func(row, _ string) bool { return !strings.Contains(row, "$binary") },
		rebuilds: []string{"silver.mongo.types=native-text-ids", "silver.mongo.types=native"},
	},
}

// sharedForms are those that a table gets while the cluster can still roll back. The last release writes version 3 of their rows.
var sharedForms = []newForm{
	{
		name:       "partial updates", // _cdc_carried notes which late events may still fill a row.
		properties: map[string]string{"silver.keys": "id", "cdc.absent": "unchanged"},
		record: func(id, n int) (string, string) {
			return fmt.Sprintf(`{"id":%d}`, id), fmt.Sprintf(`{"id":%d,"n":%d,"field%[2]d":true}`, id, n)
		},
		isNew: func(row, _ string) bool {
			return strings.Contains(row, `late`) && strings.Contains(row, `"field1":true`)
		},
	},
	{
		name:       "columns that follow their values",
		properties: map[string]string{"silver.keys": "id", "silver.json.nested": "struct"},
		record: func(id, n int) (string, string) {
			return fmt.Sprintf(`{"id":%d}`, id), fmt.Sprintf(`{"id":%d,"n":%d,%s}`, id, n, followedValues[n-1].sent)
		},
		isNew: func(row, _ string) bool {
			var stored struct {
				N                   int
				Code, Wide, Late, S json.RawMessage
			}

			err := json.Unmarshal([]byte(row), &stored)
			return err == nil && fmt.Sprintf("%s %s %s %s", stored.Code, stored.Wide, stored.Late, stored.S) == followedValues[stored.N-1].stored
		},
	},
	{
		name: "MongoDB's default",
		record: func(id, n int) (string, string) {
			source := fmt.Sprintf(`{"connector":"mongodb","name":"shop","db":"shop","collection":"t","ts_ms":%d000,"ord":%d}`, n, id)
			after := fmt.Sprintf(`{"_id": "u-%d", "n": %d, "by": {"id": {"$oid": "65f2b1c4e4b0a1b2c3d4e5f6"}}}`, id, n)
			return fmt.Sprintf(`{"id":"\"u-%d\""}`, id), fmt.Sprintf(`{"after":%q,"source":%s,"op":"u"}`, after, source)
		},
		isNew: func(row, _ string) bool { return strings.Contains(row, `"_id":"u-`) && strings.Contains(row, "$oid") },
	},
	maxwellTopic,
}

// followedValues has the members of each version of a row, as they are sent and as they are stored. The column code becomes text, wide
// becomes numbers as text, and late has no type until the last release writes a word.
var followedValues = []struct{ sent, stored string }{
	{`"code":1,"wide":9007199254740993,"late":"","s":{"a":9007199254740993}`, `1 9007199254740993 "" {"a":9007199254740993}`},
	{`"code":"a","wide":1.5,"late":""`, `"a" "1.5" "" null`},
	{`"code":2,"wide":9007199254740995,"late":"word","s":{"a":2}`, `"2" "9007199254740995" "word" {"a":2}`},
	{`"code":"b","wide":2.5,"late":7,"s":{"a":3}`, `"b" "2.5" "7" {"a":3}`},
}

// maxwellTopic is split only if that ends no rollback. Until then, it has the table silver/t.
var maxwellTopic = newForm{
	name: "a topic of Maxwell",
	record: func(id, n int) (string, string) {
		const event = `{"database":"app","table":"users","type":"insert","ts":%d,"primary_key_columns":["id"],"data":{"id":%d,"n":%d}}`
		return "", fmt.Sprintf(event, 1798761600+n, id, n)
	},
	isNew: func(string, string) bool { return true },
}

// TestTheLastReleaseContinuesNewForms takes each form through an upgrade and a rollback. A table of release 0.11 keeps the old form until
// a rebuild. A new table has the new form at once.
func TestTheLastReleaseContinuesNewForms(t *testing.T) {
	if os.Getenv("SLUICE_REAL") == "" && os.Getenv("SLUICE_EARLIER") == "" {
		t.Skip("tests with the last release belong to the real-systems suite (SLUICE_REAL=1)")
	}
	tooOld := releasedBinary(t, eleventhRelease)
	released, current := releasedBinary(t, lastRelease), proc.Sluice(t)

	for _, form := range newForms {
		t.Run(form.name+", upgraded", func(t *testing.T) {
			s := newFormStory(t, form)
			s.restartAs(tooOld)
			s.createSink()
			s.update(false)

			s.restartAs(current)
			s.update(false)

			for _, properties := range form.rebuilds {
				s.take("sluice table rebuild silver/t --yes " + properties)
			}
			s.update(true)

			s.restartAs(released)
			s.update(true)
			s.wantRefusal(tooOld, "version 16")
		})

		t.Run(form.name+", founded", func(t *testing.T) {
			s := newFormStory(t, form)
			s.restartAs(current)
			s.createSink()
			s.update(true)
			s.wantRefusal(tooOld, "version 16")

			s.restartAs(current)
			s.update(true)
		})
	}

	for _, form := range sharedForms {
		t.Run(form.name, func(t *testing.T) {
			s := newFormStory(t, form)
			s.restartAs(released)
			s.restartAs(current)
			s.createSink()
			s.update(true)
			s.update(true)

			s.restartAs(released)
			s.update(true)
			s.restartAs(current)
			s.update(true)
		})
	}

	t.Run("a split topic", func(t *testing.T) {
		s := newFormStory(t, maxwellTopic)
		s.path = "silver/app/users"
		s.restartAs(current)
		s.createSink()
		s.update(true)
		s.wantRefusal(released, "version 17")

		s.restartAs(current)
		s.update(true)
	})
}

type formStory struct {
	*releaseStory
	form    newForm
	path    string
	version int
}

func newFormStory(t *testing.T, form newForm) *formStory {
	s := &releaseStory{t: t, broker: broker.Start(t)}
	s.node = newNode(t, s.broker.Servers())
	s.broker.Topic("t", 2)
	return &formStory{releaseStory: s, form: form, path: "silver/t"}
}

func (s *formStory) startAs(bin string) {
	if s.node.Process != nil {
		s.node.Kill()
	}
	s.node.bin = bin
	s.node.start(s.t)
}

func (s *formStory) restartAs(bin string) {
	s.startAs(bin)
	s.node.ready(s.t)
}

func (s *formStory) createSink() {
	config := map[string]string{"connector.class": "LakehouseSink", "topics": "t", "commit.interval.ms": "100"}
	maps.Copy(config, s.form.properties)
	s.node.put(s.t, "s", config)
}

// update sends the next version of all rows, and checks that silver has each of them once, in the new form or in the old one.
func (s *formStory) update(isNew bool) {
	s.t.Helper()
	const rows = 4
	s.version++
	for id := 1; id <= rows; id++ {
		key, value := s.form.record(id, s.version)
		s.broker.Put(broker.Rec("t", int32(id%2), key, value))
	}

	var current []string
	proc.Eventually(s.t, time.Minute, fmt.Sprint("silver has each row once, in version ", s.version), func() (bool, string) {
		out, err := s.run("table", "cat", s.node.at(s.path), "--output", "json")
		current = slices.DeleteFunc(slices.Collect(strings.Lines(out)), func(row string) bool { return strings.Contains(row, `"__END_AT":"`) })
		isOutdated := func(row string) bool { return string(members(s.t, row)["n"]) != fmt.Sprint(s.version) }
		return err == nil && len(current) == rows && !slices.ContainsFunc(current, isOutdated), out
	})

	info, err := s.run("table", "info", s.node.at(s.path), "--output", "json")
	if err != nil {
		s.t.Fatal(err, info)
	}
	if s.form.isNew(current[0], info) != isNew {
		s.t.Fatalf("the table should have the new form: %t. It has %s and %s", isNew, current[0], info)
	}
}

// wantRefusal checks that a binary does not take the node's place.
func (s *formStory) wantRefusal(bin, reason string) {
	s.t.Helper()
	s.startAs(bin)
	select {
	case <-s.node.Done():
	case <-time.After(time.Minute):
		s.t.Fatalf("the old release runs:\n%s", s.node.Output())
	}

	if !strings.Contains(s.node.Output(), reason) {
		s.t.Errorf("the old release has ended for another reason:\n%s", s.node.Output())
	}
}
