package scenarios

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"

	"sluice.io/sluice/cmd/sluice/node"
	"sluice.io/sluice/cmd/sluice/settings"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/sys/testhook"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/expect"
)

const (
	sinkName = "lake"
	salt     = "pepper"
)

var isVerbose = os.Getenv("SLUICE_TEST_LOG") != ""

// commandVersions has the versions that the nodes of earlier releases report.
var commandVersions = map[string]testhook.CommandVersion{"0.12": cluster.VersionSaltedKeys}

// fixture is a node with a broker, a lake and a sink, all in memory.
type fixture struct {
	run
	t      *testing.T
	ctx    context.Context
	dir    string
	broker *broker.Simulated
	// lake is as other programs see it. Only the node's requests meet the faults.
	lake        objstore.Bucket
	faults      faults
	commitReads commitReads

	// nodeURL exists only for web.
	nodeURL string
	process atomic.Pointer[process]

	// options are those of the command start.
	options map[string]string
	// initial has the sink's properties at the start, and file those that its file has now.
	initial, file map[string]string
	// sent has the events of each table in the order of their ids.
	sent map[string][]event
	// shop is nil unless the sink is behind Debezium.
	shop *shop

	// last is the result of the last program, and job will get that of the one in the background.
	last result
	job  chan result

	background sync.WaitGroup
	restarting testhook.Mutex
}

func newFixture(t *testing.T, r run) *fixture {
	f := &fixture{run: r, t: t, ctx: context.Background(), lake: mem.New("lake"), sent: map[string][]event{}}

	var err error
	f.dir, err = os.MkdirTemp("/dev/shm", "sluice-stories-") // Raft syncs its log, which is slow on a disk.
	if err != nil {
		f.dir = t.TempDir()
	}
	t.Cleanup(func() { f.must(os.RemoveAll(f.dir)) })

	f.nodeURL = web.serve(f)
	f.broker = broker.StartSimulated(t, kfake.Ports(r.brokerPort))
	for topic, count := range partitionCounts {
		f.broker.Topic(topic, count)
	}
	return f
}

func (f *fixture) must(err error) {
	f.t.Helper()
	expect.NoError(f.t, err)
}

// tables returns the names of the tables for which the layout has events.
func (f *fixture) tables() []string {
	if f.hasSiblings {
		return []string{"views", "carts", "logins"}
	}
	return []string{"views"}
}

// cutOptions separates the words --NAME and --NAME=VALUE from the others.
func cutOptions(args []string) (options map[string]string, others []string) {
	options = map[string]string{}
	for _, word := range args {
		option, isOption := strings.CutPrefix(word, "--")
		if !isOption {
			others = append(others, word)
			continue
		}

		name, value, hasValue := strings.Cut(option, "=")
		if !hasValue {
			value = "true"
		}
		options[name] = value
	}

	return options, others
}

// start starts the node, creates the sink, and gives each table its first twelve rows.
func (f *fixture) start(args []string) {
	f.options, args = cutOptions(args)
	f.startNode()
	f.t.Cleanup(func() {
		f.faults.end()
		f.background.Wait()
		f.process.Load().kill()
	})

	f.createSink(args)
	if f.options["empty"] != "" {
		return
	}

	f.putEvents([]string{"3", "--topic=web", `{"at":"1999-01-01T00:00:00Z"}`})
	f.produce([]string{"6", "--topic=web"})
	f.produce([]string{"3", "--topic=app"})
	if f.initial["cdc.format"] == "append" {
		for _, table := range f.tables() {
			f.regroup(table, 3)
		}
	}
}

func (f *fixture) createSink(properties []string) {
	f.file = map[string]string{
		"connector.class":                "LakehouseSink",
		"topics":                         "web,app",
		"cdc.format":                     "append",
		"value.converter.schemas.enable": "false",
		"silver.path":                    "silver/views",
		"silver.columns.mask.salt":       salt,
	}

	if f.hasBronze {
		f.file["bronze.retention.ms"] = "31536000000" // Stories do not wait for a year, but use the command expire.
	} else {
		f.file["bronze.enabled"] = "false"
	}

	if f.hasSiblings {
		f.file["silver.path"] = "silver/${table}"
		f.file["format.append.table.field"] = "kind"
	}

	f.editFile(properties)
	if f.options["file"] == "" {
		f.request("PUT", "/connectors/"+sinkName+"/config", f.file, new(any))
	}
	f.request("GET", "/connectors/"+sinkName+"/config", nil, &f.initial)
}

// createTwin creates a second sink with the same properties, but with bronze. Its table has its name.
func (f *fixture) createTwin(args []string) {
	name, properties := args[0], maps.Clone(f.file)
	properties["bronze.enabled"] = "true"
	properties["bronze.path"] = name + "/${topic}"
	properties["silver.path"] = "silver/" + name
	f.request("PUT", "/connectors/"+name+"/config", properties, new(any))
}

