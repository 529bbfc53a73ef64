package properties

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"os"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice.io/sluice/cmd/sluice/cli"
	"sluice.io/sluice/cmd/sluice/node"
	"sluice.io/sluice/cmd/sluice/settings"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/sys/testhook"
	"sluice.io/sluice/internal/testkit/icebergrest"
)

// These hosts exist only for web.
const nodeHost, catalogHost = "node.invalid", "catalog.invalid"

var verbose = os.Getenv("SLUICE_TEST_LOG") != ""

// web serves http.DefaultTransport, which the command line and the clients of catalogs use. It opens no socket.
var web transport

type transport struct{ site atomic.Pointer[site] }

func (t *transport) RoundTrip(r *http.Request) (*http.Response, error) {
	s := t.site.Load()
	switch r.URL.Host {
	case nodeHost:
		if s.isRemote {
			r = r.Clone(r.Context())
			r.URL.Host = "127.0.0.1:8083"
			r.Host = r.URL.Host
			return (&http.Transport{DialContext: s.listeners.DialContext, DisableKeepAlives: true}).RoundTrip(r)
		}
		return s.node.Client().Transport.RoundTrip(r)
	case catalogHost:
		if r.Body == nil {
			r = r.Clone(r.Context())
			r.Body = http.NoBody
		}
		return s.catalog.RoundTrip(r)
	}

	return nil, fmt.Errorf("the simulation has no host %s", r.URL.Host)
}

// site is a node with a broker, a lake and a catalog, all in memory.
type site struct {
	network  kfake.VirtualNetwork
	broker   *kfake.Cluster
	producer *kgo.Client
	lake     *lake
	catalog  icebergrest.Fake
	dir      string
	node     *node.Node
	stopNode func()

	// flags are further settings of the node, and listeners is the network of its ports.
	flags     map[string]string
	listeners *kfake.VirtualNetwork
	// isRemote makes web use the node's port. Its own requests, which web sends otherwise, need no confirmations.
	isRemote bool
}

// newSite starts a site, which ends with the test. The broker's port is reserved, in case a connection bypasses the simulated network.
func newSite(t *testing.T, port int) *site {
	s := &site{lake: &lake{Bucket: mem.New("lake")}}
	web.site.Store(s)
	registry.reset()
	t.Cleanup(func() { time.Sleep(time.Hour) }) // for goroutines that end with a timeout

	var err error
	s.dir, err = os.MkdirTemp("/dev/shm", "sluice-laws-")
	if err != nil {
		s.dir = t.TempDir()
	}
	t.Cleanup(func() { must(os.RemoveAll(s.dir)) })

	// Compaction would leave a decompressor whose finalizer runs outside the simulation, which testing/synctest forbids.
	s.broker, err = kfake.NewCluster(kfake.Ports(port), kfake.ListenFn(s.network.Listen),
		kfake.BrokerConfigs(map[string]string{"log.cleaner.backoff.ms": "1000000000"}))
	must(err)
	t.Cleanup(s.broker.Close)
	for i, topic := range topics {
		must(s.broker.CreateTopic(topic, partitions[i], nil))
	}

	s.producer, err = kgo.NewClient(kgo.SeedBrokers(s.broker.ListenAddrs()...), kgo.Dialer(s.network.DialContext),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()))
	must(err)
	t.Cleanup(s.producer.Close)

	s.startNode()
	t.Cleanup(func() { s.stopNode() })
	return s
}

func (s *site) startNode() {
	flags := map[string]string{
		"node.id":                 "n",
		"data.dir":                s.dir,
		"memory.limit":            "4GiB",
		"rest.listen":             "127.0.0.1:8083",
		"peer.listen":             "127.0.0.1:8093",
		"kafka.bootstrap.servers": s.broker.ListenAddrs()[0],
	}
	maps.Copy(flags, s.flags)

	loaded, err := settings.Load(settings.Sources{Flags: flags})
	must(err)
	loaded.LakeURL = s.lake.URL()

	log := slog.DiscardHandler
	if verbose {
		log = slog.NewTextHandler(os.Stdout, nil)
	}

	ctx := testhook.With(context.Background(), func(context.Context, string) (objstore.Bucket, error) { return s.lake, nil })
	s.listeners = new(kfake.VirtualNetwork)
	ctx = testhook.With[testhook.Listen](ctx, s.listeners.Listen)
	ctx = testhook.With[testhook.Dial](ctx, s.network.DialContext)
	s.node, err = node.Start(ctx, node.Options{Settings: loaded, Log: log})
	must(err)

	ctx, stop := context.WithCancel(ctx)
	stopped := make(chan error)
	go func() { stopped <- s.node.Run(ctx) }()
	s.stopNode = func() {
		stop()
		must(<-stopped)
	}
	<-s.node.Ready()
}

// request returns the status and the body of the node's answer.
func (s *site) request(method, path string, body []byte) (int, []byte) {
	r, err := http.NewRequest(method, "http://"+nodeHost+path, strings.NewReader(string(body)))
	must(err)
	r.Header.Set("Content-Type", "application/json")

	answer, err := s.node.Client().Do(r)
	must(err)
	defer answer.Body.Close()

	text, err := io.ReadAll(answer.Body)
	must(err)
	return answer.StatusCode, text
}

func (s *site) get(path string, out any) {
	status, text := s.request("GET", path, nil)
	if status != http.StatusOK {
		panic(fmt.Sprintf("GET %s: %s", path, text))
	}
	must(json.Unmarshal(text, out))
}

var (
	shellWord  = regexp.MustCompile(`(?:'[^']*'|\\.|[^\s'\\])+`)
	shellQuote = regexp.MustCompile(`'([^']*)'|\\(.)`)
)

// command runs a line that begins with "sluice".
func (s *site) command(line string) error {
	_, err := s.output(line)
	return err
}

// output is like command, and also returns what the command has printed.
func (s *site) output(line string) (string, error) {
	words := shellWord.FindAllString(line, -1)
	for i, word := range words {
		words[i] = shellQuote.ReplaceAllString(word, "$1$2")
	}

	var output strings.Builder
	streams := cli.Streams{In: strings.NewReader(""), Out: &output, Err: &output}
	if cli.Main(streams, []string{"SLUICE_URL=http://" + nodeHost, "HOME=" + s.dir}, words[1:], "") != 0 {
		return "", fmt.Errorf("`%s` fails: %s", line, &output)
	}
	return output.String(), nil
}

// must is for errors of the test's own machinery.
func must(err error) {
	if err != nil {
		panic(err)
	}
}
