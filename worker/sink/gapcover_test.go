package sink

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/cdc/formats"
	"sluice.io/sluice/connectors/config/approval"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/deadletter"
	"sluice.io/sluice/worker/tableio"
	"sluice.io/sluice/worker/task/idle"
)

// Each history follows a gap. Its words are further gaps, and the values of source.snapshot in the records that reach bronze.
func TestOnlyASnapshotAfterTheLastGapClosesIt(t *testing.T) {
	for history, open := range map[string]bool{
		"first true":                           true,
		"first true last":                      false,
		"first gap true last":                  true,
		"first elsewhere true last":            true,
		"first last gap false":                 true,
		"first gap last false first true last": false,
	} {
		t.Run(history, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := startGapScene(t)
				for word := range strings.FieldsSeq(history) {
					switch word {
					case "gap":
						s.lose(0)
					case "elsewhere":
						s.lose(1)
					default:
						s.receive(word)
					}
					time.Sleep(time.Minute)
				}

				gaps, notices := bronze.OpenGaps(s.table().Cached(), s.Topic), GapNotices(s.Notices)
				if (len(gaps) > 0) != open || (len(notices) > 0) != open {
					t.Errorf("the gaps are %v and the notices %v, but open should be %t", gaps, notices, open)
				}
			})
		})
	}
}

func TestAnEmptiedColumnHasANoticeUntilASnapshotArrives(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startGapScene(t)
		receive := func(history string) []notice.Key {
			for word := range strings.FieldsSeq(history) {
				s.receive(word)
				time.Sleep(time.Minute)
			}
			return GapNotices(s.Notices)
		}
		receive("first last false")

		const guessed = `{"version":2,"column":{"names":["mobile"],"inherited":"phone"}}`
		s.must(s.Lake.Put(t.Context(), "_sluice/erased/"+s.Topic+"/x.renamed-1.column.json", []byte(guessed)))
		approving := bronze.New(bronze.Options{
			Connector:  s.Config.Name,
			Topic:      s.Topic,
			Bucket:     s.Lake,
			Path:       s.Config.BronzeTable(s.Topic),
			Tables:     s.Tables,
			NewDecoder: s.NewDecoder,
			Decisions:  approval.Read(map[string]string{approval.ApprovedKey: "*.mobile"}),
		})

		_, err := approving.Join(t.Context(), 0, 2)
		s.must(err)

		want := []notice.Key{{Kind: kindEmptied, Table: s.Topic, Subject: "mobile"}}
		if got := receive("false first true"); !slices.Equal(got, want) {
			t.Errorf("during the snapshot, the notices are %v", got)
		}
		if got := receive("last"); len(got) > 0 {
			t.Errorf("after the snapshot, the notices are %v", got)
		}
	})
}

// gapScene is a running GapWatch, and the appender of its bronze table.
type gapScene struct {
	GapWatch
	t         *testing.T
	partition *bronze.Partition
	offset    int64
	lsn       int
}

func startGapScene(t *testing.T) *gapScene {
	s := &gapScene{GapWatch: watchOfAGap(t, "shop.public.orders"), t: t, offset: 3}
	s.Connectors = func() []cluster.Connector { return nil }
	s.NewDecoder = func() (connectors.Decoder, error) { return formats.Default().New("debezium", cdc.OptionsOf(s.Config)) }
	appender := bronze.New(bronze.Options{
		Connector:   s.Config.Name,
		Topic:       s.Topic,
		Interval:    time.Second,
		MaxBytes:    1 << 20,
		Bucket:      s.Lake,
		Path:        s.Config.BronzeTable(s.Topic),
		Tables:      s.Tables,
		NewDecoder:  s.NewDecoder,
		DeadLetters: deadletter.New(deadletter.Options{Connector: s.Config.Name, Bucket: s.Lake, Tables: s.Tables}),
	})

	var running sync.WaitGroup
	running.Go(func() { _ = appender.Run(t.Context()) })
	polls, _ := new(idle.Scheduler).NewGroup(context.Background())
	t.Cleanup(func() {
		s.must(polls.Close())
		running.Wait()
		s.Tables.Wait()
	})

	var err error
	s.partition, err = appender.Join(t.Context(), 0, 1)
	s.must(err)
	s.partition.Begin(s.offset)
	s.Start(polls)
	return s
}

func (s *gapScene) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *gapScene) table() *delta.Table {
	table, err := s.Tables.Open(s.t.Context(), s.Lake, s.Config.BronzeTable(s.Topic))
	s.must(err)
	return table
}

// lose records a gap in a partition.
func (s *gapScene) lose(partition int32) {
	s.offset += 10
	steps := bronze.Gap{Topic: s.Topic, Partition: partition, End: s.offset}.Steps(s.table().Cached(), time.Now())
	_, err := s.Tables.Append(s.t.Context(), s.table(), tableio.Append{Steps: steps, Info: delta.CommitInfo{Operation: "RECORD GAP"}})
	s.must(err)
}

// receive appends a record that was written to Kafka before any gap was found.
func (s *gapScene) receive(snapshot string) {
	op := "r"
	switch snapshot {
	case "false":
		op = "c"
		s.lsn++
	case "first":
		s.lsn++
	}

	key := fmt.Appendf(nil, `{"id":%d}`, s.offset)
	value := fmt.Appendf(nil, `{"op":%q,"before":null,"after":%s,"source":{"connector":"postgresql","name":"shop","db":"shop",`+
		`"schema":"public","table":"orders","ts_ms":1,"lsn":%d,"snapshot":%q}}`, op, key, s.lsn, snapshot)
	record := connectors.Record{Topic: s.Topic, Offset: s.offset, TimestampMs: s.offset, Key: key, Value: value}
	s.offset++
	s.must(s.partition.Add(s.t.Context(), kafka.Batch{Records: []connectors.Record{record}, Next: s.offset}))
}
