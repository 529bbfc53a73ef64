//go:build real

package e2e

import (
	"os"
	"os/exec"
	"strconv"
	"testing"

	"sluice.io/sluice/internal/testkit/proc"
)

// BenchmarkEvents runs `sluice bench events` with an Apache Kafka and a PostgreSQL on this machine. Both write events
// to disk before they answer. SLUICE_BENCH_SECONDS is the duration.
func BenchmarkEvents(b *testing.B) {
	if os.Getenv("SLUICE_POSTGRES") == "" {
		b.Skip("SKIPPED: SLUICE_POSTGRES does not name PostgreSQL's programs")
	}

	k := proc.StartKafka(b, b.TempDir())
	p := startPostgres(b, "on")
	for b.Loop() {
		cmd := exec.Command(proc.Sluice(b), "bench", "events", "--kafka", k.Addr, "--postgres", "host=127.0.0.1 port="+p.port+" user=postgres",
			"--seconds", strconv.Itoa(envInt(b, "SLUICE_BENCH_SECONDS", 30)))
		cmd.Env = append(os.Environ(), "PATH="+p.bin+":"+os.Getenv("PATH"))
		cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
		if err := cmd.Run(); err != nil {
			b.Fatal(err)
		}
	}
}

// BenchmarkEventsOfKilledOwners measures how long an event store on Apache Kafka accepts no events after the node that
// owns them was killed.
func BenchmarkEventsOfKilledOwners(b *testing.B) {
	for b.Loop() {
		killOwners(b, 10, true)
	}
}
