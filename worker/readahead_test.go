package worker

import (
	"bytes"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lake/objstore/storetest"
)

func isFileOf(layer, key string) bool {
	return strings.HasPrefix(key, layer) && strings.HasSuffix(key, ".parquet")
}

func bronzeFilesRead(lake *storetest.Bucket) int64 {
	files := map[string]bool{}
	for _, r := range lake.Requests(storetest.Read) {
		if isFileOf("bronze/", r.Key) {
			files[r.Key] = true
		}
	}
	return int64(len(files))
}

// A table that has more to read from files than one merge takes reads the next versions while that merge waits for the store.
func TestNextVersionsAreReadDuringAMerge(t *testing.T) {
	lake := storetest.Wrap(mem.New("lake"))
	releaseMerges := lake.Block(func(r storetest.Request) bool { return r.Is(storetest.Put) && isFileOf("silver/", r.Key) })
	w := newWorld(t, lake)
	w.b.Topic(topic, 1)
	w.start()
	bronzeOnly := own(5, partitionTask(0, 0))
	w.c.set(func() { w.c.conns = []cluster.Connector{connector("c")}; w.c.mine = bronzeOnly })

	const versions, rows = 10, 10 // about 4 MB, and a merge takes 2.7 MB from files
	for v := range versions {
		var records []*kgo.Record
		for i := range rows {
			r := order(0, v*rows+i, 1000+v*rows+i)
			r.Value = bytes.Replace(r.Value, []byte(`"note":"`), []byte(`"note":"`+strings.Repeat("x", 40_000)), 1)
			records = append(records, r)
		}
		w.b.Put(records...)
		until(t, "bronze", func() bool { return w.progress(0) == int64((v+1)*rows) })
	}

	lake.TakeRequests()
	w.c.set(func() { w.c.mine = append(bronzeOnly, own(6, tableTask())...) })
	until(t, "files beyond those of the first merge", func() bool {
		merging := w.rt.sinks.ColdVersions()
		return merging > 0 && bronzeFilesRead(lake) > int64(merging)+1
	})
	releaseMerges()
	until(t, "silver", func() bool { return w.tableRows("silver/"+topic) == versions*rows })
	until(t, "no memory held", func() bool { return w.rt.Stats().Memory.Cold == 0 })
}
