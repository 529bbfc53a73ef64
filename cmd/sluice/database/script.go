package database

import (
	"fmt"
	"io"
	"regexp"
	"strings"

	"sluice.io/sluice/connectors/capture"
)

// Report is the result of a check.
type Report struct {
	// Steps prepare Debezium and its sink, in this order.
	Steps    []Step
	Findings []capture.Finding
	// SkipsDatabase means that a warning says why the database was not checked.
	SkipsDatabase bool
}

// Step is a change that is safe for a running Debezium once the steps before it are done.
type Step struct {
	capture.Finding
	// Place is the system in which the change is made.
	Place string
	// Consumers says what the other consumers of Debezium's topics notice, and follows the words "Other consumers".
	Consumers string
}

const inKafka, inDebezium, inSink = "Kafka", "Debezium", "Sluice"

// Print writes the steps, and then the findings.
func (r Report) Print(w io.Writer) {
	fmt.Fprint(w, r.stepText())
	Print(w, r.Findings)
}

// PrintSQL is like the function PrintSQL. The steps are comments.
func (r Report) PrintSQL(w io.Writer) {
	if len(r.Steps) > 0 {
		fmt.Fprint(w, prefixLines("-- ", r.stepText()))
	}
	PrintSQL(w, r.Findings)
}

func (r Report) stepText() string {
	if len(r.Steps) == 0 {
		return ""
	}

	var text strings.Builder
	text.WriteString("Take these steps in order, and fill in the values in angle brackets. " +
		"Lines that begin with # apply only if the text says so.\n" +
		"Each change restarts Debezium's task, so you may want to combine its steps.\n" +
		"Backslashes are doubled, as in properties and JSON files. In YAML, put such values in double quotes.\n\n")

	for i, s := range r.Steps {
		label := ""
		if !s.Ready() {
			label = " (fixes a problem)"
		}
		fmt.Fprintf(&text, "Step %d, in %s%s: %s\n", i+1, s.Place, label, s.Text)
		fmt.Fprintf(&text, "Other consumers %s.\n\n%s\n", s.Consumers, prefixLines("    ", s.Repair))
	}

	return text.String()
}

// Print writes a line for each finding, and then one script with the statements that fix them. A fix that is not SQL, such as a change
// in a provider's console, follows its finding.
func Print(w io.Writer, found []capture.Finding) {
	for _, f := range found {
		fmt.Fprintln(w, headline(f))
		if f.Repair != "" && !isSQL(f.Repair) {
			fmt.Fprintf(w, "\n%s\n", prefixLines("    ", f.Repair))
		}
	}

	if statements := script(found); statements != "" {
		fmt.Fprintf(w, "\nScript for the database administrator (`sluice source check --sql` prints it for psql or mysql):\n\n%s\n",
			prefixLines("    ", statements))
	}
}

// PrintSQL writes a script for psql or mysql. The findings, and the fixes that are not SQL, are comments in it.
func PrintSQL(w io.Writer, found []capture.Finding) {
	for _, f := range found {
		fmt.Fprint(w, prefixLines("-- ", headline(f)))
		if f.Repair != "" && !isSQL(f.Repair) {
			fmt.Fprint(w, prefixLines("--     ", f.Repair))
		}
	}
	fmt.Fprint(w, script(found))
}

func headline(f capture.Finding) string {
	if f.Ready() {
		return "warning: " + f.Text
	}
	return "problem: " + f.Text
}

// script returns the statements that fix the problems, each of them once. The fixes of warnings are comments, because they have values
// that the administrator must choose.
func script(found []capture.Finding) string {
	var needed, optional strings.Builder
	seen := map[string]bool{}
	for _, f := range found {
		if !isSQL(f.Repair) || f.Ready() {
			continue
		}
		for _, statement := range statementLine.FindAllString(f.Repair, -1) {
			if !seen[statement] {
				needed.WriteString(statement + "\n")
			}
			seen[statement] = true
		}
	}

	for _, f := range found {
		if isSQL(f.Repair) && !seen[f.Repair] && f.Ready() {
			optional.WriteString(prefixLines("-- ", f.Repair))
			seen[f.Repair] = true
		}
	}

	if optional.Len() == 0 {
		return needed.String()
	}
	return needed.String() + "-- Optional, for the warnings. Review the values before you run these:\n" + optional.String()
}

var (
	// sqlStart tells statements from the other kinds of fixes: properties, shell commands and lines of a configuration file.
	sqlStart = regexp.MustCompile(`^(--.*\n)*(ALTER|CALL|COMMENT|CREATE|DO|DROP|GRANT|SELECT|SET) `)
	// statementLine matches a line of a fix. A line break within quotes belongs to a name, and does not end the line.
	statementLine = regexp.MustCompile("(?:--.*|'[^']*'|\"[^\"]*\"|`[^`]*`|.)+")
	lineBreak     = regexp.MustCompile(`\r\n|[\r\n]`)
)

func isSQL(repair string) bool { return sqlStart.MatchString(repair) }

// prefixLines puts a prefix before each line. A carriage return also ends an SQL comment, and the name of a table may contain one.
func prefixLines(prefix, text string) string {
	return prefix + strings.Join(lineBreak.Split(strings.TrimSpace(text), -1), "\n"+prefix) + "\n"
}
