package bronze

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/optimize"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/worker/tableio"
)

func commitTo(t *testing.T, lake objstore.Bucket, stepsOf func(*delta.Snapshot) []tableio.Step) {
	t.Helper()
	if err := commitSteps(t.Context(), snapshotOf(t, lake).Table(), "TEST", "steps", stepsOf); err != nil {
		t.Fatal(err)
	}
}

func resetTo(t *testing.T, lake objstore.Bucket, to map[int32]int64) {
	t.Helper()
	commitTo(t, lake, func(s *delta.Snapshot) []tableio.Step { return ResetSteps(s, testTopic, to) })
}

// skipTo moves a partition forward, and records the gap.
func skipTo(t *testing.T, lake objstore.Bucket, partition int32, to int64) {
	t.Helper()
	commitTo(t, lake, func(s *delta.Snapshot) []tableio.Step {
		p, _ := ProgressOf(s, "c", testTopic, "", partition)
		return append(p.Steps(to), Gap{Topic: testTopic, Partition: partition, From: p.Next, End: to}.Steps(s, time.Now())...)
	})
}

// refetch does what a partition reader does for a reset. log has the records of the partition in Kafka. It commits after every third one.
func (n *node) refetch(partition int32, log []connectors.Record) error {
	ctx := n.t.Context()
	pass(time.Second)
	p, err := n.Join(ctx, partition, 1)
	if err != nil {
		return err
	}
	defer p.Drop()

	if !p.IsBeingReset() {
		return nil
	}

	r, err := p.OpenRefetch(ctx, func() {})
	if err != nil {
		return err
	}
	if err := r.Begin(ctx, log[0].Offset); err != nil {
		return err
	}
	return feedRefetch(ctx, r, log)
}

func feedRefetch(ctx context.Context, r *Refetch, log []connectors.Record) error {
	for part := range slices.Chunk(log, 3) {
		pass(time.Second)
		if err := errors.Join(r.Add(ctx, batchOf(part...)), r.Settle(ctx)); err != nil {
			return err
		}
	}
	return r.End(ctx)
}

func (n *node) mustRefetch(partition int32, log []connectors.Record) {
	n.t.Helper()
	if err := n.refetch(partition, log); err != nil {
		n.t.Fatal(err)
	}
}

// withHoles makes a table whose partition 0 began at 2 and has skipped [4, 8), and whose partition 1 is complete.
func withHoles(t *testing.T, lake objstore.Bucket) *node {
	n := startNode(t, lake)
	n.commit(slices.Concat(records(0, 2, 4), records(1, 0, 1))...)
	skipTo(t, lake, 0, 8)
	n = startNode(t, lake)
	n.commit(slices.Concat(records(0, 8, 10), records(1, 1, 2))...)
	return n
}

const (
	allPlaces   = "0@0 0@1 0@2 0@3 0@4 0@5 0@6 0@7 0@8 0@9 1@0 1@1"
	allProgress = "map[0:10 1:2]"
)

func wantCursors(t *testing.T, lake objstore.Bucket, want string) {
	t.Helper()
	if got := fmt.Sprint(Cursors(snapshotOf(t, lake), "c", testTopic)); got != want {
		t.Fatalf("the cursors are %s, want %s", got, want)
	}
}

func wantGaps(t *testing.T, lake objstore.Bucket, want int) {
	t.Helper()
	if got := OpenGaps(snapshotOf(t, lake), testTopic); len(got) != want {
		t.Fatalf("the open gaps are %v, want %d", got, want)
	}
}

