package scenarios

import (
	"context"
	"fmt"
	"log"
	"net/http"
	"os"
	"os/signal"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/cmd/sluice/tests/simulated"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/internal/testkit/ports"
)

func TestMain(m *testing.M) {
	if err := simulated.PrepareKafka(context.Background()); err != nil {
		log.Fatal(err)
	}

	// The command line opens lakes without stand-ins, and must never ask this machine's metadata service for credentials.
	if err := os.Setenv("AWS_EC2_METADATA_DISABLED", "true"); err != nil {
		log.Fatal(err)
	}

	// The command line listens for signals. The first listener starts a goroutine that must not belong to a simulation.
	_, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	stop()

	simulatedOnly := &http.Transport{}
	simulatedOnly.RegisterProtocol("http", &web)
	http.DefaultTransport = simulatedOnly

	debug.SetGCPercent(400) // The heap is small.
	m.Run()
}

const operatorStories, snapshotStories = "testdata/*.txt", "testdata/snapshots/*.txt"

// TestOperatorStories runs each story in one of its layouts. The stories take turns, so that all layouts are used.
func TestOperatorStories(t *testing.T) {
	forEachRun(t, operatorStories, oneLayout, playOperatorStory)
}

// TestOperatorStoriesInOtherLayouts runs what TestOperatorStories and TestSnapshotStories leave out.
func TestOperatorStoriesInOtherLayouts(t *testing.T) {
	if testing.Short() {
		t.Skip("with -short, each story runs in one layout")
	}

	forEachRun(t, operatorStories, otherLayouts, playOperatorStory)
	forEachRun(t, snapshotStories, otherLayouts, playSnapshotStory)
}

func playOperatorStory(t *testing.T, r run) {
	someWrites := []int{4, 9, 14, 19}
	r.playWithFaultAt(t, someWrites[slices.Index(layouts, r.layout)])
}

// run is one case of a story in one layout.
type run struct {
	layout
	steps []*step
	// faultAt is the number of the write at which at-any-write strikes.
	faultAt int
	// brokerPort is reserved, in case a connection bypasses the simulated network.
	brokerPort int
}

// forEachRun tests the stories of some files side by side, in the layouts that choose returns.
func forEachRun(t *testing.T, files string, choose func(all []layout, turn int) []layout, test func(*testing.T, run)) {
	port := ports.Free(t)
	for _, path := range expect.Must(filepath.Glob(files)) {
		for number, s := range readStories(t, path) {
			cases := s.cases
			if len(cases) == 0 {
				cases = [][]string{nil}
			}

			possible := slices.DeleteFunc(slices.Clone(layouts), func(l layout) bool { return !l.meets(s.only) })
			for i, values := range cases {
				for _, l := range choose(possible, (number+i)%len(possible)) {
					name := fmt.Sprintf("%s/%s/%s/%d", strings.TrimSuffix(filepath.Base(path), ".txt"), s.title, l, i+1)
					t.Run(name, func(t *testing.T) {
						t.Parallel()
						test(t, run{layout: l, steps: s.steps(l, values), brokerPort: port})
					})
				}
			}
		}
	}
}

func oneLayout(all []layout, turn int) []layout { return all[turn : turn+1] }

func otherLayouts(all []layout, turn int) []layout { return slices.Concat(all[:turn], all[turn+1:]) }

// playWithFaultAt lets at-any-write strike at the write with a number. A long test repeats the story for each of its writes instead.
func (r run) playWithFaultAt(t *testing.T, write int) {
	if os.Getenv("SLUICE_TEST_LONG") == "" {
		r.faultAt = write
		r.play(t)
		return
	}

	r.faultAt = 1
	for r.play(t) && !t.Failed() {
		r.faultAt++
	}
}

// play takes the steps, and reports whether at-any-write has struck.
func (r run) play(t *testing.T) (hasStruck bool) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, r)
		if !strings.HasPrefix(r.steps[0].text, "start") {
			f.start(nil)
		}

		for _, s := range r.steps {
			f.take(s)
		}
		hasStruck = f.faults.hasStruck()
	})
	return hasStruck
}

