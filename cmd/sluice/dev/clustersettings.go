package dev

import (
	"fmt"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"sluice.io/sluice/cmd/sluice/settings"
)

const (
	// nodeSlots is the number of nodes that get a settings file. With more, the default REST ports would reach the default peer ports.
	nodeSlots = 10
	// maxNodes leaves a slot for a node that the user adds.
	maxNodes = nodeSlots - 1
)

// Cluster describes the node processes of a run.
type Cluster struct {
	nodes   int
	given   map[string]string // the user's settings, which apply to all nodes
	environ []string
}

// NewCluster checks that a number of nodes can run with the user's settings.
func NewCluster(nodes int, src settings.Sources) (*Cluster, error) {
	if nodes < 1 || nodes > maxNodes {
		return nil, fmt.Errorf("--nodes is %d: use a number from 1 to %d", nodes, maxNodes)
	}
	given, err := src.Given()
	if err != nil {
		return nil, err
	}

	for _, name := range []string{"node.id", "rest.advertised", "peer.advertised"} {
		if given[name] != "" {
			return nil, fmt.Errorf("%s cannot be combined with --nodes, because each node gets its own: remove the setting", name)
		}
	}

	for _, name := range []string{"rest.tls.cert", "access.users", "access.tokens", "access.oidc.issuer"} {
		if given[name] != "" {
			return nil, fmt.Errorf("%s cannot be combined with --nodes, because the sample calls its nodes without TLS or credentials: "+
				"remove the setting, or run the nodes with `sluice serve`", name)
		}
	}
	return &Cluster{nodes: nodes, given: given, environ: src.Environ}, nil
}

// planNodes returns all nodes that may run, with their own settings.
func (o Options) planNodes() ([]*clusterNode, error) {
	nodes := make([]*clusterNode, nodeSlots)
	for i := range nodes {
		id := "n" + strconv.Itoa(i+1)
		n := &clusterNode{id: id, dir: filepath.Join(o.Data, id)}
		n.settings = map[string]string{
			"memory.limit":     fmt.Sprintf("%dMiB", o.Settings.MemoryLimit>>20/int64(o.Cluster.nodes)), // they share the machine
			"shutdown.timeout": nodeShutdownTimeout.String(),
			"log.level":        "warn", // at info, the requests of the view would fill the log
			"log.format":       "text",
			"lake.check":       "false",
			"access.required":  strconv.FormatBool(o.Settings.AccessRequired), // the sample has another default in the image
		}

		maps.Copy(n.settings, o.Cluster.given)
		n.settings["node.id"] = id
		n.settings["data.dir"] = n.dir
		n.settings["lake.url"] = o.Settings.LakeURL
		n.settings["kafka.bootstrap.servers"] = o.Settings.Kafka["bootstrap.servers"]
		nodes[i] = n
	}

	return nodes, assignPorts(nodes, map[string]string{
		"rest.listen":  o.Settings.RESTListen,
		"peer.listen":  o.Settings.PeerListen,
		"mysql.listen": o.Settings.MySQLListen,
	})
}

// assignPorts gives the nodes consecutive ports for each setting in first, or free ones if its port is 0.
func assignPorts(nodes []*clusterNode, first map[string]string) error {
	var reserved []net.Listener // they stay open until the end, so that no port is chosen twice
	defer func() {
		for _, l := range reserved {
			_ = l.Close()
		}
	}()

	for name, address := range first {
		if address == "" {
			continue
		}
		base, err := net.ResolveTCPAddr("tcp", address)
		if err != nil {
			return fmt.Errorf("%s is %s: %w", name, address, err)
		}

		for i, n := range nodes {
			own := net.TCPAddr{IP: base.IP, Port: base.Port + i}
			if base.Port == 0 {
				l, err := net.ListenTCP("tcp", base)
				if err != nil {
					return fmt.Errorf("%s is %s: %w", name, address, err)
				}
				reserved = append(reserved, l)
				own.Port = l.Addr().(*net.TCPAddr).Port
			}

			n.settings[name] = own.String()
		}
	}

	return nil
}

// writeSettings writes the settings file of each node. They all find the cluster through seeds.
func writeSettings(nodes, seeds []*clusterNode) error {
	var join []string
	for _, n := range seeds {
		join = append(join, n.address("peer.listen"))
	}

	for _, n := range nodes {
		n.settings["cluster.join"] = strings.Join(join, ",")
		n.settings["peer.advertised"] = n.address("peer.listen")
		text, err := yaml.Marshal(n.settings)
		if err == nil {
			err = os.WriteFile(n.settingsFile(), text, 0o600)
		}
		if err != nil {
			return fmt.Errorf("write the settings of node %s: %w", n.id, err)
		}
	}

	return nil
}

// environFor returns the user's environment without the variables that would override a node's settings file.
func (c *Cluster) environFor(n *clusterNode) []string {
	environ := append([]string{}, c.environ...) // to exec, nil would mean the environment of this process
	for name := range n.settings {
		prefix := settings.Definition{Name: name}.Env() + "="
		environ = slices.DeleteFunc(environ, func(variable string) bool { return strings.HasPrefix(variable, prefix) })
	}
	return environ
}
