package simulation

import (
	"encoding/json"
	"math/rand/v2"
	"net/url"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/cmd/sluice/tests/simulated"
	"sluice.io/sluice/internal/lakeformat"
)

// firstCommitWithin is the time that a table may take for its first rows, however long its commit interval is.
const firstCommitWithin = 8 * time.Second

func TestPaceSeeds(t *testing.T) {
	for _, seed := range simulated.Seeds(t, 3) {
		t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 5))
			withPacedSink(t, seed, pick(r, 1, 2, 3, 3), func(p *pacedSink) {
				p.addTopics("busy", pick(r, 1, 3, 6, 12, 45), time.Second)
				p.addTopics("quiet", r.IntN(12), pick(r, 50*time.Second, 100*time.Second, never))
				empty := p.addEmptyTopics(1 + r.IntN(8))
				p.create()
				p.keepPace(time.Duration(20+r.IntN(100)) * time.Second)

				added := p.addTopics("new", 1+r.IntN(8), pick(r, time.Second, time.Minute, never))
				if r.IntN(2) == 0 {
					giveEqualColumns(added)
				}
				empty[0].next = time.Now()
				p.keepPace(2 * time.Minute)
			})
		})
	}
}

func giveEqualColumns(topics []*pacedTopic) {
	for _, topic := range topics {
		topic.column = "note"
	}
}

// wantFirstRows checks that some topics get their tables without waiting for a commit interval.
func (p *pacedSink) wantFirstRows(topics []*pacedTopic) {
	p.keepPace(firstCommitWithin)
	for _, topic := range topics {
		if topic.shown == 0 {
			p.fatal("%s has no rows after %v", topic.path(), firstCommitWithin)
		}
	}
}

func TestEmptyAndQuietTopicsCostNothingAndDelayNobody(t *testing.T) {
	withPacedSink(t, 2, 3, func(p *pacedSink) {
		const billFor = 8 * time.Minute
		p.addTopics("busy", 10, time.Second)
		idle := append(p.addEmptyTopics(5), p.addTopics("quiet", 2, never)...)
		p.create()

		report := "gold/" + idle[0].name()
		p.call("PUT", "/connectors/report/config", map[string]string{
			"connector.class": "LakehouseGold",
			"gold.path":       report,
			"gold.query":      `SELECT count(*) AS n FROM silver."` + idle[0].name() + `"`,
		}, nil)
		p.keepPace(4 * time.Minute)
		p.takeBill("")

		p.keepPace(billFor)
		for _, topic := range idle {
			if keys, sum := p.takeBill(topic.name()); sum > 0 {
				p.t.Errorf("%s has cost %v", topic.name(), keys)
			}
		}

		_, writes := p.takeBill("s.p.")
		share := float64(writes) / (defaultCostLimit * billFor.Hours() / 24)
		p.t.Logf("the sink has used %.2f of its limit", share)
		if share < 0.8 || share > 1.1 {
			p.t.Error("the sink does not keep to its limit")
		}

		idle[0].next = time.Now()
		p.wantFirstRows(idle[:1])

		p.keepPace(time.Minute)
		var page struct{ Rows int64 }
		p.call("GET", "/sluice/v1/tables/"+url.PathEscape(report), nil, &page)
		if page.Rows != 1 {
			p.t.Errorf("the gold table has %d rows after its source has appeared, want 1", page.Rows)
		}
	})
}

func TestFortyNewTablesKeepTheirPace(t *testing.T) {
	for _, columns := range []string{"different", "equal"} {
		t.Run(columns, func(t *testing.T) {
			withPacedSink(t, 2, 3, func(p *pacedSink) {
				p.addTopics("busy", 40, time.Second)
				if columns == "equal" {
					giveEqualColumns(p.topics)
				}

				p.startWithEmptyBill()
				began := time.Now()
				p.wantFirstRows(p.topics)
				p.keepPace(4 * time.Minute)

				p.takeBill(lakeformat.Clusters) // That is not the sink's.
				_, writes := p.takeBill("")
				p.checkDailyWrites(sinkName, float64(writes)*24/time.Since(began).Hours(), 40*5*24*60)
			})
		})
	}
}

