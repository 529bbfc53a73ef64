package partitiontask

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/sink"
	"sluice.io/sluice/worker/sink/sinktask"
	"sluice.io/sluice/worker/sink/sinktest"
)

// wantGap checks the gaps of the topic, and that it has a notice if there are any.
func (r *rig) wantGap(want string) {
	r.T.Helper()
	r.WantGaps("t", want)
	expect.Equal(r.T, r.Notice("bronze-gap", "t").Text != "", want != "", "there is a notice")
}

func TestWhetherALateBeginningOfAPartitionIsAGap(t *testing.T) {
	const auto, plain = "cdc.format=auto", `{"id":1}`
	compact := func(r *rig) { r.recreateTopic(map[string]string{"cleanup.policy": "compact"}) }

	for name, c := range map[string]struct {
		settings, record string
		prepare          func(*rig)
		want             string
	}{
		"changes":                      {record: "a1", want: "1:0-2"},
		"changes in a compacted topic": {record: "a1", prepare: compact},
		"events":                       {settings: sinktest.Appended, record: "a1"},
		"detected changes":             {settings: auto, record: "a1", want: "1:0-2"},
		"detected plain rows":          {settings: auto + " silver.keys=id", record: plain},
	} {
		simulateCase(t, name, "", func(_ *testing.T, r *rig) {
			if c.prepare != nil {
				c.prepare(r)
			}
			r.Produce("t", 1, strings.Repeat(c.record+" ", 3))
			r.trim(1, 2)
			r.Configure(c.settings)
			r.start(1, 2)
			r.wantGap(c.want)

			r.Configure("")
			r.send(1, "a2")
			r.wantStored("1:2 1:3")
			r.wantGap(c.want)
		})
	}
}

func TestTheOtherPartitionsDecideAboutAnEmptyOne(t *testing.T) {
	for name, c := range map[string]struct{ settings, others, want string }{
		"changes":               {"silver.keys=id", "a1", "1:0-1"},
		"plain rows":            {"", `{"id":1}`, ""},
		"no records":            {"", "", "1:0-1"},
		"no records, but a key": {"silver.keys=id", "", ""},
	} {
		simulateCase(t, name, "", func(_ *testing.T, r *rig) {
			r.Produce("t", 1, "a1")
			r.trim(1, 1)
			r.Produce("t", 2, c.others)
			r.Configure("cdc.format=auto " + c.settings)
			r.start(1)
			r.wantGap(c.want)
		})
	}
}

func TestLateStartsAreStoredTogetherAndKept(t *testing.T) {
	simulate(t, latest, func(t *testing.T, r *rig) {
		r.Produce("t", 0, "a1")
		r.Produce("t", 2, "a2 a3")
		r.start()
		r.task.Stop()
		expect.Equal(t, r.Snapshot("bronze/t").Version, 1)

		r.Produce("t", 1, "a4")
		r.Produce("t", 2, "a5")
		r.start()
		r.wantStored("1:0 2:2")
		r.wantGap("")
	})
}

func TestASecondLateStartIsAGapOnlyForTheSameConnector(t *testing.T) {
	for name, c := range map[string]struct{ settings, active, want string }{
		"the same connector":      {latest, "t", "1:0-1"},
		"another one of its name": {latest, "u", ""},
		"events that it has read": {sinktest.Appended, "t", "1:0-1"},
	} {
		simulateCase(t, name, c.settings, func(_ *testing.T, r *rig) {
			for _, partition := range []int32{1, 2} {
				r.Produce("t", partition, "a1")
				r.trim(partition, 1)
			}
			r.Must(r.client().MirrorOffsets(r.ctx, "connect-c", map[string]map[int32]int64{"t": {1: 1, 2: 0}}))
			r.node.Options.ActiveTopics = func(string) []string { return []string{c.active} }

			r.start(1, 2)
			r.wantGap(c.want)
		})
	}
}

func TestATableThatIsDeletedDuringARunGetsAGapForThePartitionsThatItHad(t *testing.T) {
	simulate(t, latest, func(_ *testing.T, r *rig) {
		r.start(1, 2)
		r.send(1, "a1")
		r.Delete("bronze/t/")
		sinktest.Pass(20 * time.Second)
		r.send(1, "a2")
		r.wantGap("1:0-2")

		r.send(2, "a3")
		r.wantGap("1:0-2")
		r.wantStored("2:0")
	})
}

func TestLostRecordsStopTheTaskUnlessTheyExtendAGap(t *testing.T) {
	simulate(t, "", func(t *testing.T, r *rig) {
		loseRecord := func(offset int64) {
			r.Produce("t", 1, "a1")
			r.trim(1, offset+1)
			r.start(1)
			r.task.Stop()
		}

		loseRecord(0)
		loseRecord(1)
		r.wantStored("")
		r.wantGap("1:0-2")
		extended := r.Notice("bronze-gap", "t")

		r.Notices.Clear(extended.Key)
		r.start(1)
		expect.Equal(t, r.Notice("bronze-gap", "t").Text, extended.Text, "each run reports the stored gaps")

		r.send(1, "a2")
		r.task.Stop()
		loseRecord(3)
		expect.Error(t, r.task.Report().Err, "until it arrives. To skip ahead, run: "+sink.SkipAdvice("c", "t", 1, 4))

		r.Configure(sinktest.Appended)
		r.start(1)
		expect.Error(t, r.task.Report().Err, "these events stay missing")
	})
}

