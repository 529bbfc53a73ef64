package dev

import (
	"context"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore/file"
	"sluice.io/sluice/internal/sql"
)

// When the run ends, the first customer is in the read model and has events, and the commands that show this were
// printed.
func TestCustomersOfTheEventStore(t *testing.T) {
	data := t.TempDir()
	o, out := options(t, data)
	o.Rate = 10
	ctx, stop := context.WithTimeout(t.Context(), time.Minute)
	defer stop()

	ended := make(chan error, 1)
	go func() { ended <- Run(ctx, o) }()

	for _, table := range []string{`silver/crm.customer`, `events/crm`} {
		for customer(t, data, table) == 0 {
			select {
			case err := <-ended:
				t.Fatalf("the run has ended without a row of the customer in %s: %v\n%s", table, err, out)
			case <-time.After(20 * time.Millisecond):
			}
		}
	}

	stop()
	if err := <-ended; err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{`silver."crm.customer"`, `FROM events.crm`} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("output lacks %q:\n%s", want, out)
		}
	}
}

// lake finds tables by their path.
type lake struct{ *file.Bucket }

func (l lake) Table(ctx context.Context, name []string) (*delta.Table, error) {
	return delta.Open(ctx, l.Bucket, sql.Path(name))
}

// customer returns the number of rows of the first customer in a table.
func customer(t *testing.T, data, table string) int64 {
	t.Helper()
	b, err := file.Open(filepath.Join(data, "lake"))
	if err != nil {
		return 0
	}
	defer b.Close()

	folder, name, _ := strings.Cut(table, "/")
	q, err := sql.Prepare(t.Context(), `SELECT count(*) FROM `+folder+`."`+name+`" WHERE aggregate_id = 'C1'`, lake{b}, sql.Options{})
	if err != nil {
		return 0
	}

	n := int64(0)
	for rec, err := range q.Run(t.Context()) {
		if err != nil {
			t.Fatal(err)
		}
		n += sql.WholeAt(rec, 0)
	}

	return n
}
