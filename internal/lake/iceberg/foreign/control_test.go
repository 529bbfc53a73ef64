package foreign

import (
	"encoding/binary"
	"fmt"
	"strings"
	"testing"

	"sluice.io/sluice/internal/lake/iceberg/avroread"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestEachSinkCountsWithItsLastCommitAmongTheAncestors(t *testing.T) {
	const history = `{"current-snapshot-id":5, "snapshots":[
		{"snapshot-id":1, "summary":{"kafka.connect.offsets.control.a":"{\"0\":1}", "kafka.connect.offsets.control.b":"{\"0\":2}"}},
		{"snapshot-id":2, "parent-snapshot-id":1, "summary":{"kafka.connect.offsets.control.a":"{\"0\":7,\"1\":3}"}},
		{"snapshot-id":4, "parent-snapshot-id":2, "summary":{"kafka.connect.offsets.control.a":"{\"0\":9}"}},
		{"snapshot-id":5, "parent-snapshot-id":2, "summary":{"operation":"replace"}}],`
	table, err := Parse(append([]byte(history), metadata("id", `"long"`, "day")[1:]...), false)
	if err != nil {
		t.Fatal(err)
	}

	commits, err := table.SinkCommits()
	if fmt.Sprint(commits) != "map[control.a:map[0:7 1:3] control.b:map[0:2]]" {
		t.Errorf("the commits are %v (%v)", commits, err)
	}
}

func TestAControlEventCountsTheRowsOfAllItsFiles(t *testing.T) {
	const avro = `{"type":"record","name":"Event","fields":[{"name":"group_id","type":"string"},
		{"name":"payload","type":{"type":"record","name":"Written","fields":[
			{"name":"table_reference","type":{"type":"record","name":"Table","fields":[
				{"name":"namespace","type":{"type":"array","items":"string"}}, {"name":"name","type":"string"}]}},
			{"name":"data_files","type":{"type":"array","items":{"type":"record","name":"File","fields":[{"name":"record_count","type":"long"}]}}},
			{"name":"delete_files","type":{"type":"array","items":"File"}}]}}]}`
	const group, table, filesWith1And2, fileWith4 = "\x02g", "\x04\x02a\x02b\x00\x02t", "\x04\x02\x04\x00", "\x02\x08\x00"

	event := func(described string) []byte {
		header := binary.BigEndian.AppendUint16([]byte{0xc2, 1}, uint16(len(described)))
		return append(header, described+group+table+filesWith1And2+fileWith4...)
	}

	ofTabular := strings.NewReplacer("group_id", "groupId", "table_reference", "tableName", "_files", "Files").Replace(avro)
	for _, described := range []string{avro, ofTabular} {
		expect.Equal(t, expect.Must(ParseControlEvent(event(described))), Written{Group: "g", Table: "a.b.t", Rows: 7})
	}

	for name, damaged := range map[string][]byte{
		"half a header":     event(avro)[:3:3],
		"half a schema":     event(avro)[:40:40],
		"another magic":     append([]byte{0xc3}, event(avro)[1:]...),
		"no record":         event(`"string"`),
		"an endless record": event(`{"type":"record","name":"R","fields":[{"name":"next","type":"R"}]}`),
	} {
		_, err := ParseControlEvent(damaged)
		expect.Equal(t, err, avroread.ErrDamaged, name)
	}
}
