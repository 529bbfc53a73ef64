package simulation

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"

	"sluice.io/sluice/internal/lake/objstore/faultstore"
	"sluice.io/sluice/worker/erase"
	"sluice.io/sluice/worker/source/pipe"
)

// step is something that happens to a mirror. It only begins the work, so that the next step meets it half done.
type step struct {
	name   string
	weight int
	// kinds are the tables that it can happen to, or nil for all.
	kinds []kind
	do    func(*world, kind)
}

// A history is never replaced, so it waits for a person after the migrations that need that.
var replaceable = []kind{plain, keyless, masked, quiet}

var steps = []step{
	{"add a column", 3, nil, (*world).addColumn},
	{"drop a column", 4, nil, (*world).dropColumn},
	{"retype a column", 3, replaceable, (*world).retypeColumn},
	{"rename a column", 2, replaceable, renameColumn("note")},
	{"rename the key", 2, replaceable, renameColumn("id")},
	{"rename the masked column", 6, []kind{masked}, renameColumn("email")},
	{"rename the excluded column", 6, []kind{masked}, renameColumn("ssn")},
	{"change the key", 3, []kind{plain, masked, quiet}, (*world).changeKey},
	{"rename the table", 4, nil, (*world).renameTable},
	{"swap the table", 1, nil, (*world).swapTable},
	{"truncate", 1, nil, (*world).truncate},
	{"drop a partition", 2, nil, (*world).dropPartition},
	{"lose the slot", 1, nil, (*world).loseSlot},

	{"rebuild", 6, nil, (*world).rebuild},
	{"cancel", 3, nil, (*world).cancel},
	{"snapshot", 2, nil, (*world).copyAgain},
	{"erase", 6, []kind{plain, history, masked, quiet}, (*world).erase},
	{"expire", 3, nil, (*world).expire},
	{"pause", 1, nil, (*world).pause},
	{"adopt", 2, nil, (*world).adopt},
	{"adopt while it runs", 1, nil, (*world).adoptRunning},
	{"settle", 2, nil, func(w *world, _ kind) { w.settle() }},

	{"crash", 8, nil, (*world).crash},
	{"restart", 2, nil, (*world).restart},
	{"lose the data directory", 3, nil, (*world).loseDirectory},
	{"start a second mirror", 1, nil, (*world).takeOver},
	{"store faults", 4, nil, (*world).storeFaults},
	{"table outage", 1, nil, (*world).tableOutage},
	{"database outage", 1, nil, (*world).databaseOutage},
}

// take takes the step with a name.
func (w *world) take(name string, k kind) {
	w.note("%s (%s)", strings.ToUpper(name), k)
	all := slices.Concat(steps, hidingSteps)
	all[slices.IndexFunc(all, func(s step) bool { return s.name == name })].do(w, k)
}

// releaseGold precedes the steps after which gold may read the newest versions, since no state has its tables.
func (w *world) releaseGold() { w.locked(func() { w.wholeGold = false }) }

func (w *world) rebuild(k kind) {
	path := w.path(k)
	if _, err := w.readNewest(path); err == nil { // otherwise there is nothing to replace yet
		w.locked(func() { w.owed.rebuilds[path] = w.replaced[path] })
	}
	w.call("POST", tableRoute(path, "rebuild"), nil, nil)
}

// cancel cancels a rebuild, which may be that of a migration, or one that it requests first.
func (w *world) cancel(k kind) {
	if w.rand.IntN(3) > 0 {
		w.rebuild(k)
		w.wait(time.Duration(w.rand.IntN(400)) * time.Millisecond)
	}
	delete(w.owed.rebuilds, w.path(k))
	w.call("DELETE", tableRoute(w.path(k), "rebuild"), nil, nil)
}

func (w *world) copyAgain(k kind) {
	if k == masked { // for a table that waits, the request means that its values may be visible
		w.awaitTable(k, w.db.newest())
	}
	w.call("POST", "/sluice/v1/connectors/"+sourceName+"/source/snapshot?table=public."+w.db.table(k).name, nil, nil)
}

// erase follows the manual: it deletes a person in the database, waits until silver shows that, and requests the erasure.
func (w *world) erase(k kind) {
	w.awaitTable(k, w.db.all()[0])
	var person row
	w.db.commit(func(x *transaction) {
		t := x.edit(k)
		if i := slices.IndexFunc(t.rows, row.erasable); i >= 0 {
			person = t.rows[i]
			x.delete(t, i)
		}
	})

	if person == nil {
		return
	}

	w.awaitTable(k, w.db.newest())
	t := w.db.table(k)
	key := map[string]int{}
	for _, name := range t.keyNames() {
		key[name] = person.number(stem(name))
	}
	if w.db.documents {
		key = map[string]int{documentKey: person.number("id")}
	}

	w.releaseGold()
	w.locked(func() { w.erasing = true })
	w.hasErased = true
	var receipt erase.Receipt
	w.call("POST", tableRoute(w.path(k), "erase"), map[string]any{"keys": []any{key}}, &receipt)
	w.note("erasure %s of %s, with the key %v", receipt.ID, person["note"], key)
	w.owed.erasures[receipt.ID] = erasure{k, person["note"]}
}

