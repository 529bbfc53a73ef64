package bench

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"os"
	"runtime/pprof"
	"strconv"
	"time"

	"sluice.io/sluice/cmd/sluice/node"
	"sluice.io/sluice/connectors/cdc/formats"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/demo/ordertable"
	"sluice.io/sluice/internal/lake/objstore/stores"
	"sluice.io/sluice/worker"
	"sluice.io/sluice/worker/sink/sinktask"
)

// measured is what a worker's process reports about its run.
type measured struct {
	Events         int64
	Seconds        float64
	CPU            float64 // seconds of this process in the measured time
	RestCPU        float64 // the same until a backlog is also compacted
	Commits        int64   // of bronze
	Merges         int64   // of silver
	P50, P99, P999 float64 // freshness, ms
	Rows           int64
}

// static is an Ownership that never changes.
type static struct {
	cluster.Standalone
	conns []cluster.Connector
	mine  []cluster.Assignment
	never chan struct{}
}

func (s *static) Owned() ([]cluster.Connector, []cluster.Assignment, <-chan struct{}) {
	return s.conns, s.mine, s.never
}
func (s *static) Connectors() []cluster.Connector                          { return s.conns }
func (s *static) Report(context.Context, []cluster.TaskStatus) error       { return nil }
func (s *static) AddActiveTopics(context.Context, string, ...string) error { return nil }

// job is the job of a worker's process.
type job struct {
	What       string // bronze, backlog, orders, append, fresh
	Broker     string
	Lake       string
	LakeURL    string // replaces the directory Lake, unless it is empty
	Events     int64
	Partitions int32
	Memory     int64
	// Interval is commit.interval.ms, MaxBytes commit.max.bytes; 0: the defaults.
	Interval int64
	MaxBytes int64
	Format   string // of backlog's events
	// Form is set for the figure "orders".
	Form *ordertable.Form
	// BronzeOnly turns silver off, as the figure "bronze" does anyway.
	BronzeOnly bool
	Profile    string // file for a CPU profile; a heap profile is written beside it
}

func (j job) topic() string {
	switch j.What {
	case "bronze":
		return smallTopic
	case "append":
		return clicksTopic
	}
	return ordersTopic
}

func (j job) hasSilver() bool { return j.What != "bronze" && !j.BronzeOnly }

// inSilver returns the number of events that the table has. Without bronze, they become its rows without a merge.
func (j job) inSilver(st sinktask.Stats) int64 {
	if j.Form != nil && j.Form.WithoutBronze {
		return st.Tables[0].Rows
	}
	return st.Tables[0].Events
}

