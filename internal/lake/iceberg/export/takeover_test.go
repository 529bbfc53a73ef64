package export

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/iceberg/catalog"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestOnlyCompactionsMayFollowTheCopiedSnapshot(t *testing.T) {
	for later, want := range map[string]bool{"": true, "replace replace": true, "append replace": false, "replace delete": false} {
		a := &attempt{Publication: &Publication{}, origin: &lakeformat.Takeover{Snapshot: 2}, base: remote{FormatVersion: 2}}
		for op := range strings.FieldsSeq("append replace " + later) {
			parent := a.base.SnapshotID
			a.base.SnapshotID++
			a.base.Snapshots = append(a.base.Snapshots, snapshot{ID: parent + 1, ParentID: parent, Summary: map[string]string{"operation": op}})
		}

		if err := a.checkRowsUnchanged(); (err == nil) != want {
			t.Errorf("after %q, the check returns %v", later, err)
		}
	}
}

func TestTheWayBackHasAllOffsets(t *testing.T) {
	got := offsetsRequest(map[string]lakeformat.TakeoverTopic{
		"a": {Offsets: map[int32]int64{0: 7, 2: 3}},
		"b": {Offsets: map[int32]int64{1: 5}},
	})

	const want = `{"offsets":[{"offset":{"kafka_offset":7},"partition":{"kafka_partition":0,"kafka_topic":"a"}},` +
		`{"offset":{"kafka_offset":3},"partition":{"kafka_partition":2,"kafka_topic":"a"}},` +
		`{"offset":{"kafka_offset":5},"partition":{"kafka_partition":1,"kafka_topic":"b"}}]}`
	if got != want {
		t.Errorf("the request is %s", got)
	}
}

// oldEntry is a table of Iceberg's sink. Its files call the column id "key".
const oldEntry = `{"format-version":2,"table-uuid":"old","location":"s3://theirs/t","last-sequence-number":4,"last-column-id":2,
	"last-updated-ms":4000000000000,"current-schema-id":3,"schemas":[{"schema-id":3,"type":"struct","fields":[
		{"id":1,"name":"id","type":"long"},{"id":2,"name":"at","type":"timestamptz"}]}],
	"last-partition-id":1001,"default-spec-id":2,"partition-specs":[{"spec-id":2,"fields":[
		{"name":"id","transform":"identity","source-id":1,"field-id":1000},{"name":"day","transform":"day","source-id":2,"field-id":1001}]}],
	"default-sort-order-id":1,"sort-orders":[{"order-id":1,"fields":[{"source-id":1}]}],
	"properties":{"gc.enabled":"true","schema.name-mapping.default":"[{\"field-id\":1,\"names\":[\"key\"]}]"},
	"current-snapshot-id":7,"snapshots":[{"snapshot-id":7,"sequence-number":4,"summary":{"operation":"theirs"}}]}`

// continuing runs a test with a table that has the copy a of a snapshot of oldEntry, and then the file b.
func continuing(t *testing.T, copied int64, test func(*published)) {
	partition := []delta.PartitionValue{{Name: "id", Value: "1"}, {Name: "at_day", Value: "2020-01-01"}}
	publishing(t, delta.CreateOptions{
		Schema:           schema.Schema{Fields: []schema.Field{column("at_day", schema.Of(schema.Date))}},
		PartitionColumns: []string{"id", "at_day"},
		Configuration:    map[string]string{lakeformat.PropContinued: lakeformat.Takeover{Entry: "old", Snapshot: copied}.Encode()},
		Files:            []*delta.Add{new(logged("a", partition...))},
	}, func(p *published) {
		p.entry = []byte(oldEntry)
		p.commit(func(c *delta.Commit) { c.Append(logged("b", partition...)) })
		test(p)
	})
}

func TestATakeoverKeepsTheLayoutTheHistoryAndTheWayBack(t *testing.T) {
	t.Parallel()

	continuing(t, 7, func(p *published) {
		for range 2 {
			entry := p.publish()
			expect.Equal(t, entry.layout(), layout{Schema: 3, Spec: 2, Order: 1, Specs: []int{2}})
			expect.Equal(t, entry.current().TimestampMs >= 4000000000000, true, "the old writer's clock was ahead")
			expect.Equal(t, p.Overwrote, false)

			for name, want := range map[string]string{
				keptKey:                  "4",
				previousSnapshotKey:      "7",
				previousLayoutKey:        `{"schema":3,"spec":2,"order":1,"specs":[2]}`,
				previousPropertiesKey:    `{"gc.enabled":"true","` + vectorizedKey + `":"","` + nameMappingKey + `":"[{`,
				nameMappingKey:           `[{"field-id":1,"names":["key","id"]},{"field-id":2,"names":["at"]}`,
				catalog.DataPathProperty: "s3://lake/silver/events",
				vectorizedKey:            "false",
			} {
				expect.Contains(t, entry.Properties[name], want, name)
			}

			expect.Contains(t, entry.Properties[previousPropertiesKey], `"write.data.path":""`)
		}

		expect.Equal(t, p.history(), "|theirs, replace a, append a b")
		p.wantSettled()
	})
}

func TestATakeoverWithNothingToReplacePublishesTheNewestVersion(t *testing.T) {
	t.Parallel()

	continuing(t, 0, func(p *published) {
		p.entry = []byte(strings.Replace(oldEntry, `7,"snapshots"`, `-1,"unused"`, 1))
		p.edit(settingOf(object{previousPropertiesKey: "{}"})) // An earlier attempt has stored the way back.
		expect.Equal(t, p.history(), "|append a b")
		expect.Equal(t, p.publish().Properties[previousPropertiesKey], "{}")
	})

	continuing(t, 7, func(p *published) {
		expect.Must(p.table.Checkpoint(p.Context(), p.table.Cached(), delta.CheckpointOptions{}))
		p.must(p.bucket.Delete(p.Context(), p.Path+"/_delta_log/00000000000000000000.json"))
		expect.Equal(t, p.history(), "|theirs, |append a b")
		expect.Equal(t, p.Overwrote, false)
	})
}

// oldMetadata has oldEntry at every address.
type oldMetadata struct{ catalog.Files }

func (oldMetadata) Read(context.Context, string) ([]byte, error) { return []byte(oldEntry), nil }

func TestAnEntryInGlueMovesAndRemembersItsDirectories(t *testing.T) {
	t.Parallel()

	glue := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `{"Table":{"Parameters":{"table_type":"ICEBERG"}}}`)
	}))
	defer glue.Close()

	a, settings := newFixture(t).attempt(), catalog.Config{URL: "iceberg+glue://?region=r&endpoint=" + glue.URL, AWSKeys: "id:secret"}
	a.origin = &lakeformat.Takeover{Entry: "old"}
	a.to.Catalog = expect.Must(catalog.OpenIceberg(settings, oldMetadata{}))
	expect.NoError(t, a.load(t.Context()))
	expect.NoError(t, a.prepareEntry(t.Context()))

	expect.Equal(t, a.hasMoved(), true)
	expect.Contains(t, fmt.Sprint(a.updates), `"write.data.path":"s3://theirs/t/data"`)
	expect.Contains(t, fmt.Sprint(a.updates), `"write.metadata.path":"s3://theirs/t/metadata"`)
}
