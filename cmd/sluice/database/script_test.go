package database

import (
	"slices"
	"strings"
	"testing"

	"sluice.io/sluice/connectors/capture"
)

func TestOneScript(t *testing.T) {
	const usage = `GRANT USAGE ON SCHEMA "s" TO "app";`
	found := []capture.Finding{
		{Text: "wal_level is replica", Repair: capture.RDS.Setting("postgres", "rds.logical_replication", "1")},
		{Text: "no limit", Warning: true, Repair: "ALTER SYSTEM SET a = 'GUESS';\nSELECT pg_reload_conf();"},
		{Text: "table a\rb\nc is unreadable", Repair: usage + "\nGRANT SELECT ON \"a\nb\" TO \"app\";"},
		{Text: "table c is unreadable", Repair: usage + "\nGRANT SELECT ON \"c\nb\" TO \"app\";"},
		{Text: "no retention", Warning: true, Urgent: true, Repair: "CALL keep('hours', 168); -- the server's limit"},
		{Text: "wrong mode", Repair: "publication.autocreate.mode=filtered"},
	}

	var out strings.Builder
	PrintSQL(&out, found)
	lines := strings.FieldsFunc(out.String(), func(r rune) bool { return r == '\n' || r == '\r' })
	statements := slices.DeleteFunc(lines, func(line string) bool { return strings.HasPrefix(line, "-- ") })
	want := []string{usage, `GRANT SELECT ON "a`, `b" TO "app";`, `GRANT SELECT ON "c`, `b" TO "app";`,
		"CALL keep('hours', 168); -- the server's limit"}
	if !slices.Equal(statements, want) || !strings.Contains(out.String(), "aws rds") || !strings.Contains(out.String(), "GUESS") {
		t.Errorf("the script is\n%s", &out)
	}

	out.Reset()
	Print(&out, found)
	text := out.String()
	if strings.Count(text, usage) != 1 || strings.Index(text, usage) < strings.LastIndex(text, "problem: ") {
		t.Errorf("the statements do not follow the findings as one script:\n%s", text)
	}
}
