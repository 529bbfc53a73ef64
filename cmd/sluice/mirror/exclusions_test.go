package mirror

import (
	"slices"
	"testing"

	"sluice.io/sluice/connectors/capture"
)

func TestARestartWarnsOnlyAboutNewExclusions(t *testing.T) {
	d := &Database{storedSource: map[string]string{"column.exclude.list": "public.users.pw, public.staff.ssn", "table.exclude.list": "a.b"}}
	found := []capture.Finding{
		{Warning: true, Text: "a.b in table.exclude.list matches no table that the source can read"},
		{Warning: true, Text: "public.staff.ssn in column.exclude.list matches no column of the selected tables"},
		{Warning: true, Text: "public.staff.sn in column.exclude.list matches no column of the selected tables"},
		{Warning: true, Text: "max_slot_wal_keep_size sets no limit"},
	}
	if got := d.WithoutKeptExclusions(slices.Clone(found)); !slices.Equal(got, found[2:]) {
		t.Errorf("got %v", got)
	}
}
