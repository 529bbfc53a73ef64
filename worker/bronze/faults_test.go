package bronze

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/worker/tableio"
)

func TestCommitOfUnknownOutcomeCountsOnce(t *testing.T) {
	for name, tc := range map[string]struct {
		arrives     bool
		failedReads int32
	}{
		"the answer is lost":                    {true, 0},
		"the write is lost":                     {false, 0},
		"the answer is lost, then reads fail":   {true, 20},
		"the write is lost, then reads fail":    {false, 20},
		"the answer is lost, then a read fails": {true, 1},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, lake objstore.Bucket) {
				n := startNode(t, lake)
				n.commit(record(0, 0, "v"))
				n.takeAnnounced()
				p := n.join(0)
				var lost atomic.Bool
				var reads atomic.Int32
				n.lake.intercept(func(verb, key string, do func() error) error {
					switch {
					case verb == "delete":
						t.Errorf("%s is deleted, although the table may need it", key)
					case verb == "commit" && !lost.Swap(true):
						if tc.arrives {
							return errors.Join(do(), objstore.ErrUnknownOutcome)
						}
						return objstore.ErrUnknownOutcome
					case verb == "read" && lost.Load() && reads.Add(1) <= tc.failedReads:
						return errors.New("503")
					}

					return do()
				})

				n.add(p, records(0, 1, 3)...)
				pass(10 * time.Minute)
				n.wantAnnounced("offer 2 [0@1 0@2]", "mirror shop.t map[0:3]")
				wantTable(t, lake, "0@0 0@1 0@2", "map[0:3]")
				if p.Committed() != 3 || n.Trouble() != "" {
					t.Errorf("the partition is committed to %d; trouble: %q", p.Committed(), n.Trouble())
				}
			})
		})
	}
}

func TestStoreThatFailsIsTriedAgainWithGrowingPauses(t *testing.T) {
	for _, failing := range []string{"upload", "commit"} {
		t.Run(failing, func(t *testing.T) {
			simulate(t, func(t *testing.T, lake objstore.Bucket) {
				n := startNode(t, lake)
				n.commit(record(0, 0, "v"))
				n.takeAnnounced()
				p := n.join(0)
				n.lake.intercept(func(verb, _ string, do func() error) error {
					if verb != failing {
						return do()
					}
					n.announce("attempt")
					return errors.New("slow down")
				})

				n.add(p, record(0, 1, "v"))
				pass(10 * time.Minute)
				if attempts := len(n.takeAnnounced()); attempts < 60 || attempts > 600 {
					t.Errorf("%d attempts in ten minutes", attempts)
				}
				if trouble := n.Stats().Trouble; !strings.Contains(trouble, failing) || !strings.Contains(trouble, "slow down") {
					t.Errorf("the trouble is %q", trouble)
				}
				if !p.Pending() || p.Committed() != 1 {
					t.Errorf("the partition is committed to %d; pending: %t", p.Committed(), p.Pending())
				}

				grace, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()

				if err := p.Leave(grace); !errors.Is(err, context.DeadlineExceeded) {
					t.Errorf("leaving with uncommitted records: %v", err)
				}
				n.lake.intercept(nil)
				pass(10 * time.Second)
				wantTable(t, lake, "0@0 0@1", "map[0:2]")
				if n.Trouble() != "" {
					t.Errorf("the trouble stays: %s", n.Trouble())
				}
			})
		})
	}
}

func TestPermanentErrorEndsTheAppender(t *testing.T) {
	for _, failing := range []string{"upload", "commit", "dead letters"} {
		t.Run(failing, func(t *testing.T) {
			simulate(t, func(t *testing.T, lake objstore.Bucket) {
				n := startNode(t, lake)
				n.commit(record(0, 0, "v"))
				p, idle := n.join(0), n.join(1)
				n.lake.refuse(failing, objstore.ErrPermission)
				if failing == "dead letters" {
					n.set(func() { n.letterErr = objstore.ErrPermission })
				}

				n.add(p, record(0, 1, "bad"))
				pass(testInterval)
				_, joinErr := n.Join(t.Context(), 2, 1)
				for i, err := range []error{context.Cause(idle.Context()), p.Leave(t.Context()), joinErr, n.stop()} {
					if !errors.Is(err, objstore.ErrPermission) {
						t.Errorf("call %d has returned %v", i, err)
					}
				}

				wantTable(t, lake, "0@0", "map[0:1]")
				n.wantNoMemoryHeld()
			})
		})
	}
}

