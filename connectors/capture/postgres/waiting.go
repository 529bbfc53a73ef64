package postgres

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/internal/sys/guard"
)

// blockedPoll is the time between two checks of whether the creation of a slot still waits for a transaction.
const blockedPoll = 200 * time.Millisecond

var (
	_ capture.SlowCutter = (*database)(nil)
	_ capture.Withholder = (*database)(nil)
)

// whileBlocked calls create, which creates a slot. For as long as that waits for a transaction, it calls meanwhile with the end of the
// log: the slot will begin after that transaction's end, which is yet to come. meanwhile may be nil.
func (d *database) whileBlocked(ctx context.Context, slot string, create func(context.Context), meanwhile func(uint64) error) error {
	if meanwhile == nil {
		create(ctx)
		return nil
	}
	creating, stop := context.WithCancel(ctx)
	defer stop()

	g := guard.New()
	g.Go(func() error {
		defer stop()
		create(creating)
		return nil
	})
	ticker := time.NewTicker(blockedPoll)
	defer ticker.Stop()

	for {
		select {
		case <-creating.Done():
			return g.Wait()
		case <-ticker.C:
		}

		if err := d.ifBlocked(ctx, slot, meanwhile); err != nil {
			stop()
			_ = g.Wait() // err came first
			return err
		}
	}
}

func (d *database) ifBlocked(ctx context.Context, slot string, do func(end uint64) error) error {
	end, err := d.End(ctx) // first, so that it is from a time when the slot was not ready
	if err != nil {
		return err
	}

	blocked, err := d.conn.exec(ctx, "SELECT 1 FROM pg_replication_slots WHERE slot_name = "+literal(slot)+
		" AND confirmed_flush_lsn IS NULL AND cardinality(pg_blocking_pids(active_pid)) > 0")
	if err != nil || len(blocked) == 0 {
		return err
	}
	return do(end)
}

// Withholding implements capture.Withholder. A failover slot gets only the changes that all slots in synchronized_standby_slots have
// confirmed.
func (d *database) Withholding(ctx context.Context) (*capture.Finding, error) {
	if d.conn.version < 17 {
		return nil, nil
	}

	standbys, err := query[struct{ Name, Problem string }](ctx, d.conn, `SELECT name, CASE
			WHEN slot_type IS DISTINCT FROM 'physical' THEN 'is not a physical replication slot of this server'
			WHEN invalidation_reason IS NOT NULL THEN 'has been invalidated'
			WHEN restart_lsn >= pg_current_wal_flush_lsn() THEN ''
			WHEN active THEN 'belongs to a standby that is not confirming them'
			ELSE 'belongs to a standby that is not connected' END AS problem
		FROM regexp_split_to_table(lower(current_setting('synchronized_standby_slots')), '[\s,"]+') name
		LEFT JOIN pg_replication_slots ON slot_name = name
		WHERE name <> '' AND (SELECT failover FROM pg_replication_slots WHERE slot_name = %s)
		ORDER BY restart_lsn NULLS FIRST, name`, literal(d.options.Slot))
	if err != nil || len(standbys) == 0 || standbys[0].Problem == "" {
		return nil, err
	}

	server, err := d.loadServer(ctx)
	if err != nil {
		return nil, err
	}
	var others []string
	for _, s := range standbys[1:] {
		others = append(others, s.Name)
	}

	slices.Sort(others)
	rest := strings.Join(others, ",")
	repair := "ALTER SYSTEM SET synchronized_standby_slots = " + literal(rest) + ";\nSELECT pg_reload_conf();"
	if server.Provider != "" {
		repair = server.setting("synchronized_standby_slots", rest)
	}

	return &capture.Finding{
		Repair: repair,
		Text: fmt.Sprintf("PostgreSQL is holding back all changes, because slot %s in "+
			"synchronized_standby_slots %s. No table is being updated. Bring that standby back, or remove its slot from the setting",
			standbys[0].Name, standbys[0].Problem),
	}, nil
}
