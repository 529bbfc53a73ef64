package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"sluice.io/sluice/cmd/sluice/settings"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/connectors/schemaregistry"
	"sluice.io/sluice/coordinator/peer"
	"sluice.io/sluice/internal/lake/iceberg/catalog"
	"sluice.io/sluice/internal/lake/iceberg/publisher"
	"sluice.io/sluice/internal/sys/memshare"
)

// Finding is one line of a diagnosis. Problem is empty when all is well.
type Finding struct {
	What    string `json:"what"`
	Note    string `json:"note,omitempty"`
	Problem string `json:"problem,omitempty"`
	// Caveat marks a Note about something that works only with a restriction.
	Caveat bool `json:"caveat,omitempty"`
}

// Diagnose checks the settings of a node without starting it. If a node runs in their data folder, what that one uses is no problem.
func Diagnose(ctx context.Context, s *settings.Settings) []Finding {
	return diagnose(ctx, s, HolderOf(s), nil)
}

func portOf(addr string) string { return addr[strings.LastIndexByte(addr, ':')+1:] }

// examine checks this node: the settings that it runs with, and its place in the cluster.
func (n *Node) examine(ctx context.Context) any {
	s := n.o.Settings
	out := diagnose(ctx, s, &Holder{}, n.clients.direct)
	out = append(out, n.publishing.diagnose(ctx)...)
	cluster := Finding{What: "cluster", Note: "this node is a member and knows the leader"}
	if err := n.health(ctx); err != nil {
		cluster.Problem = err.Error()
	} else if err := n.coord.Sync(ctx); err != nil {
		cluster.Problem = "no leader answers: " + err.Error() + "; sluice cluster status shows the members"
	}

	out = append(out, cluster)
	for _, problem := range n.problems(ctx) {
		if !slices.ContainsFunc(out, func(f Finding) bool { return f.Problem == problem }) {
			out = append(out, Finding{What: "cluster", Problem: problem})
		}
	}

	for _, c := range n.coord.Connectors() {
		if own := config.OwnLake(c.Config); own != "" && !config.HasReference(own) && n.isOtherLake(ctx, own) {
			out = append(out, Finding{
				What: "lake.url",
				Note: fmt.Sprintf("queries read the node's lake, not that of connector %s, which is %s",
					c.Name, config.Hide("lake.url", own)),
			})
		}
	}

	return append(out, n.diagnoseFieldIDs(ctx)...)
}

// isOtherLake reports whether the node has a lake, and a URL names another one.
func (n *Node) isOtherLake(ctx context.Context, url string) bool {
	if n.o.Settings.LakeURL == "" {
		return false
	}
	own, err := n.lakes.get(ctx, n.o.Settings.LakeURL)
	if err != nil {
		return false // another finding says so
	}
	other, err := n.lakes.get(ctx, url)
	return err == nil && other.URL() != own.URL()
}

