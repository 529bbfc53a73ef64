package gold

import (
	"strings"
	"testing"

	"sluice.io/sluice/internal/lake/objstore/mem"
)

// A small aggregate replaces its whole file in every commit.
func TestReplacedFileLeavesNoDeletionVector(t *testing.T) {
	t.Parallel()
	b := mem.New("lake")
	s := newSource(t, b, "silver/orders", orders)
	k := maintainer(t, b, byStatus)
	for id := range int64(3) {
		s.change(nil, order{id: id, status: "new", total: 1})
		step(t, k)
	}

	faithful(t, b)
	for file, err := range b.List(t.Context(), "gold/g/", "") {
		if err != nil || strings.Contains(file.Key, "deletion_vector") {
			t.Errorf("the gold table has %s, %v", file.Key, err)
		}
	}
}
