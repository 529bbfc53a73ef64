package source

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/privacy/bans"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/source/rowdiff"
)

const (
	// maxCutPause is how long the changes of a table wait for silver to reach a cut.
	maxCutPause = time.Minute
	// verifyAttempts is how many cuts a comparison may need.
	verifyAttempts = 5
	// backgroundAttempts is lower, since the schedule tries again later.
	backgroundAttempts = 2
)

// Silver is the sink whose table is compared. Decoder is the one for the table's topic, with the transforms.
type Silver struct {
	Sink    *config.Sink
	Lake    objstore.Bucket
	Decoder connectors.Decoder
}

// verification is one call of Verify.
type verification struct {
	*Source
	Silver
	name, topic, path string
	id                capture.TableID
	dialect           capture.Dialect
	ancestry          ancestry
	generated         []string // the capture.Table.Generated of the last scan
	patch             *patch   // nil unless the differences are to be sent

	attempts    int
	readTimeout time.Duration // 0: none
	busy        time.Duration // for how long cuts were being made or were open
}

// errMoved means that the table was not at rest at a cut, so that another one is needed.
var errMoved = errors.New("the table is being copied, or the source has restarted")

// Verify compares a table, named SCHEMA.TABLE, with its silver table while both are written. It makes a cut, and holds the table's later
// changes back until silver has all earlier ones. That version of silver and the cut must have the same rows.
func (s *Source) Verify(ctx context.Context, name string, to Silver) (capture.Verdict, error) {
	v := &verification{Source: s, Silver: to, name: name, attempts: verifyAttempts}
	return v.run(ctx)
}

// VerifyInBackground is Verify for a comparison that nobody waits for. It gives up sooner, and reads for at most timeout, since an open
// snapshot keeps the database from removing old row versions. busy is how long it has used the database.
func (s *Source) VerifyInBackground(ctx context.Context, name string, to Silver,
	timeout time.Duration) (verdict capture.Verdict, busy time.Duration, err error) {
	v := &verification{Source: s, Silver: to, name: name, attempts: backgroundAttempts, readTimeout: timeout}
	verdict, err = v.run(ctx)
	return verdict, v.busy, err
}

// Repair orders that a table which differs from silver is copied again. It returns once that is stored.
func (s *Source) Repair(ctx context.Context, name string) error {
	return s.ask(ctx, func(ctx context.Context, r *session) error {
		tables, err := r.named(ctx, []string{name})
		if err != nil {
			return err
		}
		r.copyAgain(tables[0], "background verification has found a difference")
		return r.checkpoint(ctx)
	})
}

func (v *verification) run(ctx context.Context) (capture.Verdict, error) {
	if err := v.awaitCopy(ctx); err != nil {
		return capture.Verdict{}, err
	}
	if v.Sink.SilverTable(v.topic) == "" {
		return capture.Verdict{}, fmt.Errorf("connector %s has no silver table for topic %s, so there is nothing to compare with",
			v.Sink.Name, v.topic)
	}
	if err := v.ignoreErased(ctx); err != nil {
		return capture.Verdict{}, err
	}

	database, schema := v.Options.Namespace(v.dialect, v.id)
	origin := connectors.Source{DB: database, Schema: schema, Table: v.id.Name}
	v.path = layout.Of(v.Sink, v.topic).TableOfSource(&origin)
	for attempt := 0; ; attempt++ {
		verdict, err := v.attempt(ctx, v.pace.cut<<attempt)
		_, busy := errors.AsType[*capture.BusyError](err)
		again := busy || errors.Is(err, errMoved) || errors.Is(err, errBehind) || errors.Is(err, capture.ErrVoid)
		if !again || attempt+1 == v.attempts {
			verdict.Table, verdict.Path = v.id.String(), v.path
			verdict.GeneratedColumns = v.generated
			verdict.Repair = v.repairCommand(verdict)
			if err == nil && (verdict.Missing > 0 || verdict.Partial) {
				verdict.MayBeErased, err = bans.HasErasures(ctx, v.Lake, v.topic)
			}
			return verdict, err
		}

		if err := v.awaitCopy(ctx); err != nil {
			return capture.Verdict{}, err
		}
	}
}

