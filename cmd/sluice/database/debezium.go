package database

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/config/debeziumprops"
)

// IsDebezium reports whether a configuration is for one of Debezium's source connectors.
func IsDebezium(props map[string]string) bool {
	class := strings.TrimSpace(props["connector.class"])
	return strings.HasPrefix(class, "io.debezium.") && (hasOwnSource(props) || config.MissingClass(class) != "")
}

// CheckDebezium returns what a connector that stays in Debezium needs, and what its sink needs. DESIGN.md has the rules for this advice.
func CheckDebezium(ctx context.Context, props map[string]string) Report {
	a := advise(props)
	a.checkDatabase(ctx)
	return a.Report
}

// properties are those of a connector.
type properties = map[string]string

// advisor writes the report for a Debezium connector. Its Config has the properties as they are after the steps so far.
type advisor struct {
	debeziumprops.Config
	Report
}

// advise returns the advice that follows from the properties alone.
func advise(props properties) *advisor {
	a := &advisor{Props: maps.Clone(props)}
	a.IsMySQL = a.Database() == "mysql" || a.Database() == "mariadb"
	a.TopicPrefix = a.Get("topic.prefix")

	follows := a.prepareFollowing()
	a.orderTransactions()
	a.fixValues()
	a.fixTransforms()
	if follows {
		a.enableSignals()
		a.describeSink()
	}
	return a
}

func (a *advisor) isPostgres() bool { return a.Database() == "postgresql" }

// lacksPublication reports whether Debezium reads PostgreSQL with another plugin than pgoutput, as it does by default.
func (a *advisor) lacksPublication() bool { return a.isPostgres() && !a.is("plugin.name", "pgoutput") }

func (a *advisor) is(key, value string) bool { return strings.EqualFold(a.Get(key), value) }

func (a *advisor) warn(text string) { a.Findings = append(a.Findings, warning(text)) }

// change adds a step with those of some properties that Debezium does not have yet. It reports whether there are any.
// The Repair of the finding is printed after them.
func (a *advisor) change(f capture.Finding, consumers string, props properties) bool {
	maps.DeleteFunc(props, a.is)
	if len(props) == 0 {
		return false
	}

	maps.Copy(a.Props, props)
	f.Repair = strings.TrimSpace(propertyLines(props) + "\n" + f.Repair)
	a.Steps = append(a.Steps, Step{Finding: f, Place: inDebezium, Consumers: consumers})
	return true
}

// offer adds a warning with properties that could stop Debezium or its consumers. They are comments, so pasting them changes nothing.
func (a *advisor) offer(text string, props properties) {
	a.Findings = append(a.Findings, capture.Finding{Warning: true, Text: text, Repair: commentLines(props)})
}

var selection = regexp.MustCompile(`^(table|collection|schema|database)\..*list$|^(slot|publication)\.name$`)

// selectsTables reports whether, without a refused property, the check would give advice about other tables than Debezium's.
func (a *advisor) selectsTables(p config.Problem) bool {
	ignored := "schema."
	if a.isPostgres() {
		ignored = "database."
	}
	return selection.MatchString(p.Key) && !strings.HasPrefix(p.Key, ignored)
}

func (a *advisor) skipDatabase(reason string) {
	a.SkipsDatabase = true
	a.warn("The database was not checked, because " + reason + ". docs/cdc-formats.md lists what Debezium needs there.")
}

// checkDatabase runs the check of Sluice's own source, and keeps the findings that also concern Debezium.
func (a *advisor) checkDatabase(ctx context.Context) {
	if !hasOwnSource(a.Props) {
		a.skipDatabase("Sluice has no client for it")
		return
	}

	props, refused := withoutRefused(a.Props)
	if i := slices.IndexFunc(refused, a.selectsTables); i >= 0 {
		a.skipDatabase("only Debezium understands this " + refused[i].Key)
		return
	}

	props["topic.prefix"] = "unused"
	found, err := Check(capture.ForDebezium(ctx), props)
	if err != nil {
		found = []capture.Finding{{Text: "The database was not checked. If only Kafka Connect can resolve a value, leave the file as it is, " +
			"and add PROPERTY=VALUE to this command: " + err.Error()}}
	}

	drifts := config.Drifts(props, false)
	a.addDatabaseFindings(slices.DeleteFunc(found, func(f capture.Finding) bool { return slices.Contains(drifts, f) }))
}

var (
	changesPublication = regexp.MustCompile(`(?i)publication`)
	changesRecords     = regexp.MustCompile(`ALTER PUBLICATION|REPLICA IDENTITY|SET LOGGED|binlog_row_|include\.list=`)
)

func (a *advisor) addDatabaseFindings(found []capture.Finding) {
	for _, f := range found {
		switch {
		case f.ServerTooOld:
			a.skipDatabase("its version is too old for Sluice's client")
			continue
		case f.SparesDebezium, f.TextNumbers, a.lacksPublication() && changesPublication.MatchString(f.Text+f.Repair):
			continue
		case f.Cascades != "":
			f.Text = fmt.Sprintf("table %s has a foreign key that changes its rows, and this server does not log cascaded changes, so Debezium "+
				"misses them. Take a snapshot of the table after a parent row is deleted or changes its key. On this database, a snapshot can "+
				"block writes, and must not overlap a migration (docs/cdc-formats.md)", f.Table)
			f.Repair = fmt.Sprintf("# Send Debezium an execute-snapshot signal with this data:\n"+
				`# {"type": "blocking", "data-collections": [%q]}`, f.Table.String())
		case f.SlotInUse:
			f.Text = "the replication slot is in use, which is expected if this connector is already running. Otherwise choose another slot.name"
		case changesRecords.MatchString(f.Repair):
			f.Text += ". The fix changes what other consumers receive. If it adds a table, make sure that the table's topic exists first"
		}

		a.Findings = append(a.Findings, f)
	}

	if a.isPostgres() && !a.lacksPublication() {
		a.warn(fmt.Sprintf("Unless the publication covers all tables, Debezium does not capture a table that is created later. Give such a "+
			"table a topic, and run this check again, which tells whether publishing it is safe. Then run ALTER PUBLICATION %s ADD TABLE, or "+
			"restart the connector if it has publication.autocreate.mode=filtered. Finally, take a snapshot of the table "+
			"(docs/schema-changes.md).",
			cmp.Or(a.Get("publication.name"), "dbz_publication")))
	}
}

// blank returns the mark for a value that the user must fill in.
func blank(name string) string {
	return "<" + strings.ToUpper(strings.ReplaceAll(name, ".", "_")) + ">"
}

var (
	breakInList = regexp.MustCompile(`\s*([,;])\s*\n\s*`)
	escapes     = strings.NewReplacer(`\`, `\\`, "\n", `\n`, "\r", `\r`)
)

// propertyLines returns some properties as in a .properties file, each on one line.
func propertyLines(props properties) string {
	var lines []string
	for _, key := range slices.Sorted(maps.Keys(props)) {
		value := escapes.Replace(breakInList.ReplaceAllString(strings.TrimSpace(props[key]), "$1"))
		if strings.IndexAny(value, `@"`) == 0 { // Sluice would take it for the name of a file, or for a mistake.
			value = `\` + value
		}
		lines = append(lines, key+"="+value)
	}
	return strings.Join(lines, "\n")
}

func commentLines(props properties) string {
	return strings.TrimSpace(prefixLines("# ", propertyLines(props)))
}
