package gather

import (
	"slices"
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/merge/routed"
	"sluice.io/sluice/worker/silver/table/memo"
)

func TestWhatATombstoneRecordDeletesUnderTheIcebergClass(t *testing.T) {
	t.Parallel()

	const deletes, repeats, nothing, noMatch, ambiguous = "deletes", "repeats", "", "does not match the ID columns", "several source tables"
	const twoIDs, masked = upserts + "iceberg.tables.default-id-columns=id,n", upserts + "silver.columns.mask=id"
	seven, skipped := recordKey("7"), asKind(connectors.Control)
	row, record := insert("id=7", "", seven, fromOrigin("a")), tombstoneOf("id='7", seven)
	mask, _ := mergesWith(masked).Table.Config.MaskOf("7")

	for name, c := range map[string]struct {
		settings      string
		earlier, last changes
		want          string
	}{
		"the key is the ID":           {upserts, changes{row}, changes{record}, deletes},
		"the key is a quoted ID":      {upserts, changes{insert("id=a", "", recordKey(`"a"`))}, changes{record}, deletes},
		"the key is a masked ID":      {masked, changes{insert("id="+mask, "", seven)}, changes{record}, deletes},
		"a key was another number":    {upserts, changes{row, insert("id=8", "", seven, fromOrigin("a"))}, changes{record}, noMatch},
		"a key was another text":      {upserts, changes{insert("id=a", "", recordKey("a b"))}, changes{record}, noMatch},
		"keys were objects":           {upserts, changes{insert("id=7", "", recordKey(`{"id":7}`))}, changes{record}, deletes},
		"this key is an object":       {upserts, changes{insert("id=8", "", seven)}, changes{tombstoneOf("id=8", recordKey("{}"))}, deletes},
		"the first record of a topic": {upserts, changes{row}, changes{tombstoneOf("id=7", seven, inPartition("u", 0))}, deletes},
		"the key is no number":        {upserts, changes{row}, changes{tombstoneOf("id=x")}, noMatch},
		"the key lacks the ID":        {upserts, changes{row}, changes{tombstoneOf("other=x")}, noMatch},
		"the key has more fields":     {upserts, changes{row}, changes{tombstoneOf("other=x id='7")}, deletes},
		"two IDs":                     {twoIDs, changes{insert("id=1 n=2", "", seven)}, changes{tombstoneOf("id=1 n='2", seven)}, deletes},
		"the first ID is unreadable":  {twoIDs, changes{insert("id=a n=b", "")}, changes{tombstoneOf("id=#a n=b")}, noMatch},
		"the second ID is unreadable": {twoIDs, changes{insert("id=a n=b", "")}, changes{tombstoneOf("id=a n=#b")}, noMatch},
		"a binary ID":                 {upserts, changes{insert("id=#a", "", seven)}, changes{tombstoneOf("id=#a", seven)}, deletes},
		"deletes are ignored":         {upserts + "silver.delete.mode=ignore", changes{row}, changes{tombstoneOf("id=x")}, nothing},

		"after its delete":       {upserts, changes{row}, changes{deletion("id=7", seven), record}, repeats},
		"after a skipped delete": {upserts, changes{row}, changes{deletion("id=7", seven, skipped), record}, repeats},
		"after a skipped insert": {upserts, changes{row}, changes{insert("id=7", "", seven, skipped), record}, deletes},
		"after another delete":   {upserts, changes{row}, changes{deletion("id=8", recordKey("8")), record}, deletes},
		"after a new insert":     {upserts, changes{row}, changes{deletion("id=7", seven), row, record}, deletes},

		"a route":                     {routes + opens, changes{row}, changes{record}, deletes},
		"a topic of other tables":     {routes, changes{row}, changes{tombstoneOf("id=7", inPartition("u", 0))}, nothing},
		"a route in the key":          {routes, changes{row}, changes{tombstoneOf("id=7 to=u")}, noMatch},
		"two origins":                 {routes, changes{row, insert("id=8", "", fromOrigin("b"))}, changes{record}, ambiguous},
		"two origins without a route": {upserts + opens, changes{row, insert("id=8", "", fromOrigin("b"))}, changes{record}, deletes},
		"another origin is skipped":   {routes, changes{row, insert("id=8", "", fromOrigin("b"), skipped)}, changes{record}, ambiguous},
		"the same origin is skipped":  {routes, changes{row, insert("id=8", "", fromOrigin("a"), skipped)}, changes{record}, deletes},
	} {
		m := mergesWith(c.settings)
		for _, change := range c.earlier {
			m.next(change)
		}
		m.next(c.last...)
		expect.Equal(t, m.refusals(), "", name)

		got := strings.Repeat(repeats, m.Counts.Duplicates)
		if slices.ContainsFunc(m.Events, func(e Event) bool { return e.Change.Kind == connectors.Tombstone }) {
			got += deletes
		}
		expect.Contains(t, got+m.ignoredTombstones(), c.want, name)
	}
}

