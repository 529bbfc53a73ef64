package succession

import (
	"strings"
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

func TestJudge(t *testing.T) {
	table := func(name, identity, columns string) Observed {
		return Observed{Name: name, Identity: identity, Columns: strings.Fields(columns)}
	}
	users, people := table("users", "", "id mail ssn"), table("people", "", "id mail ssn")
	numbered, numberedCopy := table("users", "1", "id mail ssn"), table("people", "2", "id mail ssn")
	altered := table("people", "", "id mail tax_id")
	plain, plainCopy := table("secrets", "1", "id value"), table("secrets_2", "2", "id value")

	for name, c := range map[string]struct {
		evidence Evidence
		want     Kinship
	}{
		"the same identity":            {Evidence{Old: numbered, Now: table("people", "1", "code"), Fate: Vanished}, Continues},
		"events with the same columns": {Evidence{Old: users, Now: people}, Resembles},
		"events with other columns":    {Evidence{Old: users, Now: table("orders", "", "id total")}, Strangers},
		"a copy of a protected table":  {Evidence{Old: numbered, Now: numberedCopy, Fate: Remains, Protected: true}, Resembles},
		"a copy of another table":      {Evidence{Old: numbered, Now: numberedCopy, Fate: Remains}, Strangers},
		"a detached partition": {
			Evidence{Old: numbered, Now: numberedCopy, Fate: Remains, Protected: true, WasPartition: true}, Continues,
		},
		"renamed and altered at once":    {Evidence{Old: users, Now: altered, Fate: Vanished}, Continues},
		"altered, long after it is gone": {Evidence{Old: users, Now: altered, Fate: Unlisted}, Strangers},
		"commonplace columns":            {Evidence{Old: plain, Now: table("flags", "2", "id value"), Fate: Remains, Excluded: true}, Strangers},
		"and a telling name":             {Evidence{Old: plain, Now: plainCopy, Fate: Remains, Excluded: true}, Resembles},
	} {
		if got := c.evidence.Judge(); got.Kinship != c.want || got.IsRelated() == (got.Reason == "") {
			t.Errorf("%s: %+v, want the kinship %d", name, got, c.want)
		}
	}
}

func TestHowManyColumnsEachKindOfEvidenceNeeds(t *testing.T) {
	// The newer table has the same columns as the older one, all of them, most, half, and one. The letters are the initials of the kinships.
	columns := []string{"id mail ssn city", "id mail ssn city a b c d e", "id mail ssn", "id mail", "id"}
	first, second := Observed{Identity: "1"}, Observed{Identity: "2"}
	for _, c := range []struct {
		evidence Evidence
		want     string
	}{
		{Evidence{Fate: Vanished}, "CCCCS"},
		{Evidence{Fate: Unlisted}, "CCSSS"},
		{Evidence{Fate: Remains}, "SSSSS"},
		{Evidence{Fate: Vanished, Excluded: true}, "CCCSS"},
		{Evidence{Fate: Remains, Excluded: true}, "RSSSS"},
		{Evidence{Fate: Vanished, Existed: true}, "SSSSS"},
		{Evidence{Fate: Vanished, Existed: true, Protected: true}, "CSSSS"},
		{Evidence{Fate: Vanished, Existed: true, Reshaped: true}, "CSSSS"},
		{Evidence{Old: first, Now: second, Fate: Vanished, Excluded: true}, "RSSSS"},
		{Evidence{Old: first, Now: second, Fate: Vanished, Protected: true}, "RRSSS"},
		{Evidence{Old: first, Now: second, Fate: Remains, Protected: true}, "RSSSS"},
		{Evidence{Old: first, Now: second, Fate: Remains, Protected: true, Existed: true}, "SSSSS"},
		{Evidence{Old: first, Now: second, Fate: Remains, WasPartition: true}, "SSSSS"},
	} {
		e := c.evidence
		e.Old.Name = "users"
		e.Old.Columns = strings.Fields(columns[0])
		e.Now.Name = "people"

		var got string
		for _, names := range columns {
			e.Now.Columns = strings.Fields(names)
			got += string("SRC"[e.Judge().Kinship])
		}
		if got != c.want {
			t.Errorf("%+v: the kinships are %s, want %s", c.evidence, got, c.want)
		}
	}
}

func TestASimilarNameMakesUpForOtherColumns(t *testing.T) {
	t.Parallel()

	const plain, telling = "id name code value", "id mail ssn city"
	copied := Evidence{Fate: Remains, Protected: true, WasPartition: true} // Without an identity, the catalog proves nothing.
	migrated := Evidence{Old: Observed{Identity: "1"}, Now: Observed{Identity: "2"}, Fate: Vanished, Protected: true}
	for name, c := range map[string]struct {
		evidence Evidence
		old, now string
		want     string // the initials of the kinships between users and users_v2, and between users and people
	}{
		"a copy":                    {copied, plain, plain, "CC"},
		"a copy with many more":     {copied, plain, plain + " a b c d e", "CS"},
		"a telling copy":            {copied, telling, telling + " a", "CC"},
		"a part":                    {copied, plain, "id name code", "SS"},
		"a migration keeps most":    {migrated, plain, "id name code", "RS"},
		"a migration keeps half":    {migrated, plain, "id name", "SS"},
		"an excluded table is gone": {Evidence{Old: migrated.Old, Fate: Vanished, Excluded: true}, plain, plain, "RR"},
		"events with two columns":   {Evidence{Now: Observed{Unplanned: true}}, plain, "id name", "RS"},
		"events with one column":    {Evidence{}, plain, "id", "SS"},
	} {
		e := c.evidence
		e.Old.Name = "users"
		e.Old.Columns = strings.Fields(c.old)
		e.Now.Columns = strings.Fields(c.now)

		var got string
		for _, e.Now.Name = range []string{"users_v2", "people"} {
			got += string("SRC"[e.Judge().Kinship])
		}
		expect.Equal(t, got, c.want, name)
	}
}
