package sql

import (
	"fmt"
	"testing"

	"sluice.io/sluice/connectors/schema"
)

// TestConditionsOfWords checks that in a condition without a query dates need no quotes, and that column names may have
// any characters and may be keywords.
func TestConditionsOfWords(t *testing.T) {
	t.Parallel()
	sc := fields("id long, day date, at timestamp, ratio double, total-fee long, größe long, order long, in long, like string, is " +
		"boolean, 5 long, 2026-01-31 long, from date")
	sc.Fields = append(sc.Fields, schema.Field{
		Name: "s",
		Type: schema.StructOf(schema.Field{
			Name:     "x y",
			Type:     schema.Of(schema.Long),
			Nullable: true,
		}),
		Nullable: true,
	})

	for text, same := range map[string]string{
		"day > 2026-01-31":                         "day > '2026-01-31'",
		"at >= 2026-01-31T12:00:00+02:00 AND id=1": "at >= '2026-01-31T10:00:00Z' AND id = 1",
		"from BETWEEN 2026-01-01 AND 2026-01-31":   "`from` >= '2026-01-01' AND `from` <= '2026-01-31'",
		"ratio = NaN OR ratio < -Infinity":         "ratio = 'NaN' OR ratio < '-Infinity'",
		"total-fee == +5 AND größe!=100":           "`total-fee` = 5 AND `größe` <> 100",
		"order = 1 AND in IN (1, 2)":               "`order` = 1 AND `in` IN (1, 2)",
		"like LIKE 'a' AND is AND is IS NOT NULL":  "`like` LIKE 'a' AND `is` = true AND NOT `is` IS NULL",
		"5 = 5 AND id = 5":                         "`5` = 5 AND id = 5",
		"2026-01-31 > 3 AND day = 2026-01-31":      "`2026-01-31` > 3 AND day = '2026-01-31'",
		"s.`x y` = 1 AND id = '7'":                 "`s`.`x y` = 1 AND id = 7",
		"NOT(id=1)OR(id=2)":                        "NOT (id = 1) OR id = 2",
	} {
		got, err := Condition(text, sc)
		if err != nil {
			t.Errorf("%s: %v", text, err)
			continue
		}
		want, err := Condition(same, sc)
		if err != nil || fmt.Sprint(got) != fmt.Sprint(want) {
			t.Errorf("%s is %v, want %v (%v)", text, got, want, err)
		}
	}
}
