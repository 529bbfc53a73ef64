package bans

import (
	"slices"
	"testing"

	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lakeformat/pgcolumn"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/privacy/scrub"
)

func TestTheEndOfAnErasureKeepsTheColumnListsThatPartitionsHaveStored(t *testing.T) {
	lake := mem.New("lake")
	withColumns := func(names ...string) *ColumnBan {
		return &ColumnBan{Names: []string{"pin"}, Layouts: map[string][]string{"t": names}}
	}
	if err := withColumns("id").Save(t.Context(), lake, "db", "e"); err != nil {
		t.Fatal(err)
	}
	if err := withColumns("id", "pin").Finish(t.Context(), lake, "db", "e"); err != nil {
		t.Fatal(err)
	}

	bans, err := Load(t.Context(), lake, "db")
	if err != nil {
		t.Fatal(err)
	}
	if got := bans.Columns()[0]; !got.Finished || !slices.Equal(got.Layouts["t"], []string{"id"}) {
		t.Errorf("the ban is %+v", got)
	}
}

func TestTheEndOfAnErasureKeepsTheStoredIDsOfItsColumn(t *testing.T) {
	lake, pin := mem.New("lake"), scrub.Column{Names: []string{"pin"}}
	ids := map[string]pgcolumn.ID{"t": {Table: 7, Number: 2}}
	expect.NoError(t, (&ColumnBan{Column: pin, IDs: ids}).Save(t.Context(), lake, "db", "e"))
	expect.NoError(t, (&ColumnBan{Column: pin}).Finish(t.Context(), lake, "db", "e"))

	expect.Equal(t, expect.Must(Load(t.Context(), lake, "db")).Columns()[0].IDs, ids)
}
