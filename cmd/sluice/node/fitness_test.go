package node

import (
	"fmt"
	"testing"
	"time"

	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/internal/testkit/ports"
	"sluice.io/sluice/internal/testkit/proc"
)

func TestANodeOfAClusterReportsAFailedWriteUntilItsOwnTestSucceeds(t *testing.T) {
	t.Parallel()

	brokers, seed := broker.Start(t).Servers(), ports.Address(t)
	n := startNode(t, brokers, nil, "peer.listen", seed)

	refusing := storetest.Wrap(mem.New("lake")).Fail(storetest.Write, "silver/t/data", objstore.ErrPermission)
	lake := n.writes.Watch(refusing, n.o.Settings.LakeURL)
	expect.Equal(t, lake.Put(t.Context(), "silver/t/data.parquet", nil), objstore.ErrPermission)
	expect.Equal(t, len(n.writes.Writes()), 1)

	startNode(t, brokers, nil, "node.id", "n2", "peer.listen", ports.Address(t), "cluster.join", seed, "lake.url", n.o.Settings.LakeURL)
	proc.Eventually(t, time.Minute, "the failure is forgotten", func() (bool, string) {
		writes := n.writes.Writes()
		return len(writes) == 0, fmt.Sprint(writes)
	})
}
