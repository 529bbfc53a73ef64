package node

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"uuid"

	"sluice.io/sluice/cmd/sluice/settings"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/connectors/schemaregistry"
	"sluice.io/sluice/coordinator/peer"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/iceberg/publisher"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/blob"
	"sluice.io/sluice/internal/lake/objstore/cache"
	"sluice.io/sluice/internal/lake/objstore/file"
	"sluice.io/sluice/internal/lake/objstore/middleware"
	"sluice.io/sluice/internal/lake/objstore/stores"
	"sluice.io/sluice/internal/sys/topdir"
)

// checkProperties returns what is wrong with the settings under kafka., without connecting.
func checkProperties(p kafka.Properties) error {
	var errs []error
	for _, err := range kafka.Check(p) {
		if c, ok := errors.AsType[*kafka.ConfigError](err); ok {
			err = &kafka.ConfigError{Key: "kafka." + c.Key, Value: c.Value, Problem: c.Problem}
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// unknownProperty returns a warning about an unknown Kafka property, and the one that was probably meant.
func unknownProperty(k string) string {
	text := "unknown Kafka property; it has no effect"
	if meant := kafka.Meant(k); meant != "" {
		text += "; did you mean kafka." + meant + "?"
	}
	return text
}

// checkPeerTLS returns what is wrong with the files for TLS between nodes, before another node refuses them.
func checkPeerTLS(s *settings.Settings) error {
	if s.PeerTLS == (peer.TLSFiles{}) {
		return nil
	}
	_, err := s.PeerTLS.Load()
	return err
}

// checkSurroundings checks that the lake and the broker in the settings can be reached. A node that has a Raft log
// already had the right settings once, and it is needed for its vote and its REST API. So it starts anyway, and its probes
// report problems later.
func (n *Node) checkSurroundings(ctx context.Context) error {
	if _, err := os.Stat(filepath.Join(n.o.Settings.DataDir, "raft")); err == nil {
		return nil
	}

	if !n.isMirror() {
		n.log.Info("connecting to Kafka and the lake", "brokers", n.o.Settings.Kafka["bootstrap.servers"])
	}

	probes := []*probe{n.lakeProbe, n.kafkaProbe}
	if url := n.o.Settings.LakeURL; n.keepsRecord() && len(n.o.Settings.ClusterJoin) > 0 && !n.o.Settings.AcceptsAnyLake {
		// Only the other nodes know whether this is the cluster's lake, so the test of writing must wait for them.
		if _, problem := n.lakes.probeReading(ctx, url); problem != "" {
			return n.lakeError(ctx, url, problem)
		}
		n.lakeProbe.awaitsPeers = true
		probes = []*probe{n.kafkaProbe}
	}

	for _, p := range probes {
		if err := p.contact(ctx); err != nil {
			return err
		}
		p.note(nil)
	}

	return nil
}

// checkBroker checks that the broker in the settings can be reached.
func (n *Node) checkBroker(ctx context.Context) error {
	limited, cancel := context.WithTimeout(ctx, contactTimeout)
	defer cancel()

	_, err := n.clients.get(limited, &config.Sink{})
	switch {
	case err == nil:
		return nil
	case errors.Is(ctx.Err(), context.Canceled):
		return fmt.Errorf("stopped while connecting to Kafka: %w", ctx.Err())
	}
	return fmt.Errorf("kafka: %w (security.protocol and the credentials under kafka. must match that listener)", err)
}

// checkLake checks that the default lake can be read and, if it is local, written.
func (n *Node) checkLake(ctx context.Context, url string) error {
	if url == "" {
		return nil
	}
	return n.lakeError(ctx, url, n.lakes.probe(ctx, url))
}

// lakeError returns the error for the result of a probe.
func (n *Node) lakeError(ctx context.Context, url, problem string) error {
	switch {
	case problem == "":
		return nil
	case errors.Is(ctx.Err(), context.Canceled):
		return fmt.Errorf("stopped while connecting to the lake: %w", ctx.Err())
	case n.memory.IsMissing():
		return errors.New(problem) // It names the addresses.
	}

	return fmt.Errorf("lake.url is %q: %s", url, problem)
}

// reach checks the services that a connector's configuration names, for validation.
func (n *Node) reach(ctx context.Context, s *config.Sink) []config.Problem {
	var out []config.Problem
	if p := n.reachLake(ctx, s); p != "" {
		out = append(out, config.Problem{Key: "lake.url", Reason: p})
	}
	out = append(out, schemaregistry.Reach(ctx, s)...)
	out = append(out, n.reachBroker(ctx, "consumer.override.", s.ConsumerOverride)...)
	out = append(out, n.reachBroker(ctx, "producer.override.", s.ProducerOverride)...)
	return append(out, n.reachBroker(ctx, "admin.override.", s.AdminOverride)...)
}

// reachLake returns what is wrong with a connector's lake, or "". It does not contact the node's lake, or the one that the connector has
// already, because their outage is no fault of the configuration.
func (n *Node) reachLake(ctx context.Context, s *config.Sink) string {
	stored, _ := n.coord.Connector(s.Name) // A new connector has no lake yet.
	if s.LakeURL != n.o.Settings.LakeURL && s.LakeURL != config.OwnLake(stored.Config) {
		return n.lakes.probe(ctx, s.LakeURL)
	}

	if err := n.lakes.check(ctx, s.LakeURL); err != nil {
		return err.Error()
	}
	return ""
}

// reachBroker checks a Kafka client with properties of its own. The node's own broker was checked when the node
// started.
func (n *Node) reachBroker(ctx context.Context, prefix string, over map[string]string) []config.Problem {
	if len(over) == 0 {
		return nil
	}
	var out []config.Problem
	props := n.clients.base.With(over)
	checked := props
	if n.direct != nil && props["bootstrap.servers"] == "" {
		checked = props.WithoutBroker()
	}

	for _, err := range kafka.Check(checked) {
		key := prefix + "bootstrap.servers"
		if c, ok := errors.AsType[*kafka.ConfigError](err); ok {
			key = prefix + c.Key
		}
		out = append(out, config.Problem{Key: key, Reason: err.Error()})
	}

	if len(out) > 0 {
		return out
	}
	names := slices.Sorted(maps.Keys(over))
	login := slices.IndexFunc(names, func(name string) bool { return strings.HasPrefix(name, "sasl.") })

	if over["bootstrap.servers"] != "" {
		if _, err := n.clients.dial(ctx, props); err != nil {
			out = append(out, config.Problem{Key: prefix + "bootstrap.servers", Reason: err.Error()})
		}
	} else if login >= 0 { // it is not the connector's fault if the node's brokers are down
		if _, err := n.clients.dial(ctx, props); errors.Is(err, kafka.ErrAuthorization) {
			out = append(out, config.Problem{Key: prefix + names[login], Reason: err.Error()})
		}
	}

	return out
}

// lakes keeps the lakes open that REST needs.
type lakes struct {
	journal *publisher.Journal // nil: changes are not recorded
	cache   *cache.Cache       // of the node; nil: none
	// guard returns why a lake must not be used; nil: all may.
	guard func(ctx context.Context, url string) error

	// opening is held while a lake is opened, which may take long. The node's probe uses a lake that is open, and must not wait for that.
	opening sync.Mutex

	mu   sync.Mutex
	open map[string]objstore.Bucket
}

// opened returns a lake if it is open, and otherwise nil.
func (l *lakes) opened(url string) objstore.Bucket {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.open[url]
}

func (l *lakes) check(ctx context.Context, url string) error {
	if l.guard == nil {
		return nil
	}
	return l.guard(ctx, url)
}

func (l *lakes) get(ctx context.Context, url string) (objstore.Bucket, error) {
	if err := l.check(ctx, url); err != nil {
		return nil, err
	}
	return l.getUnchecked(ctx, url)
}

func (l *lakes) getUnchecked(ctx context.Context, url string) (objstore.Bucket, error) {
	if b := l.opened(url); b != nil {
		return b, nil
	}

	l.opening.Lock()
	defer l.opening.Unlock()
	if b := l.opened(url); b != nil {
		return b, nil
	}

	b, err := stores.Open(ctx, url)
	if err != nil {
		return nil, err
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	if l.open == nil {
		l.open = map[string]objstore.Bucket{}
	}

	if l.journal != nil {
		b = l.journal.Watch(b)
	}
	b = l.cache.Wrap(b)
	l.open[url] = b
	return b, nil
}

func (l *lakes) close() error {
	l.opening.Lock()
	defer l.opening.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()

	var errs []error
	for _, b := range l.open {
		errs = append(errs, b.Close())
	}
	l.open = nil
	return errors.Join(errs...)
}

// probe returns what is wrong with a lake and the way out, or "".
func (l *lakes) probe(ctx context.Context, url string) string {
	if err := l.check(ctx, url); err != nil {
		return err.Error()
	}
	return l.probeUnchecked(ctx, url)
}

// probeUnchecked is probe without the guard. It writes a test object.
func (l *lakes) probeUnchecked(ctx context.Context, url string) string {
	if path, ok := localPath(url); ok {
		if p := probeFolder(path); p != "" {
			return p
		}
	}
	b, problem := l.probeReading(ctx, url)
	if problem != "" {
		return problem
	}

	if middleware.IsLocal(b) {
		return ""
	}
	// D2 depends on the store's conditional writes. A store that accepts the condition and ignores it would silently
	// lose commits.
	if err := blob.Probe(ctx, b, "_sluice_probe-"+uuid.New().String()); err != nil {
		return err.Error()
	}
	return ""
}

// probeReading is the part of probeUnchecked that writes nothing.
func (l *lakes) probeReading(ctx context.Context, url string) (_ objstore.Bucket, problem string) {
	b, err := l.getUnchecked(ctx, url)
	if err != nil {
		return nil, err.Error()
	}

	for _, err := range b.List(delta.SkimLogs(ctx), "", "") {
		switch {
		case err == nil, errors.Is(err, objstore.ErrNotFound):
		case errors.Is(err, objstore.ErrPermission):
			return nil, fmt.Sprintf("object storage denied access: %v; check the credentials of this process", err)
		case errors.Is(ctx.Err(), context.DeadlineExceeded):
			return nil, fmt.Sprintf("the storage did not answer in time: %v; check that it is running, and that this node can connect to it", err)
		default:
			return nil, fmt.Sprintf("the lake cannot be listed: %v; check that the bucket exists and the address is correct", err)
		}

		break
	}

	return b, ""
}

// mountWarning returns a sentence if a lake is a directory in which this node would see the commits of other machines late.
func mountWarning(url string) string {
	if dir, ok := localPath(url); ok && dir != "" {
		return file.MountWarning(dir)
	}
	return ""
}

func localPath(url string) (string, bool) {
	if rest, ok := strings.CutPrefix(url, "file://"); ok {
		return filepath.FromSlash(rest), true
	}
	return url, !strings.Contains(url, ":")
}

// probeFolder creates the folder of a local lake, like the first table would, and tries to write to it.
func probeFolder(path string) string {
	if info, err := os.Stat(path); err == nil && !info.IsDir() {
		return fmt.Sprintf("%s is a file, but a lake must be a directory", path)
	}
	if err := topdir.Create(path); err != nil {
		return fmt.Sprintf("cannot create the directory: %v", err)
	}

	f, err := os.CreateTemp(path, ".sluice-probe-*")
	if errors.Is(err, fs.ErrPermission) {
		return fmt.Sprintf("no permission to write in %s; grant it to this user, or choose another directory", path)
	}
	if err != nil {
		return fmt.Sprintf("cannot write to %s: %v", path, err)
	}

	_ = f.Close()
	_ = os.Remove(f.Name())
	return ""
}
