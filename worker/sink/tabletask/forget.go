package tabletask

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc/events"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/eventmodel"
	"sluice.io/sluice/internal/lake/lakejson"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/erase"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/privacy/eventkeys"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/lifecycle"
	"sluice.io/sluice/worker/sink/sinktask"
)

// The history of an event store has earlier versions of rows, which may contain personal data that was erased since. So
// it is rebuilt from bronze, where that data can no longer be decrypted. This happens immediately, but at most once a
// day, however many aggregates are erased. In a read model the event of the erasure replaces the row. Either way the old rows are
// still in files and versions, which package erase then removes.

// forgetEvery is the least time between two such times.
var forgetEvery = 24 * time.Hour

// ForgottenObject is in the folder of a history. It has the number of erased aggregates that the history does not
// contain any more.
const ForgottenObject = lakeformat.Forgotten

type forgotten struct {
	Version    int       `json:"version"`
	Aggregates int       `json:"aggregates"`
	At         time.Time `json:"at"`
}

func hasPersonalData(cfg *config.Sink) bool {
	return cfg.EventKeys != nil && len(cfg.EventKeys.Masters) > 0
}

// personalDataKeys returns the keys of the personal data that a table would keep forever, as they are now, or nil if it keeps none.
func personalDataKeys(env *sinktask.TaskRun, cfg *config.Sink) (*eventkeys.Ring, error) {
	if cfg.SilverSCDType != 2 || !hasPersonalData(cfg) {
		return nil, nil
	}
	ring := env.Runner.Host.Keys(cfg.EventKeys)
	return ring, ring.Look(env.Ctx) // the run before may have been on another node, which knew of more that was erased
}

// containsErasedRows reports whether changes in memory may have what was erased after they were decoded. Read from bronze they do not.
// Tables without former rows need no such care: the event of the erasure follows.
func (run *tableRun) containsErasedRows(hot sinktask.HotVersion) bool {
	if run.personalKeys == nil {
		return false
	}

	for _, p := range hot.Packs {
		for _, c := range p.All() {
			if c.Kind != connectors.RowChange || c.Source == nil || c.Key.IsZero() {
				continue
			}
			if gone, err := run.personalKeys.Erased(eventmodel.Key(c.Source.Table, c.Key.Values[0].Str)); gone || err != nil {
				return true
			}
		}
	}

	return false
}

// erasedRows is the hook that has the old rows of a read model removed if merged batches have erased personal data in it. The task's
// progress has not passed these batches yet, so a crash cannot lose the request.
type erasedRows struct{ run *tableRun }

func (h erasedRows) afterMerge(ctx context.Context, batches []silver.Batch) error {
	run := h.run
	paths := map[string]bool{}
	for _, b := range batches {
		for _, c := range b.Pack.All() {
			if c.Kind == connectors.RowChange && c.Sub == 0 && isErasure(c.Record.Value) {
				paths[layout.Of(run.cfg, c.Record.Topic).TableOf(c)] = true
			}
		}
	}

	for path := range paths {
		if err := run.requestTidy(ctx, path); err != nil {
			return err
		}
	}
	return nil
}

// isErasure reports whether the value of a record is the event of an erasure.
func isErasure(value []byte) bool {
	var e eventmodel.Event
	return bytes.Contains(value, []byte(eventmodel.ErasedType)) && json.Unmarshal(value, &e) == nil && e.Type == eventmodel.ErasedType
}

func (run *tableRun) requestTidy(ctx context.Context, path string) error {
	if err := erase.RequestTidy(ctx, run.lake, run.cfg.Name, path); err != nil {
		return err
	}
	if due := run.env.Runner.Options.ErasureDue; due != nil {
		due()
	}
	return nil
}

// forgetful is the hook that has histories rebuilt.
type forgetful struct {
	run  *tableRun
	done int       // number of erased aggregates that the histories do not or will not contain
	next time.Time // time of the next check
}

// whenCaughtUp ends the run if histories must be rebuilt, which the next run does.
func (f *forgetful) whenCaughtUp(ctx context.Context) error {
	run := f.run
	if time.Now().Before(f.next) {
		return nil
	}

	n, err := run.personalKeys.Stones(ctx)
	if err != nil || n <= f.done {
		return err
	}
	model, err := eventmodel.Parse([]byte(run.cfg.Raw[events.ModelKey]))
	if err != nil {
		return err
	}

	var due []string
	for _, name := range model.Personal() {
		path := layout.Of(run.cfg, run.cfg.Topics[0]).TableOfSource(&connectors.Source{Table: name})
		was, err := lakejson.Value[forgotten](ctx, lakejson.Forgotten, run.lake, path+"/"+ForgottenObject)
		if err != nil {
			return err
		}
		if again := was.At.Add(forgetEvery); was.Aggregates < n && time.Now().Before(again) {
			f.next = again
			return nil
		}

		there, err := class.TableExists(ctx, run.lake, path)
		if err != nil {
			return err
		}
		if there && was.Aggregates < n {
			due = append(due, path)
		}
	}

	if len(due) == 0 {
		f.done = n
		return nil
	}

	for _, path := range due {
		if err := lifecycle.Submit(ctx, run.lake, path, lifecycle.Rebuild); err != nil {
			return err
		}
		if err := run.requestTidy(ctx, path); err != nil {
			return err
		}

		progress := forgotten{lakejson.Forgotten.Version, n, time.Now().UTC()}
		if err := lakejson.Forgotten.Write(ctx, run.lake, path+"/"+ForgottenObject, progress); err != nil {
			return err
		}
	}

	f.done = n // not before: after an error the lake may still lack the request
	return fmt.Errorf("%w: personal data was erased after it was built", errRestart)
}
