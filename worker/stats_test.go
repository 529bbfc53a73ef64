package worker

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/objstore/mem"
)

// A table is not behind if its topic is silent, even after a restart or if the last record did not change a row, such
// as a dead letter.
func TestIdleTablesAreNotBehind(t *testing.T) {
	w := newWorld(t, mem.New("lake"))
	w.b.Topic(topic, 1)
	w.produce(0, 0, 10)
	w.b.Put(&kgo.Record{Topic: topic, Key: []byte("k"), Value: []byte("{nonsense")})

	for _, round := range []uint64{5, 7} {
		w.start()
		w.c.set(func() {
			w.c.conns, w.c.mine = []cluster.Connector{connector("c")}, own(round, partitionTask(0, 0), tableTask())
		})
		until(t, "a table that is not behind", func() bool {
			st := w.rt.Stats()
			return len(st.Topics) == 1 && len(st.Topics[0].Partitions) == 1 && st.Topics[0].Partitions[0].End == 11 && len(st.Tables) == 1 &&
				st.Tables[0].Lag == 0
		})
		w.end()
	}
}
