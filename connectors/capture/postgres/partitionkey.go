package postgres

import (
	"fmt"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/internal/notice"
)

// partitionKey returns the key that all partitions of a table have, if the table itself has none. pg_partman's templates arrange that.
func (c *catalogue) partitionKey(t *table) []string {
	own, _ := c.keyOf(t) // defects reports the error
	if t.Kind != "p" || len(own) > 0 || len(t.leaves) == 0 {
		return nil
	}

	key := t.leaves[0].key()
	differs := func(r *relation) bool { return len(r.key()) != len(key) || !subset(r.key(), key) }
	needsKey := func(r *relation) bool { return r.Identity != "f" }
	if slices.ContainsFunc(t.leaves, differs) || !slices.ContainsFunc(t.leaves, needsKey) {
		return nil
	}
	return key
}

// offerPartitionKey returns the finding for a table with a partitionKey. The fix is in its text, since Repair may be joined with SQL.
func (c *catalogue) offerPartitionKey(t *table, key []string) *capture.Finding {
	text := fmt.Sprintf("table %s has no primary key, but each of its partitions has the key (%s). To use that, set the source's property "+
		"%s (the key must be unique across partitions, which PostgreSQL does not check, or rows replace each other in silver)",
		t.id(), strings.Join(key, ", "), c.keySetting())
	statements, _ := c.remedy(t)
	if len(statements) > 0 && !slices.Contains(statements, c.publication.sendGenerated()) {
		text += ". Otherwise, set REPLICA IDENTITY FULL on every present and future partition"
	}
	return &capture.Finding{Table: t.id(), Text: text}
}

// keySetting returns message.key.columns with its present entries and those for all partition keys, so that no fix undoes another.
func (c *catalogue) keySetting() string {
	var entries []string
	for _, k := range c.options.KeyColumns {
		entries = append(entries, keyEntry(capture.Expression(k.Table), k.Columns, capture.Expression))
	}

	for _, t := range c.tables {
		if key := c.partitionKey(t); len(key) > 0 {
			entries = append(entries, keyEntry(capture.Literal(t.Schema)+"."+capture.Literal(t.Name), key, capture.Literal))
		}
	}

	return notice.Command("message.key.columns=" + strings.Join(entries, ";"))
}

// keyEntry returns an entry of message.key.columns. Only its columns are a list, in which commas are escaped.
func keyEntry[T any](table string, columns []T, pattern func(T) string) string {
	var patterns []string
	for _, column := range columns {
		patterns = append(patterns, pattern(column))
	}
	return strings.ReplaceAll(table, `\,`, ",") + ":" + strings.Join(patterns, ",")
}
