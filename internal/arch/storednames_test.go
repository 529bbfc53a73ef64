package arch

import (
	"go/ast"
	"go/token"
	"go/types"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const lakeNames = "internal/lakeformat"

// storedName matches the Go literals that look like the name of a property, a tag, a txn or a progress key.
var storedName = regexp.MustCompile("^[\"`](sluice[./-]|#[a-z]{2})")

// otherNames lists the places whose literals look like stored names, but are not in the metadata of tables.
var otherNames = []string{
	"/trace.go",                            // attributes of spans
	"/bench/",                              // temporary files and tables
	"/testkit/",                            // credentials of fake servers
	"internal/tools/",                      // files of a release
	"api/tasks.go",                         // answers of the REST API
	"cmd/sluice/cli/",                      // local files
	"connectors/cdc/",                      // members of Connect schemas
	"connectors/config/own.go",             // properties of connectors
	"connectors/internal/celcost/",         // a variable
	"connectors/kafka/internal/krb5conf/",  // a temporary file
	"internal/sql/format/format.go",        // columns of a query's result
	"coordinator/peer/secret.go",           // a host name
	"internal/demo/devbroker/",             // a cluster ID
	"internal/lakeformat/logpos/logpos.go", // positions in records
	"worker/eventstore/commands.go",        // a Kafka producer
	"worker/source/pipe/hub.go",            // a topic ID
}

func isStoredName(n ast.Node) bool {
	literal, ok := n.(*ast.BasicLit)
	return ok && literal.Kind == token.STRING && storedName.MatchString(literal.Value) && !strings.Contains(literal.Value, module)
}

func TestOnlyPackageLakenamesSpellsStoredNames(t *testing.T) {
	for _, s := range sources(t) {
		isExempt := slices.ContainsFunc(otherNames, func(part string) bool { return strings.Contains(s.path, part) })
		if s.test || s.generated || s.pkg == lakeNames || isExempt {
			continue
		}

		for n := range ast.Preorder(s.file) {
			if isStoredName(n) {
				t.Errorf("%s spells %s: declare it in %s, or add the file to otherNames if no table stores it.",
					s.path, n.(*ast.BasicLit).Value, lakeNames)
			}
		}
	}
}

func TestEveryStoredNameIsDescribed(t *testing.T) {
	var constants []string
	described := map[string]bool{"PropertyPrefix": true}
	for _, s := range sources(t) {
		if s.test || s.pkg != lakeNames {
			continue
		}

		for n := range ast.Preorder(s.file) {
			if spec, ok := n.(*ast.ValueSpec); ok && len(spec.Values) == 1 && isStoredName(spec.Values[0]) {
				constants = append(constants, spec.Names[0].Name)
			}
			if row, ok := n.(*ast.CompositeLit); ok && len(row.Elts) > 0 {
				described[types.ExprString(row.Elts[0])] = true
			}
		}
	}

	if len(constants) == 0 {
		t.Errorf("%s declares no stored names: update this test.", lakeNames)
	}
	for _, name := range constants {
		if !described[name] {
			t.Errorf("lakenames.%s is in none of the lists of lakenames.Kinds: add it, with its fate in a rebuild and an undo.", name)
		}
	}
}
