package arch

import (
	"go/ast"
	"go/token"
	"go/types"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// searches are the functions whose arguments are looked for in a text.
var searches = []string{
	"strings.Contains", "strings.HasPrefix", "strings.HasSuffix", "strings.Cut", "strings.CutPrefix", "strings.CutSuffix", "strings.Index",
	"strings.LastIndex", "regexp.MustCompile",
}

// words matches three or more words in a row.
var words = regexp.MustCompile(`[A-Za-z][a-z.]*(?:,? [A-Za-z][a-z.]*){2,}`)

// foreignPhrases begin the words that another program or an earlier release has chosen, although a message of ours also has them.
var foreignPhrases = []string{
	// Sluice answers in the words of Kafka Connect.
	"Missing required configuration", "which has no default value", "Failed to find any class", "available connectors are",
	"Connector configuration is invalid", "You can also find", "Connectors must be in", "String must be one of", "Not a number of type",
	"Value must be", "could not be found",
	// CEL and Kafka write these.
	"no such key", "undeclared reference to", "Too many connects",
	// Releases up to 0.9 have stored this advice in dead letters.
	"sluice connector put",
	// The command line only joins equal warnings with this.
	"has no effect",
}

// literalsOf returns the string literals of a file: those that it searches texts for, and the others.
func literalsOf(s source) (sought, others []string) {
	var searchBegins, searchEnds token.Pos
	for n := range ast.Preorder(s.file) {
		if call, ok := n.(*ast.CallExpr); ok && slices.Contains(searches, types.ExprString(call.Fun)) {
			searchBegins, searchEnds = call.Args[len(call.Args)-1].Pos(), call.End()
		}

		literal, ok := n.(*ast.BasicLit)
		if !ok || literal.Kind != token.STRING {
			continue
		}

		text, _ := strconv.Unquote(literal.Value) // The file has been parsed.
		if searchBegins <= literal.Pos() && literal.Pos() < searchEnds {
			sought = append(sought, text)
		} else {
			others = append(others, text)
		}
	}

	return sought, others
}

func TestNoCodeLooksForTheWordsOfOurMessages(t *testing.T) {
	var written strings.Builder
	sought := map[string][]string{}
	for _, s := range sources(t) {
		if s.test || s.generated || forTests(s.pkg) || under(s.pkg, "internal/tools") || under(s.pkg, "cmd/sluice/bench") {
			continue
		}

		var others []string
		sought[s.path], others = literalsOf(s)
		written.WriteString(strings.Join(others, "\n"))
	}

	for path, texts := range sought {
		for _, phrase := range words.FindAllString(strings.Join(texts, "\n"), -1) {
			isForeign := slices.ContainsFunc(foreignPhrases, func(foreign string) bool { return strings.HasPrefix(phrase, foreign) })
			if !isForeign && strings.Contains(written.String(), phrase) {
				t.Errorf("%s looks for %q, so rewording that message would change behaviour: pass a cause, or use internal/notice/phrase.", path,
					phrase)
			}
		}
	}
}
