// Package controlplanetest has clusters that tests set by hand, for the answers about their connectors.
package controlplanetest

import (
	"context"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/store"
	"sluice.io/sluice/internal/commandversion"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/ownership"
	"sluice.io/sluice/worker/internal/class"
	"sluice.io/sluice/worker/internal/controlplane"
)

// Topic is the topic whose silver table the gold connectors of Configured read.
const Topic = "shop.public.orders"

// Agreed is a class.Cluster that the test sets by hand.
type Agreed struct {
	class.Cluster
	All       []ownership.Connector
	AllTopics []ownership.Topic // of every connector
	Notices   notice.List
}

// Connectors implements class.Cluster.
func (a *Agreed) Connectors() []ownership.Connector { return a.All }

// Topics implements class.Cluster.
func (a *Agreed) Topics(string) []ownership.Topic { return a.AllTopics }

// Status implements class.Cluster.
func (a *Agreed) Status(name string) (ownership.ConnectorStatus, error) {
	return ownership.ConnectorStatus{Name: name}, nil
}

// Board implements class.Cluster.
func (a *Agreed) Board(string, uint64) notice.Board { return &a.Notices }

// Connector implements class.Cluster.
func (a *Agreed) Connector(name string) (ownership.Connector, error) {
	if i := slices.IndexFunc(a.All, func(c ownership.Connector) bool { return c.Name == name }); i >= 0 {
		return a.All[i], nil
	}
	return ownership.Connector{}, ownership.ErrNotFound
}

// ConnectorsOf returns the answers about some connectors, which all use one lake.
func ConnectorsOf(lake store.Bucket, all ...ownership.Connector) (*controlplane.Connectors, *Agreed) {
	a := &Agreed{All: all}
	cs := &controlplane.Connectors{Defaults: config.Defaults{LakeURL: "mem://lake", Registry: config.NewRegistry("")}}
	cs.Cluster, cs.Lake = a, func(context.Context, string) (store.Bucket, error) { return lake, nil }
	return cs, a
}

// Configured returns a connector from words such as topics=a. The first word is its class.
func Configured(name, words string) ownership.Connector {
	fields := strings.Fields(words)
	props := map[string]string{"connector.class": fields[0], "lake.url": "mem://lake"}
	for _, f := range fields[1:] {
		k, v, _ := strings.Cut(f, "=")
		props[k] = v
	}

	if fields[0] == config.GoldClass {
		props["gold.query"] = `SELECT count(*) AS n FROM silver."` + Topic + `"`
	}
	return ownership.Connector{Name: name, Config: props, Target: ownership.TargetRunning, Version: 1}.Named()
}

// Members implements class.Cluster.
func (*Agreed) Members() []ownership.Member { return nil }

// UsedVersion implements class.Cluster. This release has founded the cluster.
func (*Agreed) UsedVersion() uint32 { return commandversion.Next }
