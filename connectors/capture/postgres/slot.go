package postgres

import (
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/internal/sys/delay"
)

const (
	// attachWait is how long the creation of the slot waits for one open transaction.
	attachWait = 5 * time.Second
	// defaultReleaseWait is the usual value of database.releaseWait.
	defaultReleaseWait = 3 * time.Second
)

func formatLSN(lsn uint64) string { return fmt.Sprintf("%X/%X", lsn>>32, uint32(lsn)) }

func parseLSN(text string) (uint64, error) {
	var high, low uint32
	if _, err := fmt.Sscanf(text, "%X/%X", &high, &low); err != nil {
		return 0, fmt.Errorf("%q is not a position of PostgreSQL's log", text)
	}
	return uint64(high)<<32 | uint64(low), nil
}

// lineage says which log a position belongs to. It is stored as Position.Resume.
type lineage struct {
	system, timeline, publication uint64
}

const lineageFormat = "system %d timeline %d publication %d"

func (l lineage) at(lsn uint64) capture.Position {
	return capture.Position{Commit: lsn, Text: formatLSN(lsn), Resume: fmt.Sprintf(lineageFormat, l.system, l.timeline, l.publication)}
}

// identify returns the lineage of the server's log, and its end.
func (d *database) identify(ctx context.Context, replication *conn) (l lineage, end uint64, err error) {
	p, err := loadPublication(ctx, d.conn, d.options)
	if err != nil {
		return l, 0, err
	}
	if !p.exists() {
		return l, 0, &capture.Finding{Text: fmt.Sprintf("database %s has no publication %s: correct publication.name",
			d.options.Database, p.name)}
	}

	rows, err := replication.exec(ctx, "IDENTIFY_SYSTEM")
	if err != nil {
		return l, 0, fmt.Errorf("asking PostgreSQL for its identity: %w", err)
	}

	l.publication = uint64(p.OID)
	if _, err := fmt.Sscan(rows[0][0]+" "+rows[0][1], &l.system, &l.timeline); err != nil {
		return l, 0, fmt.Errorf("reading PostgreSQL's identity: %w", err)
	}
	end, err = parseLSN(rows[0][2])
	return l, end, err
}

// slot is the replication slot that the options name.
type slot struct {
	Database, Plugin string
	Lost, Failover   bool
	Confirmed        uint64
	// PID and Application are those of the session that reads it, if any.
	PID         int
	Application string
}

// loadSlot returns nil if there is no slot, and a Finding if its name is taken by one that the source cannot read.
func (d *database) loadSlot(ctx context.Context) (*slot, error) {
	o := d.options
	found, err := query[*slot](ctx, d.conn, `SELECT database, plugin, confirmed_flush_lsn - '0/0' AS confirmed, active_pid AS pid,
		wal_status = 'lost' OR to_jsonb(s)->>'invalidation_reason' IS NOT NULL AS lost, to_jsonb(s)->'failover' AS failover,
		(SELECT application_name FROM pg_stat_activity WHERE pid = active_pid) AS application
		FROM pg_replication_slots s WHERE slot_name = %s`, literal(o.Slot))
	if err != nil || len(found) == 0 {
		return nil, err
	}

	s := found[0]
	if s.Database != o.Database || s.Plugin != "pgoutput" {
		return nil, &capture.Finding{
			SparesDebezium: s.Database == o.Database,
			Repair:         "slot.name=" + otherSlot(o),
			Text: fmt.Sprintf("slot %s is for database %q and the plugin %q, but "+
				"the source needs one for database %q and pgoutput", o.Slot, s.Database, s.Plugin, o.Database),
		}
	}

	return s, nil
}

// HasSlot reports whether the server has the slot that the options name.
func HasSlot(ctx context.Context, o *capture.Options) (bool, error) {
	db, err := capture.OpenPrimary(Open)(ctx, o)
	if err != nil {
		return false, err
	}
	defer db.Close()

	s, err := db.(*database).loadSlot(ctx)
	return s != nil, err
}

func otherSlot(o *capture.Options) string { return o.Slot[:min(len(o.Slot), 61)] + "_2" }

func (d *database) inUse(s *slot) *capture.Finding {
	return &capture.Finding{
		SlotInUse: true,
		Text: fmt.Sprintf("slot %s is in use by session %d (application %q): stop that program, or "+
			"give this source a slot of its own with slot.name=%s", d.options.Slot, s.PID, s.Application, otherSlot(d.options)),
	}
}