// Each partition lists the lake when it starts, so the status of a new sink may be far above the limit. That must not last.
func TestManyPartitionsExceedTheLimitOnlyAtTheirStart(t *testing.T) {
	withPacedSink(t, 2, 3, func(p *pacedSink) {
		const startFor, billFor = 2 * time.Minute, 3 * time.Minute
		topic := &pacedTopic{table: "wide", column: "note", partitions: 200, every: time.Second}
		p.must(p.broker.CreateTopic(topic.name(), int32(topic.partitions), nil))
		p.topics = append(p.topics, topic)
		for range topic.partitions { // Each partition begins with a record.
			topic.next = time.Now()
			p.send()
		}

		p.startWithEmptyBill()
		p.wait(startFor)
		p.takeBill(lakeformat.Clusters) // That is not the sink's.
		_, writes := p.takeBill("")
		p.checkDailyWrites(sinkName, float64(writes)*24/startFor.Hours(), defaultCostLimit)

		p.wait(billFor)
		p.takeBill(lakeformat.Clusters)
		_, writes = p.takeBill("")
		share := float64(writes) / (defaultCostLimit * billFor.Hours() / 24)
		p.t.Logf("after its start, the sink has used %.2f of its limit", share)
		if share < 0.6 || share > 1.1 {
			p.t.Error("the sink does not keep to its limit")
		}
	})
}

func TestStallsAndRebuildsAtMostDoubleThePause(t *testing.T) {
	withPacedSink(t, 2, 3, func(p *pacedSink) {
		p.addTopics("busy", 6, time.Second)
		p.create()
		p.keepPace(time.Minute)

		for range 15 {
			p.stall(plain)
			p.keepPace(6 * time.Second)
		}

		for _, topic := range p.topics {
			p.call("POST", tableRoute(topic.path(), "rebuild"), nil, nil)
		}
		p.keepPace(time.Minute)
		for _, topic := range p.topics {
			p.wantRebuilt(topic)
		}

		p.restartNode(plain)
		p.keepPace(time.Minute)
	})
}

func (p *pacedSink) wantRebuilt(topic *pacedTopic) {
	for object, err := range p.lake.List(p.t.Context(), topic.path()+"/_delta_log/", "") {
		p.must(err)
		commit, err := p.lake.Get(p.t.Context(), object.Key)
		p.must(err)
		if strings.Contains(string(commit), `"operation":"REBUILD"`) {
			return
		}
	}
	p.fatal("%s has not been rebuilt", topic.path())
}

// Each table begins with an update of a row that it has never seen, so each must be compared with the others.
func TestTablesWithEqualColumnsStartAsCheaplyAsOthers(t *testing.T) {
	// The comparisons take about 5,000 requests at any size from 64 tables on, so the ratio only holds for many more than that.
	tables := 150
	if os.Getenv("SLUICE_FULL") != "" {
		tables = 300
	}

	start := func(hasEqualColumns bool) (requests, charged float64) {
		withPacedSink(t, 2, 3, func(p *pacedSink) {
			for i, topic := range p.addTopics("tenant", tables, never) {
				topic.op = "u"
				topic.firstKey = 100 * i
			}
			if hasEqualColumns {
				giveEqualColumns(p.topics)
			}

			p.create()
			p.waitWithin(3*time.Minute, time.Minute)
			_, sum := p.takeBill("")
			requests, charged = float64(p.lakeRequests.Load()), float64(sum)
		})
		return requests, charged
	}

	requests, charged := start(false)
	equalRequests, equalCharged := start(true)
	t.Logf("different columns: %.0f requests, %.0f charged; equal columns: %.0f and %.0f", requests, charged, equalRequests, equalCharged)
	if equalRequests > 1.5*requests || equalCharged > 1.5*charged {
		t.Error("equal columns take more than 1.5 times the requests")
	}
}

func TestARenameIsFoundAmongTablesWithEqualColumns(t *testing.T) {
	withPacedSink(t, 2, 2, func(p *pacedSink) {
		for i, topic := range p.addTopics("tenant", 12, never) {
			topic.firstKey = 100 * i
		}
		giveEqualColumns(p.topics)
		p.create()
		p.wantFirstRows(p.topics)

		added := p.addTopics("new", 6, never)
		giveEqualColumns(added)
		for i, topic := range added {
			topic.op = "u"
			topic.firstKey = 5000 + i
		}
		added[3].firstKey = p.topics[7].firstKey
		p.keepPace(90 * time.Second)

		var notices json.RawMessage
		p.call("GET", "/sluice/v1/connectors/"+sinkName+"/notices", nil, &notices)
		fix := "silver.table.renames=" + p.topics[7].name() + ":" + added[3].name()
		if strings.Count(string(notices), `"table-renamed"`) != 1 || !strings.Contains(string(notices), fix) {
			p.t.Errorf("got %s, want one notice with %s", notices, fix)
		}
	})
}
