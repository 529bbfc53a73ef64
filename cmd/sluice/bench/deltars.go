package bench

import (
	"cmp"
	"context"
	_ "embed"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"

	"sluice.io/sluice/internal/demo/ordertable"
)

//go:embed deltars.py
var deltaRSScript string

// deltaRSBatch is the number of events in a commit of delta-rs. They have about the size of the default commit.max.bytes.
const deltaRSBatch = 100_000

// deltaRS is the pipeline to compare backlogs with: librdkafka reads the same topic, Polars parses the events, and delta-rs appends
// them to bronze and merges the newest change of each key into silver. It does not pay for starting Python, and it keeps no offsets, no
// tombstones and no dead letters.
type deltaRS struct {
	python string
	dir    string
	runs   []result
}

// deltaRSReads reports whether the pipeline can decode a form. Polars cannot read single records of Avro.
func deltaRSReads(form ordertable.Form) bool { return form.Encoding != formatAvro }

// newDeltaRS returns nil, and prints why, if the installation cannot read Kafka.
func newDeltaRS(ctx context.Context, o Options) (*deltaRS, error) {
	d := &deltaRS{python: filepath.Join(o.Readers, "venv", "bin", "python"), dir: o.Dir}
	if _, err := os.Stat(d.python); err != nil {
		return nil, fmt.Errorf("READERS_HOME has no delta-rs; unset it, or run .ci/stack/install readers: %w", err)
	}

	readsKafka := exec.CommandContext(ctx, d.python, "-c", "import confluent_kafka").Run() == nil
	if !readsKafka {
		fmt.Fprintf(o.Out, "delta-rs is left out, because it has no Kafka client; run %s -m pip install confluent-kafka\n", d.python)
		return nil, nil
	}
	return d, nil
}

// run runs the pipeline on an empty lake, and checks that its silver table has about the given number of rows.
func (d *deltaRS) run(ctx context.Context, j job, rows int64) (result, error) {
	lake, err := os.MkdirTemp(d.dir, "sluice-bench-")
	if err != nil {
		return result{}, err
	}
	defer os.RemoveAll(lake)

	cmd := exec.CommandContext(ctx, d.python, "-c", deltaRSScript, lake, j.Broker, j.topic(), fmt.Sprint(j.Events), fmt.Sprint(deltaRSBatch))
	if j.Form != nil {
		cmd.Args = append(cmd.Args, string(marshal(j.Form)), string(marshal(j.Form.Columns())))
	}

	cmd.Stderr = os.Stderr
	output, err := cmd.Output()
	if err != nil {
		return result{}, fmt.Errorf("run delta-rs: %w", err)
	}

	var r struct {
		measured
		Peak int64
	}
	if err := json.Unmarshal(output, &r); err != nil {
		return result{}, fmt.Errorf("read the figures of delta-rs: %w", err)
	}

	// Without tombstones, a repeated event brings a deleted row back if a batch ends between the two.
	if r.Rows < rows || r.Rows > rows+rows/1000 {
		return result{}, fmt.Errorf("the silver table of delta-rs has %d rows, and that of Sluice %d", r.Rows, rows)
	}
	return result{measured: r.measured, peak: cmp.Or(r.Peak, peakMemory(cmd.ProcessState))}, nil
}