// idleSlot is loadSlot, but waits a little for the slot's reader to end. If that stays, the error is a Finding.
func (d *database) idleSlot(ctx context.Context) (*slot, error) {
	for deadline := time.Now().Add(d.releaseWait); ; {
		s, err := d.loadSlot(ctx)
		if s == nil || s.PID == 0 {
			return s, err
		}
		if time.Now().After(deadline) {
			return nil, d.inUse(s)
		}
		if !delay.Sleep(ctx, 20*time.Millisecond) {
			return nil, ctx.Err()
		}
	}
}

func dropSlot(name string) string { return "SELECT pg_drop_replication_slot(" + literal(name) + ");" }

// createSlot returns the slot's first position and the name of its snapshot. The server waits for all transactions that have written.
// meanwhile is as for whileBlocked.
func (d *database) createSlot(ctx context.Context, replication *conn, name, how string, wait time.Duration,
	meanwhile func(uint64) error) (uint64, string, error) {
	if _, err := replication.exec(ctx, fmt.Sprintf("SET lock_timeout = %d", max(wait.Milliseconds(), 1))); err != nil {
		return 0, "", err
	}

	var results []*pgconn.Result
	var err error
	expired := false
	create := func(ctx context.Context) {
		limited, cancel := context.WithTimeout(ctx, 2*wait+connectTimeout) // lock_timeout counts for each transaction anew
		defer cancel()
		results, err = replication.pg.Exec(limited, "CREATE_REPLICATION_SLOT "+ident(name)+" "+how).ReadAll()
		expired = limited.Err() != nil && ctx.Err() == nil
	}
	if err := d.whileBlocked(ctx, name, create, meanwhile); err != nil {
		return 0, "", err
	}

	if err != nil {
		if hasCode(err, codeLockNotObtained) || expired {
			return 0, "", d.busy(ctx, "PostgreSQL cannot take a snapshot for the source", writers)
		}
		return 0, "", d.explain(ctx, fmt.Errorf("creating slot %s: %w", name, err))
	}

	row := results[0].Rows[0]
	lsn, err := parseLSN(string(row[1]))
	return lsn, string(row[2]), err
}

// Attach replaces a slot that exists, since it may be lost, or older than the publication. It does not take one from its reader:
// without progress, nothing shows that the reader is a former owner and not another program.
func (d *database) Attach(ctx context.Context) (capture.Position, error) {
	replication, err := d.replicate(ctx)
	if err != nil {
		return capture.Position{}, err
	}
	defer replication.close()

	l, _, err := d.identify(ctx, replication)
	if err != nil {
		return capture.Position{}, err
	}
	if _, err := d.removeSlot(ctx); err != nil {
		return capture.Position{}, err
	}

	how := "LOGICAL pgoutput NOEXPORT_SNAPSHOT"
	if d.options.SlotFailover && d.conn.version >= 17 {
		how = "LOGICAL pgoutput (SNAPSHOT 'nothing', FAILOVER)"
	}
	lsn, _, err := d.createSlot(ctx, replication, d.options.Slot, how, attachWait, nil)
	return l.at(lsn), err
}

// replicate opens a session for the commands of replication.
func (d *database) replicate(ctx context.Context) (*conn, error) {
	c, err := connect(ctx, d.options, true)
	if err != nil {
		return nil, d.explain(ctx, err)
	}
	return c, nil
}

// removeSlot reports whether there was a slot.
func (d *database) removeSlot(ctx context.Context) (bool, error) {
	if s, err := d.idleSlot(ctx); s == nil {
		return false, err
	}
	if _, err := d.conn.exec(ctx, dropSlot(d.options.Slot)); err != nil {
		return false, d.explain(ctx, fmt.Errorf("dropping slot %s: %w", d.options.Slot, err))
	}
	return true, nil
}

func (d *database) Drop(ctx context.Context) (done []string, err error) {
	if removed, err := d.removeSlot(ctx); err != nil {
		return nil, err
	} else if removed {
		done = append(done, "Dropped the replication slot "+d.options.Slot+".")
	}

	p, err := loadPublication(ctx, d.conn, d.options)
	if err != nil || p.Comment != p.mark() {
		return done, err
	}

	sql := "DROP PUBLICATION " + ident(p.name) + ";"
	if _, err := d.conn.exec(ctx, sql); err != nil {
		return done, &capture.Finding{
			Repair: sql,
			Text:   fmt.Sprintf("publication %s was not dropped (%v): ask its owner to drop it", p.name, err),
		}
	}

	return append(done, "Dropped the publication "+p.name+"."), nil
}