// workerMain is the process of one run. It prints "up", runs until all events are in the lake (or until its input ends,
// for "fresh"), and prints the measurements.
func workerMain(ctx context.Context, args []string, in io.Reader, out io.Writer) (err error) {
	if len(args) != 1 {
		return errors.New("bench worker: a job is needed")
	}
	var j job
	if err := json.Unmarshal([]byte(args[0]), &j); err != nil {
		return err
	}

	node.Prepare(j.Memory) // as sluice serve does
	conf := map[string]string{
		"connector.class": "LakehouseSink",
		"topics":          j.topic(),
		"lake.url":        cmp.Or(j.LakeURL, "file://"+j.Lake),
		"silver.enabled":  strconv.FormatBool(j.hasSilver()),
	}
	if j.What == "append" {
		conf["cdc.format"] = config.AppendFormat
	}

	event := eventColumns
	if j.Form != nil {
		maps.Copy(conf, j.Form.Properties())
		event = eventColumnsOf(*j.Form)
	}

	if j.Interval > 0 {
		conf["commit.interval.ms"] = strconv.FormatInt(j.Interval, 10)
	}
	if j.MaxBytes > 0 {
		conf["commit.max.bytes"] = strconv.FormatInt(j.MaxBytes, 10)
	}

	if j.Format == formatAvro {
		url, stop, err := serveSchemas(event)
		if err != nil {
			return err
		}
		defer stop()
		conf["value.converter"], conf["value.converter.schema.registry.url"] = "io.confluent.connect.avro.AvroConverter", url
	}

	own := &static{
		never: make(chan struct{}),
		conns: []cluster.Connector{{Name: "bench", Config: conf, Target: cluster.TargetRunning, Version: 1}},
	}

	for p := range j.Partitions {
		own.mine = append(own.mine, cluster.Assignment{
			Epoch: 1,
			Task: cluster.Task{
				ID:         cluster.TaskID{Connector: "bench", Kind: cluster.PartitionTask, Topic: j.topic(), Group: p},
				Partitions: []int32{p},
			},
		})
	}

	table := "silver/" + j.topic()
	if j.hasSilver() {
		own.mine = append(own.mine, cluster.Assignment{
			Epoch: 1,
			Task: cluster.Task{
				ID:     cluster.TaskID{Connector: "bench", Kind: cluster.TableTask, Table: table},
				Topics: []string{j.topic()},
			},
		})
	}

	rt, err := worker.New(worker.Options{
		Node:        "bench",
		Ownership:   own,
		Kafka:       kafka.Properties{"bootstrap.servers": j.Broker},
		OpenLake:    stores.Open,
		Formats:     formats.Default(),
		DataDir:     j.Lake,
		MemoryLimit: j.Memory,
		Logger:      slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn})),
	})
	if err != nil {
		return err
	}
	defer node.Discount(rt.InFlight)()

	if j.Profile != "" {
		end, err := cpuProfile(j.Profile)
		if err != nil {
			return err
		}
		defer end()
		defer func() { err = errors.Join(err, heapProfile(j.Profile+".heap")) }()
	}

	runCtx, stop := context.WithCancel(ctx)
	ended := make(chan error, 1)
	start, cpu := time.Now(), cpuSeconds()
	go func() { ended <- rt.Run(runCtx) }()

	if j.What == "fresh" {
		if err := untilCaughtUp(ctx, rt, j); err != nil {
			stop()
			return errors.Join(err, <-ended)
		}
		rt.ResetFreshness()
		start, cpu = time.Now(), cpuSeconds()
		j.Events = rt.Stats().Tables[0].Events
		fmt.Fprintln(out, "up")
		_, _ = io.Copy(io.Discard, in) // until the parent has produced all
	} else if err := untilCaughtUp(ctx, rt, j); err != nil {
		stop()
		return errors.Join(err, <-ended)
	}

	m := measured{Events: j.Events, Seconds: time.Since(start).Seconds(), CPU: cpuSeconds() - cpu}
	st := rt.Stats()
	m.Commits, m.Rows = st.Topics[0].Commits, st.Topics[0].Rows

	if len(st.Tables) > 0 {
		m.Merges = st.Tables[0].Merges
		ms := func(q float64) float64 { return float64(rt.Freshness("bench", table, q).Milliseconds()) }
		m.P50, m.P99, m.P999 = ms(0.5), ms(0.99), ms(0.999)
		m.Rows = st.Tables[0].Rows
		if j.What == "fresh" {
			m.Events = st.Tables[0].Events - j.Events
		}
	}

	if j.What == "backlog" {
		awaitIdle(ctx)
	}
	stop()
	if err := <-ended; err != nil {
		return err
	}

	if j.What == "backlog" {
		if err := compactBronze(ctx, conf["lake.url"], j.topic()); err != nil {
			return fmt.Errorf("compact bronze: %w", err)
		}
		m.RestCPU = cpuSeconds() - cpu
	}

	text, err := json.Marshal(m)
	if err != nil {
		return err
	}
	fmt.Fprintln(out, "measured", string(text))
	return nil
}

// heapProfile writes a profile of all allocations since the start.
func heapProfile(name string) error {
	f, err := os.Create(name)
	if err != nil {
		return err
	}
	return errors.Join(pprof.Lookup("allocs").WriteTo(f, 0), f.Close())
}

// cpuProfile writes a CPU profile to a file until end is called.
func cpuProfile(name string) (end func(), err error) {
	f, err := os.Create(name)
	if err != nil {
		return nil, err
	}
	if err := pprof.StartCPUProfile(f); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return func() { pprof.StopCPUProfile(); _ = f.Close() }, nil
}

// untilCaughtUp waits until all events are in their tables.
func untilCaughtUp(ctx context.Context, rt *worker.Runtime, j job) error {
	deadline := time.Now().Add(10 * time.Minute)
	for {
		st := rt.Stats()
		for _, t := range st.Tasks {
			if t.State == cluster.Failed {
				return fmt.Errorf("task %s: %s", t.Task, t.Trace)
			}
		}

		if len(st.Topics) == 1 && st.Topics[0].Appended >= j.Events {
			if !j.hasSilver() || (len(st.Tables) == 1 && j.inSilver(st) >= j.Events) {
				return nil
			}
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("not done after ten minutes: %+v", st)
		}
		if err := ctx.Err(); err != nil {
			return err
		}
		time.Sleep(5 * time.Millisecond)
	}
}
