package mysql

import (
	"flag"
	"fmt"
	"maps"
	"path/filepath"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"testing"

	"sluice.io/sluice/internal/testkit/proc"
	"sluice.io/sluice/internal/testkit/recording"
)

var record = flag.Bool("record", false, "run TestRecorded against real servers, and store their answers in testdata")

// scenarios run against real servers and against recordings. So each must make the same requests in the same order whenever it gets the
// same answers: it uses one goroutine, no clock, and no order of a map.
var scenarios = []func(*fixture){
	typedValues, valuesAgree, likeDebezium, floats, characterSets, handlingModes, hiddenColumns,
	rowChanges, keysOfEvents, origins, resumeAtEachBoundary, idleLog, rolledBackRows, xaTransactions, interleavedXA, largeTransactions,
	compressedEvents, withoutChecksums, incompleteLogs, incidents, statements, schemaEvents, ordinalsIgnoreLists, lagBehindDDL,
	unreadableTables, columnGrants, excludedTables, oldTimeFormat, valuesThatDoNotFit,
	consistentCut, voidCuts, rangesOfAllKeys, cursors, lockedTables, schemaChanges, undoneChanges, unloggedTables, scratchTables,
	catalog, cascades, cascadeChains, checkFixes, refusedSessions, failuresAreReported, takeOver, takeOverInLaterFile,
	takeOverBetweenFiles, failOver, gaps, statementsWithoutRows, inventory, emptyNewColumns,
}

var serverKinds = []string{"MariaDB", "MySQL"}

// serverID is the id of the servers, and replicaServerID that of the source.
const serverID, replicaServerID = 7, 1001

func startServer(t *testing.T, kind string) *proc.MySQL {
	start := proc.StartMySQL
	if kind == "MariaDB" {
		start = proc.StartMariaDB
	}
	server := start(t, "--default-time-zone=+05:30", "--max-allowed-packet=64M", fmt.Sprint("--server-id=", serverID))
	server.Quiet()
	return server
}

func scenarioName(run func(*fixture)) string {
	name := runtime.FuncForPC(reflect.ValueOf(run).Pointer()).Name()
	return name[strings.LastIndexByte(name, '.')+1:]
}

// TestRecorded runs the scenarios against what real servers have answered. With -record it runs them against those servers.
func TestRecorded(t *testing.T) {
	for _, kind := range serverKinds {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			path := filepath.Join("testdata", strings.ToLower(kind)+".gob.zst")
			if *record {
				recordScenarios(t, kind, path)
				return
			}

			recorded, err := recording.Load[recordings](path)
			if err != nil {
				t.Fatal(err)
			}

			for _, run := range scenarios {
				name := scenarioName(run)
				t.Run(name, func(t *testing.T) {
					p, port := play(t, recorded[name])
					run(newFixture(t, target{port: port, mariaDB: kind == "MariaDB", player: p}, name))
				})
			}
		})
	}
}

// recordScenarios replaces the recordings of the scenarios that run and pass, and keeps the others.
func recordScenarios(t *testing.T, kind, path string) {
	defer func() {
		if t.Skipped() {
			t.Errorf("nothing was recorded, because %s is not installed: see Tests in DESIGN.md", kind)
		}
	}()

	server := startServer(t, kind)
	recorded, err := recording.Load[recordings](path)
	if err != nil {
		t.Logf("starting without earlier recordings: %v", err)
		recorded = recordings{}
	}

	var names []string
	for _, run := range scenarios {
		name := scenarioName(run)
		names = append(names, name)
		r := &recorder{server: fmt.Sprint("127.0.0.1:", server.Port)}
		passed := t.Run(name, func(t *testing.T) {
			r.t = t
			run(newFixture(t, target{port: recording.Listen(t, r.serve).Port, mariaDB: server.MariaDB, server: server}, name))
		})
		if passed && r.exchanges != nil {
			recorded[name] = r.exchanges
		}
	}

	maps.DeleteFunc(recorded, func(name string, _ []exchange) bool { return !slices.Contains(names, name) })
	if err := recording.Save(path, recorded); err != nil {
		t.Fatal(err)
	}
}

// target is what a scenario talks to. It has either a real server or a player.
type target struct {
	port    int
	mariaDB bool
	server  *proc.MySQL
	player  *player
}
