package source

import (
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/internal/notice/phrase"
)

const noTablesText = "the include and exclude lists select no table in the database; their patterns must match whole names, " +
	"such as SCHEMA.TABLE"

// unmatchedName is an entry of a table list or a schema list that matches nothing in the catalog.
type unmatchedName struct {
	setting string // PROPERTY=ENTRY
	text    string
	// hasMatched means that it matches a table of the progress, which has been dropped or renamed.
	hasMatched bool
}

// ListWarnings returns a warning for each entry of the table and schema lists that matches nothing in a database, and one if they
// select no table.
func ListWarnings(ctx context.Context, o *capture.Options, db capture.Database) (texts []string) {
	if len(o.Tables.Include)+len(o.Tables.Exclude)+len(o.Schemas.Include)+len(o.Schemas.Exclude) == 0 {
		return nil
	}

	selected, err := timed(ctx, db.Tables)
	if err != nil {
		return []string{"the include and exclude lists were not checked: " + err.Error()}
	}

	for _, entry := range unmatchedNames(o, db, nil) {
		texts = append(texts, entry.text)
	}
	if len(selected) == 0 {
		texts = append(texts, noTablesText)
	}
	return texts
}

// checkExcludedTables warns of unmatched entries in a database that is not ready, since its script would publish the tables that they miss.
func (r *session) checkExcludedTables(ctx context.Context) (findings []capture.Finding) {
	if len(r.Options.Tables.Exclude)+len(r.Options.Schemas.Exclude) == 0 {
		return nil
	}

	if selected, err := timed(ctx, r.db.Tables); err == nil && len(selected) > 0 { // Otherwise the other findings name the cause.
		r.reviewLists()
	}
	for _, entry := range r.unmatchedNames {
		findings = append(findings, capture.Finding{Warning: true, Text: entry.text})
	}
	return findings
}

// reviewLists finds the entries that have never matched. It runs after a poll of the catalog, before its result is applied.
func (r *session) reviewLists() {
	stored := slices.AppendSeq(slices.Collect(maps.Keys(r.tables)), maps.Keys(r.excluded))
	var outlived []string
	r.unmatchedNames = nil
	for _, entry := range unmatchedNames(r.Options, r.db, stored) {
		if entry.hasMatched || slices.Contains(r.head.Outlived, entry.setting) {
			outlived = append(outlived, entry.setting)
		} else {
			r.unmatchedNames = append(r.unmatchedNames, entry)
		}
	}

	r.head.Outlived = outlived
}

// unmatchedNames compares the lists with the last poll of a database's catalog. stored has the tables of the progress.
func unmatchedNames(o *capture.Options, db capture.Database, stored []capture.TableID) (all []unmatchedName) {
	lister, ok := db.(capture.InventoryLister)
	if !ok {
		return nil
	}

	inventory := lister.Inventory()
	var tables, inSelectedSchemas, storedTables, storedSchemas []string
	for _, id := range inventory.Tables {
		tables = append(tables, id.String())
		if o.Schemas.Matches(id.Schema) {
			inSelectedSchemas = append(inSelectedSchemas, id.String())
		}
	}

	for _, id := range stored {
		storedTables = append(storedTables, id.String())
		storedSchemas = append(storedSchemas, id.Schema)
	}

	schema, table := listNouns(db.Dialect().Connector)
	review := func(noun, verb string, patterns []*regexp.Regexp, names, former []string) {
		for _, pattern := range patterns {
			if slices.ContainsFunc(names, pattern.MatchString) {
				continue
			}

			key, expr := noun+"."+verb+".list", capture.Expression(pattern)
			advice := "Correct or remove the entry"
			if noun == table {
				advice = tableAdvice(expr, strings.ToUpper(schema+"."+table))
			}
			if verb == "exclude" {
				advice += ". A table that was already copied stays in the lake: remove its topic from the sinks and from Kafka, and then " +
					"delete its bronze and silver tables with `sluice table drop`"
			}

			all = append(all, unmatchedName{
				setting:    key + "=" + expr,
				hasMatched: slices.ContainsFunc(former, pattern.MatchString),
				text: fmt.Sprintf("%s in %s "+phrase.MatchesNo+" %s that the source can read, so it %ss nothing%s. %s",
					expr, key, noun, verb,
					suggest(withoutSyntax(expr), slices.Sorted(slices.Values(names))), advice),
			})
		}
	}

	review(schema, "include", o.Schemas.Include, inventory.Schemas, storedSchemas)
	review(schema, "exclude", o.Schemas.Exclude, inventory.Schemas, storedSchemas)
	review(table, "include", o.Tables.Include, inSelectedSchemas, storedTables)
	review(table, "exclude", o.Tables.Exclude, tables, storedTables)
	return all
}

// tableAdvice returns the fix for an entry of a table list that matches nothing. form describes a whole name, such as SCHEMA.TABLE.
func tableAdvice(expr, form string) string {
	fix := "Write it as " + form
	if hasTwoParts := strings.Count(strings.ReplaceAll(expr, ".*", ""), ".") == 1; hasTwoParts {
		fix = "Correct its spelling"
	}
	return fix + ", or remove it. Views are never read"
}

// listNouns returns the words with which the properties for Options.Schemas and Options.Tables begin in a dialect.
func listNouns(connector string) (schema, table string) {
	switch connector {
	case "postgresql":
		return "schema", "table"
	case "mongodb":
		return "database", "collection"
	}
	return "database", "table"
}
