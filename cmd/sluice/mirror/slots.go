package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strings"

	"sluice.io/sluice/cmd/sluice/database"
	"sluice.io/sluice/cmd/sluice/node"
	"sluice.io/sluice/cmd/sluice/node/mirrorstate"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/coordinator"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/notice"
)

// sourceConfig is the configuration of a source, with its name.
type sourceConfig map[string]string

// slot returns the name of the replication slot, or "" if the connector does not read PostgreSQL.
func (s sourceConfig) slot() string {
	slot, _ := config.SlotOf(s["name"], s)
	return slot
}

// database returns the address of the database, for messages and comparisons.
func (s sourceConfig) database() string {
	return s["database.hostname"] + ":" + cmp.Or(s["database.port"], "5432") + "/" + s["database.dbname"]
}

// same reports whether two sources use one slot, or are the same source without a slot.
func (s sourceConfig) same(other sourceConfig) bool {
	return s.database() == other.database() && cmp.Or(s.slot(), s["name"]) == cmp.Or(other.slot(), other["name"])
}

// otherSlots returns those connectors that have a replication slot which none of the mirror's databases has.
func (m *Mirror) otherSlots(connectors []cluster.Connector) (others []sourceConfig) {
	for _, c := range connectors {
		s := sourceConfig(c.Named().Config)
		if s.slot() != "" && !m.declares(s) && !slices.ContainsFunc(others, s.same) {
			others = append(others, s)
		}
	}
	return others
}

func (m *Mirror) declares(s sourceConfig) bool {
	return slices.ContainsFunc(m.Databases, func(d *Database) bool { return s.same(d.Source.Config) })
}

// inheritKeys adds the stored properties to a database's source, as the next start would. lastDeclared are those that the last run got
// from its command line or settings.
func (d *Database) inheritKeys(connectors []cluster.Connector, lastDeclared []string) {
	i := slices.IndexFunc(connectors, func(c cluster.Connector) bool { return c.Name == d.name() })
	if i < 0 || connectors[i].Config["connector.class"] != d.Source.Config["connector.class"] {
		return
	}

	effective := maps.Clone(connectors[i].Config)
	for _, key := range slices.Concat(fromURL(lastDeclared, effective), mirrorstate.Missing(effective)) {
		delete(effective, key)
	}
	maps.Copy(effective, d.Source.Config)
	d.Source.Config = effective
}

// shownLake returns the location of the lake for messages.
func (m *Mirror) shownLake() string {
	return strings.TrimPrefix(config.Hide("lake.url", m.Settings.LakeURL), "file://")
}

// farewell says where the tables are, and what stays in the databases.
func (m *Mirror) farewell(connectors []cluster.Connector) {
	lake := m.shownLake()
	m.say("\nThe tables are in %s. Run the same command again to continue. To list the tables:\n\n    %s", lake,
		notice.Command(m.Program, "table", "list", lake))
	var sources []sourceConfig
	for _, d := range m.Databases {
		d.inheritKeys(connectors, nil) // this run has removed the keys that only the last one declared
		if s := sourceConfig(d.Source.Config); s.slot() != "" {
			sources = append(sources, s)
		}
	}

	sources = append(sources, m.otherSlots(connectors)...)
	drop := notice.Command(m.dropCommand()...)
	if m.Databases[0].InSettings {
		drop = "# with the same settings and environment:\n    " + drop
	}

	switch len(sources) {
	case 0:
	case 1:
		m.say("\nThe replication slot %s remains in the database. While the slot is not being read, PostgreSQL retains all WAL for it, which "+
			"can fill the disk.\nIf you will not continue soon, drop it:\n\n    %s", sources[0].slot(), drop)
	default:
		m.say("\nThese replication slots remain in their databases:\n")
		for _, s := range sources {
			m.say("    %s in %s, of the source %s", s.slot(), s.database(), s["name"])
		}
		m.say("\nWhile a slot is not being read, PostgreSQL retains all WAL for it, which can fill the disk.\nIf you will not continue soon, "+
			"drop them:\n\n    %s", drop)
	}
}

