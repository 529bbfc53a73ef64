package bronze

import (
	"strings"
	"testing"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/worker/tableio"
)

func TestATableOfAnotherProgramIsNotAppendedTo(t *testing.T) {
	t.Parallel()
	o, other := options(mem.New("lake"), makeLog(1, 3)), TableOptions("orders")
	other.Schema = schema.Schema{Fields: []schema.Field{{Name: "offset", Type: schema.Of(schema.Long), Nullable: true}}}
	if _, err := o.Tables.OpenOrCreate(t.Context(), o.Bucket, o.Path, other); err != nil {
		t.Fatal(err)
	}
	if _, err := New(o).Join(t.Context(), 0, 1); err == nil || tableio.Transient(err) || !strings.Contains(err.Error(), "bronze.path") {
		t.Fatalf("Join: %v", err)
	}
}