// actions print nothing.
var actions = map[string]func(*fixture, []string){
	"start":          (*fixture).start,
	"wait":           func(_ *fixture, args []string) { pass(expect.Must(time.ParseDuration(args[0]))) },
	"background":     (*fixture).startInBackground,
	"edit-file":      (*fixture).editFile,
	"twin":           (*fixture).createTwin,
	"restart":        (*fixture).restart,
	"produce":        (*fixture).produce,
	"send":           (*fixture).send,
	"kafka":          (*fixture).alterKafka,
	"expire":         (*fixture).expire,
	"age":            (*fixture).age,
	"lose":           (*fixture).lose,
	"spark":          (*fixture).spark,
	"hold":           (*fixture).hold,
	"delay":          (*fixture).delay,
	"await-hold":     (*fixture).awaitHold,
	"release":        (*fixture).release,
	"no-more-faults": (*fixture).endFaults,
	"at-any-write":   (*fixture).atAnyWrite,
	"start-debezium": (*fixture).startBehindDebezium,
	"db":             (*fixture).changeDatabase,
	"debezium":       (*fixture).driveDebezium,
}

// queries must print exactly the lines of the story.
var queries = map[string]func(*fixture, []string) string{
	"rows":         perTable((*fixture).describeRows),
	"files":        perTable((*fixture).describeFiles),
	"columns":      perTable((*fixture).describeColumns),
	"partitions":   perTable((*fixture).describePartitions),
	"loads":        perTable((*fixture).describeLoads),
	"replacements": perTable((*fixture).countReplacements),
	"property":     (*fixture).tableProperty,
	"difference":   (*fixture).compareTables,
	"notices":      (*fixture).describeNotices,
	"properties":   (*fixture).describeProperties,
	"objects":      (*fixture).listObjects,
	"requests":     (*fixture).countRequests,
	"health":       (*fixture).describeHealth,
	"grep":         (*fixture).searchLake,
	"signals":      (*fixture).listSignals,
	"compare":      (*fixture).compareWithDatabase,
}

// programs have an exit status, and must print the phrases of the story.
var programs = map[string]func(*fixture, []string) result{
	"sluice":   (*fixture).sluice,
	"validate": (*fixture).validate,
	"finish":   (*fixture).finish,
	"follow":   (*fixture).follow,
	"advice":   (*fixture).readNotices,
}

// patience is how long a story waits for something, in simulated time.
const patience = 2 * time.Minute

// take takes a step. After a wrong output the story goes on, since later steps often show the consequences.
func (f *fixture) take(s *step) {
	// The node answers a command before its tasks have restarted. On a busy machine, this step could otherwise meet the old ones.
	synctest.Wait()

	text, mayWait := strings.CutPrefix(s.text, "eventually ")
	deadline := time.Now().Add(patience)
	output, isRight := f.try(text, s.want)
	for pause := time.Second; !isRight && mayWait && time.Now().Before(deadline); pause += pause / 4 {
		pass(pause)
		output, isRight = f.try(text, s.want)
	}

	if isVerbose {
		fmt.Printf("%s $ %s\n%s\n", time.Now().Format(time.TimeOnly), s.text, output)
	}
	if isRight {
		return
	}

	if f.faults.hasStruck() {
		output += fmt.Sprintf("\n(after a fault at write %d)", f.faultAt)
	}
	f.t.Errorf("%s: $ %s\n got: %s\nwant: %s", s.place, s.text, output, strings.Join(s.want, "\n"))
}

func (f *fixture) try(text string, want []string) (output string, isRight bool) {
	text, mustFail := strings.CutPrefix(text, "! ")
	words := splitWords(text)
	name, args := words[0], words[1:]

	switch {
	case actions[name] != nil:
		actions[name](f, args)
		return "", len(want) == 0 && !mustFail
	case queries[name] != nil:
		output = queries[name](f, args)
		return output, (output == strings.Join(want, "\n")) != mustFail
	case programs[name] != nil:
		f.commitReads.take()
		f.last = programs[name](f, args)
		hasFailed := f.last.status != 0
		output = fmt.Sprintf("%sexit status %d", f.last.output, f.last.status)
		if mustFail && len(want) == 0 {
			return output + "\n(the story must say why the command fails)", false
		}
		return output, hasFailed == mustFail && hasPhrases(output, want)
	}

	return "there is no such command", false
}

// pass lets simulated time pass, and returns when the node has done all that it can until then.
func pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}
