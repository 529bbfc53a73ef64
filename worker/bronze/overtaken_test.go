package bronze

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/dv"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/privacy/bans"
	"sluice.io/sluice/worker/tableio"
)

func TestAChunkIsReadAgainIfAnotherNodeHasRecreatedItsTable(t *testing.T) {
	t.Parallel()

	for name, start := range map[string]func(*testing.T, objstore.Bucket) *node{
		"bronze":           func(t *testing.T, lake objstore.Bucket) *node { return startNode(t, lake) },
		"an offsets table": func(t *testing.T, lake objstore.Bucket) *node { return startWithOutput(t, lake, Receipt{}).node },
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, lake objstore.Bucket) {
				n := start(t, lake)
				for offset := range int64(3) {
					n.commit(record(0, offset, "v"))
				}
				p := n.join(0)
				n.add(p, record(0, 3, "v"))

				deleteTable(t, lake)
				start(t, lake).commit(record(0, 0, "v"))
				pass(time.Minute)

				expect.Equal(t, context.Cause(p.Context()), ErrReseek)
				must(t, p.Reseek(t.Context()))
				expect.Equal(t, p.Next(), 1)
				n.wantNoMemoryHeld()
				expect.NoError(t, n.stop())
			})
		})
	}
}

func TestAChunkWithAResetMustContinueTheResetAndAllOtherPartitions(t *testing.T) {
	simulate(t, func(t *testing.T, lake objstore.Bucket) {
		n := startNode(t, lake)
		n.commit(record(1, 4, "v"))
		commitTo(t, lake, func(*delta.Snapshot) []tableio.Step {
			return []tableio.Step{{App: "cursor", From: -1, To: 2}, {App: "range", From: -1, To: 3}}
		})

		for name, c := range map[string]struct {
			cursor, stored, next int64
			want                 bool
		}{
			"nothing has moved":           {2, 3, 5, true},
			"the cursor has moved":        {1, 3, 5, false},
			"the range has been stored":   {2, -1, 5, false},
			"another partition has moved": {2, 3, 4, false},
		} {
			late := Progress{beingReset: true, txns: []tableio.Step{{App: "cursor", From: c.cursor}, {App: "range", From: c.stored}}}
			buffers := []*buffer{{progress: late}, {partition: &Partition{id: 1}, progress: Progress{Next: c.next}}}
			expect.Equal(t, n.continues(&chunk{buffers: buffers}, snapshotOf(t, lake), nil), c.want, name)
		}
	})
}

func TestABufferFromBeforeAReseekIsNeitherCutNorCountedAsCommitted(t *testing.T) {
	t.Parallel()

	stale := &buffer{reseeks: 1, rowCount: 1, endOffset: 9}
	p := &Partition{reseeks: 2, buf: stale, committedOffset: 3, committedChanged: make(chan struct{})}
	expect.Equal(t, p.takeBuffer(2) == nil, true)

	p.markCommitted(stale, "old", 1)
	expect.Equal(t, p.committedOffset, 3)

	p.buf = &buffer{reseeks: 2}
	expect.Equal(t, p.takeBuffer(2) == nil, true, "an empty buffer")
}

func TestRaisingOffsetsThatWereReachedCommitsNothing(t *testing.T) {
	simulate(t, func(t *testing.T, lake objstore.Bucket) {
		startNode(t, lake).commit(record(0, 4, "v"), record(1, 2, "v"))
		before := snapshotOf(t, lake)
		must(t, RaiseOffsets(t.Context(), before.Table(), "c", testTopic, map[int32]int64{0: 5, 1: 1}))
		expect.Equal(t, snapshotOf(t, lake).Version, before.Version)
	})
}

func TestStepsThatAnotherWriterHasOvertakenMayBeTriedAgain(t *testing.T) {
	simulate(t, func(t *testing.T, lake objstore.Bucket) {
		startNode(t, lake).commit(record(0, 4, "v"))
		err := commitGaps(t.Context(), snapshotOf(t, lake).Table(), opRecordGap, func(*delta.Snapshot) []tableio.Step {
			return []tableio.Step{{App: AppID("c", testTopic, 0), From: 3, To: 9}}
		})

		expect.Error(t, err, "store the gaps of mem://lake/bronze/t")
		expect.Equal(t, tableio.Transient(err), true, err)
	})
}

