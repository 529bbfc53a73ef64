package copied

import (
	"testing"

	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestStoredRecords(t *testing.T) {
	const golden = `{"version":1,"table":"silver/a","entry":"silver.a","location":"s3://managed/1"}`
	lake, first := mem.New("lake"), Record{1, "silver/a", "silver.a", "s3://managed/1", ""}
	expect.NoError(t, first.Save(t.Context(), lake))
	expect.Equal(t, string(expect.Must(lake.Get(t.Context(), first.Key()))), golden)
	expect.Equal(t, expect.Must(All(t.Context(), lake)), []Record{first})

	const withPublication = `{"version":1,"table":"silver/a","entry":"","location":"s3://managed/2","publication":"0f"}`
	second := Record{Table: "silver/a", Location: "s3://managed/2", Publication: "0f"}
	expect.NoError(t, second.Save(t.Context(), lake))
	expect.Equal(t, string(expect.Must(lake.Get(t.Context(), second.Key()))), withPublication)
	expect.Equal(t, len(expect.Must(All(t.Context(), lake))), 2)

	expect.NoError(t, lake.Put(t.Context(), first.Key(), []byte(`{"version":2}`)))
	_, err := All(t.Context(), lake)
	expect.Error(t, err, "newer release")
}
