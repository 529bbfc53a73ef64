package simulation

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/testkit/ports"
)

const (
	sourceName = "shop"
	sinkName   = "shop-lake"
	goldName   = "totals"
	goldPath   = "gold/totals"
	// topicPrefix precedes the name of a table in its topic.
	topicPrefix = "shop.public."

	passwordVariable = "SIMULATION_PASSWORD"
	saltVariable     = "SIMULATION_SALT"
	firstSalt        = "pepper"

	// writeEvery is less than any interval of commits, so that a busy table always has changes on their way.
	writeEvery = 430 * time.Millisecond
	// tick is how often the world looks at the process.
	tick = 500 * time.Millisecond
	// finishWithin limits every wait.
	finishWithin = 3 * time.Minute
)

var verbose = os.Getenv("SLUICE_TEST_LOG") != ""

// setup is what stays the same during a run.
type setup struct {
	kinds []kind
	// variablePath selects silver/${table}, for which the sink publishes no states.
	variablePath bool
	// rowTime is how long the database takes to read a row, and uploadTime how long the lake takes for a data file of silver.
	rowTime, uploadTime time.Duration
	// manyRuns leaves the key indexes so little memory that every ten rows get a run.
	manyRuns bool
	// closesTables closes the tables after each merge.
	closesTables bool
	// billed makes the lake look like an object store, which charges for requests.
	billed bool
	// unchecked turns off the checks of rows and progress, which expect the database's columns and a commit every few seconds.
	unchecked bool
	// sink has further properties of the sink.
	sink map[string]string
	// hiding applies if there is a masked table.
	hiding hiding
	// decidesLast means that the operator leaves held columns alone until the steps are over.
	decidesLast bool
	// withoutFollow turns schema.follow off.
	withoutFollow bool
}

func (s setup) busy() []kind {
	return slices.DeleteFunc(slices.Clone(s.kinds), func(k kind) bool { return k == quiet })
}

func (s setup) pathOf(table string) string {
	if s.variablePath {
		return "silver/" + table
	}
	return "silver/" + topicPrefix + table
}

// world is a database with its application, a lake, and the process that connects them. One goroutine takes the steps.
type world struct {
	closed atomic.Int64 // how often a table was closed because of closesTables
	// onBilled is called with the key of each write and listing, for which an object store charges. It may be nil.
	onBilled atomic.Pointer[func(key string)]
	// lakeRequests counts the requests of all kinds.
	lakeRequests atomic.Int64

	setup
	t          *testing.T
	rand       *rand.Rand
	db         *model
	lake       *mem.Bucket
	outage     atomic.Pointer[outage]
	lateCommit atomic.Pointer[lateCommit]
	heldCopy   atomic.Pointer[heldCopy]
	rival      atomic.Pointer[rival]
	network    kfake.VirtualNetwork
	broker     *kfake.Cluster // nil before the adoption
	// port is that of the database and the broker. It is reserved on the real machine, in case a connection bypasses the models.
	port int

	// everyTick supervises the processes, and checks them.
	everyTick func()

	process     *process
	processes   []*process
	running     sync.WaitGroup
	stopWriting context.CancelFunc
	// fixes has the properties of the sink that the operator has changed, and keeps in the mirror's settings.
	fixes map[string]string
	// advised has the names that the operator's fixes have hidden.
	advised map[string]bool
	// offList has the columns that the operator has taken off the source's include list.
	offList []string
	// withoutArguments means that the mirror starts with nothing but its URL.
	withoutArguments bool
	// onlyLogged limits the comparison of tables to loggedColumns.
	onlyLogged bool
	// disturbed is the last time at which the lake or the database had an outage.
	disturbed time.Time
	// detached is the last time at which a partition was detached.
	detached   time.Time
	owed       owed
	erased     []string           // the notes of the rows that were erased
	incomplete []string           // the ids of the erasures that have ended in that state
	trusted    map[kind]time.Time // when each table was last right, or was not called ok
	sampled    time.Time
	hasErased  bool

	// mu makes a write to the lake and its checks one event, and guards what follows.
	mu       sync.Mutex
	opened   map[string]*delta.Table
	contents map[string]*content    // of the version of each table that was read last
	replaced map[string]int         // how often each table was replaced
	commits  map[string][]time.Time // when each table got its versions
	salts    []string               // the last one is the present one
	unmasked map[string]unmasked    // by mask
	hashed   map[unmasked]bool      // the values of unmasked
	// wholeGold means that nothing has happened since the last settle that allows gold to read without a state.
	wholeGold bool
	erasing   bool
	lastState uint64

	began     time.Time
	storyMu   sync.Mutex
	story     []string
	violation atomic.Pointer[string]
}

