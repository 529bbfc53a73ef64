package backup

import (
	"context"
	"errors"
	"maps"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/backup/lakefiles"
	"sluice.io/sluice/worker/backup/salvage"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/lifecycle"
)

// These tests are about the copies of other tools, which package salvage repairs.

var mirrorConnectors = []string{"source", "sink", "total"}

func (w *world) repair() (report string) {
	w.t.Helper()
	w.must(salvage.Repair(w.ctx, w, mirrorConnectors, func(line string) { report += line + "\n" }))
	return report
}

func TestRepair(t *testing.T) {
	inWorld(t, func(t *testing.T, older, _ *world) {
		lake := older.clone().grow(2)
		const mergeStates = silverPath + "/" + lakeformat.MergeState
		truncate := func(w *world, key string) { w.must(w.Put(w.ctx, key, []byte(w.contents(key)[key][:20]))) }
		for _, c := range []struct {
			report string
			// These are the rows that remain of five, before the source has copied anything.
			inBronze, inSilver int
			copies             bool
			damage             func(*world)
		}{
			{"1 data file with 1 row cannot be read. These records", 4, 5, true, func(w *world) { w.remove(w.fileOf(bronzePath, 2)) }},
			{"are lost", 4, 5, true, func(w *world) { truncate(w, w.fileOf(bronzePath, 5)) }},
			{"from which it was made", 5, 5, true, func(w *world) {
				w.compact(bronzePath)
				w.remove(w.fileOf(bronzePath, 6))
			}},
			{"keeps 3 records", 4, 5, true, func(w *world) { w.remove(lakefiles.CommitKey(bronzePath, 2)) }},
			{"newer than its bronze", 3, 5, true, func(w *world) { w.replace(bronzePath, older) }},
			{"continues from that version", 5, 5, true, func(w *world) { w.remove(w.fileOf(silverPath, 5)) }},
			{"merges bronze again", 5, 5, true, func(w *world) { w.remove(w.fileOf(silverPath, 1)) }},
			{"versions 4 to 5 are lost", 5, 5, true, func(w *world) { truncate(w, lakefiles.CommitKey(silverPath, 4)) }},
			{"no version can be read", 5, 5, false, func(w *world) { w.remove(lakefiles.CommitKey(silverPath, 0)) }},
			{"merge state is missing", 5, 5, true, func(w *world) { w.remove(mergeStates) }},
			{"merge state is newer", 5, 5, true, func(w *world) {
				st, err := lakefiles.ReadMergeState(w.ctx, w, silverPath, lakefiles.MergeStateNumber(w.open(silverPath)))
				w.must(err)
				w.replace(silverPath, older).remove(mergeStates)
				for _, data := range st.Objects {
					w.must(w.Put(w.ctx, mergeStates+"00000000000000000099", data))
				}
			}},
			{"newer than its inputs", 5, 5, false, func(w *world) { w.replace(silverPath, older) }},
			{"states of sink do not match", 5, 5, false, func(w *world) { w.replace(silverPath, older).replace(goldPath, older) }},
			{"computed again", 5, 5, false, func(w *world) { w.remove(w.fileOf(goldPath, 5)) }},
			{"earlier position", 5, 5, false, func(w *world) { truncate(w, lakeformat.Sources+"source/00000000000000000005.json") }},
		} {
			t.Log(c.report)
			w := lake.clone()
			c.damage(w)
			report := w.repair()
			position, err := w.positions().Read(w.ctx)
			w.must(err)
			if copies := len(position.Topics["db"]) == 0; copies != c.copies || !strings.Contains(report, c.report) {
				t.Errorf("a copy is ordered: %t; the report:\n%s", copies, report)
			}

			w.merge()
			w.compute()
			w.wantRows(c.inBronze, c.inSilver, c.inSilver)
			if again := w.repair(); again != "" {
				t.Errorf("the second repair: %s", again)
			}
		}
	})
}

