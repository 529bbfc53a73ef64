package cli

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"sluice.io/sluice/cmd/sluice/settings"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/notice"
)

var update = flag.Bool("update", false, "rewrite the generated parts of docs/")

const (
	docs        = "../../../docs"
	storedNames = "../../../internal/lakeformat/NAMES.md"
)

// TestGeneratedDocs checks that the tables in docs/ match the definitions in the binary.
func TestGeneratedDocs(t *testing.T) {
	for name, text := range map[string]string{
		"settings":   settingsTable(),
		"connectors": connectorTables(),
	} {
		replaceBlock(t, filepath.Join(docs, "configuration.md"), name, text)
	}

	replaceBlock(t, filepath.Join(docs, "commands.md"), "commands", commandTable())
	replaceBlock(t, filepath.Join(docs, "commands.md"), "reference", commandReference())
	replaceBlock(t, filepath.Join(docs, "metrics.md"), "metrics", metricTable(t))
	replaceBlock(t, filepath.Join(docs, "table-reference.md"), "gold", goldTable())
	replaceBlock(t, storedNames, "lake", objectTable(lakeformat.LakeObjects))
	replaceBlock(t, storedNames, "table", objectTable(lakeformat.TableObjects))
	replaceBlock(t, storedNames, "names", storedNameTables())
	replaceBlock(t, filepath.Join(docs, "notices.md"), "notices", noticeTable())
}

func noticeTable() string {
	lowers := map[notice.Effect]string{notice.Rows: "tables", notice.Connector: "connector", notice.Information: "nothing"}
	headings := []string{
		notice.ByRebuild:       "Rebuild the table",
		notice.BySnapshot:      "Get the rows from the source again",
		notice.ByConfiguration: "Change the configuration",
		notice.ByDecision:      "Decide, and run a command",
		notice.Elsewhere:       "Fix the cause outside Sluice",
		notice.ByWaiting:       "Wait",
	}

	var b strings.Builder
	for fix, heading := range headings {
		fmt.Fprintf(&b, "\n## %s\n\n| kind | affects | opens when | clears when |\n| --- | --- | --- | --- |\n", heading)
		for _, k := range notice.Kinds() {
			if k.Fix == notice.Fix(fix) {
				fmt.Fprintf(&b, "| `%s` | %s | %s | %s |\n", k.Name, lowers[k.Effect], k.Opens, k.Clears)
			}
		}
	}

	return b.String()
}

func objectTable(objects []lakeformat.Object) string {
	deletable := map[lakeformat.Need]string{lakeformat.Required: "no", lakeformat.Derived: "yes"}
	var b strings.Builder
	b.WriteString("| name | written by | purpose | expires | may be deleted |\n| --- | --- | --- | --- | --- |\n")
	for _, o := range objects {
		fmt.Fprintf(&b, "| `%s` | %s | %s | %s | %s |\n", o.Name, o.Writer, o.Content, o.Expiry, deletable[o.Need])
	}
	return b.String()
}

func storedNameTables() string {
	var b strings.Builder
	for _, kind := range lakeformat.Kinds {
		fmt.Fprintf(&b, "\n| %s | since | written by | meaning | rebuild | undo |\n| --- | --- | --- | --- | --- | --- |\n", kind.Title)
		for _, n := range kind.Names {
			fmt.Fprintf(&b, "| `%s` | %s | %s | %s | %s | %s |\n", n.Name, n.Since, n.Writer, n.Meaning, n.Fate.Rebuild, n.Fate.Undo)
		}
	}
	return b.String()
}

// replaceBlock compares text with the part of a file between <!-- name: begin --> and <!-- name: end -->.
func replaceBlock(t *testing.T, path, name, text string) {
	t.Helper()
	page, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}

	block := regexp.MustCompile(`(?s)(<!-- ` + name + `: begin[^>]*-->\n).*?(<!-- ` + name + `: end -->)`)
	m := block.FindSubmatchIndex(page)
	if m == nil {
		t.Fatalf("%s has no block %s", path, name)
	}

	now := string(page[:m[3]]) + text + string(page[m[4]:])
	if now == string(page) {
		return
	}
	if !*update {
		t.Fatalf("%s is not current: go test ./cmd/sluice/cli -run TestGeneratedDocs -update", path)
	}
	if err := os.WriteFile(path, []byte(now), 0o644); err != nil {
		t.Fatal(err)
	}
}

