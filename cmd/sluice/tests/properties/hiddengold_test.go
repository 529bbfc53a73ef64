package properties

import (
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/internal/testkit/ports"
)

func TestTheOldVersionsOfGoldExpireAfterANewMask(t *testing.T) {
	port := ports.Free(t)
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, port)
		run := func(lines ...string) {
			for _, line := range lines {
				must(s.command("sluice connector " + line))
			}
			time.Sleep(slowestPoll)
		}

		gold := func(name, query string) string {
			return "create " + name + " connector.class=LakehouseGold 'gold.query=" + query + "'"
		}

		planted := planting{format: "debezium", key: "id"}
		isReadable := func(directory string) bool {
			for o, err := range s.lake.List(context.Background(), directory, "") {
				must(err)
				if planted.holder(s.lake, o.Key) != "" {
					return true
				}
			}
			return false
		}

		isReported := func(name string) bool {
			_, status := s.request("GET", "/sluice/v1/connectors/"+name+"/notices", nil)
			return strings.Contains(string(status), "values-readable")
		}

		// One row has no value to hide, so its file stays in the gold tables.
		harmless := planted.record("c", 9, 9)
		harmless.Value = []byte(strings.ReplaceAll(string(harmless.Value), `"`+plantedValue(9)+`"`, "null"))
		must(s.producer.ProduceSync(context.Background(), planted.record("c", 1, 1), planted.record("c", 2, 2), harmless).FirstErr())
		run("create c silver.columns.mask.salt=" + salt + " silver.path=" + plantedTable + " topics=" + topics[0])

		all := "SELECT id, " + planted.sourceName() + ` FROM "` + plantedTable + `"`
		run(gold("first", all), gold("paused", all), gold("kept", all)+" versions.retention.ms=86400000",
			gold("second", "SELECT * FROM gold.first"), gold("stopped", all), gold("behind", "SELECT * FROM gold.stopped"))
		run("pause paused", "stop stopped", "pause behind", "put c --patch silver.columns.mask="+planted.sourceName())
		run(gold("later", all))

		want := func(names ...string) {
			t.Helper()
			for _, name := range []string{"first", "second", "paused", "kept", "later", "stopped", "behind"} {
				expect.Equal(t, isReadable("gold/"+name+"/"), slices.Contains(names, name), name, "is readable")
				expect.Equal(t, isReported(name), slices.Contains(names, name), name, "is reported")
			}
		}

		time.Sleep(20 * time.Minute)
		run("resume paused")
		want("first", "second", "paused", "kept", "stopped", "behind")

		time.Sleep(15 * time.Minute)
		want("paused", "kept", "stopped", "behind")
		expect.Equal(t, isReadable("silver/"), false)

		s.stopNode()
		s.startNode()
		time.Sleep(20 * time.Minute)
		want("kept", "stopped", "behind")

		run("resume stopped", "resume behind")
		time.Sleep(35 * time.Minute)
		want("kept")
	})
}
