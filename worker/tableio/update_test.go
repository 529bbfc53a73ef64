package tableio

import (
	"errors"
	"testing"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore/mem"
)

func newTable(t *testing.T) *delta.Table {
	columns := schema.Schema{Fields: []schema.Field{{Name: "id", Type: schema.Of(schema.Long)}}}
	table, err := delta.Create(t.Context(), mem.New(t.Name()), "t", delta.CreateOptions{
		Schema:   columns,
		Progress: []delta.Txn{{AppID: "counter"}},
	})
	if err != nil {
		t.Fatal(err)
	}
	return table
}

func increment(s *delta.Snapshot, c *delta.Commit) (bool, error) {
	n, _ := s.Txn("counter")
	c.Progress("counter", n, n+1)
	return true, nil
}

// incrementWithRival increments the counter while another writer gets ahead of the first attempts.
func incrementWithRival(t *testing.T, rivalWins int) (*delta.Snapshot, error) {
	table := newTable(t)
	return Update(t.Context(), table, func(s *delta.Snapshot, c *delta.Commit) (bool, error) {
		if rivalWins > 0 {
			rivalWins--
			if _, err := Update(t.Context(), table, increment); err != nil {
				t.Fatal(err)
			}
		}
		return increment(s, c)
	})
}

func TestEditIsRepeatedAfterAConflict(t *testing.T) {
	s, err := incrementWithRival(t, 3)
	if err != nil {
		t.Fatal(err)
	}
	if n, _ := s.Txn("counter"); n != 4 {
		t.Errorf("the counter is %d after four increments", n)
	}
}

func TestAttemptsAreLimited(t *testing.T) {
	if _, err := incrementWithRival(t, maxAttempts); !errors.Is(err, delta.ErrProgress) {
		t.Errorf("got %v, want the last conflict", err)
	}
}

func TestNothingIsCommittedWithoutAChange(t *testing.T) {
	for _, want := range []error{nil, errors.New("refused")} {
		table := newTable(t)
		_, err := Update(t.Context(), table, func(*delta.Snapshot, *delta.Commit) (bool, error) { return want != nil, want })
		if !errors.Is(err, want) || table.Cached().Version != 0 {
			t.Errorf("got %v and version %d, want %v and version 0", err, table.Cached().Version, want)
		}
	}
}