func TestResetStoresOnlyWhatIsMissing(t *testing.T) {
	simulate(t, func(t *testing.T, lake objstore.Bucket) {
		n := withHoles(t, lake)
		resetTo(t, lake, map[int32]int64{0: 6, 1: -1})
		wantCursors(t, lake, "map[0:6]")
		n.takeAnnounced()
		n.mustRefetch(0, records(0, 0, 12))
		n.mustRefetch(1, records(1, 0, 2))
		wantTable(t, lake, "0@2 0@3 0@6 0@7 0@8 0@9 1@0 1@1", allProgress)
		wantCursors(t, lake, allProgress)
		wantGaps(t, lake, 1)
		if announced := strings.Join(n.takeAnnounced(), " "); strings.Contains(announced, "mirror") {
			t.Errorf("the group's offset has moved: %s", announced)
		}

		resetTo(t, lake, map[int32]int64{0: 4})
		n.mustRefetch(0, records(0, 0, 12))
		wantGaps(t, lake, 0)
		for range 2 {
			resetTo(t, lake, map[int32]int64{0: -1})
			n.mustRefetch(0, records(0, 0, 12))
			wantTable(t, lake, allPlaces, allProgress)
		}
		n.wantNoMemoryHeld()
	})
}

// The names are a stored format.
func TestGoldenReset(t *testing.T) {
	simulate(t, func(t *testing.T, lake objstore.Bucket) {
		n := withHoles(t, lake)
		resetTo(t, lake, map[int32]int64{0: -1})
		n.mustRefetch(0, records(0, 1, 10))
		var got []string
		for x := range snapshotOf(t, lake).Txns() {
			if strings.HasPrefix(x.AppID, "sluice-reset") || strings.HasSuffix(x.AppID, "-from") {
				got = append(got, fmt.Sprint(strings.Replace(x.AppID, "/"+testTopic+"/", "/T/", 1), "=", x.Version))
			}
		}

		slices.Sort(got)
		want := []string{"sluice-begin/T/0/gap1-from=4", "sluice-reset1/T/0/1/cursor=9", "sluice-reset1/T/0/1/done=8",
			"sluice-reset1/T/0/1/from=1", "sluice-reset1/T/0/1/stored-1=2", "sluice-reset1/T/0/1/stored-4=8", "sluice-reset1/T/0/1/unset=0"}
		if !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}

func TestGapStaysUnlessKafkaHasAllOfIt(t *testing.T) {
	simulate(t, func(t *testing.T, lake objstore.Bucket) {
		n := withHoles(t, lake)
		skipTo(t, lake, 0, 12) // this gap takes the place of the first
		resetTo(t, lake, map[int32]int64{0: 0})
		n.mustRefetch(0, records(0, 5, 12))
		wantGaps(t, lake, 1)
	})
}

func TestResetSurvivesACrashAfterEachWrite(t *testing.T) {
	t.Parallel()
	for writes, crashed := 0, true; crashed; writes++ {
		synctest.Test(t, func(t *testing.T) {
			lake := mem.New("lake")
			first := withHoles(t, lake)
			resetTo(t, lake, map[int32]int64{0: -1})
			left := writes
			first.lake.intercept(func(verb, _ string, do func() error) error {
				if left < 0 {
					return objstore.ErrPermission
				}

				err := do()
				if verb != "read" {
					left--
				}
				if left < 0 { // the write has happened, and the node does not learn that
					return objstore.ErrPermission
				}
				return err
			})

			go func() {
				time.Sleep(time.Minute)
				_ = first.stop()
			}()

			_ = first.refetch(0, records(0, 0, 10))
			pass(2 * time.Minute)
			crashed = left < 0
			startNode(t, lake).mustRefetch(0, records(0, 0, 10))
			wantTable(t, lake, allPlaces, allProgress)
			wantCursors(t, lake, allProgress)
			wantGaps(t, lake, 0)
			if !crashed && writes < 8 {
				t.Errorf("the reset took only %d writes", writes)
			}
		})
	}
}

func TestFormerOwnerOfAResetIsRefused(t *testing.T) {
	for name, displace := range map[string]func(*testing.T, objstore.Bucket){
		"successor":   func(*testing.T, objstore.Bucket) {},
		"later reset": func(t *testing.T, lake objstore.Bucket) { resetTo(t, lake, map[int32]int64{0: 0}) },
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, lake objstore.Bucket) {
				ctx, log := t.Context(), records(0, 0, 10)
				former := withHoles(t, lake)
				resetTo(t, lake, map[int32]int64{0: 0})
				r, err := former.join(0).OpenRefetch(ctx, func() {})
				if err != nil {
					t.Fatal(err)
				}
				if err := errors.Join(r.Begin(ctx, 0), r.Add(ctx, batchOf(log[:5]...)), r.Settle(ctx)); err != nil {
					t.Fatal(err)
				}

				displace(t, lake)
				startNode(t, lake).mustRefetch(0, log)
				if err := feedRefetch(ctx, r, log[5:]); !errors.Is(err, ErrReseek) {
					t.Errorf("the former owner got %v", err)
				}
				wantTable(t, lake, allPlaces, allProgress)
			})
		})
	}
}