func cell(s string) string { return strings.NewReplacer("|", "\\|", "\n", " ").Replace(s) }

func settingsTable() string {
	var b strings.Builder
	b.WriteString("| setting | default | meaning |\n| --- | --- | --- |\n")

	for _, d := range settings.Definitions() {
		def := "`" + d.Default + "`"
		switch {
		case d.DefaultText != "":
			def = d.DefaultText
		case d.Default == "":
			def = "–"
		}

		help := d.Help
		if len(d.Choices) > 0 {
			help += ": `" + strings.Join(d.Choices, "` `") + "`"
		}
		fmt.Fprintf(&b, "| `%s` | %s | %s |\n", d.Name, def, cell(help))
	}

	for _, p := range settings.Prefixes {
		fmt.Fprintf(&b, "| `%s*` | – | %s |\n", p.Name, cell(p.Help))
	}
	return b.String()
}

// withoutEffect reports whether a key exists only so that configurations of Kafka Connect stay valid.
func withoutEffect(d config.Definition) bool {
	return strings.Contains(d.Doc, "Accepted for compatibility") || strings.HasSuffix(d.Name, ".plugin.version") ||
		d.Name == "header.converter"
}

func connectorTables() string {
	r := config.NewRegistry("")
	groups, rows := []string{"Common"}, map[string]string{}
	var accepted []string
	for _, d := range r.Definitions(r.Connector(config.LakehouseClass), config.Defaults{}) {
		if withoutEffect(d) {
			accepted = append(accepted, d.Name)
			continue
		}

		group, def := d.Group, "–"
		if group == "Transforms" || group == "Predicates" {
			group = "Common"
		}
		if !slices.Contains(groups, group) {
			groups = append(groups, group)
		}
		if d.Default != nil && *d.Default != "" {
			def = "`" + cell(*d.Default) + "`"
		}
		rows[group] += fmt.Sprintf("| `%s` | %s | %s |\n", d.Name, def, cell(d.Doc))
	}

	var b strings.Builder
	for _, g := range groups {
		fmt.Fprintf(&b, "\n### %s\n\n| key | default | meaning |\n| --- | --- | --- |\n%s", g, rows[g])
	}
	return b.String() + "\nAccepted so that configurations of Kafka Connect stay valid: `" + strings.Join(accepted, "`, `") + "`.\n\n"
}

// goldTable lists the properties that gold connectors have beside those of all connectors.
func goldTable() string {
	r := config.NewRegistry("")
	table := "| key | default | meaning |\n| --- | --- | --- |\n"
	for _, d := range r.Definitions(r.Connector(config.GoldClass), config.Defaults{}) {
		if withoutEffect(d) || slices.Contains([]string{"Common", "Transforms", "Predicates", "Error Handling"}, d.Group) {
			continue
		}

		def := "–"
		if d.Default != nil && *d.Default != "" {
			def = "`" + cell(*d.Default) + "`"
		}
		table += fmt.Sprintf("| `%s` | %s | %s |\n", d.Name, def, cell(d.Doc))
	}

	return table
}

// commandTable has a row for each command at the top, which names those below it. Each name leads to its part of the reference.
func commandTable() string {
	var b strings.Builder
	b.WriteString("| command | what it does |\n| --- | --- |\n")
	root := (&app{}).root()
	for _, g := range append(root.Groups(), &cobra.Group{}) {
		for _, c := range root.Commands() {
			if c.Hidden || c.GroupID != g.ID {
				continue
			}
			var below []string
			walk(c, func(sub *cobra.Command) {
				if sub != c && !sub.HasSubCommands() {
					below = append(below, commandLink(strings.TrimPrefix(sub.CommandPath(), c.CommandPath()+" "), sub))
				}
			})

			text := c.Short
			if below != nil {
				text += ": " + strings.Join(below, ", ")
			}
			fmt.Fprintf(&b, "| %s | %s |\n", commandLink(c.CommandPath(), c), cell(text))
		}
	}

	return b.String()
}