func TestDeadLettersAreStoredBeforeTheCommitThatSkipsThem(t *testing.T) {
	simulate(t, func(t *testing.T, lake objstore.Bucket) {
		n := startNode(t, lake, decodingWith(&strictDecoder{errs: map[string]error{"masked": errTransform, "odd": errMalformed}}))
		n.set(func() { n.letterErr = errors.New("503") })
		n.add(n.join(0), record(0, 3, "v"), record(0, 4, "odd"), record(0, 5, "v"))
		n.add(n.join(1), record(1, 0, "v"))
		n.add(n.join(2), record(2, 7, "masked"))
		pass(time.Minute)
		const letters = "letters [c:0@4 c:2@7] in [{shop.t 0 3 6} {shop.t 2 7 8}]"
		if attempts := n.takeAnnounced(); len(attempts) < 2 || !slices.Equal(slices.Compact(attempts), []string{letters}) {
			t.Fatalf("the appender has announced %q, want %q again and again", attempts, letters)
		}

		wantTable(t, lake, "", "map[]")
		if !strings.Contains(n.Trouble(), "dead letters") {
			t.Errorf("the trouble is %q", n.Trouble())
		}

		n.set(func() { n.letterErr = nil })
		pass(time.Minute)
		n.wantAnnounced(letters, "offer 1 [0@3 0@5 1@0 2@7]", "mirror shop.t map[0:6 1:1 2:8]")
		// Bronze keeps the bytes of a record that cannot be decoded. One that only a transform refuses has its ordinary row.
		want := []string{"0 3 c NULL", "0 4 NULL odd", "0 5 c NULL", "1 0 c NULL", "2 7 c NULL"}
		if got := selectRows(t, lake, " ", "partition", "offset", "operation", "kafka_value"); !slices.Equal(got, want) {
			t.Errorf("the rows are %q, want %q", got, want)
		}
	})
}

func TestIntolerantPartitionEndsBeforeItsFirstDeadLetter(t *testing.T) {
	simulate(t, func(t *testing.T, lake objstore.Bucket) {
		n := startNode(t, lake, func(o *Options) { o.FailOnPoison = true })
		p := n.join(0)
		batch := batchOf(record(0, 0, "v"), record(0, 1, "bad"), record(0, 2, "v"))
		if err := p.Add(t.Context(), batch); err == nil || tableio.Transient(err) || !strings.Contains(err.Error(), "shop.t-0-1") {
			t.Fatalf("adding a record that cannot be decoded: %v", err)
		}

		wantTable(t, lake, "0@0", "map[0:1]")
		if announced := n.takeAnnounced(); !slices.Contains(announced, "letters [c:0@1] in []") {
			t.Errorf("the appender has announced %q", announced)
		}
		unavailable := errors.New("503")
		n.set(func() { n.letterErr = unavailable })
		if err := p.Add(t.Context(), batch); !errors.Is(err, unavailable) {
			t.Errorf("if the letter cannot be stored: %v", err)
		}
	})
}

func TestErrorThatIsNotTheRecordsFaultMakesNoDeadLetter(t *testing.T) {
	simulate(t, func(t *testing.T, lake objstore.Bucket) {
		n := startNode(t, lake, decodingWith(&strictDecoder{errs: map[string]error{"later": objstore.ErrPermission}}))
		p := n.join(0)
		if err := p.Add(t.Context(), batchOf(record(0, 0, "v"), record(0, 1, "later"))); !tableio.Transient(err) || p.Next() != 1 {
			t.Fatalf("the partition continues at %d: %v", p.Next(), err)
		}
		pass(testInterval)
		n.wantAnnounced("offer 1 [0@0]", "mirror shop.t map[0:1]")
	})
}
