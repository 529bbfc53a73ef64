package mirror

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"sluice.io/sluice/cmd/sluice/database"
	"sluice.io/sluice/cmd/sluice/node/mirrorstate"
	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/apitypes"
)

// Database is a database of a mirror, which gets a source and a sink.
type Database struct {
	Source *database.Source
	// Sink has the properties that the user has given for the sink.
	Sink map[string]string
	// Findings are those of the check.
	Findings []capture.Finding
	// PasswordVariable holds the password while the mirror runs. The source refers to it, so that neither the Raft log, REST nor the
	// lake has the password.
	PasswordVariable string
	// InSettings reports whether the settings name the database. Otherwise the command line does.
	InSettings bool

	// storedSource and storedSink are the properties from earlier starts. LoadStored sets them.
	storedSource, storedSink map[string]string
	// hasSlot reports whether the source's replication slot existed before this run. FindSlots sets it.
	hasSlot bool
}

func (d *Database) name() string     { return d.Source.Config["name"] }
func (d *Database) sinkName() string { return apitypes.SourceSinkName(d.name()) }
func (d *Database) password() string { return d.Source.Config[d.Source.PasswordKey()] }

// Blocked reports whether the check has found a problem that keeps the source from running.
func (d *Database) Blocked() bool { return slices.ContainsFunc(d.Findings, database.Blocks) }

// database returns the database whose source has a name, or nil.
func (m *Mirror) database(source string) *Database {
	for _, d := range m.Databases {
		if d.name() == source {
			return d
		}
	}
	return nil
}

// isSink reports whether a connector is the sink of one of the databases.
func (m *Mirror) isSink(connector string) bool { return m.sourceOfSink(connector) != "" }

// sourceOfSink returns the source of the database whose sink a connector is, or "" if it is not such a sink.
func (m *Mirror) sourceOfSink(connector string) string {
	for _, d := range m.Databases {
		if d.sinkName() == connector {
			return d.name()
		}
	}
	return ""
}

// checkSlotFree returns an error if something reads the source's slot. Two readers would take the slot from each other, and each would
// miss changes.
func (d *Database) checkSlotFree() error {
	if !slices.ContainsFunc(d.Findings, database.SlotInUse) {
		return nil
	}
	slot, _ := config.SlotOf(d.name(), d.Source.Config)
	return fmt.Errorf("another mirror or connector reads the replication slot %s: %s for a second mirror", slot, d.howToRename())
}

// howToRename says how the database gets another name, and thereby another slot.
func (d *Database) howToRename() string {
	if d.InSettings {
		return "give the database another name in the settings"
	}
	return "add name=" + d.name() + "2"
}

// checkDatabases compares the databases with the state in the lake, which is nil at the first start.
func (m *Mirror) checkDatabases(saved *mirrorstate.State) error {
	for _, d := range m.Databases {
		was, now := saved.Connector(d.name()), d.Source.Config
		switch {
		case was == nil && d.Blocked():
			database.Print(m.Out, d.Findings)
			return fmt.Errorf("%s cannot be mirrored until these problems are solved", d.Source.Shown)
		case was == nil && saved != nil:
			if err := d.checkSlotFree(); err != nil {
				return err
			}
		case was == nil:
		case was.Config["connector.class"] != now["connector.class"], was.Config["database.dbname"] != now["database.dbname"]:
			return fmt.Errorf("the source %s in this lake reads a different database than %s: give the new database a different name, or use "+
				"another lake", d.name(), d.Source.Shown)
		}
	}

	return nil
}

// exportPasswords sets the variables that the sources refer to, and has the node keep other connectors from the passwords.
func (m *Mirror) exportPasswords() error {
	reserved := &m.Settings.Mirror
	for _, d := range m.Databases {
		if config.HasReference(d.password()) {
			continue
		}

		// An empty password is set too: the connector of the last run starts first, and may refer to it.
		if err := os.Setenv(d.PasswordVariable, d.password()); err != nil {
			return fmt.Errorf("the password for %s cannot be used: %w", d.Source.Shown, err)
		}
		for _, variable := range []string{"PGPASSWORD", "MYSQL_PWD"} {
			if d.password() != "" && os.Getenv(variable) == d.password() {
				reserved.PasswordVariables = append(reserved.PasswordVariables, variable)
			}
		}
	}

	reserved.PasswordFile = os.Getenv("PGPASSFILE")
	if home, err := os.UserHomeDir(); err == nil && reserved.PasswordFile == "" {
		reserved.PasswordFile = filepath.Join(home, ".pgpass")
	}
	return nil
}

// declaration is a connector as the command line and the settings describe it.
type declaration struct {
	name   string
	config map[string]string
	// defaults are the entries of config that suit a single process, and that the user has not asked for.
	defaults map[string]string
	// hidden has the lists of hidden columns as the user has given them. Those in config may get further names.
	hidden map[string]string
	// blocked is set for a source whose database is not ready.
	blocked bool
}

func (d *declaration) setDefault(key, value string) {
	if d.config[key] == "" {
		d.config[key] = value
		d.defaults[key] = value
	}
}

// declare returns the sources and sinks of all databases, and records which sources own the passwords.
func (m *Mirror) declare(embedded bool) ([]declaration, error) {
	var all []declaration
	for _, d := range m.Databases {
		source := d.source(embedded)
		sink, err := d.sink(m.Settings.LakeURL)
		if err != nil {
			return nil, fmt.Errorf("%s%w", m.label(d.name()), err)
		}
		m.Settings.Mirror.Sources = append(m.Settings.Mirror.Sources, source.config)
		m.Settings.Mirror.Sinks = append(m.Settings.Mirror.Sinks, sink.config)
		all = append(all, source, sink)
	}

	return all, nil
}

func (d *Database) source(embedded bool) declaration {
	source := declaration{name: d.name(), config: maps.Clone(d.Source.Config), defaults: map[string]string{}, blocked: d.Blocked()}
	if d.password() != "" && !config.HasReference(d.password()) {
		source.config[d.Source.PasswordKey()] = "${env:" + d.PasswordVariable + "}"
	}

	source.setDefault(config.VerifyIntervalKey, "604800000") // a week
	if embedded {
		source.setDefault("topic.creation.default.partitions", "1")
		source.setDefault("topic.creation.default.replication.factor", "1")
	}
	return source
}

func (d *Database) sink(lakeURL string) (declaration, error) {
	sink := declaration{
		name:     d.sinkName(),
		defaults: map[string]string{},
		config:   apitypes.SourceSinkConfig(d.name(), d.Source.Config["topic.prefix"]),
	}

	delete(sink.config, config.TransactionsSourceKey) // keepTransactionsWhole sets it once the stored properties are known to allow it
	if d.Sink["topics"] != "" {
		delete(sink.config, "topics.regex")
	}

	maps.Copy(sink.config, d.Sink)
	if strings.HasPrefix(lakeURL, "file:") { // in an object store commits cost money, and the sink paces them
		sink.setDefault("commit.interval.ms", "250")
	}

	defaults := config.Defaults{LakeURL: lakeURL, Current: d.storedSink}
	_, err := config.Parse(sink.config, defaults)
	if err != nil && d.storedSink != nil { // a mask may rely on the stored salt, for example
		_, err = config.Parse(overlay(d.keptBySink(), sink.config), defaults)
	}
	return sink, err
}
