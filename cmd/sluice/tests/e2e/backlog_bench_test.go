package e2e

import (
	"os"
	"os/exec"
	"strconv"
	"testing"

	"sluice.io/sluice/internal/testkit/proc"
	"sluice.io/sluice/internal/testkit/s3"
)

// BenchmarkBacklogOnS3 runs sluice bench backlog with its lake in MinIO, behind the delays of S3. SLUICE_BENCH_EVENTS is the size of the
// backlog (1 000 000).
func BenchmarkBacklogOnS3(b *testing.B) {
	server := s3.Start(b, "minio")
	slow := s3.Slowed(b, server.Endpoint)
	for name, value := range server.Env() {
		b.Setenv(name, value)
	}

	b.Setenv("SLUICE_BENCH_LAKE", server.URL("backlog")+"?endpoint="+slow.Endpoint)
	b.Setenv("READERS_HOME", "") // delta-rs would write to the local disk
	events := strconv.Itoa(envInt(b, "SLUICE_BENCH_EVENTS", 1_000_000))
	bench := exec.CommandContext(b.Context(), proc.Sluice(b), "bench", "backlog", "--memory", "0", "--events", events)
	bench.Stdout, bench.Stderr = os.Stdout, os.Stderr
	if err := bench.Run(); err != nil {
		b.Fatal(err)
	}
	if slow.Writes.Load() == 0 {
		b.Error("the lake was not in the object store")
	}
}
