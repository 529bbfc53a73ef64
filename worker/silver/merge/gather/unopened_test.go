package gather

import (
	"testing"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestATableThatBeginsToStoreWrappedValuesHasAFinding(t *testing.T) {
	t.Parallel()

	const noSchemas, wrapped, first = SchemasEnableKey + "=false", `{"schema":{},"payload":{}}`, "From the record t-0-2 on"
	for name, c := range map[string]struct{ settings, stored, row, value, want string }{
		"a wrapper":            {upserts + noSchemas, "a", "schema payload", wrapped, first},
		"a flattened wrapper":  {upserts + noSchemas, "schema_version", "schema_type payload_a", wrapped, first},
		"a stored wrapper":     {upserts + noSchemas, "schema", "schema payload", wrapped, ""},
		"a new table":          {upserts + noSchemas, "", "schema payload", wrapped, ""},
		"only a schema":        {upserts + noSchemas, "a", "schema", wrapped, ""},
		"only a payload":       {upserts + noSchemas, "a", "payload", wrapped, ""},
		"similar fields":       {upserts + noSchemas, "a", "schema_type payload_a", `{"schema_type":1,"payload_a":1}`, ""},
		"schemas are expected": {upserts, "a", "schema payload", wrapped, ""},
		"Sluice's own class":   {noSchemas, "a", "schema payload", wrapped, ""},
	} {
		m := mergesWith(c.settings)
		if c.stored != "" {
			m.store(t, columnOf(c.stored, schema.String))
		}
		row := insert("id=1", c.row)
		row.Record.Value = []byte(c.value)
		for _, change := range (changes{deletion("id=1"), row, row}) {
			m.next(change)
		}

		f, _ := m.State.Findings.Get(KindSchemasUnopened, "")
		expect.Contains(t, f.Text, c.want, name)
	}
}
