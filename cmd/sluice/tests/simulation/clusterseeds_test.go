package simulation

import (
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/cmd/sluice/tests/simulated"
	"sluice.io/sluice/internal/testkit/ports"
)

// clusterStep is something that happens to a cluster.
type clusterStep struct {
	name   string
	weight int
	do     func(*simCluster, kind)
}

// incidents happen to nodes.
var incidents = []clusterStep{
	{"stall", 5, (*simCluster).stall},
	{"stall the owner", 3, (*simCluster).stallOwner},
	{"freeze", 3, (*simCluster).freeze},
	{"cut off", 4, (*simCluster).cutOff},
	{"cut off without the lake", 2, (*simCluster).cutOffWithoutLake},
	{"block inbound", 2, (*simCluster).blockInbound},
	{"block outbound", 2, (*simCluster).blockOutbound},
	{"cut a link", 1, (*simCluster).cutLink},
	{"split", 2, (*simCluster).split},
	{"cut all links", 2, (*simCluster).cutAll},
	{"kill", 3, (*simCluster).killNode},
	{"crash", 3, (*simCluster).crashNode},
	{"power off", 2, (*simCluster).powerOff},
	{"kill the majority", 3, (*simCluster).killMajority},
	{"lose the lake", 1, suffering(lakeLost)},
	{"hanging lake", 1, suffering(lakeHangs)},
	{"denied writes", 1, suffering(writesDenied)},
	{"failing writes", 1, suffering(writesFail)},
	{"hanging uploads", 1, suffering(uploadsHang)},
	{"slow disk", 2, sickDisk(diskSlow)},
	{"full disk", 2, sickDisk(diskFull)},
	{"hanging disk", 2, sickDisk(diskHangs)},
	{"lose a broker", 2, (*simCluster).loseBroker},
	{"stop a broker", 1, (*simCluster).stopBroker},
	{"lose Kafka", 1, (*simCluster).loseKafka},

	{"stay without a leader", 1, (*simCluster).stayWithoutLeader},
	{"outlive the majority", 0, (*simCluster).outliveTheMajority}, // only for stories, since a seed may divide the table's family
	{"stay frozen", 1, lasting((*simCluster).freeze)},
	{"stay cut off", 1, lasting((*simCluster).cutOff)},
	{"keep inbound blocked", 1, lasting((*simCluster).blockInbound)},
	{"keep outbound blocked", 1, lasting((*simCluster).blockOutbound)},
	{"stay without the lake", 1, lasting(suffering(lakeLost))},
	{"stay without a broker", 1, lasting((*simCluster).loseBroker)},
	{"keep a full disk", 1, lasting(sickDisk(diskFull))},
	{"keep a hanging disk", 1, lasting(sickDisk(diskHangs))},
	{"keep writes denied", 1, stayUnableToWrite(writesDenied)},
	{"keep writes failing", 1, stayUnableToWrite(writesFail)},
	{"keep uploads hanging", 1, stayUnableToWrite(uploadsHang)},
	{"deny all writes", 1, shareWriteFault(writesDenied, 2*time.Minute)},
	{"hang all uploads", 1, shareWriteFault(uploadsHang, 2*time.Minute)},
	{"deny gold everywhere", 1, shareWriteFault(goldDenied, 2*time.Minute)},

	{"add a node", 3, (*simCluster).addNode},
	{"scale in", 3, (*simCluster).scaleIn},
	{"scale to one", 1, (*simCluster).scaleToOne},
	{"leave a silent node", 1, (*simCluster).leaveSilentNode},
	{"scale to zero", 2, (*simCluster).scaleToZero},
	{"restart", 2, (*simCluster).restartNode},
	{"restart in turn", 2, (*simCluster).restartInTurn},
	{"lose a volume", 2, (*simCluster).loseVolume},
	{"restore a volume", 2, (*simCluster).restoreVolume},
	{"erase while the owner is cut off", 2, eraseBehind((*simCluster).cutOffFor)},
	{"erase while the owner is frozen", 2, eraseBehind((*simCluster).freezeAtNextWrite)},
}