// ignoredTombstones ends a merge, and returns the text of the finding that it has stored.
func (m *merges) ignoredTombstones() string {
	m.next()
	f, _ := m.State.Findings.Get(KindTombstonesIgnored, "")
	return f.Text
}

func TestTombstoneRecordsSpareRowsOfRelease06ThatTheyMayNotMean(t *testing.T) {
	t.Parallel()

	for _, c := range []struct{ settings, key, want string }{
		{upserts, "7", "t-0-2 has no value, so it should delete a row, but its key does not match"},
		{routes + opens, "{}", "t-0-2 has no value, so it should delete a row. None was deleted, because the table has rows whose source table " +
			"is unknown"},
		{routes, "{}", ""},
	} {
		m := mergesWith(c.settings)
		m.next(insert("id=7", ""))
		m.State.Findings = nil

		record := tombstoneOf("id=7", recordKey(c.key))
		m.next(record, record)
		expect.Equal(t, len(m.Events) > 0, c.want == "", c)
		expect.Contains(t, m.ignoredTombstones(), c.want, c)
	}
}

func TestADeleteWithoutARouteKeepsItsPositionOrBecomesADeadLetter(t *testing.T) {
	t.Parallel()

	m := mergesWith(routes + opens)
	m.next(insert("id=7", "", fromOrigin("a"), atSecond(1)))

	own := deletion("id=7", asKind(connectors.Tombstone), fromOrigin("a"), atSecond(2))
	m.next(own, tombstoneOf("id=7"))
	expect.Equal(t, len(m.Events), 1)
	expect.Equal(t, m.Events[0].Stamp.Pos, string(own.Position))

	m.next(deletion("id=7", asKind(connectors.Tombstone), fromOrigin("b"), atSecond(3)))
	expect.Contains(t, m.refusals(), routed.SeveralSources)
	expect.Equal(t, m.ignoredTombstones(), "")
}

func TestEncodedRecordKeysAreNoSingleValues(t *testing.T) {
	t.Parallel()

	for _, key := range []string{"", "\x00\x07", `"a\"b"`, "\xff", `{"id":7}`} {
		_, isSingle := singleKey(&connectors.Record{Key: []byte(key)})
		expect.Equal(t, isSingle, false, key)
	}
}

func TestTheStateHasNoUnsaltedHashOfAKeyThatMayBeMasked(t *testing.T) {
	t.Parallel()

	r := &connectors.Record{Key: []byte("ann@example.com")}
	for settings, want := range map[string]bool{upserts: true, upserts + "silver.columns.mask=mail": false} {
		expect.Equal(t, mergesWith(settings).recordKeyHash(r) == fold.Sum(r.Key), want, settings)
	}
}

func TestWhatTheKeysOfRecordsRevealIsWrittenOnce(t *testing.T) {
	t.Parallel()

	m := mergesWith(upserts)
	m.next(insert("id=1", "", recordKey("1")))
	memo.Remove(&m.State.Findings, memo.ComparedKeys, "t") // Release 0.6 did not compare them.

	for i, key := range []string{"1", "1", "7", "7"} {
		m.next(insert("id=1", "", recordKey(key)))
		expect.Equal(t, m.StateChanged, i%2 == 0, i)
	}
}