// simulate runs a mirror until it has copied the tables, calls steps, and waits until all is well again.
func simulate(t *testing.T, seed uint64, s setup, steps func(*world)) {
	inWorld(t, ports.Free(t), seed, s, func(w *world) {
		w.everyTick = func() {
			w.supervise()
			w.watchHealth()
		}
		w.start(w.tempDir())
		w.defineGold()
		steps(w)
		w.settle()
		w.checkVersions()
	})
}

// inWorld calls run in simulated time, with a world that has no process yet.
func inWorld(t *testing.T, port int, seed uint64, s setup, run func(*world)) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{
			setup:    s,
			t:        t,
			rand:     rand.New(rand.NewPCG(seed, 1)),
			db:       newModel(seed, s.kinds, s.rowTime),
			lake:     mem.New("lake"),
			port:     port,
			began:    time.Now(),
			fixes:    map[string]string{},
			trusted:  map[kind]time.Time{},
			opened:   map[string]*delta.Table{},
			contents: map[string]*content{},
			replaced: map[string]int{},
			commits:  map[string][]time.Time{},
			owed:     newOwed(),
			advised:  map[string]bool{},
			salts:    []string{firstSalt},
			unmasked: map[string]unmasked{},
			hashed:   map[unmasked]bool{},
		}

		w.must(os.Setenv(saltVariable, firstSalt))
		s.hiding.prepare(w.db)
		w.note("seed %d: tables %v in %s, %v for a row, %v for an upload, %v, many runs: %t, closes tables: %t, hiding: %+v", seed, s.kinds,
			s.pathOf("NAME"), s.rowTime, s.uploadTime, s.sink, s.manyRuns, s.closesTables, s.hiding)
		if seed%2 == 1 {
			w.lake.SetListing(objstore.DirectoryOrder, 20)
		}
		w.startWriting()
		defer w.close()

		run(w)
		if s.closesTables {
			w.awaitClosedTable()
		}
	})
}

// awaitClosedTable checks that closesTables has its effect. It stops the writes first, because a table stays open while its key index has
// work in the background, and with manyRuns each merge of a short story may have started some.
func (w *world) awaitClosedTable() {
	w.stopWriting()
	w.await(func() error {
		if w.closed.Load() == 0 {
			return errors.New("no table was closed, although each should be whenever it is idle")
		}
		return nil
	})
}

// tempDir returns an empty directory. It is in memory if the system allows that, since the nodes would otherwise wait for the disk.
func (w *world) tempDir() string {
	dir, err := os.MkdirTemp("/dev/shm", "sluice-simulation-")
	if err != nil {
		return w.t.TempDir()
	}
	w.t.Cleanup(func() { _ = os.RemoveAll(dir) })
	return dir
}

// copyOf returns a copy of a data directory.
func (w *world) copyOf(dir string) string {
	synctest.Wait()
	copied := w.tempDir()
	w.must(os.CopyFS(copied, os.DirFS(dir)))
	return copied
}

func (w *world) close() {
	w.stopWriting()
	for _, p := range w.processes {
		p.kill()
		p.stop()
		if p.machine != nil {
			p.machine.repair()
		}
	}

	w.running.Wait()
	if w.broker != nil {
		w.broker.Close()
	}

	time.Sleep(time.Hour) // for goroutines that end with a timeout
	if v := w.violation.Load(); v != nil {
		w.t.Error(*v)
	}
	if w.t.Failed() || verbose {
		w.t.Log("\n" + strings.Join(w.story, "\n"))
	}
}

