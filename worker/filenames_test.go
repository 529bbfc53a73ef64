package worker

import (
	"strings"
	"testing"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/objstore/mem"
)

// Two clusters can give a task the same epoch. If their files had the same names, the one that loses the commit would overwrite a
// committed file of the other (D4).
func TestClustersWithEqualEpochsWriteDifferentFiles(t *testing.T) {
	t.Parallel()
	written := map[string]bool{}
	for range 2 {
		w := newWorld(t, mem.New("lake"))
		w.b.Topic(topic, 1)
		w.produce(0, 0, 1)
		w.start()
		w.c.set(func() {
			w.c.conns = []cluster.Connector{connector("c")}
			w.c.mine = own(5, partitionTask(0, 0), tableTask())
		})
		until(t, "the row in silver", func() bool { return w.tableRows("silver/"+topic) == 1 })

		for object, err := range w.lake.List(t.Context(), "", "") {
			if err != nil {
				t.Fatal(err)
			}
			if !strings.HasSuffix(object.Key, ".parquet") {
				continue
			}
			if written[object.Key] {
				t.Errorf("both clusters wrote %s", object.Key)
			}
			written[object.Key] = true
		}
	}
}