// repairCommand returns the command that makes the tables equal, or "" if they are.
func (v *verification) repairCommand(verdict capture.Verdict) string {
	switch {
	case verdict.SharedKeys:
		return v.Sink.RebuildCommand(v.Lake.URL(), v.path, "silver.keys", "COLUMNS")
	case verdict.OnlyUnfit:
		return notice.Command("sluice", "connector", "notices", v.Sink.Name) + "; " +
			notice.Command("sluice", "connector", "notices", v.Options.Name)
	case !verdict.Equal():
		return notice.Command("sluice", "source", "snapshot", v.Options.Name, verdict.Table)
	}

	return ""
}

// poll calls f with growing pauses until it reports true or fails.
func poll(ctx context.Context, f func() (bool, error)) error {
	for pause := 10 * time.Millisecond; ; pause = min(pause+pause/2, time.Second) {
		if done, err := f(); done || err != nil {
			return err
		}
		if !delay.Sleep(ctx, pause) {
			return ctx.Err()
		}
	}
}

// awaitCopy finds the table, and waits until it is not being copied.
func (v *verification) awaitCopy(ctx context.Context) error {
	return poll(ctx, func() (done bool, err error) {
		err = v.ask(ctx, func(ctx context.Context, r *session) error {
			t := r.tables[v.id]
			if t == nil || !t.needsCut() { // the catalogue may have a reason for another copy
				tables, err := r.named(ctx, []string{v.name})
				if err != nil {
					return err
				}
				t = tables[0]
			}

			v.id = t.id
			v.topic = t.Topic
			v.ancestry = t.ancestry
			v.dialect = r.db.Dialect()
			done = !t.needsCut()
			if !done && t.failures >= blockedAfter {
				return class.Invalidf("table %s cannot be copied: %s", t.id, t.obstacle.Error())
			}
			if done && r.direct != nil { // bronze may get its rows only with a checkpoint
				return r.checkpoint(ctx)
			}
			return nil
		})
		return done, err
	})
}

// hasNoColumnsYet reports whether the silver table is missing, or has only Sluice's own columns since a truncate has created it.
func (v *verification) hasNoColumnsYet(ctx context.Context) bool {
	table, err := delta.Open(ctx, v.Lake, v.path)
	if err != nil {
		return errors.Is(err, delta.ErrNotTable)
	}
	return silver.IsBlank(table.Cached())
}

func (v *verification) attempt(ctx context.Context, wait time.Duration) (capture.Verdict, error) {
	// Without schema.follow, silver learns the columns of a source table from its first row.
	if !v.Options.Follow && v.hasNoColumnsYet(ctx) {
		if v.patch != nil {
			return capture.Verdict{}, needsCopyError("silver has no rows of it yet")
		}
		if empty, err := v.isEmpty(ctx, wait); empty || err != nil {
			return capture.Verdict{}, err
		}
	}

	// Silver catches up first, so that the log is held only briefly.
	if _, _, err := v.awaitSilver(ctx); err != nil {
		return capture.Verdict{}, err
	}
	defer v.countBusy(time.Now())
	held, release := context.WithTimeout(ctx, maxCutPause)
	defer release()

	cut, err := v.cut(ctx, wait, held.Done())
	if err != nil {
		return capture.Verdict{}, err
	}
	defer cut.Close()

	view, ends, err := v.awaitSilver(held)
	if err != nil && held.Err() != nil && ctx.Err() == nil {
		err = v.table().ErrSilent(maxCutPause)
	}
	if err != nil {
		return capture.Verdict{}, err
	}

	if now, err := v.ends(ctx); err != nil {
		return capture.Verdict{}, err
	} else if !maps.Equal(now, ends) || held.Err() != nil || v.sessions.Load() != cut.session {
		return capture.Verdict{}, errMoved
	}

	release()
	locking, ok := cut.Cut.(capture.LockingCut)
	if !ok {
		return v.compareAt(ctx, cut, view)
	}

	// Reading a large table takes long, and must not block a migration and the application's queries behind it.
	var verdict capture.Verdict
	err = class.Beside(ctx, func(ctx context.Context) (err error) {
		verdict, err = v.compareAt(ctx, cut, view)
		return err
	}, func(ctx context.Context) error {
		if err := locking.WatchLock(ctx, v.id); ctx.Err() == nil {
			return err
		}
		return nil
	})
	return verdict, err
}

