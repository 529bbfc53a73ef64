package sourceclass

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/barrier"
)

// roundHost is a node that only notes whether a barrier coordinator has begun a round.
type roundHost struct {
	*fakeNode
	asked *atomic.Bool
}

func (roundHost) Reporter(cluster.Connector) notice.Reporter { return notice.Discard }

func (roundHost) Lake(context.Context, string) (objstore.Bucket, error) { return mem.New("lake"), nil }

func (h roundHost) AskRound(context.Context, barrier.Request) []barrier.Report {
	h.asked.Store(true)
	return nil
}

func TestASinkGetsItsBarrierCoordinatorAlthoughASecretWasUnreadableAtFirst(t *testing.T) {
	c := shop(t)
	var lookups atomic.Int64
	c.defaults.Secrets.Lookup = func(string) (string, bool) { return "shop.public.a", lookups.Add(1) > 1 }
	newFakeDB(t, config.Postgres, "a")
	host := roundHost{newFakeNode(t), new(atomic.Bool)}
	task := host.task()
	task.Host = host
	task.Connectors = func() []cluster.Connector {
		return []cluster.Connector{{
			Name:    "lake",
			Target:  cluster.TargetRunning,
			Version: 1,
			Config: map[string]string{
				"connector.class":            config.LakehouseClass,
				"lake.url":                   "mem://lake",
				"topics":                     "${env:SHOP_TOPIC}",
				config.TransactionsSourceKey: "shop",
				"transactions.wait.ms":       "100",
			},
		}}
	}

	var running sync.WaitGroup
	running.Go(func() { _ = c.Run(t.Context(), task) }) // without a run there is no round
	t.Cleanup(running.Wait)
	await(t, "a round", host.asked.Load)
}
