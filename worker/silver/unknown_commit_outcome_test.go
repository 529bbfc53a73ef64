package silver_test

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver"
)

// cutLine drops the responses to the next commit attempts, and to as many reads that check their outcome. If landed is set, the
// first attempt takes effect.
type cutLine struct {
	objstore.Bucket
	mu           sync.Mutex
	tries, reads int
	landed       bool
	key          string
}

var errCut = errors.New("the line is cut")

func (c *cutLine) PutIfAbsent(ctx context.Context, key string, data []byte) error {
	c.mu.Lock()
	defer c.mu.Unlock()

	if c.tries == 0 || !strings.Contains(key, "/_delta_log/") {
		return c.Bucket.PutIfAbsent(ctx, key, data)
	}
	c.tries--
	if c.landed {
		_ = c.Bucket.PutIfAbsent(ctx, key, data) // the second try finds it there
	}
	c.key = key
	return errors.Join(errCut, objstore.ErrUnknownOutcome)
}

func (c *cutLine) Get(ctx context.Context, key string) ([]byte, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if key == c.key && c.reads > 0 {
		c.reads--
		return nil, errCut
	}
	return c.Bucket.Get(ctx, key)
}

// D3: after a commit with unknown outcome, the merge reads the table. If the commit is there it is done; otherwise a retry merges it.
func TestUnknownOutcomes(t *testing.T) {
	t.Parallel()
	for _, landed := range []bool{true, false} {
		b := &cutLine{Bucket: mem.New("lake")}
		x := &bench{t: t, b: b.Bucket.(*mem.Bucket), m: openSilver(t, b, sinkConfig(), "silver/t")}
		x.merge(rec(cOp, 1, 1, "a", text("x")))
		b.mu.Lock()
		b.tries, b.reads, b.landed = 6, 7, landed // A commit is tried six times, and the first search for it fails too.
		b.mu.Unlock()
		second := []silver.Batch{{
			ProgressKey: "bronze/t",
			Version:     1,
			Changes: []connectors.Change{rec(uOp, 2, 1, "a", text("y")),
				rec(cOp, 3, 2, "a", text("z"))},
		}}

		result, err := x.m.Merge(context.Background(), second)
		if landed != (err == nil) || (landed && !result.Committed) || (!landed && !errors.Is(err, objstore.ErrUnknownOutcome)) {
			t.Fatalf("landed %t: %+v, %v", landed, result, err)
		}
		expect.Equal(t, result.Inferred && result.Version == 2, landed)
		if _, err := x.m.Merge(context.Background(), second); err != nil {
			t.Fatal(err)
		}

		x.version = 2
		x.merge(rec(uOp, 4, 2, "a", text("w")))
		x.want(`{"a":"w","id":2}`, `{"a":"y","id":1}`)
	}
}

// A merge whose commit lost to another owner that merged less is not considered done.
func TestUnknownOutcomeAfterAnotherOwner(t *testing.T) {
	t.Parallel()
	b := &cutLine{Bucket: mem.New("lake")}
	x := &bench{t: t, b: b.Bucket.(*mem.Bucket), m: openSilver(t, b, sinkConfig(), "silver/t")}
	x.merge(rec(cOp, 1, 1, "a", text("x")))
	first := silver.Batch{ProgressKey: "bronze/t", Version: 1, Changes: []connectors.Change{rec(uOp, 2, 1, "a", text("y"))}}
	second := silver.Batch{ProgressKey: "bronze/t", Version: 2, Changes: []connectors.Change{rec(cOp, 3, 2, "a", text("z"))}}
	other := openSilver(t, b.Bucket, sinkConfig(), "silver/t")
	if _, err := other.Merge(context.Background(), []silver.Batch{first}); err != nil {
		t.Fatal(err)
	}

	b.mu.Lock()
	b.tries, b.reads = 6, 6
	b.mu.Unlock()
	if result, err := x.m.Merge(context.Background(), []silver.Batch{first, second}); !errors.Is(err, silver.ErrFenced) {
		t.Fatalf("%+v, %v", result, err)
	}
	if _, err := openSilver(t, b.Bucket, sinkConfig(), "silver/t").Merge(context.Background(), []silver.Batch{second}); err != nil {
		t.Fatal(err)
	}
	x.want(`{"a":"y","id":1}`, `{"a":"z","id":2}`)
}

// Versions that changed no row and whose progress could not be written are merged again after a reopen.
func TestLostProgressIsNotSkipped(t *testing.T) {
	t.Parallel()
	b := &cutLine{Bucket: mem.New("lake")}
	x := &bench{t: t, b: b.Bucket.(*mem.Bucket), m: openSilver(t, b, sinkConfig(), "silver/t")}
	x.merge(rec(cOp, 1, 1, "a", text("x")))
	x.merge(rec(cOp, 1, 1, "a", text("x")))
	b.mu.Lock()
	b.tries = 6
	b.mu.Unlock()
	if err := x.m.Flush(context.Background()); !errors.Is(err, objstore.ErrUnknownOutcome) {
		t.Fatal(err)
	}

	next := []silver.Batch{{ProgressKey: "bronze/t", Version: 2, Changes: []connectors.Change{rec(uOp, 2, 1, "a", text("y"))}}}
	if _, err := x.m.Merge(context.Background(), next); !errors.Is(err, silver.ErrFenced) {
		t.Fatal(err)
	}
}