// editFile changes the sink's file. The node reads it only after start --file.
func (f *fixture) editFile(properties []string) {
	for _, property := range properties {
		name, value, _ := strings.Cut(property, "=")
		f.file[name] = value
	}
	maps.DeleteFunc(f.file, func(_, value string) bool { return value == "" })

	if f.options["file"] != "" {
		text := toJSON(map[string]any{"name": sinkName, "config": f.file})
		f.must(os.MkdirAll(f.connectorsDir(), 0o700))
		f.must(os.WriteFile(filepath.Join(f.connectorsDir(), "lake.json"), []byte(text), 0o600))
		pass(4 * time.Second)
	}
}

func (f *fixture) connectorsDir() string { return filepath.Join(f.dir, "connectors") }

// process is the node from its start until it is killed.
type process struct {
	node *node.Node
	// ports is the network on which it listens.
	ports *kfake.VirtualNetwork
	// withStandIns gives a context the simulated lake and network.
	withStandIns func(context.Context) context.Context
	isDead       atomic.Bool
	stop         func()
}

var errDead = errors.New("the node was killed")

// kill ends the process without another request to the lake.
func (p *process) kill() {
	p.isDead.Store(true)
	p.stop()
}

func (f *fixture) nodeOptions() node.Options {
	flags := map[string]string{
		"node.id":                 "n",
		"data.dir":                filepath.Join(f.dir, "data"),
		"memory.limit":            "4GiB",
		"shutdown.timeout":        "2s",
		"rest.listen":             restAddress,
		"peer.listen":             "127.0.0.1:8093",
		"kafka.bootstrap.servers": f.broker.Servers(),
	}
	if f.options["file"] != "" {
		flags["connectors.dir"] = f.connectorsDir()
	}

	if limit := f.options["memory"]; limit != "" {
		flags["memory.limit"] = limit
	}

	options := node.Options{Settings: expect.Must(settings.Load(settings.Sources{Flags: flags}))}
	options.Settings.LakeURL = f.lake.URL()
	if isVerbose {
		options.Log = slog.NewTextHandler(os.Stdout, nil)
	}
	return options
}

func (f *fixture) startNode() {
	p := &process{ports: new(kfake.VirtualNetwork)}
	lake, version := f.lakeOf(p), commandVersions[f.options["oldest-node"]]
	p.withStandIns = func(ctx context.Context) context.Context {
		ctx = testhook.With(ctx, func(context.Context, string) (objstore.Bucket, error) { return lake, nil })
		ctx = testhook.With[testhook.Listen](ctx, p.ports.Listen)
		ctx = testhook.With[testhook.Dial](ctx, f.broker.Network.DialContext)
		return testhook.With(ctx, version)
	}

	ctx, cancel := context.WithCancel(p.withStandIns(f.ctx))
	p.node = expect.Must(node.Start(ctx, f.nodeOptions()))

	var running sync.WaitGroup
	running.Go(func() { expect.Nil(f.t, p.node.Run(ctx), "the error of the node") })
	p.stop = func() {
		cancel()
		running.Wait()
	}

	f.process.Store(p)
	<-p.node.Ready()
}

// restart kills the node, and starts it again. It takes the options of start, and --after=DURATION.
func (f *fixture) restart(args []string) {
	f.restarting.Lock()
	defer f.restarting.Unlock()

	f.process.Load().kill()
	options, _ := cutOptions(args)
	maps.Copy(f.options, options)
	if downtime := options["after"]; downtime != "" {
		time.Sleep(expect.Must(time.ParseDuration(downtime)))
	}
	f.startNode()
}

const restAddress = "127.0.0.1:8083"

// web serves http.DefaultTransport, which the command line uses. It opens no socket.
var web transport

type transport struct {
	count atomic.Int64
	// fixtures has those that are running, by their host names.
	fixtures sync.Map
}

// serve gives a fixture a URL of its own, until its test ends.
func (t *transport) serve(f *fixture) (url string) {
	host := fmt.Sprintf("node%d.invalid", t.count.Add(1))
	t.fixtures.Store(host, f)
	f.t.Cleanup(func() { t.fixtures.Delete(host) })
	return "http://" + host
}

func (t *transport) RoundTrip(r *http.Request) (*http.Response, error) {
	found, _ := t.fixtures.Load(r.URL.Hostname())
	f, isRunning := found.(*fixture)
	if !isRunning {
		return nil, fmt.Errorf("no story has the host %s", r.URL.Host)
	}

	p := f.process.Load()
	if p.isDead.Load() {
		return nil, errDead
	}

	if r.URL.Port() != "" { // Unlike the node's own requests, those at its port need confirmations.
		r = r.Clone(r.Context())
		r.URL.Host = restAddress
		r.Host = restAddress
		return (&http.Transport{DialContext: p.ports.DialContext, DisableKeepAlives: true}).RoundTrip(r)
	}
	return p.node.Client().Transport.RoundTrip(r.WithContext(p.withStandIns(r.Context())))
}