// dropCommand returns the words of the command that drops the slots. It names the mirror's data and lake, because only they show
// which sources were added, whether the mirror is running, and whether a cluster has adopted it and needs the slots.
func (m *Mirror) dropCommand() []string {
	drop := []string{m.Program, "mirror"}
	first := m.Databases[0]
	if !first.InSettings {
		drop = append(drop, urlArguments(first.Source)...)
	}
	drop = append(drop, m.Flags...)
	return append(drop, "--drop")
}

// urlArguments returns the arguments that name a source's slot and reach its database, without the password.
func urlArguments(s *database.Source) []string {
	args := []string{s.Shown}
	keys := []string{"name", "slot.name", "publication.name", "database.hostname", "database.port", "database.user"}
	for _, key := range append(keys, database.SecurityKeys()...) {
		if v := s.Config[key]; v != s.Implied(key) {
			args = append(args, key+"="+v)
		}
	}
	return args
}

var errSlotInUse = errors.New("the replication slot is being read, so nothing was dropped: stop the mirror or the connector first")

// Drop removes the replication slots and publications of all sources of a stopped mirror, including those that were added through its
// node. If one of them cannot be dropped, it still drops the others, unless a slot is being read or the mirror is running.
func (m *Mirror) Drop(ctx context.Context) error {
	if err := m.prepare(); err != nil {
		return err
	}

	// A slot that nobody reads does not prove that the mirror has stopped, since its source may be waiting for a sink.
	if _, err := os.Stat(m.Settings.DataDir); !errors.Is(err, fs.ErrNotExist) {
		lock, err := node.LockDir(m.Data, "--data")
		if err != nil { // its advice to choose another directory would defeat this check
			return fmt.Errorf("nothing was dropped, because the data directory %s is in use or not writable: stop the mirror first, and "+
				"run this command as the user who runs the mirror", m.Data)
		}
		defer lock.Close()
	}

	if err := m.checkSlotsOwn(ctx, true); err != nil {
		return fmt.Errorf("nothing was dropped: %w", err)
	}

	stored, err := m.loadSources(ctx)
	if errors.Is(err, mirrorstate.ErrAdopted) {
		return err
	}
	added := m.addedSources(stored)

	for _, d := range m.Databases {
		if slices.ContainsFunc(d.Findings, database.SlotInUse) {
			return fmt.Errorf("%s%w", m.label(d.name()), errSlotInUse)
		}
	}

	errs := []error{err}
	for _, s := range added {
		found, _ := database.Check(ctx, s) // dropping reports the same error
		if slices.ContainsFunc(found, database.SlotInUse) {
			return fmt.Errorf("%s: %w", s["name"], errSlotInUse)
		}
	}

	for _, d := range m.Databases {
		err := m.dropSource(ctx, d.Source.Config)
		if err == nil {
			err = m.noteDropped(ctx, d.Source.Config)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("%s%w", m.label(d.name()), err))
		}
	}

	for _, s := range added {
		if err := m.dropSource(ctx, s); err != nil {
			errs = append(errs, s.dropByHand(err))
		}
	}
	return errors.Join(errs...)
}

func (m *Mirror) dropSource(ctx context.Context, s sourceConfig) error {
	if len(mirrorstate.Missing(s)) > 0 {
		return errors.New("its password was not saved in the lake")
	}
	done, err := database.Drop(ctx, s)
	if err == nil && len(done) == 0 {
		done = []string{"There is nothing to drop in the database for the mirror " + s["name"] + "."}
	}

	for _, sentence := range done {
		m.say("%s", sentence)
	}
	return err
}

// dropByHand adds the statements that drop the slot to the reason why the mirror could not.
func (s sourceConfig) dropByHand(reason error) error {
	slot, publication := config.SlotOf(s["name"], s)
	return fmt.Errorf("the replication slot of the source %s was not dropped: %w\nRun this in %s:\n\n"+
		"    SELECT pg_drop_replication_slot('%s');\n    DROP PUBLICATION IF EXISTS \"%s\"; -- if nothing else uses it",
		s["name"], reason, s.database(), slot, strings.ReplaceAll(publication, `"`, `""`))
}

