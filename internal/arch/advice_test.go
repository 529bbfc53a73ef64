package arch

import (
	"go/ast"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// assumptions lists what a notice may only say after it has asked whether that fits its table.
var assumptions = []struct {
	what      string
	words     *regexp.Regexp
	questions []string
}{
	{"that the table has bronze", regexp.MustCompile(` [Bb]ronze([ ,;:]|\.[ "])|"Bronze `),
		[]string{"IsOnlyCopy", "WithoutBronze", "HasRawRecords"}},
	{"that rows can be sent again", regexp.MustCompile(`[ -]snapshot|all rows again|sent again|^takeSnapshot$|SnapshotAdvice$`),
		[]string{"Appends"}},
}

// fitsAnyway has the packages, files and functions that need not ask, by the reason.
var fitsAnyway = map[string][]string{
	"only the changes of a database get there, and those need bronze and are not appended": {
		"connectors/capture/", "connectors/config/debezium.go", "worker/source/", "worker/backup/salvage/", "worker/eventstore/relay/",
		"privacy/bans/notices.go reportHeld", "tabletask/transitions.go logRestart", "lifecycle/notices.go Report", "gather/conflicts.go",
		"audit/notices.go", "checks/copies.go", "checks/renamed.go", "checks/schema.go Changed", "checks/watch.go sweepNotices",
		"database/debezium", "checks/overlaps.go", "checks/migration.go", "ddl/notices.go", "coordinator/abandoned.go",
	},
	"a sink requests no snapshot of an appended table": {"sink/snapshots/", "lifecycle/requested/"},
	"a table with a key has bronze":                    {"checks/appends.go", "checks/sharedkeys.go"},
	"a table with held columns has bronze":             {"hiding/held.go", "checks/masks.go heldNotices"},
	"it has found a bronze table before": {
		"sink/removalplan.go", "sink/change.go refusal", "sink/gaps.go gapNotice", "tabletask/transitions.go start",
		"rebuild/losses.go checkMissingFiles", "keycopy/keycopy.go bronzeNotice",
	},
	"it means the snapshots of Iceberg":      {"internal/lake/iceberg/", "node/publish.go"},
	"the users of these constants must ask":  {"checks/changed.go constants", "lifecycle/events.go constants"},
	"a sink checks no appended table":        {"checks/dbcheck/"},
	"it reports a request, and is no advice": {"api/sources.go askSource"},
	"it names Kafka as the alternative":      {"rebuild/retention.go reportRetention", "lifecycle/notices.go notice"},
}

// mentions reports whether some code has a name or a string that matches.
func mentions(code ast.Node, matches func(string) bool) bool {
	for n := range ast.Preorder(code) {
		if name, ok := n.(*ast.Ident); ok && matches(name.Name) {
			return true
		}
		if literal, ok := n.(*ast.BasicLit); ok && matches(literal.Value) {
			return true
		}
	}
	return false
}

// An appended table stores an event that is sent again a second time, and a table without bronze cannot be restored from it. This test
// reads each file that writes the text of a notice, so it also covers the kinds that are added later.
func TestAdviceFitsTheTable(t *testing.T) {
	writesNotices := regexp.MustCompile(`^(Notice|Finding|[rR]epair)$`)
	exceptions := slices.Concat(slices.Collect(maps.Values(fitsAnyway))...)
	unused := slices.Clone(exceptions)
	isExcused := func(place string) bool {
		covers := func(exception string) bool { return strings.Contains(place, exception) }
		unused = slices.DeleteFunc(unused, covers)
		return slices.ContainsFunc(exceptions, covers)
	}

	for _, s := range sources(t) {
		if s.test || s.pkg == "cmd/sluice/cli" || !mentions(s.file, writesNotices.MatchString) {
			continue
		}

		for _, declaration := range s.file.Decls {
			place := s.path + " constants"
			if f, ok := declaration.(*ast.FuncDecl); ok {
				place = s.path + " " + f.Name.Name
			}

			for _, a := range assumptions {
				asks := mentions(declaration, func(name string) bool { return slices.Contains(a.questions, name) })
				if !asks && mentions(declaration, a.words.MatchString) && !isExcused(place) {
					t.Errorf("%s assumes %s: ask %s, or give a reason in fitsAnyway.", place, a.what, strings.Join(a.questions, " or "))
				}
			}
		}
	}

	for _, exception := range unused {
		t.Errorf("%s needs no exception any more: remove it from fitsAnyway.", exception)
	}
}
