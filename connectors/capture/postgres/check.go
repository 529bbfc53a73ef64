package postgres

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"sluice.io/sluice/connectors/capture"
)

// server is what the source needs to know of the server's settings and of its user.
type server struct {
	Level                                  string
	Slots, UsedSlots, Senders, UsedSenders int
	// OwnSlots and OwnSenders are those among the used ones that this connector has.
	OwnSlots, OwnSenders             int
	Standby, Replication             bool
	KeepSize, SyncNames, SyncedSlots string
	Provider                         capture.Provider
	// PID is the process that serves the session. Configured means that it has received the settings of the startup message.
	PID        uint32
	Configured bool
	// DecodesOnDemand means that wal_level=replica is enough, because the server logs more while it has a logical slot.
	DecodesOnDemand bool `json:"-"`
}

func (d *database) loadServer(ctx context.Context) (*server, error) {
	o := d.options
	found, err := query[server](ctx, d.conn, `SELECT current_setting('wal_level') AS level, pg_is_in_recovery() AS standby,
		current_setting('max_replication_slots')::int AS slots, (SELECT count(*) FROM pg_replication_slots) AS usedslots,
		current_setting('max_wal_senders')::int AS senders, (SELECT count(*) FROM pg_stat_replication) AS usedsenders,
		(SELECT count(*) FROM pg_replication_slots WHERE slot_name = %[1]s
			OR active_pid IN (SELECT pid FROM pg_stat_activity WHERE application_name = %[2]s)) AS ownslots,
		(SELECT count(*) FROM pg_stat_replication WHERE application_name = %[2]s) AS ownsenders,
		(SELECT rolsuper OR rolreplication FROM pg_roles WHERE rolname = current_user)
			OR coalesce(pg_has_role(to_regrole('rds_replication'), 'USAGE'), false) AS replication,
		%[3]s AS provider, pg_backend_pid() AS pid,
		(SELECT source = 'client' FROM pg_settings WHERE name = 'search_path') AS configured,
		current_setting('max_slot_wal_keep_size') AS keepsize,
		current_setting('synchronous_standby_names') AS syncnames, current_setting('synchronized_standby_slots', true) AS syncedslots`,
		literal(o.Slot), literal(applicationName(o)), providerSQL)
	if err != nil {
		return nil, err
	}

	s := &found[0]
	s.DecodesOnDemand = d.conn.version >= 19 && !capture.IsForDebezium(ctx) // Debezium checks the setting itself

	// A pooler makes up a process id and drops the settings. A proxy that only does the first, such as Neon's, is harmless.
	if s.PID != d.conn.pg.PID() && !s.Configured {
		return nil, pooler(o, usePostgresItself)
	}
	return s, nil
}

// checkServer returns the findings that do not depend on tables.
func (d *database) checkServer(s *server) (findings []capture.Finding) {
	o := d.options
	add := func(warning bool, repair, format string, args ...any) {
		findings = append(findings, capture.Finding{Warning: warning, Repair: repair, Text: fmt.Sprintf(format, args...)})
	}
	sparesDebezium := func(spares bool) { findings[len(findings)-1].SparesDebezium = spares }

	if s.Standby {
		add(false, "", "PostgreSQL at %s is a standby: set database.hostname to the primary", address(o))
		sparesDebezium(d.conn.version >= 16)
	}

	switch {
	case s.Level == "logical", s.Level == "replica" && s.DecodesOnDemand:
	case s.atAmazon():
		add(false, s.enableLogical(), "wal_level is %s, but the source needs logical: change the parameter group and reboot", s.Level)
	default:
		add(false, s.enableLogical(), "wal_level is %s, but the source needs logical", s.Level)
	}

	const needed = 2 // one for the log, and one for a moment at each cut
	if others := s.UsedSlots - s.OwnSlots; s.Slots < others+needed {
		add(false, s.setting("max_replication_slots", others+10), "the source needs %d replication slots, but only %d of %d are free", needed,
			s.Slots-others, s.Slots)
		sparesDebezium(s.Slots > others)
	}

	if others := s.UsedSenders - s.OwnSenders; s.Senders < others+needed {
		add(false, s.setting("max_wal_senders", others+10), "the source needs %d WAL senders, but only %d of %d are free", needed,
			s.Senders-others, s.Senders)
		sparesDebezium(s.Senders > others || s.OwnSlots > 0) // A running Debezium is among the others.
	}
	if !s.Replication {
		add(false, s.allowReplication(o.User), "user %s does not have the replication privilege", ident(o.User))
	}

	if s.KeepSize == "-1" && s.Provider != capture.Neon { // Neon removes inactive slots itself
		add(true, s.limitSlots(),
			"max_slot_wal_keep_size sets no limit, so slot %s can fill the database's disk while the source is not running", o.Slot)
	}
	if strings.Contains(s.SyncNames, "*") {
		add(true, "", "synchronous_standby_names contains *, so commits may wait for the source as if it were a standby: list the standbys in "+
			"that setting")
	}

	switch {
	case o.SlotFailover && d.conn.version < 17:
		add(false, "slot.failover=false", "slot.failover requires PostgreSQL 17, but the server version is %d", d.conn.version)
	case o.SlotFailover && s.SyncedSlots == "":
		repair := "ALTER SYSTEM SET synchronized_standby_slots = 'SLOT_OF_THE_STANDBY';\nSELECT pg_reload_conf();"
		if s.Provider != "" {
			repair = s.setting("synchronized_standby_slots", "SLOT_OF_THE_STANDBY")
		}
		add(true, repair, "synchronized_standby_slots is empty, so the source may send changes that a failover undoes")
	}

	return findings
}