// loadSources returns the connectors that the Raft log or the lake knows, and gives the databases the configuration that a start would.
// It returns what it has found even if one of the two cannot be read.
func (m *Mirror) loadSources(ctx context.Context) ([]cluster.Connector, error) {
	inNode, nodeErr := m.connectorsInNode()
	saved, outdated, lakeErr := m.stateInLake(ctx)
	if errors.Is(lakeErr, mirrorstate.ErrAdopted) {
		return nil, fmt.Errorf("nothing was dropped: %w", lakeErr)
	}

	var inLake []cluster.Connector
	if saved != nil {
		for _, c := range saved.Connectors {
			inLake = append(inLake, c.Restored(nil))
		}
	}

	if outdated {
		inNode = m.withoutSuperseded(inNode, inLake)
	} else {
		inLake = m.withoutSuperseded(inLake, inNode)
	}

	all := slices.Concat(inNode, inLake) // those of the node come first, since they have their literal passwords
	errs := []error{nodeErr, lakeErr}
	for _, d := range m.Databases {
		last, err := m.lastDeclared(d.name(), saved)
		errs = append(errs, err)
		checked := sourceConfig(d.Source.Config)
		d.inheritKeys(all, last)
		if !checked.same(d.Source.Config) { // the findings are about another slot
			d.Findings, _ = database.Check(ctx, d.Source.Config) // dropping reports the same error
		}
	}

	if err := errors.Join(errs...); err != nil {
		return all, fmt.Errorf("sources that were added to the mirror may keep their slots: %w", err)
	}
	return all, nil
}

// withoutSuperseded removes those sources of the mirror's databases from older that newer has too.
func (m *Mirror) withoutSuperseded(older, newer []cluster.Connector) []cluster.Connector {
	return slices.DeleteFunc(older, func(old cluster.Connector) bool {
		return m.database(old.Name) != nil && slices.ContainsFunc(newer, func(c cluster.Connector) bool { return c.Name == old.Name })
	})
}

// addedSources returns the further sources with a slot among the stored connectors.
func (m *Mirror) addedSources(stored []cluster.Connector) []sourceConfig {
	others := m.otherSlots(stored)
	// The command may be about a former slot, or about a database of the same name on another server.
	if !slices.ContainsFunc(stored, func(c cluster.Connector) bool { return m.declares(c.Named().Config) }) {
		for _, s := range others {
			m.say("The slot %s in %s was not dropped, because the source given in this command does not belong to the mirror in %s.",
				s.slot(), s.database(), m.Data)
		}
		return nil
	}
	return others
}

// connectorsInNode returns the connectors in the Raft log. The caller must have locked the data directory if it exists.
func (m *Mirror) connectorsInNode() ([]cluster.Connector, error) {
	if _, err := os.Stat(m.Settings.DataDir); errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	connectors, err := coordinator.StoredConnectors(m.Settings.DataDir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return connectors, err
}

// stateInLake returns what the mirror has saved, or nil. outdated reports whether a start would replace the Raft log with it.
func (m *Mirror) stateInLake(ctx context.Context) (state *mirrorstate.State, outdated bool, err error) {
	if m.lacksLake() {
		return nil, false, nil
	}

	saved, err := m.openBackup(ctx)
	if err != nil {
		return nil, false, err
	}
	defer saved.close()

	writer, _ := os.ReadFile(saved.writerFile()) // without the file, the lake counts
	return saved.loaded, saved.loaded != nil && saved.loaded.Writer != string(writer), nil
}

// lacksLake reports whether the lake is a directory that does not exist. Opening the lake would create it.
func (m *Mirror) lacksLake() bool {
	dir, local := strings.CutPrefix(m.Settings.LakeURL, "file://")
	_, err := os.Stat(dir)
	return local && errors.Is(err, fs.ErrNotExist)
}
