package source

import (
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"sluice.io/sluice/internal/capture"
)

// unmatchedName is an entry of a table list or a schema list that matches nothing in the catalog.
type unmatchedName struct {
	setting string // PROPERTY=ENTRY
	text    string
	// hasMatched means that it matches a table of the progress, which has been dropped or renamed.
	hasMatched bool
}

// ListWarnings returns a warning for each entry of the table and schema lists that matches nothing in a database.
func ListWarnings(ctx context.Context, o *capture.Options, db capture.Database) (texts []string) {
	if len(o.Tables.Include)+len(o.Tables.Exclude)+len(o.Schemas.Include)+len(o.Schemas.Exclude) == 0 {
		return nil
	}
	if _, err := timed(ctx, db.Tables); err != nil {
		return []string{"the include and exclude lists were not checked: " + err.Error()}
	}

	for _, entry := range unmatchedNames(o, db, nil) {
		texts = append(texts, entry.text)
	}
	return texts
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

	review := func(noun, verb string, patterns []*regexp.Regexp, names, former []string, advice string) {
		for _, pattern := range patterns {
			if slices.ContainsFunc(names, pattern.MatchString) {
				continue
			}

			key, expr := noun+"."+verb+".list", capture.Expression(pattern)
			all = append(all, unmatchedName{
				setting:    key + "=" + expr,
				hasMatched: slices.ContainsFunc(former, pattern.MatchString),
				text: fmt.Sprintf("%s in %s matches no %s that the source can read, so it %ss nothing%s. %s", expr, key, noun, verb,
					suggest(withoutSyntax(expr), slices.Sorted(slices.Values(names))), advice),
			})
		}
	}

	schema, table := listNouns(db.Dialect().Connector)
	advice := "Correct or remove the entry"
	review(schema, "include", o.Schemas.Include, inventory.Schemas, storedSchemas, advice)
	review(schema, "exclude", o.Schemas.Exclude, inventory.Schemas, storedSchemas, advice)

	advice = "Write it as " + strings.ToUpper(schema+"."+table) + ", or remove it. Views are never read"
	review(table, "include", o.Tables.Include, inSelectedSchemas, storedTables, advice)
	review(table, "exclude", o.Tables.Exclude, tables, storedTables, advice)
	return all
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
