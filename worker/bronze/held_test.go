package bronze

import (
	"errors"
	"maps"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/cdc/formats"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/privacy/bans"
	"sluice.io/sluice/worker/privacy/scrub"
)

// A change of the bans in the lake ends a hold without restarting the task.
func TestAPartitionThatPassesAHeldRecordNoLongerReportsAWait(t *testing.T) {
	simulate(t, func(t *testing.T, lake objstore.Bucket) {
		n := startNode(t, lake)
		p := n.join(0)
		held := notice.Notice{Kind: "column-held", Table: "db", Subject: "pin"}
		if err := p.beginHold(&bans.Undecided{Notices: []notice.Notice{held}}, 0); !errors.Is(err, ErrHeld) {
			t.Fatal(err)
		}
		if n.Trouble() == "" {
			t.Error("the held partition reports no wait")
		}

		pass(holdRecheck)
		n.add(p, records(0, 0, 1)...)
		if got := n.Trouble(); got != "" {
			t.Errorf("the partition still reports that %s", got)
		}
	})
}

// readingDebezium gives an Appender the decoder and the scrubber of a sink with some more properties.
func readingDebezium(reporter notice.Reporter, more map[string]string) func(*Options) {
	props := map[string]string{"name": "c", "connector.class": config.LakehouseClass, "topics": testTopic}
	maps.Copy(props, more)
	cfg := expect.Must(config.Parse(props, config.Defaults{LakeURL: "mem://lake"}))

	return func(o *Options) {
		o.NewDecoder = func() (connectors.Decoder, error) { return formats.Default().New(cfg.Format, cdc.OptionsOf(cfg)) }
		o.NewScrubber = func() (*scrub.Scrubber, error) { return scrub.New(formats.Default(), cfg) }
		o.Excluded.Names = strings.Fields(more[config.BronzeExcludeKey])
		o.Decisions = cfg.Decisions
		o.Notices = reporter
	}
}

// insertOf returns Debezium's record of a row of the table d.s.t.
func insertOf(offset int64, row string) connectors.Record {
	const source = `{"connector":"postgresql","db":"d","schema":"s","table":"t","lsn":1,"ts_ms":1}`
	r := record(0, offset, `{"op":"c","after":`+row+`,"source":`+source+`}`)
	r.Key = []byte(`{"id":1}`)
	return r
}

func TestOnlyRecordsFromKafkaWaitForADecision(t *testing.T) {
	t.Parallel()

	const renamed = `{"id":1,"a":2,"b":3}`
	for _, c := range []struct{ process, approved, stored, held string }{
		{held: "[a b]"},
		{approved: "*.*", stored: renamed, held: "[]"},
		{process: "direct", stored: `{"id":1,"a":null,"b":null}`, held: "[a b]"},
	} {
		synctest.Test(t, func(t *testing.T) {
			lake, reporter := mem.New("lake"), &notice.List{}
			ban := bans.ColumnBan{Column: scrub.Column{Names: []string{"pin"}}, Layouts: map[string][]string{"d/s/t": {"id", "pin"}}}
			must(t, ban.Save(t.Context(), lake, testTopic, "e"))

			n := startNode(t, lake, readingDebezium(reporter, map[string]string{"columns.approved": c.approved}),
				func(o *Options) { o.Process = c.process })
			p, began := n.join(0), time.Now()
			for range 2 {
				expect.Equal(t, errors.Is(p.Add(t.Context(), batchOf(insertOf(0, renamed))), ErrHeld), c.stored == "", c)
			}
			expect.Equal(t, time.Since(began) == holdRecheck, c.stored == "", c)

			expect.Prints(t, bans.HeldIn(reporter, testTopic), c.held, c)
			for _, held := range reporter.All() {
				expect.Contains(t, held.Repair, "sluice connector columns c --approve")
				expect.Equal(t, held.FirstMs, began.UnixMilli())
			}

			must(t, p.Leave(t.Context()))
			expect.Equal(t, strings.Join(selectRows(t, lake, "", "after"), ""), c.stored, c)
		})
	}
}

func TestALiftedBanLeavesAGapOnlyIfTheTopicHadItsColumn(t *testing.T) {
	simulate(t, func(t *testing.T, lake objstore.Bucket) {
		n := startNode(t, lake, readingDebezium(nil, nil))
		lift := func(column string, at time.Time) {
			must(t, n.recordEmptied(t.Context(), bans.Lifted{Name: column, AtMs: at.UnixMilli(), Needs: []string{column}}))
		}
		lift("pin", time.Now()) // There is no table yet.

		n.commit(insertOf(0, `{"id":1,"pin":null}`))
		liftedAt := time.Now()
		lift("later", liftedAt)
		n.commit(insertOf(1, `{"id":1,"later":2}`))
		lift("later", liftedAt)
		wantGaps(t, lake, 0)

		// The clock of the node that has lifted the ban may be behind, or ahead.
		for _, skew := range []time.Duration{-time.Second, time.Hour} {
			lift("pin", time.Now().Add(skew))
			gaps := OpenGaps(snapshotOf(t, lake), testTopic)
			expect.Equal(t, len(gaps) == 1 && gaps[0].FoundMs == time.Now().Add(max(skew, 0)).UnixMilli(), true, gaps)
			must(t, AcceptGaps(t.Context(), n.opts.Tables.Opened(n.lake, testPath), gaps))
		}
	})
}

func TestTheWaitOfAnyPartitionIsReported(t *testing.T) {
	simulate(t, func(t *testing.T, lake objstore.Bucket) {
		n := startNode(t, lake)
		n.join(0).setWaitReason("")
		n.join(1).setWaitReason("a schema")
		expect.Equal(t, n.Trouble(), "a schema")
	})
}
