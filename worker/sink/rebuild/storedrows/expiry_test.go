package storedrows

import (
	"testing"
	"time"

	"github.com/apache/arrow/go/v17/arrow"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver/lifecycle/rebuildlog"
)

func TestANewRetentionIsNotBlamedForRowsThatHaveExpiredAlready(t *testing.T) {
	t.Parallel()
	times := schema.Schema{Fields: storedColumns.Fields[2:]}
	b := columnar.NewBuilder(times)
	for _, age := range []struct{ at, record int }{{1, 40}, {20, 1}, {20, 1}, {40, 1}, {40, 40}} {
		b.AppendInt(0, time.Now().AddDate(0, 0, -age.at).UnixMicro())
		b.AppendInt(1, time.Now().AddDate(0, 0, -age.record).UnixMicro())
	}

	empty := emptyTable(t)
	records := func(yield func(arrow.Record, error) bool) { yield(b.NewRecord(), nil) }
	file, err := rows.WriteFile(t.Context(), empty, "f", times, records, rows.WriteOptions{})
	if err != nil {
		t.Fatal(err)
	}

	commit := empty.Table().NewCommit(empty)
	commit.Append(file)
	if err := commit.Do(t.Context()).Err; err != nil {
		t.Fatal(err)
	}

	day := (24 * time.Hour).Milliseconds()
	for old, want := range map[rebuildlog.Retention]int64{{}: 4, {Ms: 30 * day}: 3, {Ms: 30 * day, Column: "at"}: 2} {
		got, err := CountExpiring(t.Context(), empty.Table().Cached(), old, rebuildlog.Retention{Ms: 10 * day, Column: "at"})
		if err != nil {
			t.Fatal(err)
		}
		if got != want {
			t.Errorf("a change from %s deletes %d more rows, want %d", old, got, want)
		}
	}
}

func TestTheRecordedRetentionCountsBeforeTheConfiguredOne(t *testing.T) {
	t.Parallel()
	for _, recorded := range []rebuildlog.Retention{{}, {Ms: 5, Column: "at"}} {
		properties := rebuildlog.Properties{}
		properties.SetRetention(recorded)

		table := &delta.Snapshot{Metadata: &delta.Metadata{Configuration: properties}}
		if got := PastRetention(table, sinkWith(t, "retention.ms=86400000")); got != recorded {
			t.Errorf("the rows have had the retention %s, want %s", got, recorded)
		}
	}
}

func TestTheConfiguredRetentionCountsUnlessTheTableContradictsIt(t *testing.T) {
	t.Parallel()

	s := sourceOfEras(t, "", "").Table
	for settings, want := range map[string]int64{"retention.ms=86400000": 86400000, "retention.ms=86400000 partition.by=a": 0} {
		expect.Equal(t, PastRetention(s, sinkWith(t, settings)), rebuildlog.Retention{Ms: want}, settings)
	}
}
