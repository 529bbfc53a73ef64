// Package devbroker is the Kafka broker in `sluice dev` and `sluice mirror`: kfake with its data in a folder, and with errors that
// name the broken file and the way out. It uses the real protocol on a real port, so kcat and all Kafka clients work with it.
//
// It is a single process without replication or authentication, and is meant for trials.
package devbroker

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"

	"github.com/twmb/franz-go/pkg/kfake"

	"sluice.io/sluice/internal/sys/localuser"
)

// Options configure the broker.
type Options struct {
	// Dir is the folder for its log; empty: in memory.
	Dir string
	// Listen is host:port; port 0 selects a free one. Empty: 127.0.0.1:0.
	Listen string
	// ChecksUsers restricts a loopback port to the users whom package localuser admits.
	ChecksUsers bool
	// Durable is for records that exist nowhere else: each write is synced before it is acknowledged, records do not expire, and
	// they may have 64 MB. The owner deletes them with Trim.
	Durable bool
	// Log receives the broker's warnings and errors. If it is nil, they are discarded.
	Log slog.Handler
}

// segmentBytes is small, because only whole segments leave the disk.
const segmentBytes = "1048576"

// durableSettings go with Options.Durable.
var durableSettings = map[string]string{
	"log.retention.ms":       "-1",
	"log.segment.bytes":      segmentBytes,
	"message.max.bytes":      "67108864",
	"log.cleaner.backoff.ms": "600000",
}

// Broker is a running broker.
type Broker struct {
	cluster *kfake.Cluster
	addr    string
}

// ErrPortTaken means that Listen is in use. The caller knows the name of the flag.
var ErrPortTaken = errors.New("the port is in use")

// CorruptError names a file of the broker that can't be read.
type CorruptError struct {
	File string
	Err  error
}

// Error implements error.
func (e *CorruptError) Error() string {
	return fmt.Sprintf("the embedded broker's file %s is broken: %v", e.File, e.Err)
}

// Unwrap returns the cause.
func (e *CorruptError) Unwrap() error { return e.Err }

// Open starts the broker, with the records that Dir holds.
func Open(o Options) (*Broker, error) {
	if o.Listen == "" {
		o.Listen = "127.0.0.1:0"
	}
	if o.Log == nil {
		o.Log = slog.DiscardHandler
	}
	log := slog.New(o.Log).With("logger", "broker")
	opts := []kfake.Opt{kfake.NumBrokers(1), kfake.ClusterID("sluice-dev"), kfake.DefaultNumPartitions(4), kfake.WithLogger(warnings{log}),
		kfake.AllowAutoTopicCreation()} // as Kafka does by default, for producers that ask

	if o.Dir != "" {
		if err := os.MkdirAll(o.Dir, 0o700); err != nil {
			return nil, fmt.Errorf("create the broker's directory: %w", err)
		}

		// kfake creates files that everybody may read, so the directory has to keep other users out. It may exist already.
		if err := os.Chmod(o.Dir, 0o700); err != nil {
			log.Warn("other users of this machine may be able to read the embedded broker's records", "error", err)
		}
		if err := check(o.Dir); err != nil {
			return nil, err
		}
		opts = append(opts, kfake.DataDir(o.Dir))
	}

	if o.Durable {
		opts = append(opts, kfake.SyncWrites(), kfake.BrokerConfigs(durableSettings))
	} else {
		opts = append(opts, kfake.BrokerConfigs(map[string]string{"log.segment.bytes": segmentBytes}))
	}

	ln, err := net.Listen("tcp", o.Listen)
	if err != nil {
		if strings.Contains(err.Error(), "address already in use") {
			return nil, fmt.Errorf("the embedded broker can't listen on %s: %w", o.Listen, ErrPortTaken)
		}
		return nil, fmt.Errorf("the embedded broker can't listen on %s: %w", o.Listen, err)
	}

	if o.ChecksUsers {
		ln = localuser.Restrict(ln, log)
	}

	opts = append(opts, kfake.ListenFn(func(string, string) (net.Listener, error) { return checkedListener{ln, log}, nil }))
	c, err := kfake.NewCluster(opts...)
	if err != nil {
		ln.Close()
		return nil, &CorruptError{File: o.Dir, Err: err}
	}
	return &Broker{cluster: c, addr: ln.Addr().String()}, nil
}

// Addr is the bootstrap address.
func (b *Broker) Addr() string { return b.addr }

// Trim deletes the records of a partition below an offset, except for the last one: after a kill a partition without records would
// start again at offset 0.
func (b *Broker) Trim(topic string, partition int32, below int64) error {
	p := b.cluster.PartitionInfo(topic, partition)
	if p == nil {
		return nil
	}

	below = min(below, p.HighWatermark-1)
	if below <= p.LogStartOffset {
		return nil
	}
	if err := b.cluster.DeleteRecords(topic, partition, below); err != nil {
		return fmt.Errorf("delete the records of %s-%d below offset %d: %w", topic, partition, below, err)
	}
	return nil
}

// Close writes everything to disk and stops.
func (b *Broker) Close() { b.cluster.Close() }

// warnings passes kfake's warnings and errors to a log.
type warnings struct{ log *slog.Logger }

var _ kfake.Logger = warnings{}

// Logf implements kfake.Logger.
func (w warnings) Logf(level kfake.LogLevel, format string, args ...any) {
	switch level {
	case kfake.LogLevelError:
		w.log.Error("the embedded broker reports an error", "detail", fmt.Sprintf(format, args...))
	case kfake.LogLevelWarn:
		w.log.Warn("the embedded broker reports a problem", "detail", fmt.Sprintf(format, args...))
	default: // the other levels describe every request
	}
}

// check reads the files that the broker needs, so that an error can name one of them. The broker itself truncates a
// segment after its last complete batch, as after any crash.
func check(dir string) error {
	meta := filepath.Join(dir, "meta.json")
	if _, err := os.Stat(meta); errors.Is(err, fs.ErrNotExist) {
		if _, err := os.Stat(filepath.Join(dir, "partitions")); err == nil {
			return &CorruptError{File: meta, Err: errors.New("it is missing, but the directory contains records")}
		}
		return nil
	}

	entries, err := os.ReadDir(dir)
	if err != nil {
		return fmt.Errorf("read the broker's directory: %w", err)
	}

	for _, e := range entries {
		if filepath.Ext(e.Name()) != ".json" || e.IsDir() {
			continue
		}
		path := filepath.Join(dir, e.Name())
		text, err := os.ReadFile(path)
		if err != nil {
			return &CorruptError{File: path, Err: err}
		}

		var any json.RawMessage
		if err := json.Unmarshal(text, &any); err != nil {
			return &CorruptError{File: path, Err: err}
		}
	}

	return nil
}