func gap(from capture.Position, format string, args ...any) error {
	return &capture.GapError{Text: fmt.Sprintf("the source must resume at %s, but ", formatLSN(from.Commit)) + fmt.Sprintf(format, args...)}
}

// checkLineage returns the lineage of the server's log, or a GapError if that log does not continue a position.
func (d *database) checkLineage(ctx context.Context, replication *conn, from capture.Position) (lineage, error) {
	var old lineage
	if _, err := fmt.Sscanf(from.Resume, lineageFormat, &old.system, &old.timeline, &old.publication); err != nil {
		return old, gap(from, "that is not a valid PostgreSQL WAL position")
	}

	now, end, err := d.identify(ctx, replication)
	switch {
	case err != nil:
		return now, err
	case now.system != old.system:
		return now, gap(from, "%s is a different server (system %d, not %d), whose log is at %s", address(d.options), now.system, old.system,
			formatLSN(end))
	case now.publication != old.publication:
		return now, gap(from, "publication %s is not the one that the source has been reading; the log is at %s",
			d.options.Publication, formatLSN(end))
	case now.timeline < old.timeline:
		return now, gap(from, "the server is back on timeline %d from %d, and its log is at %s", now.timeline, old.timeline, formatLSN(end))
	case now.timeline > old.timeline:
		rows, err := replication.exec(ctx, fmt.Sprintf("TIMELINE_HISTORY %d", now.timeline))
		if err != nil {
			return now, fmt.Errorf("reading the history of timeline %d: %w", now.timeline, err)
		}
		if left := switchPoint(rows[0][1], old.timeline); left < from.Commit {
			return now, gap(from, "the server left timeline %d at %s in a failover, and is missing changes that were already sent", old.timeline,
				formatLSN(left))
		}
	}

	if end < from.Commit {
		return now, gap(from, "the server's log ends at %s, possibly because of a restore", formatLSN(end))
	}
	return now, nil
}

// switchPoint returns where a timeline ends in a history file, or 0 if the history does not have it.
func switchPoint(history string, timeline uint64) uint64 {
	for line := range strings.Lines(history) {
		if f := strings.Fields(line); len(f) >= 2 && f[0] == strconv.FormatUint(timeline, 10) {
			lsn, _ := parseLSN(f[1])
			return lsn
		}
	}
	return 0
}

// checkSlot returns the slot, or a GapError if it does not have a position. The server itself would start later without a word.
func (d *database) checkSlot(ctx context.Context, from capture.Position) (*slot, error) {
	switch s, err := d.loadSlot(ctx); {
	case err != nil:
		return nil, err
	case s == nil:
		return nil, gap(from, "slot %s does not exist, so the server has not retained any WAL for it", d.options.Slot)
	case s.Lost:
		return nil, gap(from, "the server invalidated slot %s at %s and removed its WAL (see max_slot_wal_keep_size)", d.options.Slot,
			formatLSN(s.Confirmed))
	case s.Confirmed > from.Commit:
		return nil, gap(from, "slot %s starts at %s: something else has read, moved or replaced it", d.options.Slot, formatLSN(s.Confirmed))
	default:
		return s, nil
	}
}

// takeSlot makes the slot ready to be read from a position. It ends the session of a former owner, but not that of another program.
func (d *database) takeSlot(ctx context.Context, replication *conn, from capture.Position) error {
	s, err := d.checkSlot(ctx, from)
	if err != nil {
		return err
	}
	if s.PID != 0 && s.Application == applicationName(d.options) {
		if _, err := d.conn.exec(ctx, fmt.Sprintf("SELECT pg_terminate_backend(%d, 10000)", s.PID)); err != nil {
			return fmt.Errorf("ending session %d, which holds slot %s for a former owner: %w", s.PID, d.options.Slot, err)
		}
	}

	if _, err := d.idleSlot(ctx); err != nil {
		return err
	}
	if d.options.SlotFailover && !s.Failover && d.conn.version >= 17 {
		_, err = replication.exec(ctx, "ALTER_REPLICATION_SLOT "+ident(d.options.Slot)+" (FAILOVER)")
	}
	return err
}

