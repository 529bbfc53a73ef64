package worker

import (
	"errors"
	"path"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/vacuum"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/lifecycle"
)

// lifeCases begin with a live table of three rows. Each makes the rig crash from the point on at which it calls arm.
var lifeCases = map[string]func(r *lifeRig){
	"rebuild": func(r *lifeRig) {
		r.itemsQuiet.Store(true)
		r.arm()
		r.submit(lifecycle.Rebuild)
		r.awaitLive(3, 1)
	},
	"cancel": func(r *lifeRig) {
		r.frozen.Store(true)
		r.submit(lifecycle.Rebuild)
		rows := r.source.insert()
		r.awaitReplacement(lifecycle.Rebuilding, rows)
		r.stop()
		r.frozen.Store(false)
		r.arm()
		r.submit(lifecycle.Cancel)
		r.awaitLive(rows, 0)
	},
	"migration": func(r *lifeRig) {
		r.arm()
		rows, finish := r.source.migrate()
		r.awaitReplacement(lifecycle.AwaitingCopy, 1)
		finish()
		r.awaitLive(rows, 1)
		if columns := r.snapshot(itemsPath).Schema(); columns.Fields[columns.Index("note")].Type.String() != "string" {
			r.t.Errorf("the columns are %v", columns)
		}
	},
	"dropped source table": func(r *lifeRig) {
		rows, _ := r.source.migrate()
		r.awaitReplacement(lifecycle.AwaitingCopy, 1)
		r.arm()
		r.source.send(func() {
			r.source.items.dropped = true
			r.source.items.rows = rows // those that the old table can have
			r.source.change(r.source.items)
		})
		r.awaitLive(rows, 0)
	},
	"conflicting setting is taken back": func(r *lifeRig) {
		r.arm()
		r.restart("silver.keys", "code")
		rows := r.awaitBlocked()
		r.restart()
		r.awaitLive(rows, 0)
	},
	"conflicting migration is followed by a rebuild": func(r *lifeRig) {
		r.restart("silver.delete.mode", "ignore")
		_, finish := r.source.migrateTo("bytes") // A column of integers could become text by itself.
		finish()
		rows := r.awaitBlocked()
		r.arm()
		r.submit(lifecycle.Rebuild, "silver.delete.mode", "ignore", smt.TypesKey, "note:string")
		r.awaitLive(rows, 1)
	},
	"deleted table": func(r *lifeRig) {
		r.quietRestart()
		r.await("the task has started", func() bool { return true })
		if !r.many() {
			r.stop() // a commit that is under way would leave the remains of a log
		}

		r.deleteItems()
		if !r.many() {
			r.restart()
		}
		r.arm()
		r.awaitLive(3, 0)
	},
	"vacuum": func(r *lifeRig) {
		r.quietRestart("versions.max", "2", "silver.vacuum.interval.ms", "60000")
		r.arm()
		r.await("items has the limit and is vacuumed", func() bool {
			limit, _ := r.snapshot(itemsPath).Property(delta.PropVersionsMax)
			usage, err := vacuum.ReadUsage(r.t.Context(), r.snapshot(itemsPath))
			return limit == "2" && err == nil && usage.VacuumedMs > 0
		})
	},
}

func (r *lifeRig) deleteItems() {
	for o, err := range r.lake.List(r.t.Context(), itemsPath+"/", "") {
		r.must(errors.Join(err, r.lake.Delete(r.t.Context(), o.Key)))
	}
}

// quietRestart restarts the task so that no change opens items, if it is one of many tables.
func (r *lifeRig) quietRestart(settings ...string) {
	r.itemsQuiet.Store(true)
	r.awaitLive(r.source.insert(), 0)
	r.awaitOthers()
	r.restart(settings...)
}

// runLifeCase runs a case, and then checks that the tables have the rows of the source. It reports whether the node has crashed.
func runLifeCase(t *testing.T, template string, run func(*lifeRig), traffic bool, crashAfter int64) (crashed bool) {
	synctest.Test(t, func(t *testing.T) {
		r := &lifeRig{t: t, template: template, lake: mem.New("lake"), stop: func() {}}
		defer func() { r.stop() }()

		r.crashAfter.Store(crashAfter)
		s := startScriptedSource(t, r.lake)
		r.source = s
		s.send(func() {
			for range 3 {
				s.change(s.items)
			}
		})

		stopTraffic := func() {}
		if traffic {
			r.latency = trafficInterval
			stopTraffic = r.startTraffic()
			defer stopTraffic()
		}

		r.restart()
		r.awaitLive(3, 0)
		run(r)
		r.armed.Store(false)
		crashed = r.writes.Load() >= crashAfter
		stopTraffic()
		s.insert()
		r.await("the tables have the rows of the source", func() bool {
			return r.seenRows == s.items.rows && rowsIn(r.snapshot(busyPath)) == s.busy.rows && r.hasNotices()
		})
		if !r.many() {
			r.await("items is published for states", func() bool { return r.published() == r.seenID })
		}
	})
	return crashed
}

