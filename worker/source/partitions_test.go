package source

import (
	"testing"

	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/worker/privacy/renames"
)

func TestTheLakeKnowsTheParentsOfAttachedAndDetachedPartitions(t *testing.T) {
	simulateCase(t, "both", func(r *rig) {
		r.incomplete = true
		r.db.connector = "postgresql"
		r.lake = mem.New("lake")
		r.setSink()
		r.db.create("staged", true, 2)
		r.db.alter("staged", func(t *simTable) { t.identity = "second" })
		r.run()
		r.db.alter("a", func(t *simTable) { t.partitions = []string{"first"} })
		r.await("the partition is stored", func() bool { return len(r.storedTables()[simID("a")].Partitions) > 0 })
		r.owner.kill()
		r.db.alter("a", func(t *simTable) { t.partitions = []string{"second"} })
		r.db.drop("staged")
		r.db.create("detached", true, 2)
		r.db.alter("detached", func(t *simTable) { t.identity = "first" })
		r.start()
		r.awaitState("detached", "streaming")
		r.killAndStart()
		r.settle()
		recorded, err := renames.Load(r.ctx(), r.lake)
		r.must(err)
		parent := []renames.Former{{Topic: "db.public.a", Parent: true}}
		r.expect("the records", recorded, map[string][]renames.Former{"db.public.staged": parent, "db.public.detached": parent})
	})
}