func TestTheNoticeOfAClosedGapEndsAtTheNextPoll(t *testing.T) {
	for lake, within := range map[string]time.Duration{"": time.Second, sinktest.Billed: sinktask.RestingPoll} {
		simulate(t, lake+" topics=t", func(_ *testing.T, r *rig) {
			r.Produce("t", 0, "a1")
			r.trim(0, 1)
			r.start()
			r.wantGap("0:0-1")

			bronzeTable := r.Snapshot("bronze/t")
			r.Must(bronze.CoverGaps(r.ctx, bronzeTable.Table(), bronze.OpenGaps(bronzeTable, "t")))
			sinktest.Pass(within / 2)
			r.WantNotices("bronze-gap:t")
			sinktest.Pass(within)
			r.wantGap("")
		})
	}
}

func TestARecreatedTopicContinuesAboveAllEarlierOffsets(t *testing.T) {
	simulate(t, "", func(t *testing.T, r *rig) {
		r.Produce("t", 1, "a1 a2 a3")
		r.start(1)
		r.task.Stop()
		r.recreateTopic(nil)
		r.Produce("t", 1, "a4")
		r.start(1)
		expect.Error(t, r.task.Report().Err, "bronze/t contains the records of a topic with a different ID")
		expect.Error(t, r.task.Report().Err, notice.ContinueAdvice("c"))

		bronzeTable, topic := r.Snapshot("bronze/t").Table(), expect.Must(r.client().Topics(r.ctx, "t"))[0]
		expect.Must(bronze.BeginGeneration(r.ctx, bronzeTable, bronze.Continuation{Connector: "c", Topic: topic, Lossless: true}))
		base := bronze.CurrentBase(bronzeTable.Cached(), "t")
		r.start(1)
		r.wantHealthy("")
		r.wantStored(fmt.Sprintf("1:0 1:1 1:%d 1:2", base))
		r.wantGroupOffsets("map[1:1]")
		expect.Prints(t, r.task.Watchdog.Progress().Reached, "map[1:1]")
		want := sinktask.PartitionStats{Partition: 1, End: base + 1, Committed: base + 1, Merged: base}
		expect.Equal(t, r.node.Stats().Topics[0].Partitions[0], want)
	})
}

func TestABaseMovesAllOffsetsOfABatch(t *testing.T) {
	got := toBronzeOffsets(kafka.Batch{Records: []connectors.Record{{Offset: 1}, {Offset: 2}}, Next: 4, HighWater: 7}, 100)
	expect.Equal(t, got, kafka.Batch{Records: []connectors.Record{{Offset: 101}, {Offset: 102}}, Next: 104, HighWater: 107})
}

func TestAnEventStoreHasNoGapsAndIsNotAdvisedToSkip(t *testing.T) {
	cfg := &config.Sink{OfEventStore: true}
	expect.Equal(t, expect.Must((&partitionReader{cfg: cfg}).classifyStart(t.Context(), 5)), noGap)

	loss := &kafka.PartitionError{Err: kafka.ErrRetentionLoss}
	expect.Equal[error](t, withSkipAdvice(cfg, loss), loss)
}

func TestOnlyTheRetentionLossOfAPartitionExtendsAGap(t *testing.T) {
	for _, cause := range []error{kafka.ErrRetentionLoss, &kafka.PartitionError{Topic: "t", Offset: 2, Start: 5}} {
		expect.Equal(t, new(partitionReader).extendGap(t.Context(), nil, cause), cause)
		expect.Equal(t, withSkipAdvice(&config.Sink{}, cause), cause)
	}
}

func TestABatchWithoutRecordsDoesNotDecideAboutAGap(t *testing.T) {
	simulate(t, "", func(t *testing.T, r *rig) {
		p := r.joinReaders()[0]
		p.unverifiedStart = 5
		p.writer.Load().Begin(5)

		r.Must(p.add(r.ctx, p.writer.Load(), kafka.Batch{Next: 6}))
		expect.Equal(t, p.unverifiedStart, 5)
		r.WantGaps("t", "")
	})
}

func TestALateStartIsStoredByTheReaderIfItsTaskHasNotDoneSo(t *testing.T) {
	simulate(t, latest, func(t *testing.T, r *rig) {
		r.Produce("t", 1, "a1 a2")
		client, release, err := r.node.Host.Kafka(r.ctx, r.Config.ConsumerOverride)
		r.Must(err)
		defer release()

		p := r.joinReaders()[1]
		p.client = client
		_, err = p.chooseStart(r.ctx, p.writer.Load())
		expect.Error(t, err, bronze.ErrReseek.Error())
		expect.Prints(t, bronze.Offsets(r.Snapshot("bronze/t"), "c", "t"), "map[1:2]")
	})
}

func TestANewPartitionOfARecreatedTopicBeginsAtItsBase(t *testing.T) {
	simulate(t, "", func(t *testing.T, r *rig) {
		r.Produce("t", 1, "a1")
		r.start(1)
		r.task.Stop()
		r.recreateTopic(nil)
		bronzeTable, topic := r.Snapshot("bronze/t").Table(), expect.Must(r.client().Topics(r.ctx, "t"))[0]
		expect.Must(bronze.BeginGeneration(r.ctx, bronzeTable, bronze.Continuation{Connector: "c", Topic: topic, Lossless: true}))
		base := bronze.CurrentBase(bronzeTable.Cached(), "t")

		p := r.joinReaders()[2]
		expect.Equal(t, expect.Must(p.chooseStart(r.ctx, p.writer.Load())), base)
	})
}