func eachLifeCase(t *testing.T, test func(t *testing.T, template string, run func(*lifeRig))) {
	for router, template := range map[string]string{"fixed": itemsPath, "variables": "silver/${table}"} {
		for name, run := range lifeCases {
			t.Run(router+"/"+name, func(t *testing.T) {
				t.Parallel()
				test(t, template, run)
			})
		}
	}
}

func TestLifecycleWhileIdle(t *testing.T) {
	t.Parallel()
	eachLifeCase(t, func(t *testing.T, template string, run func(*lifeRig)) { runLifeCase(t, template, run, false, 0) })
}

func TestLifecycleUnderTraffic(t *testing.T) {
	t.Parallel()
	eachLifeCase(t, func(t *testing.T, template string, run func(*lifeRig)) { runLifeCase(t, template, run, true, 0) })
}

func TestLifecycleWithACrashAfterEachWrite(t *testing.T) {
	t.Parallel()
	eachLifeCase(t, crashAfterEachWrite)
}

func TestLifecycleWithAFailureOfEachWrite(t *testing.T) {
	t.Parallel()
	eachLifeCase(t, failEachWrite)
}

// This is the part of the two tests above that is fast enough for every change.
func TestReplacementsWithAFaultAtEachWrite(t *testing.T) {
	t.Parallel()
	for fault, test := range map[string]func(*testing.T, string, func(*lifeRig)){"crash": crashAfterEachWrite, "failure": failEachWrite} {
		for _, name := range []string{"rebuild", "cancel", "migration"} {
			t.Run(fault+"/"+name, func(t *testing.T) {
				t.Parallel()
				test(t, itemsPath, lifeCases[name])
			})
		}
	}
}

// crashAfterEachWrite runs a case once for each of its writes.
func crashAfterEachWrite(t *testing.T, template string, run func(*lifeRig)) {
	write := int64(1)
	defer func() { t.Logf("the last run was to have its fault at write %d", write) }()
	for runLifeCase(t, template, run, false, write) {
		write++
	}
}

// failEachWrite is like crashAfterEachWrite, but the write fails and the node goes on.
func failEachWrite(t *testing.T, template string, run func(*lifeRig)) {
	crashAfterEachWrite(t, template, func(r *lifeRig) {
		r.survives.Store(true)
		run(r)
	})
}

// A table that is far behind reads bronze in several steps, and is complete only after the last of them.
func TestLifecycleWithABacklog(t *testing.T) {
	t.Parallel()
	for _, template := range []string{itemsPath, "silver/${table}"} {
		runLifeCase(t, template, func(r *lifeRig) {
			r.stop()
			var rows int
			for range 260 {
				rows = r.source.insert()
				synctest.Wait()
			}
			r.latency = trafficInterval
			r.submit(lifecycle.Rebuild)
			r.awaitLive(rows, 1)

			r.stop()
			r.deleteItems()
			r.restart()
			passUntil(r.t, "items is created again", func() bool { return r.snapshot(itemsPath) != nil })
			r.checkReaders()
			r.awaitLive(rows, 0)
		}, false, 0)
	}
}

func TestARebuildDoesNotMakeTheTaskForgetATableWhoseChangesHaveExpired(t *testing.T) {
	t.Parallel()
	runLifeCase(t, "silver/${table}", func(r *lifeRig) {
		r.stop()
		_, err := bronze.Expire(r.t.Context(), r.snapshot("bronze/"+topic), topic, time.Now(), map[int32]int64{0: 3})
		r.must(err)
		r.restart()
		r.awaitOthers()
		r.must(lifecycle.Submit(r.t.Context(), r.lake, busyPath, lifecycle.Rebuild))

		for o, err := range r.lake.List(r.t.Context(), "bronze/"+topic+"/bronze-", "") { // as a vacuum does
			if _, live := r.snapshot("bronze/" + topic).File(path.Base(o.Key)); !live {
				r.must(errors.Join(err, r.lake.Delete(r.t.Context(), o.Key)))
			}
		}

		r.restart()
		r.await("the other table is rebuilt", func() bool { return admin.Rebuilds(r.snapshot(busyPath)) == 1 })
		r.restart("versions.max", "2")
		r.await("items has the limit", func() bool {
			_, limited := r.snapshot(itemsPath).VersionLimit()
			return limited
		})
	}, false, 0)
}

func TestSomebodyElsesTableAtASilverPathKeepsItsVersions(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := &lifeRig{t: t, template: "silver/${table}", lake: mem.New("lake"), stop: func() {}}
		defer func() { r.stop() }()

		r.source = startScriptedSource(t, r.lake)
		r.restart("versions.max", "2")
		r.awaitOthers()
		_, err := delta.Create(t.Context(), r.lake, itemsPath, delta.CreateOptions{Schema: r.snapshot(busyPath).Schema()})
		r.must(err)
		r.source.insert()
		pass(time.Minute)

		for path, want := range map[string]bool{busyPath: true, itemsPath: false} {
			if _, limited := r.snapshot(path).VersionLimit(); limited != want {
				t.Errorf("%s has a limit on its versions: %t, want %t", path, limited, want)
			}
		}
	})
}
