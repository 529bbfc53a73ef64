package delta

import (
	"context"
	"errors"
	"strings"
	"testing"

	"sluice.io/sluice/internal/lake/objstore/mem"
)

// setProperty changes a property of the table like another writer would; "" removes it.
func setProperty(t *testing.T, tab *Table, name, value string) {
	t.Helper()
	s, err := tab.Snapshot(context.Background())
	if err != nil {
		t.Fatal(err)
	}
	m := s.Metadata.Clone()
	if m.Configuration == nil {
		m.Configuration = map[string]string{}
	}

	m.Configuration[name] = value
	if value == "" {
		delete(m.Configuration, name)
	}
	c := tab.NewCommit(s)
	c.SetMetadata(m)
	if out := c.Do(context.Background()); out.Err != nil {
		t.Fatal(out.Err)
	}
}

// Delta may delete txn actions that are older than delta.setTransactionRetentionDuration. So commits with progress are
// refused in tables with that property, but others are accepted.
func TestExpiringProgressIsRefused(t *testing.T) {
	t.Parallel()
	ctx := context.Background()
	tab := newTestTable(t, mem.New("x"), nil)
	write := func(name string, from, to int64) error {
		c := tab.NewCommit(tab.Cached())
		c.Append(testAdd(name, 1))
		if to >= 0 {
			c.Progress("app", from, to)
		}
		return c.Do(ctx).Err
	}
	if err := write("a", -1, 1); err != nil {
		t.Fatal(err)
	}

	setProperty(t, tab, PropTxnRetention, "interval 7 days")
	err := write("b", 1, 2)
	if !errors.Is(err, ErrUnsupported) || !strings.Contains(err.Error(), "UNSET TBLPROPERTIES ('delta.setTransactionRetentionDuration')") {
		t.Errorf("progress: %v", err)
	}
	if err := write("c", 0, -1); err != nil {
		t.Errorf("rows alone: %v", err)
	}

	setProperty(t, tab, PropTxnRetention, "")
	if err := write("b", 1, 2); err != nil {
		t.Errorf("without the property: %v", err)
	}
}

// While row tracking is suspended new files have no row ids. Later files continue with the ids after the last ones.
func TestSuspendedRowTracking(t *testing.T) {
	t.Parallel()
	tab, err := Create(context.Background(), mem.New("x"), "t", CreateOptions{Schema: testSchema(), Features: []string{FeatureRowTracking}})
	if err != nil {
		t.Fatal(err)
	}

	for _, step := range []struct {
		suspended string
		first     int64 // row id; -1: none
	}{{"", 0}, {"true", -1}, {"false", 10}} {
		setProperty(t, tab, PropRowTrackingSuspended, step.suspended)
		c := tab.NewCommit(tab.Cached())
		c.Append(testAdd("file"+step.suspended, 10))
		out := c.Do(context.Background())
		if out.Err != nil {
			t.Fatal(out.Err)
		}

		a := file1(t, out.Snapshot, "file"+step.suspended)
		if step.first < 0 && (a.BaseRowID != nil || a.DefaultRowCommitVersion != nil) {
			t.Errorf("suspended: the file has row id %d", *a.BaseRowID)
		}
		if step.first >= 0 && (a.BaseRowID == nil || *a.BaseRowID != step.first) {
			t.Errorf("suspended=%q: row ids begin at %v, want %d", step.suspended, a.BaseRowID, step.first)
		}
	}
}