// End implements capture.Database. The server sends only what it has flushed.
func (d *database) End(ctx context.Context) (uint64, error) {
	found, err := query[struct{ Flushed uint64 }](ctx, d.conn, `SELECT pg_current_wal_flush_lsn() - '0/0' AS flushed`)
	if err != nil {
		return 0, err
	}
	return found[0].Flushed, nil
}

var _ capture.Delayed = (*database)(nil)

// maxPageHeader is the size of the header of the first page in a segment of the WAL. Other pages have shorter ones.
const maxPageHeader = 40

// Delay implements capture.Delayed. With synchronous_commit=off, a transaction is visible before it is flushed.
func (d *database) Delay(ctx context.Context) (capture.Delay, error) {
	found, err := query[struct{ Inserted, PageSize uint64 }](ctx, d.conn,
		`SELECT pg_current_wal_insert_lsn() - '0/0' AS inserted, current_setting('wal_block_size')::int AS pagesize`)
	if err != nil {
		return capture.Delay{}, err
	}

	// If the last record has ended with its page, the position of inserts follows the next page's header, which an idle log never reaches.
	// No record fits between a header and maxPageHeader, so a log that has reached the start of the page has passed all of them.
	commit := found[0].Inserted
	if inPage := commit % found[0].PageSize; inPage <= maxPageHeader {
		commit -= inPage
	}
	return capture.Delay{Commit: commit}, nil
}

func (d *database) Retained(ctx context.Context, at capture.Position) (capture.Retention, error) {
	found, err := query[capture.Retention](ctx, d.conn, `SELECT greatest(pg_current_wal_lsn() - '%s', 0) AS behind,
		(SELECT pg_current_wal_lsn() - restart_lsn FROM pg_replication_slots WHERE slot_name = %s) AS kept,
		(SELECT greatest(setting::int8, 0) << 20 FROM pg_settings WHERE name = 'max_slot_wal_keep_size') AS limit`,
		formatLSN(at.Commit), literal(d.options.Slot))
	if err != nil {
		return capture.Retention{}, err
	}
	found[0].Repair = dropSlot(d.options.Slot)
	return found[0], nil
}

// FromDebezium goes on after the last transaction that Debezium has finished. One that it has sent in part is sent again.
func (d *database) FromDebezium(ctx context.Context, offset map[string]any) (capture.Position, error) {
	lsns := map[string]uint64{}
	for _, key := range []string{"lsn", "lsn_proc", "lsn_commit"} {
		if n, ok := offset[key].(json.Number); ok {
			lsns[key], _ = strconv.ParseUint(n.String(), 10, 64)
		}
	}

	last := max(lsns["lsn"], lsns["lsn_proc"], lsns["lsn_commit"])
	if last == 0 {
		return capture.Position{}, &capture.Finding{Text: "the offset has no numeric \"lsn\" field: pass the offset of a Debezium connector " +
			"for PostgreSQL unchanged"}
	}

	copying := offset["snapshot"] == true || offset["snapshot"] == "true" || offset["snapshot"] == "INITIAL"
	if copying && offset["snapshot_completed"] != true && offset["last_snapshot_record"] != true {
		return capture.Position{}, &capture.Finding{Text: "the offset was recorded during a Debezium snapshot, which cannot be resumed: start " +
			"the source without an offset, so that it copies the tables"}
	}

	s, err := d.loadSlot(ctx)
	switch {
	case err != nil:
		return capture.Position{}, err
	case s == nil:
		return capture.Position{}, &capture.Finding{Text: fmt.Sprintf("there is no slot %s: set slot.name to that of the Debezium connector",
			d.options.Slot)}
	case s.Lost || s.Confirmed > last:
		return capture.Position{}, &capture.Finding{Text: fmt.Sprintf("the offset is at %s, but slot %s is lost or has moved on to %s: stop "+
			"the Debezium connector and pass its last offset; if this already is its last offset, start the source without an offset",
			formatLSN(last), d.options.Slot, formatLSN(s.Confirmed))}
	}

	replication, err := d.replicate(ctx)
	if err != nil {
		return capture.Position{}, err
	}
	defer replication.close()
	l, _, err := d.identify(ctx, replication)
	return l.at(max(s.Confirmed, lsns["lsn_commit"])), err
}