func TestAnErasureDoesNotRemoveAFileWhoseDeletionVectorHasChanged(t *testing.T) {
	simulate(t, func(t *testing.T, lake objstore.Bucket) {
		startNode(t, lake).commit(record(0, 0, "v"))
		s := snapshotOf(t, lake)
		file := slices.Collect(s.Files())[0]

		withDeletes := *file
		withDeletes.DeletionVector = &dv.Descriptor{StorageType: "u"}
		expect.Equal(t, replaceFile(t.Context(), s.Table(), &withDeletes, nil, delta.CommitInfo{Operation: "ERASE"}), delta.ErrConflict)
		wantTable(t, lake, "0@0", "map[0:1]")
	})
}

func TestWhoContinuesATableThatHasAnotherTopicOfTheSameName(t *testing.T) {
	t.Parallel()

	for name, c := range map[string]struct {
		txns map[string]int64
		want int64
	}{
		"a stranger":                    {nil, -1},
		"a sink with offsets but no ID": {map[string]int64{AppID("c", testTopic, 0): 3}, 3},
		"the heir of a sink":            {map[string]int64{AppID("b", testTopic, 0): 4, TopicAppID("b", testTopic): topicNumber(topicA)}, 4},
	} {
		o := TableOptions(testTopic)
		o.Progress = []delta.Txn{{AppID: TopicAppID("a", testTopic), Version: 77}, {AppID: AppID("a", testTopic, 0), Version: 9}}
		for app, version := range c.txns {
			o.Progress = append(o.Progress, delta.Txn{AppID: app, Version: version})
		}

		p, err := ProgressOf(expect.Must(delta.Create(t.Context(), mem.New("lake"), testPath, o)).Cached(), "c", testTopic, topicA, 0)
		expect.Equal(t, p.Next, c.want, name)
		expect.Equal(t, errors.Is(err, ErrTopicChanged), c.want < 0, name)
	}
}

func TestAResetPassesOffsetsThatKafkaHasCompactedAway(t *testing.T) {
	simulate(t, func(t *testing.T, lake objstore.Bucket) {
		n := startNode(t, lake)
		n.commit(record(0, 9, "v"))
		resetTo(t, lake, map[int32]int64{0: 2})

		r := expect.Must(n.join(0).OpenRefetch(t.Context(), func() {}))
		must(t, r.Begin(t.Context(), 0))
		for _, end := range []int64{6, 4} {
			must(t, r.Add(t.Context(), kafka.Batch{Next: end}))
			next, _ := r.Next()
			expect.Equal(t, next, 6, end)
		}
	})
}

func TestASecondLiftedBanNeitherRenewsNorClosesAnOpenGap(t *testing.T) {
	simulate(t, func(t *testing.T, lake objstore.Bucket) {
		n := startNode(t, lake, readingDebezium(nil, nil))
		n.commit(insertOf(0, `{"id":1,"pin":null}`))
		first := bans.Lifted{Name: "pin", AtMs: time.Now().UnixMilli()}
		must(t, n.recordEmptied(t.Context(), first))
		wantGaps(t, lake, 1)
		gaps := OpenGaps(snapshotOf(t, lake), testTopic)

		pass(time.Minute)
		for _, lifted := range []bans.Lifted{first, {Name: "pin", AtMs: time.Now().UnixMilli(), Needs: []string{"absent"}}} {
			must(t, n.recordEmptied(t.Context(), lifted))
			expect.Equal(t, OpenGaps(snapshotOf(t, lake), testTopic), gaps, lifted)
		}
	})
}

func TestAnOutputPassesTheRepeatOfAnErasedRecord(t *testing.T) {
	simulate(t, func(t *testing.T, lake objstore.Bucket) {
		erased := bans.New()
		erased.BanKey([]byte("k1"), "", time.Now())
		must(t, erased.Save(t.Context(), lake, testTopic, "e"))

		n := startWithOutput(t, lake, Receipt{})
		n.commit(record(0, 1, "secret"))
		n.wantAnnounced("rows []", "mirror shop.t map[0:2]")
		wantTable(t, lake, "", "map[0:2]")
	})
}

func TestTheRepeatOfAnErasedRecordKeepsItsPlace(t *testing.T) {
	simulate(t, func(t *testing.T, lake objstore.Bucket) {
		erased := bans.New()
		erased.BanKey([]byte("k5"), "", time.Now())
		must(t, erased.Save(t.Context(), lake, testTopic, "e"))

		startNode(t, lake).commit(record(2, 5, "secret"))
		expect.Prints(t, selectRows(t, lake, " ", "topic", "partition", "offset", "operation", "after"), "[shop.t 2 5 erased NULL]")
	})
}