func TestHistoryIsRebuiltOnlyFromCompleteBronze(t *testing.T) {
	inWorld(t, func(t *testing.T, _, lake *world) {
		lake.history = true
		lake.grow(3).remove(lake.fileOf(silverPath, 1))

		for _, complete := range []bool{true, false} {
			w := lake.clone()
			if !complete {
				w.remove(w.fileOf(bronzePath, 2))
			}

			report := w.repair()
			state, err := lifecycle.Read(w.ctx, w, silverPath)
			w.must(err)
			if state.Rebuilds() != complete || strings.Contains(report, "versions of its rows may be lost") == complete {
				t.Errorf("the table is %+v after:\n%s", state, report)
			}
		}
	})
}

func TestRepairLeavesAlone(t *testing.T) {
	inWorld(t, func(t *testing.T, lake, _ *world) {
		lake.remove(lake.fileOf(silverPath, 1))
		before := lake.contents(silverPath)
		report := func(line string) { t.Error(line) }

		lake.must(salvage.Repair(t.Context(), lake, []string{"another"}, report))

		failing := storetest.Wrap(lake).Before(storetest.Get, func(_ context.Context, r storetest.Request) error {
			if r.Key == silverPath+lakefiles.Hint {
				return errors.New("unavailable")
			}
			return nil
		})
		lake.wantError(salvage.Repair(t.Context(), failing, mirrorConnectors, report), "unavailable")

		time.AfterFunc(time.Second, lake.insert) // A mirror is running.
		lake.must(salvage.Repair(t.Context(), lake, mirrorConnectors, report))
		if !maps.Equal(before, lake.contents(silverPath)) {
			t.Error("the table has changed")
		}
	})
}

func TestRepairIgnoresPartlyDeletedRebuilds(t *testing.T) {
	inWorld(t, func(t *testing.T, lake, _ *world) {
		dir, err := admin.BeginRebuild(lake.ctx, lake, silverPath, nil)
		lake.must(err)
		for key, data := range lake.contents(silverPath + lakefiles.Log) {
			lake.must(lake.Put(lake.ctx, strings.Replace(key, silverPath, silverPath+"/"+dir, 1), []byte(data)))
		}

		for name, end := range map[string]func(*world){
			"abandoned": func(w *world) { w.remove(silverPath + "/" + lakeformat.Rebuild) },
			"repeated":  func(w *world) { w.must(lifecycle.Repeat(w.ctx, w, silverPath)) },
			"finished": func(w *world) {
				s := w.open(silverPath)
				c := s.Table().NewCommit(s)
				c.Progress("sluice-anew/"+dir, -1, 1)
				w.must(c.Do(w.ctx).Err)
			},
		} {
			w := lake.clone()
			end(w)
			before := w.contents("")
			if report := w.repair(); !maps.Equal(before, w.contents("")) {
				t.Errorf("%s: the lake has changed: %s", name, report)
			}
		}

		if lake.repair() == "" {
			t.Error("a rebuild that will be continued was not repaired")
		}
	})
}

func TestRepairLeavesAloneWhileFilesArrive(t *testing.T) {
	inWorld(t, func(t *testing.T, lake, _ *world) {
		w := lake.clone()
		late := w.fileOf(bronzePath, 1)
		w.remove(late)
		w.remove(w.fileOf(bronzePath, 2))
		time.AfterFunc(time.Second, func() { w.replace(late, lake) })
		if report := w.repair(); report != "" {
			t.Error(report)
		}
	})
}

func TestRepairDeletesNothingAfterAFailedRead(t *testing.T) {
	inWorld(t, func(t *testing.T, lake, _ *world) {
		s := lake.open(bronzePath)
		_, err := s.Table().Checkpoint(lake.ctx, s, delta.CheckpointOptions{})
		lake.must(err)
		lake.remove(lakefiles.CommitKey(bronzePath, 0))
		lake.grow(1).compact(bronzePath)
		s = lake.open(bronzePath)
		_, err = s.Table().Checkpoint(lake.ctx, s, delta.CheckpointOptions{})
		lake.must(err)
		lake.remove(lake.fileOf(bronzePath, s.Version))

		// Only the earlier checkpoint shows which files were compacted.
		failing := storetest.Wrap(lake).Fail(storetest.Read, lakefiles.VersionPrefix(bronzePath, 3)+".checkpoint.", errors.New("unavailable"))
		lake.wantError(salvage.Repair(lake.ctx, failing, mirrorConnectors, func(string) {}), "unavailable")
		lake.repair()
		lake.wantRows(4, 4, 4)
	})
}
