package sink

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/sink/rebuild"
)

// keyedRecord returns the event for a word such as id:c1 or code:r2!. That has the key column, the operation and the row, and an
// exclamation mark at the end of a snapshot.
func keyedRecord(topic string, offset int64, word string) connectors.Record {
	column, event, _ := strings.Cut(word, ":")
	op, row := event[:1], event[1:2]
	snapshot := fmt.Sprint(op == "r")
	if strings.HasSuffix(event, "!") {
		snapshot = "last"
	}

	key := fmt.Appendf(nil, `{%q:%s}`, column, row)
	if column == "" {
		key = nil
	}

	return connectors.Record{
		Topic:       topic,
		Offset:      offset,
		TimestampMs: 1 + offset,
		Key:         key,
		Value: fmt.Appendf(nil, `{"op":%q,"after":{"id":%s,"code":%s},"source":{"connector":"postgresql","name":"shop","db":"shop",`+
			`"schema":"public","table":"orders","ts_ms":1,"lsn":%d,"snapshot":%q}}`, op, row, row, 1+offset, snapshot),
	}
}

// The table has the rows 1 to 3 under the key id. Bronze also has some later events.
func TestARebuildWithANewKeyWaitsUntilTheSourceHasSentAllRowsAgain(t *testing.T) {
	const former = "silver.keys.former=id "
	for name, c := range map[string]struct{ settings, later, refusal string }{
		"no former key":            {"", "", ""},
		"another former key":       {"silver.keys.former=older", "", ""},
		"the user's key":           {former + "silver.keys=code", "", ""},
		"the events are elsewhere": {former + "silver.path=other", "", ""},
		"nothing was sent":         {former, "", "would lose 3 rows"},
		"a partial snapshot":       {former, "code:r1", "would lose 2 rows"},
		"a whole one":              {former, "code:r1!", ""},
		"all rows without an end":  {former, "code:r1 code:u2 code:r3", ""},
		"one row three times":      {former, "code:r1 code:u1 code:u1", "would lose 2 rows"},
		"new rows":                 {former, "code:c4 code:u4 code:c5", "would lose 3 rows"},
		"the former key came back": {former, "code:r1 code:r2! id:u1 code:u2", "would lose 2 rows"},
		"no key in between":        {former, ":c4 code:r1!", "with silver.keys.former=id," + config.NoKey},
		"that is listed too":       {"silver.keys.former=id," + config.NoKey, ":c4 code:r1!", ""},
		"a truncation":             {former, "code:t0", ""},
	} {
		synctest.Test(t, func(t *testing.T) {
			s, ctx := startGapScene(t), t.Context()
			var records []connectors.Record
			for word := range strings.FieldsSeq("id:c1 id:c2 id:c3 " + c.later) {
				records = append(records, keyedRecord(s.Topic, s.offset, word))
				s.offset++
			}

			settings := "connector.class=LakehouseSink topics=" + s.Topic + " silver.path=" + mergedPath + " "
			merged := newMergedTable(t, settings)
			merged.lake = s.Lake
			merged.merge(records[:3]...)
			s.must(s.partition.Add(ctx, kafka.Batch{Records: records, Next: s.offset}))
			time.Sleep(time.Minute)

			merged.configure(settings + c.settings)
			table := expect.Must(delta.Open(ctx, s.Lake, mergedPath)).Cached()
			restore := rebuild.RestoreFrom(table, merged.cfg, []string{"absent", s.Topic}, s.Connectors)
			err := restore.CheckNewKey(ctx, merged.cfg, func(*config.Sink) (connectors.Decoder, error) { return merged.decoder, nil })
			expect.Error(t, err, c.refusal, name)
			expect.Equal(t, rebuild.IsRefusal(err), c.refusal != "", name)
		})
	}
}
