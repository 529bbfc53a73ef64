package source

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/internal/lake/objstore/mem"
)

// Inputs says that big is generated from n in the tables whose names begin with gen.
func (c *simConn) Inputs(_ context.Context, ids []capture.TableID) (map[capture.TableID]map[string][]string, error) {
	inputs := map[capture.TableID]map[string][]string{}
	for _, id := range ids {
		if strings.HasPrefix(id.Name, "gen") {
			inputs[id] = map[string][]string{"big": {"n"}}
		}
	}
	return inputs, nil
}

func TestAColumnThatIsGeneratedFromAHiddenOneAwaitsReview(t *testing.T) {
	const topic, mask = "db.public.gen", "topic.override.db.public.gen.silver.columns.mask="
	for _, way := range []string{"masked", "masked, and approved later", "masked, and in the lake"} {
		simulateCase(t, way, func(r *rig) {
			r.mayHold, r.incomplete = true, true
			r.lake = mem.New("lake")
			r.setSink(mask+"n", "columns.new=review")
			if way == "masked, and in the lake" {
				r.storeInBronze(topic, `{"id":1,"big":"x"}`)
			}

			r.run()
			r.db.create("gen", true, 2)
			r.db.insert("gen", 1)
			if way == "masked, and in the lake" {
				r.expectText(r.awaitNotice(kindRemains).Text, "generated column big of table public.gen is computed from the hidden column n")
				r.await("the column is sent", func() bool { return r.sentBig("gen") })
				return
			}

			r.expectText(r.awaitNotice(kindColumnHeld).Text, "generated column big is computed from the hidden column n")
			r.killAndStart()
			r.db.insert("gen", 1)
			r.awaitState("gen", "streaming")
			r.settle()
			r.expect("rows are sent", r.ops("gen") != "", true)
			r.expect("revealed", r.sentBig("gen"), false)
			r.expectText(fmt.Sprint(Check(r.ctx(), r.config())), "generated column big of table public.gen")

			if way == "masked" {
				r.setSink(mask + "n,big")
			} else {
				r.setSink(mask+"n", "columns.approved=*.big")
			}
			r.await("the column is copied", func() bool { return r.sentBig("gen") })
			r.await("the notices are cleared", func() bool { return len(r.notices.Keys(kindColumnHeld))+len(r.notices.Keys(kindRemains)) == 0 })
		})
	}
}
