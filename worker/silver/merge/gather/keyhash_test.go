package gather

import (
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver/table/known"
)

func TestAKeyWithAnExcludedMemberIsRefusedAtAnyPlaceInTheRow(t *testing.T) {
	t.Parallel()

	g := gathererWith("bronze.columns.exclude=id.email")
	g.Table.Config.SilverKeys = g.Table.Keys
	g.Table.KeyPlans = map[*connectors.Shape]*known.KeyPlan{}
	object := connectors.Text(`{"email":null}`)

	for _, names := range [][]string{{"id", "b"}, {"b", "id"}} {
		_, why := g.KeyHash(connectors.Row{Shape: &connectors.Shape{Names: names}, Values: []connectors.Value{object, object}})
		expect.Equal(t, why, g.emptiedKey("id"), names)
	}
}

func TestAKeyIsRefusedIfBronzeHasEmptiedAPartOfIt(t *testing.T) {
	t.Parallel()

	const refused = "empties key column"
	for _, c := range []struct{ settings, key, want string }{
		{"bronze.columns.exclude=other", "id=1 user={}", ""},
		{"bronze.columns.exclude=user", "id=1 user=17", refused},
		{"bronze.columns.exclude=user", "id=1 user.id=17", refused},
		{"bronze.columns.exclude=user.mail", "id={} user=C-17", ""},
		{"bronze.columns.exclude=user.mail", "id=1 user=#{", ""},
		{"bronze.columns.exclude=user.mail", "id=1 user={}", refused},
		{"bronze.columns.exclude=user.mail", "id=1 user=null", refused},
		{"bronze.columns.exclude=user.mail silver.columns.mask=user", "id=1 user=hash", refused},
	} {
		m := mergesWith(c.settings)
		m.next(insert(c.key, ""))
		expect.Contains(t, m.refusals(), c.want, c)
	}

	expect.Equal(t, mayHaveMembers(new(connectors.Nested(schema.Array, nil))), true)
}

func TestAnUpdateOfAConfiguredKeyAlsoDeletesTheOldKey(t *testing.T) {
	t.Parallel()

	moved := insert("id=2", "", atSecond(2))
	moved.Op, moved.Before, moved.BeforeQuality = connectors.Update, rowOf("id=1"), connectors.BeforeFull
	for settings, deletes := range map[string]int{"": 0, "silver.keys=id": 1, "silver.keys=id silver.delete.mode=ignore": 0} {
		m := mergesWith(settings)
		m.next(insert("id=1", "", atSecond(1)), moved)
		expect.Equal(t, len(m.Events), 2+deletes, settings)
		if deletes > 0 {
			old, gone, now := &m.Events[0], &m.Events[1], &m.Events[2]
			expect.Equal(t, []any{gone.Op, gone.Hash, gone.Stamp.Off}, []any{connectors.Delete, old.Hash, now.Stamp.Off})
			expect.Equal(t, []any{m.NewKey(gone), m.OldKey(now)}, []any{now.Hash, old.Hash})
		}
	}
}

func TestAKeyIsRefusedIfItDoesNotFitItsOwnDeclaredType(t *testing.T) {
	t.Parallel()

	for types, want := range map[string]string{"other:long": "", "id:long": "to store the key as string"} {
		m := mergesWith("silver.columns.types=" + types)
		m.next(insert("id=1", ""))
		key := withSchema(rowOf("id=1"))
		key.Values[0] = connectors.NullValue()
		key.Rescue(connectors.Rescued{Text: "x"})
		expect.Contains(t, m.nulledKey(key, 0, 0), want, types)
	}
}