// diagnose checks settings. direct is nil unless they are those of a running node with direct sources.
func diagnose(ctx context.Context, s *settings.Settings, running *Holder, direct kafka.Direct) []Finding {
	var out []Finding
	add := func(what, note string, err error) {
		f := Finding{What: what, Note: note}
		if err != nil {
			f.Problem = err.Error()
		}
		out = append(out, f)
	}

	for _, w := range s.Warnings {
		add("environment", "", fmt.Errorf("%s", w))
	}

	const inUse = ", in use by the running node"
	mirror := s.Mirror.HasDatabases()
	switch {
	case running != nil:
		add("data.dir", s.DataDir+inUse, nil)
	case mirror:
		out = append(out, Finding{What: "mirror.data", Note: s.Mirror.Data, Problem: probeFolder(nearestExisting(s.Mirror.Data))})
	default:
		lock, err := LockDir(s.DataDir, "--data-dir (data.dir)")
		add("data.dir", s.DataDir, err)
		if lock != nil {
			if err := checkMembers(s); err != nil {
				add("members", "", err)
			}
			lock.Close()
		}
	}

	has := cmp.Or(running, &Holder{})
	for _, p := range []struct{ setting, addr, has string }{
		{"rest.listen", s.RESTListen, has.RESTListen}, {"peer.listen", s.PeerListen, has.PeerListen},
	} {
		ln, err := net.Listen("tcp", p.addr)
		switch {
		case err == nil:
			ln.Close()
			add(p.setting, p.addr, nil)
		case running != nil && errors.Is(err, syscall.EADDRINUSE) && (p.has == "" || portOf(p.has) == portOf(p.addr)):
			add(p.setting, p.addr+inUse, nil)
		default:
			add(p.setting, p.addr, &ListenError{Setting: p.setting, Address: p.addr, Err: err})
		}
	}

	if s.PeerTLS != (peer.TLSFiles{}) {
		add("peer.tls", s.PeerTLS.Cert, checkPeerTLS(s))
	}

	if _, err := checkAccess(s, slog.New(slog.DiscardHandler)); err != nil {
		add("access", "", err)
	} else if open := Openness(s); open != "" {
		add("access", "open: "+open, nil)
	} else {
		add("access", closedText(s), nil)
	}

	if _, err := restTLS(s.RESTTLS, slog.New(slog.DiscardHandler)); err != nil {
		add("rest.tls", "", err)
	}
	n := &Node{o: Options{Settings: s}, log: slog.New(slog.DiscardHandler), lakes: &lakes{}}
	defer func() { _ = n.lakes.close() }()
	n.loadMemory()

	base := kafka.Properties(s.Kafka)
	n.clients = newClients(base, kafka.NewBudget(1<<20), n.log)
	defer n.clients.close()

	n.clients.direct = direct
	note, err := n.diagnoseBroker(ctx)
	add("kafka.bootstrap.servers", note, err)
	for _, k := range base.Unknown() {
		add("kafka."+k, "", errors.New(unknownProperty(k)))
	}

	d := n.defaults()
	for _, p := range schemaregistry.Reach(ctx, &config.Sink{KeyConverter: d.KeyConverter, ValueConverter: d.ValueConverter}) {
		add(p.Key, "", errors.New(p.Reason))
	}

	switch dir, local := localPath(s.LakeURL); {
	case s.LakeURL == "":
		add("lake.url", "not set: connectors must name their own", nil)
	case mirror && local && running == nil:
		out = append(out, Finding{What: "lake.url", Note: s.LakeURL, Problem: probeFolder(nearestExisting(dir))})
	default:
		add("lake.url", config.Hide("lake.url", s.LakeURL), n.checkLake(ctx, s.LakeURL))
	}

	if w := mountWarning(s.LakeURL); w != "" && !mirror { // A mirror is the only writer of its lake.
		out = append(out, Finding{What: "lake.url", Problem: w})
	}
	if c, _ := catalog.Open(s.Catalog); c != nil { // the settings are checked
		add("catalog.url", s.Catalog.URL, c.Check(ctx))
	}

	if s.Catalog.IsIceberg() {
		own := publisher.Destination{Lake: s.LakeURL, Catalog: s.Catalog}
		err := n.checkCatalog(ctx, own, s.CatalogEntries, []string{s.Catalog.Prefix + "silver"})
		out = append(out, catalogFinding(s.Catalog.URL, err))
	}

	out = append(out, diagnoseMemory(s))
	if host, err := os.Hostname(); err == nil {
		add("node.id", fmt.Sprintf("%s on %s", s.NodeID, host), nil)
	}
	return out
}

// catalogFinding describes the result of checkCatalog.
func catalogFinding(note string, err error) Finding {
	f := Finding{What: "catalog.url", Note: note, Caveat: errors.Is(err, catalog.ErrUnchecked)}
	if f.Caveat {
		f.Note += ": " + err.Error()
	} else if err != nil {
		f.Problem = err.Error()
	}
	return f
}

// diagnoseMemory describes memory.limit. A small one is enough for little traffic, so its warning is only a note.
func diagnoseMemory(s *settings.Settings) Finding {
	f := Finding{What: "memory.limit", Note: fmt.Sprintf("%d MiB", s.MemoryLimit>>20)}
	if s.MemoryLimit < memshare.Ample {
		f.Note = s.MemoryWarning()
	} else {
		f.Problem = s.MemoryWarning()
	}
	return f
}

// diagnoseBroker checks the Kafka cluster of the settings, and describes it.
func (n *Node) diagnoseBroker(ctx context.Context) (note string, err error) {
	checked := n.clients.base
	note = checked["bootstrap.servers"]
	switch {
	case n.clients.direct != nil:
		note = "not needed, since the sources are direct"
		checked = checked.WithoutBroker()
	case note == "" && n.o.Settings.Mirror.HasDatabases():
		return "not needed by a mirror", checkProperties(checked.WithoutBroker())
	}

	if err := checkProperties(checked); err != nil {
		return note, err
	}
	if err := n.checkBroker(ctx); err != nil {
		return note, err
	}

	client, err := n.clients.get(ctx, &config.Sink{})
	if err != nil {
		return note, err
	}
	topics, err := client.MatchingTopics(ctx, ".*")
	if err == nil {
		note = fmt.Sprintf("%s, %d topics", note, len(topics))
	}

	remarks, err := silentBrokers(ctx, client, topics)
	return note + remarks, err
}

// nearestExisting returns a path, or else the directory in which it would be created. A check must not create the directories of a mirror:
// they might belong to another user than its service, and the mirror notices by their absence that it is new or has lost its lake.
func nearestExisting(path string) string {
	for {
		_, err := os.Stat(path)
		if !errors.Is(err, fs.ErrNotExist) || filepath.Dir(path) == path {
			return path
		}
		path = filepath.Dir(path)
	}
}