func (w *world) startWriting() {
	ctx, stop := context.WithCancel(context.Background())
	w.stopWriting = stop
	w.running.Go(func() {
		for sleep(ctx, writeEvery) == nil {
			w.db.write(w.busy())
		}
	})
}

func (w *world) sourceProperties() map[string]string {
	props := map[string]string{
		"name":              sourceName,
		"connector.class":   "PostgresSource",
		"topic.prefix":      sourceName,
		"database.hostname": "127.0.0.1",
		"database.port":     strconv.Itoa(w.port),
		"database.user":     "app",
		"database.dbname":   sourceName,
		"database.password": "${env:" + passwordVariable + "}",
	}

	if w.db.documents {
		props = map[string]string{
			"name":                      sourceName,
			"connector.class":           "MongoSource",
			"topic.prefix":              sourceName,
			"mongodb.connection.string": fmt.Sprintf("mongodb://127.0.0.1:%d/", w.port),
			"mongodb.user":              "app",
			"mongodb.password":          props["database.password"],
		}
	}

	if w.withoutArguments {
		return props
	}

	maps.Copy(props, map[string]string{"incremental.snapshot.chunk.size": "3", "snapshot.hold.ms": "1000", "snapshot.max.threads": "1"})
	if w.withoutFollow {
		props["schema.follow"] = "false"
	}
	if slices.Contains(w.kinds, masked) {
		w.hiding.addToSource(props)
	}
	return props
}

func (w *world) sinkProperties() map[string]string {
	if w.withoutArguments {
		return nil
	}

	const override = "topic.override." + topicPrefix
	props := map[string]string{"commit.interval.ms": "2000"}
	if w.variablePath {
		props["silver.path"] = "silver/${table}"
	}
	if slices.Contains(w.kinds, history) {
		props[override+"history.silver.scd.type"] = "2"
	}
	if slices.Contains(w.kinds, masked) {
		w.hiding.addToSink(props)
	}

	maps.Copy(props, w.sink)
	maps.Copy(props, w.fixes)
	maps.DeleteFunc(props, func(_, value string) bool { return value == "" })
	return props
}

// path returns the silver table that a table has under its present name.
func (w *world) path(k kind) string { return w.pathOf(w.db.table(k).name) }

// note adds a line to the story that a failure prints.
func (w *world) note(format string, args ...any) {
	w.storyMu.Lock()
	defer w.storyMu.Unlock()
	w.story = append(w.story, fmt.Sprintf("%8.2f ", time.Since(w.began).Seconds())+fmt.Sprintf(format, args...))
}

// fail ends the run at its next tick. Any goroutine may call it.
func (w *world) fail(format string, args ...any) {
	if w.violation.CompareAndSwap(nil, new(fmt.Sprintf(format, args...))) {
		w.note("FAILED")
	}
}

func (w *world) fatal(format string, args ...any) {
	w.fail(format, args...)
	w.t.FailNow()
}

func (w *world) must(err error) {
	if err != nil {
		w.fatal("%v", err)
	}
}

func (w *world) locked(f func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f()
}

// wait lets time pass, while the process is supervised and its health is checked.
func (w *world) wait(d time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end); {
		time.Sleep(min(tick, time.Until(end)))
		if w.violation.Load() != nil {
			w.t.FailNow()
		}
		if w.outage.Load() != nil {
			w.disturbed = time.Now()
		}
		w.everyTick()
	}
}

// await waits until a condition returns no error.
func (w *world) await(condition func() error) {
	deadline := time.Now().Add(finishWithin)
	for err := condition(); err != nil; err = condition() {
		if time.Now().After(deadline) {
			w.fatal("after %v: %v\nhealth: %v", finishWithin, err, w.healthy())
		}
		w.wait(tick)
	}
}