// TestEveryCommandHasAnExample also checks that the command accepts the flags and the number of arguments of its examples.
func TestEveryCommandHasAnExample(t *testing.T) {
	walk((&app{}).root(), func(c *cobra.Command) {
		own := c.HasSubCommands()
		for line := range strings.Lines(c.Example) {
			for part := range strings.SplitSeq(strings.TrimSpace(line), " | ") {
				part, _, _ = strings.Cut(part, " >")
				if strings.HasPrefix(part, "psql ") {
					continue
				}

				found, rest, err := (&app{}).root().Find(split(part)[1:])
				if err == nil {
					err = found.ParseFlags(rest)
				}
				if err == nil {
					err = found.ValidateArgs(found.Flags().Args())
				}
				if err != nil {
					t.Errorf("%s: %v", part, err)
				}
				own = own || found.Name() == c.Name()
			}
		}

		if !own {
			t.Errorf("%s has no example", c.CommandPath())
		}
	})
}

// TestDocsNameWhatExists checks that the binary accepts the command and the flags of every command line in docs/ and
// README.md.
func TestDocsNameWhatExists(t *testing.T) {
	pages, err := filepath.Glob(filepath.Join(docs, "*.md"))
	if err != nil {
		t.Fatal(err)
	}

	pages = append(pages, filepath.Join(docs, "..", "README.md"))
	line := regexp.MustCompile("(?m)(?:^|`|\\$ |\\./bin/)sluice ([a-z][^`\n|#]*)")
	n := 0
	for _, page := range pages {
		text, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}

		for _, m := range line.FindAllStringSubmatch(string(text), -1) {
			words := strings.Fields(strings.TrimSuffix(strings.TrimSpace(m[1]), "\\"))
			root := (&app{}).root()
			c, rest, err := root.Find(words)
			if err != nil || c == root || (c.HasSubCommands() && len(rest) > 0 && !strings.HasPrefix(rest[0], "-") &&
				!strings.HasPrefix(rest[0], "…") && !strings.HasPrefix(rest[0], "{")) {
				t.Errorf("%s: `sluice %s` is not a command: %v", filepath.Base(page), m[1], err)
				continue
			}

			n++
			for _, w := range rest {
				name, ok := strings.CutPrefix(w, "--")
				if !ok {
					continue
				}
				name, _, _ = strings.Cut(name, "=")
				if c.Flags().Lookup(name) == nil && c.InheritedFlags().Lookup(name) == nil {
					t.Errorf("%s: `sluice %s`: no flag --%s", filepath.Base(page), m[1], name)
				}
			}
		}
	}

	if n < 20 {
		t.Errorf("only %d command lines were found", n)
	}
}

// TestJourneyNamesFunctions checks that the functions and types that the journey of ARCHITECTURE.md names exist.
func TestJourneyNamesFunctions(t *testing.T) {
	page, err := os.ReadFile(filepath.Join(docs, "..", "ARCHITECTURE.md"))
	if err != nil {
		t.Fatal(err)
	}

	_, text, _ := strings.Cut(string(page), "## The journey of a record")
	text, _, _ = strings.Cut(text, "\n## ")
	declared := map[string]bool{}

	decl := regexp.MustCompile(`(?m)^(?:func (?:\([^)]*\) )?|type )([A-Za-z_]\w*)`)
	for _, room := range []string{"cmd", "worker", "coordinator", "connectors", "internal"} {
		err := filepath.WalkDir(filepath.Join(docs, "..", room), func(path string, d os.DirEntry, err error) error {
			if err != nil || d.IsDir() || !strings.HasSuffix(path, ".go") {
				return err
			}
			source, err := os.ReadFile(path)
			for _, m := range decl.FindAllStringSubmatch(string(source), -1) {
				declared[m[1]] = true
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}

	n := 0
	for _, m := range regexp.MustCompile("`([A-Za-z]+(?:\\.[A-Za-z]+)*)`").FindAllStringSubmatch(text, -1) {
		name := m[1][strings.LastIndexByte(m[1], '.')+1:]
		if name == "txn" || name == "coordinator" {
			continue
		}
		n++
		if !declared[name] {
			t.Errorf("`%s` is named, and there is no function or type %s", m[1], name)
		}
	}

	if n < 25 {
		t.Errorf("only %d names were found", n)
	}
}