func TestResetLeavesOutExpiredRecords(t *testing.T) {
	simulate(t, func(t *testing.T, lake objstore.Bucket) {
		n := withHoles(t, lake)
		expire := func(merged int64) int64 {
			pass(time.Second)
			rows, err := Expire(t.Context(), snapshotOf(t, lake), testTopic, time.Now(), map[int32]int64{0: merged, 1: merged})
			if err != nil {
				t.Fatal(err)
			}
			return rows
		}

		expire(4)
		resetTo(t, lake, map[int32]int64{0: 0})
		if rows := expire(10); rows > 0 {
			t.Errorf("%d rows have expired during the reset", rows)
		}

		before := snapshotOf(t, lake).Version
		n.mustRefetch(0, records(0, 0, 10))
		wantTable(t, lake, "0@4 0@5 0@6 0@7 0@8 0@9 1@1", allProgress)
		s := snapshotOf(t, lake)
		for version, want := range map[int64]bool{before: true, s.Version - 2: true, s.Version - 1: false, s.Version: false} {
			if got, err := RefetchedAfter(t.Context(), s, version); got != want || err != nil {
				t.Errorf("RefetchedAfter(%d of %d) = %v, %v", version, s.Version, got, err)
			}
		}
	})
}

func TestResetAndGenerations(t *testing.T) {
	simulate(t, func(t *testing.T, lake objstore.Bucket) {
		withHoles(t, lake)
		resetTo(t, lake, map[int32]int64{0: 0})
		c := Continuation{Connector: "c", Topic: kafka.Topic{Name: testTopic, ID: topicB, Partitions: 2}}
		if _, err := BeginGeneration(t.Context(), snapshotOf(t, lake).Table(), c); err != nil {
			t.Fatal(err)
		}
		wantCursors(t, lake, "map[]")

		base := CurrentBase(snapshotOf(t, lake), testTopic)
		skipTo(t, lake, 0, base+3)
		resetTo(t, lake, map[int32]int64{0: 1})
		wantCursors(t, lake, "map[0:1]")
		startNode(t, lake, func(o *Options) { o.TopicID = topicB }).mustRefetch(0, records(0, base, base+5))
		wantTable(t, lake, fmt.Sprintf("0@%d 0@%d 0@2 0@3 0@8 0@9 1@0 1@1", base+1, base+2), fmt.Sprintf("map[0:%d 1:%d]", base+3, base))
		wantGaps(t, lake, 2) // the former topic may have had more
	})
}

// An erasure deletes the files of appends that cannot be committed any more.
func TestUploadOfAResetIsNotOvertaken(t *testing.T) {
	simulate(t, func(t *testing.T, lake objstore.Bucket) {
		withHoles(t, lake)
		resetTo(t, lake, map[int32]int64{0: 4})
		s := snapshotOf(t, lake)
		if !passed(s, testTopic, 0, 3) || passed(s, testTopic, 0, 4) || !passed(s, testTopic, 1, 1) {
			t.Error("only the offsets of partition 0 from 4 on can still be committed")
		}
	})
}

