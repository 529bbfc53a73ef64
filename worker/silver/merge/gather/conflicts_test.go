package gather

import (
	"cmp"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lakeformat/logpos"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestMigrationsForWhichATableWaits(t *testing.T) {
	t.Parallel()

	const history, pinned = "silver.scd.type=2 ", "silver.keys=id,n silver.keys.former=old "
	marked := func(c *connectors.Change) {
		c.Record.Headers = []connectors.Header{{Key: logpos.HeaderGeneration, Value: []byte("next")}}
	}

	for name, c := range map[string]struct{ settings, key, others, text, repair string }{
		"no change":             {history, "n=1 id=1", "s=a", "", ""},
		"a rebuild follows":     {"", "id=1", "n=x", "", ""},
		"a fixed schema":        {history + "schema.evolution.add=ignore", "id=1", "n=1", "", ""},
		"a part of the key":     {history, "id=1", "n=1", "from (id, n) to (id)", "silver.keys.former=id+n silver.keys=id"},
		"a new key":             {history, "new=1", "", "discards the rows", "silver.keys.former=id+n"},
		"no key":                {history, "", "id=1 n=1", "discards the rows", "id+n"},
		"a number as text":      {history, "id=1 n=1", "s=5", "", ""},
		"other types":           {history, "id=1 n=x", "s=#a", "n from long to string, s from string to binary", "n:string,s:string"},
		"a lost partition":      {history + "silver.partition.by=s", "id=1 n=1", "", "silver.partition.by refers to", "silver.partition.by="},
		"an unexpected key":     {pinned, "new=1", "id=1 n=1", "is now (new), which matches neither", "silver.keys.former= silver.keys="},
		"its schema is fixed":   {pinned + "schema.evolution.add=ignore", "new=1", "id=1 n=1", "", ""},
		"the same in a history": {history + pinned, "new=1", "id=1 n=1", "from (id, n) to (new)", "=old,id+n silver.keys="},
	} {
		m := mergesWith(c.settings)
		m.next(insert("id=1 n=1", "s=a", fromPostgres))
		m.next(insert(c.key, c.others, fromPostgres, marked), insert("id=2 n=2", "s=a", fromPostgres))

		got := cmp.Or(m.Conflict, &Conflict{})
		expect.Contains(t, got.Text, c.text, name)
		expect.Contains(t, got.Repair, c.repair, name)
		expect.Equal(t, m.Counts.Events == 0, c.text != "", name)
	}
}

func TestOnlyNewChangesOfASingleSourceMakeAHistoryWait(t *testing.T) {
	t.Parallel()

	usual, migrated := insert("id=1", "n=1", fromPostgres), insert("id=1", "n=#x", fromPostgres, inGeneration("1-5-0"))
	m := mergesWith("silver.scd.type=2 topics=t,u")
	m.next(usual)
	m.next(migrated)
	m.Add(changes{usual})
	expect.Equal(t, len(m.Events), 0, "later batches wait too")

	m.again(migrated)
	expect.Equal(t, m.Conflict, nil)

	m.next(insert("id=2", "n=1", fromPostgres, inPartition("u", 0)), migrated)
	expect.Equal(t, m.Conflict, nil)
}

func TestATextColumnHoldsNoNestedValuesAfterAMigration(t *testing.T) {
	t.Parallel()

	text := schema.Of(schema.String)
	expect.Equal(t, holds(text, schema.ArrayOf(text)), false)
	expect.Equal(t, holds(text, schema.StructOf(columnOf("a", schema.Long))), false)
}

func TestAnUnexpectedKeyNeitherReplacesAConflictNorStopsAReplay(t *testing.T) {
	t.Parallel()

	m := mergesWith("silver.keys=id silver.keys.former=old")
	unexpected := insert("new=1", "id=1", fromPostgres, inGeneration("1-5-0"))
	m.next(insert("id=1", "", fromPostgres))
	m.Conflict = &Conflict{Text: "the first"}
	m.Add(changes{unexpected})
	expect.Equal(t, m.Conflict.Text, "the first")

	m.again(unexpected)
	expect.Equal(t, m.Conflict, nil)
}

func TestAMigrationHoldsARenamedColumnOnlyIfASchemaShowsIt(t *testing.T) {
	t.Parallel()

	marked := inGeneration("1-5-0")
	for name, c := range map[string]struct {
		settings string
		change   connectors.Change
		holds    int
	}{
		"a schema":    {"", insert("id=1", "code=1", marked, fromPostgres), 1},
		"no schema":   {"", insert("id=1", "code=1", marked), 0},
		"a delete":    {"", deletion("id=1", marked), 0},
		"no guessing": {"columns.new=allow", insert("id=1", "code=1", marked, fromPostgres), 0},
	} {
		m := awaitingCopy("silver.columns.mask=pin " + c.settings)
		m.Table.Migrating, m.Table.FormerColumns = true, []string{"id", "pin"}
		m.next(c.change)
		expect.Equal(t, len(m.Holds), c.holds, name)
	}
}
