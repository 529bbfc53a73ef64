package partitiontask

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc/serde"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/privacy/bans"
	"sluice.io/sluice/worker/sink/sinktest"
)

func TestTasksReadNewProtobufFieldsOnlyInRecordsThatNoErasureConcerns(t *testing.T) {
	file := filepath.Join(t.TempDir(), "order.proto")
	expect.NoError(t, os.WriteFile(file, []byte(`syntax = "proto3"; message Order { int32 id = 1; int32 cents = 2; }`), 0o600))
	stored := serde.Document{Type: serde.Protobuf, Schema: `syntax = "proto3"; message Order { int32 id = 1; }`}

	simulate(t, sinktest.Appended+"value.converter=ProtobufConverter value.converter.schema.file="+file, func(t *testing.T, r *rig) {
		run := r.node.NewRun(sinktest.PartitionTask("t", 0))
		hasCents := func(topic string, at time.Time) bool {
			rec := &connectors.Record{Topic: topic, TimestampMs: at.UnixMilli(), Value: []byte("\x08\x01\x10\x46")}
			rec.Schemas = &connectors.Schemas{Value: stored.Text()}
			return expect.Must(expect.Must(run.Decoder(run.Config)).Decode(nil, rec))[0].After.Get("cents").Int == 70
		}
		before, after := time.Now().Add(-time.Minute), time.Now().Add(time.Minute)

		r.Must(bans.New().Save(r.ctx, r.Lake, "t", "rows"))
		expect.Equal(t, []bool{hasCents("t", before), hasCents("t", after), hasCents("u", before)}, []bool{false, true, true})

		ban := bans.ColumnBan{Names: []string{"cents"}}
		r.Must(ban.Save(r.ctx, r.Lake, "u", "column"))
		expect.Equal(t, []bool{hasCents("u", before), hasCents("u", after)}, []bool{false, false})

		ban.LiftedMs = time.Now().UnixMilli()
		r.Must(ban.Save(r.ctx, r.Lake, "u", "column"))
		expect.Equal(t, []bool{hasCents("u", before), hasCents("u", after)}, []bool{false, true})
	})
}
