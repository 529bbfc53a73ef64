// Package controlplanetest has clusters that tests set by hand, for the answers about their connectors.
package controlplanetest

import (
	"context"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/controlplane"
)

// Topic is the topic whose silver table the gold connectors of Configured read.
const Topic = "shop.public.orders"

// Agreed is a class.Cluster that the test sets by hand.
type Agreed struct {
	class.Cluster
	All       []cluster.Connector
	AllTopics []cluster.Topic // of every connector
	Notices   notice.List
}

// Connectors implements class.Cluster.
func (a *Agreed) Connectors() []cluster.Connector { return a.All }

// Topics implements class.Cluster.
func (a *Agreed) Topics(string) []cluster.Topic { return a.AllTopics }

// Status implements class.Cluster.
func (a *Agreed) Status(name string) (cluster.ConnectorStatus, error) {
	return cluster.ConnectorStatus{Name: name}, nil
}

// Reporter implements class.Cluster.
func (a *Agreed) Reporter(string, uint64) notice.Reporter { return &a.Notices }

// Connector implements class.Cluster.
func (a *Agreed) Connector(name string) (cluster.Connector, error) {
	if i := slices.IndexFunc(a.All, func(c cluster.Connector) bool { return c.Name == name }); i >= 0 {
		return a.All[i], nil
	}
	return cluster.Connector{}, cluster.ErrNotFound
}

// ConnectorsOf returns the answers about some connectors, which all use one lake.
func ConnectorsOf(lake objstore.Bucket, all ...cluster.Connector) (*controlplane.Connectors, *Agreed) {
	a := &Agreed{All: all}
	cs := &controlplane.Connectors{Defaults: config.Defaults{LakeURL: "mem://lake", Registry: config.NewRegistry("")}}
	cs.Cluster, cs.Lake = a, func(context.Context, string) (objstore.Bucket, error) { return lake, nil }
	return cs, a
}

// Configured returns a connector from words such as topics=a. The first word is its class.
func Configured(name, words string) cluster.Connector {
	fields := strings.Fields(words)
	props := map[string]string{"connector.class": fields[0], "lake.url": "mem://lake"}
	for _, f := range fields[1:] {
		k, v, _ := strings.Cut(f, "=")
		props[k] = v
	}

	if fields[0] == config.GoldClass {
		props["gold.query"] = `SELECT count(*) AS n FROM silver."` + Topic + `"`
	}
	return cluster.Connector{Name: name, Config: props, Target: cluster.TargetRunning, Version: 1}.Named()
}

// Members implements class.Cluster.
func (*Agreed) Members() []cluster.Member { return nil }

// UsedVersion implements class.Cluster. This release has founded the cluster.
func (*Agreed) UsedVersion() uint32 { return cluster.NextVersion }