// readBacklog returns the records of a backlog in their order, and the row after each piece with the number of records up to it.
func readBacklog(t *testing.T, lake objstore.Bucket, o BacklogOptions) (places []string, upTo map[int64]int) {
	t.Helper()
	s := snapshotOf(t, lake)
	dec, _ := newText()
	o.Upto = s.Version
	b, err := OpenBacklog(t.Context(), s.Table(), dec, o)
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()

	b.ReadAhead(plentyAhead)

	upTo = map[int64]int{}
	for {
		changes, _, row, err := b.Next()
		if errors.Is(err, io.EOF) {
			return places, upTo
		}
		if err != nil {
			t.Fatal(err)
		}
		places = append(places, strings.Fields(placesOf(changes))...)
		upTo[row] = len(places)
	}
}

func TestBacklogAfterAReset(t *testing.T) {
	for _, compacted := range []bool{false, true} {
		t.Run(fmt.Sprint("compacted=", compacted), func(t *testing.T) {
			simulate(t, func(t *testing.T, lake objstore.Bucket) {
				n := withHoles(t, lake)
				before := snapshotOf(t, lake)
				for _, from := range []int64{6, 0} {
					resetTo(t, lake, map[int32]int64{0: from})
					n.mustRefetch(0, records(0, 0, 10))
				}

				n.commit(records(0, 10, 11)...)
				if compacted {
					res, err := optimize.Run(t.Context(), snapshotOf(t, lake).Table(), optimize.Options{})
					if err != nil || res.FilesAdded != 1 {
						t.Fatal(res, err)
					}
				}

				want := strings.Fields("0@0 0@1 0@2 0@3 1@0 0@4 0@5 0@6 0@7 0@8 0@9 1@1 0@10")
				all, upTo := readBacklog(t, lake, BacklogOptions{After: -1, Cursor: NewCursor("c", []string{testTopic})})
				if !slices.Equal(all, want) {
					t.Fatalf("from the beginning: %q, want %q", all, want)
				}

				for row, done := range upTo {
					if rest, _ := readBacklog(t, lake, BacklogOptions{After: -1, Row: row}); !slices.Equal(rest, want[done:]) {
						t.Errorf("from row %d: %q, want %q", row, rest, want[done:])
					}
				}

				want = strings.Fields("0@6 0@7 0@0 0@1 0@4 0@5 0@10")
				if got, _ := readBacklog(t, lake, BacklogOptions{After: before.Version}); !slices.Equal(got, want) {
					t.Errorf("since the reset: %q, want %q", got, want)
				}

				s := snapshotOf(t, lake)
				dec, _ := newText()
				cursor := NewCursor("c", []string{testTopic})
				cursor.Reach(before)
				b, err := between(t.Context(), nil, s, dec, BacklogOptions{After: before.Version, Upto: s.Version, Cursor: cursor})
				if err != nil {
					t.Fatal(err)
				}
				defer b.Close()

				var got []string
				for changes, _, _, err := b.Next(); err == nil; changes, _, _, err = b.Next() {
					got = append(got, strings.Fields(placesOf(changes))...)
				}
				if !slices.Equal(got, want) {
					t.Errorf("since a version that has expired: %q, want %q", got, want)
				}
			})
		})
	}
}

// The record that has expired may have deleted the row that a refetched one creates.
func TestRebuildLeavesOutRefetchedRecordsBelowExpiredOnes(t *testing.T) {
	simulate(t, func(t *testing.T, lake objstore.Bucket) {
		n := withHoles(t, lake)
		pass(time.Second)
		beforeReset := time.Now()
		resetTo(t, lake, map[int32]int64{0: 4})
		n.mustRefetch(0, records(0, 0, 10))
		n.commit(records(0, 10, 11)...)
		if _, err := Expire(t.Context(), snapshotOf(t, lake), testTopic, beforeReset, map[int32]int64{0: 11, 1: 2}); err != nil {
			t.Fatal(err)
		}

		wantTable(t, lake, "0@10 0@4 0@5 0@6 0@7", "map[0:11 1:2]")
		for _, cursor := range []*Cursor{nil, NewCursor("c", []string{testTopic})} {
			if got, _ := readBacklog(t, lake, BacklogOptions{After: -1, Cursor: cursor}); !slices.Equal(got, []string{"0@10"}) {
				t.Errorf("a rebuild reads %q, want only 0@10", got)
			}
		}
	})
}
