package properties

import (
	"context"
	"errors"
	"net/http"
	"os"
	"os/signal"
	"runtime/debug"
	"slices"
	"strconv"
	"testing"

	"sluice.io/sluice/cmd/sluice/tests/simulated"
	"sluice.io/sluice/internal/testkit/ports"
)

func TestMain(m *testing.M) {
	must(simulated.PrepareKafka(context.Background()))

	// The command line listens for signals. The first listener starts a goroutine that must not belong to a simulation.
	_, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	stop()

	simulatedOnly := &http.Transport{}
	simulatedOnly.RegisterProtocol("http", &web)
	http.DefaultTransport = simulatedOnly

	stopRegistry := registry.start()
	defer stopRegistry()

	debug.SetGCPercent(800) // the heap is small
	m.Run()
}

// TestGeneratedConfigurations runs the seeds of SLUICE_SEEDS or SLUICE_SEED, or else a few that have all pairs of features.
func TestGeneratedConfigurations(t *testing.T) {
	seeds := simulated.Seeds(t, 0)
	if len(seeds) == 0 {
		seeds = coveringSeeds()
	}

	port := ports.Free(t)
	shrunk := map[string]bool{} // Shrinking takes dozens of runs, so each kind of violation gets it once.
	for _, seed := range seeds {
		t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) {
			f := drawFeatures(seed)
			s := scenario{f, drawHistory(seed, f)}
			err := s.play(t, port)
			if err == nil {
				return
			}

			t.Errorf("%v\n%v", err, s)
			if !shrunk[kindOf(err)] && !testing.Short() {
				shrunk[kindOf(err)] = true
				s, err = shrink(s, err, func(s scenario) error { return s.play(t, port) })
				t.Logf("shrunk: %v\n%v\nproperties: %s", err, s, toJSON(s.features.configure()))
			}
		})
	}

	missing := missingPairs(seeds)
	t.Logf("%d pairs of features did not occur in %d seeds: %v", len(missing), len(seeds), missing)
}

func kindOf(err error) string {
	if v, ok := errors.AsType[*violation](err); ok {
		return v.kind
	}
	return ""
}

// shrink removes each feature and action without which a scenario still fails in the same way.
func shrink(s scenario, failure error, play func(scenario) error) (scenario, error) {
	try := func(smaller scenario) {
		if !smaller.features.makeSense() {
			return
		}
		if err := play(smaller); kindOf(err) == kindOf(failure) {
			s, failure = smaller, err
		}
	}

	for _, name := range slices.Backward(s.features.names()) { // A feature needs only earlier ones.
		try(scenario{s.features.without(name), s.history})
	}

	for i := len(s.history) - 1; i > 0; i-- { // The first row stays, since it has the columns that the properties name.
		if s.history[i] != operatorStep || !s.features.meet("mistake|fault") {
			try(scenario{s.features, slices.Delete(slices.Clone(s.history), i, i+1)})
		}
	}
	return s, failure
}