// checkStandbys returns a finding if slot.failover has no effect, because no standby copies the slot.
//
// The primary cannot read a standby's settings, but it sees the session with which the standby copies slots. That has the same
// application_name as the standby's WAL sender if primary_conninfo sets one, and otherwise a name of its own.
func (d *database) checkStandbys(ctx context.Context, s *server) ([]capture.Finding, error) {
	if !d.options.SlotFailover || d.conn.version < 17 {
		return nil, nil
	}

	found, err := query[struct{ Standbys, Copying int }](ctx, d.conn, `WITH standby AS (SELECT a.application_name, a.usesysid
		FROM pg_stat_replication JOIN pg_stat_activity a USING (pid)
		WHERE datid IS NULL AND a.application_name !~ '^(pg_basebackup|pg_receivewal|barman_|walproposer)')
		SELECT (SELECT count(*) FROM standby) AS standbys, count(*) AS copying FROM pg_stat_activity
		WHERE datid IS NOT NULL AND (application_name ~ 'slotsync worker$' OR (application_name, usesysid) IN (TABLE standby))`)
	if err != nil {
		return nil, err
	}

	standbys, copying := found[0].Standbys, found[0].Copying
	if copying >= standbys {
		return nil, nil
	}

	// If some standbys copy the slot, the others may be replicas that are never promoted.
	return []capture.Finding{{
		Warning: true,
		Urgent:  copying == 0,
		Repair:  s.copySlots(),
		Text: fmt.Sprintf("slot.failover is set, but "+
			"sync_replication_slots is not in effect on %d of %d standbys. After a failover to such a standby, slot %s is lost and all tables "+
			"are copied again", standbys-copying, standbys, d.options.Slot),
	}}, nil
}

// explain returns the finding that accounts for an error of a replication command, or else the error.
func (d *database) explain(ctx context.Context, err error) error {
	s, _ := d.loadServer(ctx)
	if s == nil { // err says more than this second failure
		return err
	}
	for _, f := range d.checkServer(s) {
		if !f.Warning {
			return &f
		}
	}

	return err
}

func (d *database) Check(ctx context.Context) ([]capture.Finding, error) {
	settings, err := d.loadServer(ctx)
	if err != nil {
		return nil, err
	}
	standbys, err := d.checkStandbys(ctx, settings)
	if err != nil {
		return nil, err
	}

	findings := append(d.checkServer(settings), standbys...)
	var f *capture.Finding
	if s, err := d.loadSlot(ctx); errors.As(err, &f) {
		findings = append(findings, *f)
	} else if err != nil {
		return nil, err
	} else if s != nil && s.PID != 0 {
		f = d.inUse(s)
		if s.Application == applicationName(d.options) {
			f.Text = fmt.Sprintf("slot %s is in use by a source with the same name, which is expected if this source is already running",
				d.options.Slot)
		}
		f.Warning = true // a connector may be checked while it runs
		findings = append(findings, *f)
	}

	cat, err := loadCatalogue(ctx, d.conn, d.options)
	if err != nil {
		return nil, err
	}
	owners, err := d.loadOwners(ctx, settings, cat)
	if err != nil {
		return nil, err
	}

	f, err = d.checkPublication(ctx, cat)
	if err != nil {
		return nil, err
	} else if f != nil {
		f.Repair = owners.allow(f.Repair, cat.tables...)
		if settings.Provider != "" && !cat.publication.exists() && d.options.PublicationMode == filtered {
			f.Repair = allowHandOver(d.options) + f.Repair
		}
		findings = append(findings, *f)
	}

	// A source that can create the publication has no finding about it, but the fixes of tables run before the source starts.
	mustCreate := f == nil && !cat.publication.exists()
	if cat.publication.forAllTables() {
		findings = append(findings, capture.Finding{
			Warning: true,
			Text: fmt.Sprintf("publication %s covers all tables, so PostgreSQL rejects "+
				"updates and deletes on any table without a replica identity, including new tables: give each table a primary key",
				d.options.Publication),
		})
	}

	if len(cat.tables) == 0 {
		findings = append(findings, capture.Finding{
			Warning: true,
			Text: fmt.Sprintf("database %s has no table that matches the include and "+
				"exclude lists: write the entries of table.include.list as SCHEMA.TABLE, such as public.orders", d.options.Database),
		})
	}

	for _, t := range cat.tables {
		if f := cat.problem(t); f != nil {
			f.Repair = owners.allow(f.Repair, t)
			if mustCreate && strings.Contains(f.Repair, "ALTER PUBLICATION ") {
				f.Repair = settings.createPublication(cat.publication) + f.Repair
				mustCreate = false
			}
			findings = append(findings, *f)
		} else if f, _ := cat.harm(t); f != nil {
			f.Repair = owners.allow(f.Repair, t)
			f.Warning, f.Table = true, capture.TableID{} // the application's writes fail, but no change is missed
			findings = append(findings, *f)
		}
	}

	return append(findings, cat.checkGenerated()...), nil
}

var _ capture.NumberLister = (*database)(nil)

func (d *database) TextNumbers(ctx context.Context) (map[capture.TableID][]string, error) {
	cat, err := loadCatalogue(ctx, d.conn, d.options)
	if err != nil {
		return nil, err
	}

	columns := map[capture.TableID][]string{}
	for _, t := range cat.tables {
		for _, a := range cat.logged(t) {
			sent, _, err := d.conn.typeOf(ctx, d.options.Modes, a.Type, a.Modifier)
			if err != nil {
				return nil, err
			}
			if sent.IsTextNumber() && d.options.Columns.Matches(t.id().String()+"."+a.Name) {
				columns[t.id()] = append(columns[t.id()], a.Name)
			}
		}
	}

	return columns, nil
}