// compareAt compares the table in a cut with a version of silver, within the time limit.
func (v *verification) compareAt(ctx context.Context, cut capture.Cut, view *silver.View) (capture.Verdict, error) {
	if v.readTimeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, v.readTimeout, rowdiff.ErrReadTimeout)
		defer cancel()
	}

	explain := func(err error) error {
		if err != nil && errors.Is(context.Cause(ctx), rowdiff.ErrReadTimeout) {
			return rowdiff.ErrReadTimeout
		}
		return err
	}
	if v.patch != nil {
		err := v.patch.prepare(ctx, cut, view)
		return v.patch.found, explain(err)
	}

	return rowdiff.Compare(view, func(each func(rowdiff.Row)) error { return explain(v.databaseRows(ctx, cut, view, each)) },
		func(each func(rowdiff.Row)) error { return explain(v.table().Rows(ctx, view, each)) })
}

func (v *verification) countBusy(since time.Time) { v.busy += time.Since(since) }

// sessionCut is a cut with the number of the session that made it.
type sessionCut struct {
	capture.Cut
	session int64
}

// cut returns a cut up to which the topic has all changes. Later ones of the table wait until release is closed.
func (v *verification) cut(ctx context.Context, wait time.Duration, release <-chan struct{}) (cut sessionCut, err error) {
	asked := v.ask(ctx, func(ctx context.Context, r *session) error {
		cut.session = r.sessions.Load()
		cut.Cut, err = r.cut(ctx, []capture.TableID{v.id}, 1, wait)
		if _, failed := errors.AsType[cutError](err); failed || errors.Is(err, errBehind) {
			return nil
		} else if err != nil {
			return err
		}

		switch t := r.tables[v.id]; {
		case t == nil || t.needsCut():
			err = errMoved
		case v.patch == nil:
			t.hold = release
		case r.repairable(t):
			t.hold = release
			v.patch.at = r.beginRepair(t, cut)
		default:
			err = needsCopyError("the settings of the source or of a sink let silver differ from the database")
		}

		return r.checkpoint(ctx)
	})
	if asked != nil {
		err = asked
	}

	if err != nil && cut.Cut != nil {
		cut.Close()
	}
	return cut, err
}

// awaitRelease waits while a comparison holds a table's records back.
func (r *session) awaitRelease(ctx context.Context, t *table) error {
	for t.hold != nil {
		select {
		case <-t.hold:
			t.hold = nil
		case req := <-r.marks: // the comparison waits for silver, which must not wait for higher limits
			if err := r.answerMark(ctx, req); err != nil {
				return err
			}
		case <-time.After(r.pace.idle):
			r.Watch.Done(r.pace.idle)
		case <-ctx.Done():
			return ctx.Err()
		}
	}

	return nil
}

func (v *verification) ends(ctx context.Context) (map[int32]int64, error) {
	if v.Direct != nil {
		return v.bronzeEnds(v.Sink.Name, v.topic), nil
	}

	offsets, err := timed(ctx, func(ctx context.Context) (map[int32]kafka.Offsets, error) { return v.Kafka.AllOffsets(ctx, v.topic) })
	ends := map[int32]int64{}
	for p, o := range offsets {
		if o.End > o.Start {
			ends[p] = o.End
		}
	}

	return ends, err
}

// awaitSilver returns the ends of the topic's partitions, and a version of silver that has all records before them.
func (v *verification) awaitSilver(ctx context.Context) (view *silver.View, ends map[int32]int64, err error) {
	ends, err = v.ends(ctx)
	if err != nil {
		return nil, nil, err
	}

	view, _, err = v.table().Await(ctx, ends)
	return view, ends, err
}

var errHasRows = errors.New("the table has rows")

func (v *verification) isEmpty(ctx context.Context, wait time.Duration) (bool, error) {
	defer v.countBusy(time.Now())
	cut, err := v.cut(ctx, wait, nil)
	if err != nil {
		return false, err
	}
	defer cut.Close()

	scan, err := v.openScan(ctx, cut)
	if err != nil {
		return false, err
	}
	err = rowdiff.ReadAll(ctx, scan, func(*capture.Row) error { return errHasRows })
	if errors.Is(err, errHasRows) {
		return false, nil
	}
	return err == nil, err
}