// operations happen to connectors and tables.
var operations = []clusterStep{
	{"create a connector", 5, (*simCluster).createConnector},
	{"reconfigure", 3, (*simCluster).reconfigure},
	{"pause", 2, (*simCluster).pause},
	{"rebuild", 4, (*simCluster).rebuild},
	{"cancel", 1, (*simCluster).cancel},
	{"snapshot", 1, (*simCluster).copyAgain},
	{"erase", 4, (*simCluster).eraseIfKeyed},
	{"add a column", 1, (*simCluster).addColumn},
	{"drop a column", 1, (*simCluster).dropColumn},
	{"store faults", 1, (*simCluster).storeFaults},
}

// skipped has the names of steps to leave out, which helps to find the step that a failure needs.
var skipped = strings.Split(os.Getenv("SLUICE_SKIP_STEPS"), ",")

// take takes the step with a name.
func (c *simCluster) take(name string, k kind) {
	c.takeOneOf(slices.Concat(incidents, operations), name, k)
}

func (c *simCluster) takeOneOf(all []clusterStep, name string, k kind) {
	if slices.Contains(skipped, name) {
		return
	}
	c.note("%s (%s)", strings.ToUpper(name), k)
	if slices.Contains([]string{"rebuild", "snapshot", "add a column", "drop a column"}, name) { // a migration causes a copy
		c.promises.setJudged(false, c.databasePaths()...)
	}
	all[slices.IndexFunc(all, func(s clusterStep) bool { return s.name == name })].do(c, k)
	c.chooseNode()
}

func randomClusterStep(r *rand.Rand, steps []clusterStep) string {
	var names []string
	for _, s := range steps {
		names = append(names, slices.Repeat([]string{s.name}, s.weight)...)
	}
	return pick(r, names...)
}

const roundsPerSeed = 2

func TestClusterSeeds(t *testing.T) {
	port := ports.Consecutive(t, clusterPorts)
	for _, seed := range simulated.Seeds(t, 4) {
		t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) { runClusterSeed(t, port, seed) })
	}
}

// runClusterSeed takes an incident and up to two further steps in each round. The cluster must then recover by itself, because the
// next step might wake a task that would otherwise have slept forever.
func runClusterSeed(t *testing.T, port int, seed uint64) {
	const ms = time.Millisecond
	r := rand.New(rand.NewPCG(seed, 3))
	s := clusterSetup{
		setup:      randomSetup(r),
		founders:   pick(r, 1, 2, 3, 3, 3, 3, 4, 5),
		latency:    pick(r, 0, 2*ms, 20*ms),
		tinyLimits: r.IntN(2) == 0,
	}

	s.rowTime = ms
	s.manyRuns = r.IntN(3) == 0
	s.closesTables = seed%2 == 0
	simulateCluster(t, port, seed, s, func(c *simCluster) {
		c.withEvents(seed, func(a *application) {
			for round := range roundsPerSeed {
				if round > 0 {
					c.recover()
				}
				a.perhapsRebuild()
				k := pick(r, c.kinds...)
				names := []string{randomClusterStep(r, incidents)}
				for range r.IntN(3) {
					names = append(names, randomClusterStep(r, pick(r, incidents, operations, operations)))
				}

				r.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
				for _, name := range names {
					c.take(name, k)
					c.wait(time.Duration(r.IntN(pick(r, 100, 1000, 3000))) * ms)
				}
			}
		})
	})
}

// TestClusterStories takes the steps that a few random seeds might miss.
func TestClusterStories(t *testing.T) {
	port := ports.Consecutive(t, clusterPorts)
	for _, story := range []struct {
		nodes int
		steps string
	}{
		{3, "stall the owner"},
		// Whether a node that stops too early takes the majority with it depends on a race, so this story runs several times.
		{3, "leave a silent node"}, {3, "leave a silent node"}, {3, "leave a silent node"}, {3, "leave a silent node"},
		{3, "erase while the owner is cut off"},
		{3, "erase while the owner is frozen"},
		{3, "restore a volume"},
		{2, "outlive the majority"},
		{3, "keep writes denied"},
		{2, "keep uploads hanging"},
		{3, "hang all uploads"},
		{3, "deny gold everywhere"},
	} {
		t.Run(story.steps, func(t *testing.T) {
			s := clusterSetup{
				kinds:      []kind{plain},
				uploadTime: 200 * time.Millisecond,
				founders:   story.nodes,
				latency:    20 * time.Millisecond,
			}

			simulateCluster(t, port, 1, s, func(c *simCluster) {
				for name := range strings.SplitSeq(story.steps, ", ") {
					c.take(name, plain)
				}
			})
		})
	}
}
