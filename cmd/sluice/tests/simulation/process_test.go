package simulation

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"

	"sluice.io/sluice/cmd/sluice/database"
	"sluice.io/sluice/cmd/sluice/mirror"
	"sluice.io/sluice/cmd/sluice/node"
	"sluice.io/sluice/cmd/sluice/settings"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/sys/memshare"
	"sluice.io/sluice/internal/sys/testhook"
)

// restAddress is in the network of each process.
const restAddress = "127.0.0.1:8083"

// process is a run of `sluice mirror` or, after the adoption, of `sluice serve`.
type process struct {
	dir string
	// machine and endpoint are nil unless it is one of several nodes.
	machine  *machine
	endpoint *endpoint
	network  kfake.VirtualNetwork
	client   *http.Client
	stop     context.CancelFunc
	// err is set before ended.
	err   error
	ended atomic.Bool
	// A dead process reaches neither the lake, nor the database, nor the broker, while its goroutines are ending.
	dead atomic.Bool
	// fuse, if it is positive, counts down the writes to the lake. The last one kills the process.
	fuse atomic.Int64
}

func (p *process) kill() {
	p.dead.Store(true)
	if p.endpoint != nil {
		p.endpoint.kill()
	}
}

func (p *process) survivesWrite() bool {
	if p.fuse.Add(-1) == 0 {
		p.kill()
	}
	return !p.dead.Load()
}

// brokerConn is the connection of a process to the broker.
type brokerConn struct {
	net.Conn
	process *process
}

func (c brokerConn) Write(data []byte) (int, error) {
	if c.process.dead.Load() {
		return 0, errDead
	}
	return c.Conn.Write(data)
}

// surroundings returns the context in which a process finds the models.
func (w *world) surroundings(p *process) context.Context {
	ctx := testhook.With(context.Background(), w.db.opener(p))
	ctx = testhook.With(ctx, func(context.Context, string) (objstore.Bucket, error) { return processLake{w, p}, nil })
	if w.manyRuns {
		ctx = testhook.With[memshare.IndexLimit](ctx, func() int64 { return 800 })
	}
	if w.closesTables {
		ctx = testhook.With[memshare.CloseAtOnce](ctx, func() { w.closed.Add(1) })
	}

	ctx = testhook.With[testhook.Listen](ctx, p.network.Listen)
	return testhook.With[testhook.Dial](ctx, func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := w.network.DialContext(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return brokerConn{conn, p}, nil
	})
}

// start starts a process with a data directory, and leaves the former one as it is.
func (w *world) start(dir string) {
	p := &process{dir: dir}
	flags := map[string]string{"node.id": "n", "peer.listen": "127.0.0.1:8093", "shutdown.timeout": "4s"}
	run := w.runMirror
	if w.broker != nil {
		flags["kafka.bootstrap.servers"] = w.broker.ListenAddrs()[0]
		run = w.runNode
	}
	w.launch(w.surroundings(p), p, run, flags)
	w.process = p
}

// program is the command that a process runs.
type program func(ctx context.Context, p *process, s *settings.Settings, source, sink map[string]string) error

// launch runs a process with some flags, to which it adds those that all processes have.
func (w *world) launch(ctx context.Context, p *process, run program, flags map[string]string) {
	p.client = &http.Client{Transport: &http.Transport{DialContext: p.network.DialContext}, Timeout: 2 * time.Minute}
	maps.Copy(flags, map[string]string{"rest.listen": restAddress, "memory.limit": "256MiB", "data.dir": filepath.Join(p.dir, "node")})
	flags["connectors.reveal.confirm"] = "false" // The simulated operator means each change.
	s, err := settings.Load(settings.Sources{Flags: flags})
	w.must(err)
	s.LakeURL = w.lake.URL()
	if w.billed {
		s.LakeURL = billedLake + "?endpoint=http://" + loopback(w.port) // in case a request bypasses the model
	}

	ctx, p.stop = context.WithCancel(ctx)
	w.processes = append(w.processes, p)
	source, sink := w.sourceProperties(), w.sinkProperties()
	w.running.Go(func() {
		defer p.client.CloseIdleConnections()
		p.err = run(ctx, p, s, source, sink)
		p.ended.Store(true)
	})
}