// expire limits the age of versions, and lets all of them become older than that. The hour passes while nothing runs, which costs nothing.
func (w *world) expire(kind) {
	w.releaseGold()
	w.await(func() error {
		return w.configure(map[string]string{"versions.max": "5", "versions.retention.ms": "1800000"})
	})
	dir := w.bury()

	for _, k := range w.kinds {
		if c, err := w.readNewest(w.path(k)); err == nil && c.Version > 0 {
			w.owed.expiry[w.path(k)] = 0
		}
	}

	w.stopWriting()
	time.Sleep(time.Hour)
	clear(w.trusted)
	w.startWriting()
	w.start(dir)
}

func (w *world) pause(kind) {
	connector := "/connectors/" + pick(w.rand, sourceName, sinkName)
	w.call("PUT", connector+"/pause", nil, nil)
	w.wait(pick(w.rand, 2*time.Second, staleAfter+2*sampleEvery))
	w.call("PUT", connector+"/resume", nil, nil)
}

// adopt follows the manual: it stops the mirror, and moves it into a cluster of one node.
func (w *world) adopt(kind) {
	if w.broker == nil {
		w.stop()
		w.startCluster()
	}
}

// adoptRunning leaves it to the cluster to end the mirror. A table that the mirror is just creating would need a person, so there is none.
func (w *world) adoptRunning(kind) {
	if w.broker != nil {
		return
	}
	for _, k := range w.kinds {
		w.awaitTable(k, w.db.all()[0])
	}

	w.awaitSource()
	former := w.process
	w.startCluster()
	w.awaitTakenOver(former)
}

func (w *world) startBroker(options ...kfake.Opt) {
	// Compaction would leave a decompressor whose finalizer runs outside the simulation, which testing/synctest forbids.
	noCompaction := kfake.BrokerConfigs(map[string]string{"log.cleaner.backoff.ms": "1000000000"})
	var err error
	w.broker, err = kfake.NewCluster(append(options, kfake.DefaultNumPartitions(2), noCompaction)...)
	w.must(err)
}

func (w *world) startCluster() {
	w.startBroker(kfake.Ports(w.port), kfake.ListenFn(w.network.Listen))
	w.start(w.tempDir())
	w.call("POST", "/sluice/v1/cluster/adopt/"+sourceName, nil, nil)
}

func (w *world) takeOver(kind) {
	if w.broker != nil {
		return
	}
	w.awaitSource()
	former := w.process
	w.start(w.tempDir())
	w.awaitTakenOver(former)
}

// awaitSource waits until the process reads the log and has stored progress.
func (w *world) awaitSource() {
	end := w.db.end()
	w.await(func() error {
		w.db.mu.Lock()
		defer w.db.mu.Unlock()
		if r := w.db.reader; r == nil || r.process != w.process || r.confirmed < end {
			return errors.New("the source does not confirm the log")
		}
		return nil
	})
}

// awaitTakenOver waits until a mirror has exited because another process has its source.
func (w *world) awaitTakenOver(former *process) {
	w.await(func() error {
		switch {
		case former.dead.Load():
			former.stop()
		case !former.ended.Load():
			return errors.New("the former mirror keeps running")
		case !errors.Is(former.err, pipe.ErrTakenOver):
			return fmt.Errorf("the former mirror has ended with %w", former.err)
		}
		return nil
	})
}

// crash kills the process at one of its next writes.
func (w *world) crash(kind) { w.process.fuse.Store(1 + w.rand.Int64N(40)) }

func (w *world) restart(kind) {
	w.stop()
	w.start(w.process.dir)
}

func (w *world) loseDirectory(kind) {
	if w.broker != nil { // a cluster saves its connectors in the background if the lake has failed
		w.settle()
	}
	w.bury()
	w.start(w.tempDir())
	if w.broker != nil {
		w.call("POST", "/sluice/v1/cluster/restore", nil, nil)
	}
}

// disturb gives the objects with a prefix some faults for a while.
func (w *world) disturb(prefix string, d time.Duration, faults faultstore.Options) {
	faults.Seed = w.rand.Uint64()
	o := &outage{prefix, faultstore.Wrap(watchedLake{w.lake, w}, faults)}
	w.outage.Store(o)
	w.disturbed = time.Now()
	time.AfterFunc(d, func() { w.outage.CompareAndSwap(o, nil) })
}

func (w *world) storeFaults(kind) {
	w.disturb("", 6*time.Second, faultstore.Options{Unavailable: 0.03, LostAnswer: 0.08, LostWrite: 0.05, Truncated: 0.02})
}

// tableOutage loses all writes to a silver table, for so long that its health must show it.
func (w *world) tableOutage(k kind) {
	const length = stalledAfter + 2*sampleEvery
	w.disturb(w.path(k)+"/", length, faultstore.Options{LostWrite: 1})
	w.wait(length)
}

// databaseOutage cuts the source off while the application goes on.
func (w *world) databaseOutage(kind) {
	w.db.locked(func() { w.db.down = true })
	for end := time.Now().Add(pick(w.rand, 2*time.Second, stalledAfter+2*sampleEvery)); time.Now().Before(end); {
		w.disturbed = time.Now()
		w.wait(tick)
	}
	w.db.locked(func() { w.db.down = false })
}
