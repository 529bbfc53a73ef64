package sql

import (
	"context"
	"strings"
	"testing"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore/mem"
)

// busy is a lake whose table gets another row whenever it is opened.
type busy struct {
	Lake
	t *testing.T
}

// Table implements Catalog.
func (b busy) Table(ctx context.Context, name []string) (*delta.Table, error) {
	t, err := b.Lake.Table(ctx, name)
	if err == nil {
		addRows(b.t, t, "1")
	}
	return t, err
}

// TestOneVersionOfATable checks that a table that is joined to itself is read at one version, even if it is growing.
func TestOneVersionOfATable(t *testing.T) {
	t.Parallel()
	b := mem.New("lake")
	makeTable(t, b, "silver/a", "id long")
	got, err := answer(busy{Lake{Bucket: b}, t}, "SELECT count(*) FROM silver.a x JOIN silver.a y ON x.id = y.id "+
		"JOIN silver.a z ON y.id = z.id",
		Options{})
	if err != nil || strings.Join(got, ";") != "1" {
		t.Errorf("%v, %v", got, err)
	}
}