func (w *world) runMirror(ctx context.Context, p *process, s *settings.Settings, source, sink map[string]string) error {
	db := &mirror.Database{Source: &database.Source{Kind: config.Postgres, Database: sourceName, Config: source}, Sink: sink}
	if w.db.documents {
		db.Source.Kind = config.MongoDB
	}

	m := mirror.Mirror{
		Name:      sourceName,
		Databases: []*mirror.Database{db},
		Data:      p.dir,
		Settings:  s,
		Out:       io.Discard,
		Log:       w.logOf(p),
		Every:     time.Hour,
		Settle:    time.Millisecond,
	}
	return m.Run(ctx)
}

func (w *world) runNode(ctx context.Context, p *process, s *settings.Settings, _, _ map[string]string) error {
	n, err := node.Start(ctx, node.Options{Settings: s, Log: w.logOf(p)})
	if err != nil {
		return err
	}
	return n.Run(ctx)
}

// processLog adds the messages of a process to the story.
type processLog struct {
	world   *world
	process *process
}

func (l processLog) Write(line []byte) (int, error) {
	if bytes.Contains(line, []byte("logger=rest")) {
		return len(line), nil
	}
	routine := bytes.Contains(line, []byte("level=INFO")) || bytes.Contains(line, []byte("a connector is not complete"))
	if !l.process.dead.Load() && (verbose || !routine) {
		_, message, _ := bytes.Cut(bytes.TrimSpace(line), []byte("level="))
		l.world.note("    %s%s", l.process.prefix(), message)
	}
	return len(line), nil
}

// prefix precedes the messages of a process that is one of several.
func (p *process) prefix() string {
	if p.machine == nil {
		return ""
	}
	return p.machine.name + " "
}

func (w *world) logOf(p *process) slog.Handler { return slog.NewTextHandler(processLog{w, p}, nil) }

// stop ends the process as SIGTERM does.
func (w *world) stop() {
	w.process.stop()
	for deadline := time.Now().Add(finishWithin); !w.process.ended.Load(); time.Sleep(tick) {
		if time.Now().After(deadline) {
			w.fatal("the process does not stop")
		}
	}
}

// bury kills the process, and returns a copy of its data directory as a crash would have left it.
func (w *world) bury() (dir string) {
	w.process.kill()
	dir = w.copyOf(w.process.dir)
	w.process.stop()
	return dir
}

// supervise does the work of a service manager.
func (w *world) supervise() {
	switch p := w.process; {
	case p.dead.Load():
		w.note("the process has crashed, and starts again")
		w.start(w.bury())
	case !p.ended.Load():
	case time.Since(w.disturbed) > 5*time.Second:
		w.fatal("the process has ended without a cause: %v", p.err)
	default:
		w.note("the process has ended, and starts again: %v", p.err)
		w.start(p.dir)
	}
}

// try sends a request to the present process.
func (w *world) try(method, path string, body, out any) error {
	return w.process.request(method, path, body, out)
}

// request sends a request to a process, and decodes the answer into out unless that is nil.
func (p *process) request(method, path string, body, out any) error {
	var text []byte
	if body != nil {
		text, _ = json.Marshal(body) // the bodies are maps of texts and numbers
	}
	req, err := http.NewRequest(method, "http://"+restAddress+path, bytes.NewReader(text))
	if err != nil {
		return err
	}

	req.Header.Set("Content-Type", "application/json")
	resp, err := p.client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()

	text, err = io.ReadAll(resp.Body)
	switch {
	case err != nil:
		return err
	case p.dead.Load():
		return errDead
	case resp.StatusCode >= 300:
		return fmt.Errorf("%s %s: %s", method, path, text)
	case out == nil:
		return nil
	}

	return json.Unmarshal(text, out)
}

// call repeats a request until it succeeds.
func (w *world) call(method, path string, body, out any) {
	w.await(func() error { return w.try(method, path, body, out) })
}
