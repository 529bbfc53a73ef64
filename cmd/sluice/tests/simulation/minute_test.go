package simulation

import (
	"fmt"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice.io/sluice/internal/testkit/ports"
)

// dollarsADay returns the price of all requests that the cluster makes during a call, extrapolated to a day.
func (p *pacedSink) dollarsADay(during func()) float64 {
	p.takeBill("")
	p.lakeRequests.Store(0)
	began := time.Now()
	during()

	_, writes := p.takeBill("")
	reads := p.lakeRequests.Load() - int64(writes)
	dollars := (5*float64(writes) + 0.4*float64(reads)) / 1e6 * 24 / time.Since(began).Hours()
	p.t.Logf("%d writes and %d reads in %v are %.2f dollars a day", writes, reads, time.Since(began), dollars)
	return dollars
}

// wantPace checks what the status of a sink says about its pace.
func (w *world) wantPace(texts ...string) {
	var tasks []struct{ Figures struct{ Pace string } }
	w.call("GET", "/sluice/v1/connectors/"+sinkName+"/tasks", nil, &tasks)

	pace := ""
	for _, task := range tasks {
		pace = max(pace, task.Figures.Pace)
	}

	w.t.Log(pace)
	for _, text := range texts {
		if !strings.Contains(pace, text) {
			w.t.Errorf("the status lacks %q", text)
		}
	}
}

func TestManyBusyTopicsAreAMinuteOld(t *testing.T) {
	counts := []int{30}
	if os.Getenv("SLUICE_FULL") != "" {
		counts = []int{30, 100, 300}
	}

	for _, count := range counts {
		t.Run(fmt.Sprint(count), func(t *testing.T) {
			withPacedSink(t, 2, 3, func(p *pacedSink) {
				for _, topic := range p.addTopics("busy", count, 7*time.Second) {
					topic.updates = true
				}
				p.create()
				p.keepPace(2 * time.Minute)

				if p.dollarsADay(func() { p.keepPace(12 * time.Minute) }) > 0.05*float64(count)+clusterDollars {
					p.t.Error("a table costs more than 5 cents a day")
				}
				p.wantPace("every 60 seconds")
			})
		})
	}
}

// clusterDollars is the allowance for what a cluster costs in a day without any table.
const clusterDollars = 0.1

func TestOnePropertyBringsTheMinuteToAFixedLimit(t *testing.T) {
	withPacedSink(t, 2, 2, func(p *pacedSink) {
		p.addTopics("busy", 50, 7*time.Second)
		props := pacedConfig()
		props["commit.cost.mode"] = "fixed"
		p.call("PUT", "/connectors/"+sinkName+"/config", props, nil)
		p.waitWithin(3*time.Minute, 3*time.Minute)
		p.wantPace("With commit.cost.mode=per-table, a change would reach its table within about 60 seconds")

		props["commit.cost.mode"] = "per-table"
		props["name"] = sinkName
		var report struct{ Sample struct{ Pace []string } }
		p.call("PUT", "/connector-plugins/LakehouseSink/config/validate?sample=true", props, &report)
		if got := fmt.Sprint(report.Sample.Pace); !strings.Contains(got, "(50)") || !strings.Contains(got, "60 seconds") {
			p.t.Errorf("the validation says %s", got)
		}

		p.call("PUT", "/connectors/"+sinkName+"/config", props, nil)
		p.wait(firstCommitWithin)
		p.keepPace(3 * time.Minute)
	})
}

func TestATopicWithManyTablesIsAMinuteOld(t *testing.T) {
	const tables, partitions = 25, 6
	for _, bronze := range []string{"true", "false"} {
		t.Run("bronze="+bronze, func(t *testing.T) {
			withPacedSink(t, 2, 3, func(p *pacedSink) {
				p.must(p.broker.CreateTopic(clicksTopic, partitions, nil))
				event := func(table string, id int) *kgo.Record {
					value := fmt.Appendf(nil, `{"id":%d,"kind":%q,"at":%q}`, id, table, time.Now().Format(time.RFC3339))
					return &kgo.Record{Topic: clicksTopic, Partition: int32(id % partitions), Value: value}
				}
				for i := range tables {
					p.topics = append(p.topics, &pacedTopic{table: fmt.Sprintf("kind_%c", 'a'+i), every: time.Second, foundAt: time.Now(), event: event})
				}

				p.call("PUT", "/connectors/"+sinkName+"/config", map[string]string{
					"connector.class":           "LakehouseSink",
					"cdc.format":                "append",
					"topics":                    clicksTopic,
					"bronze.enabled":            bronze,
					"format.append.table.field": "kind",
					"silver.path":               "silver/s.p.${table}",
					"silver.columns.types":      "at:timestamp",
					"silver.partition.by":       "day(at)",
				}, nil)

				p.keepPace(2 * time.Minute)
				p.dollarsADay(func() { p.keepPace(4 * time.Minute) })
				p.wantPace("A busy table commits")
			})
		})
	}
}

func TestRoundsOfManyTablesAreAMinuteApart(t *testing.T) {
	s := setup{billed: true, unchecked: true, uploadTime: 70 * time.Millisecond}
	s.sink = map[string]string{"commit.cost.mode": "per-table", "commit.interval.ms": ""}
	for i := range 45 {
		s.kinds = append(s.kinds, kind(fmt.Sprintf("table%c%c", 'a'+i/26, 'a'+i%26)))
	}

	check := func(w *world) {
		const minutes = 5
		w.wait(3 * time.Minute)
		var commits atomic.Int64
		w.onBilled.Store(new(func(key string) {
			if strings.HasPrefix(key, "silver/") && strings.Contains(key, "/_delta_log/") && strings.HasSuffix(key, ".json") {
				commits.Add(1)
			}
		}))
		w.wait(minutes * time.Minute)

		each := float64(commits.Load()) / float64(minutes*len(s.kinds))
		w.t.Logf("a table has committed %.2f times a minute", each)
		if each < 0.85 || each > 1.7 { // A minute of these rows does not quite fit into a mirror's memory, so some tables commit early.
			w.t.Error("that is not about once")
		}
		w.wantPace("every 60 seconds")
	}

	for _, variablePath := range []bool{false, true} {
		t.Run(fmt.Sprint("a mirror with states: ", !variablePath), func(t *testing.T) {
			own := s
			own.variablePath = variablePath
			inWorld(t, ports.Free(t), 2, own, func(w *world) {
				w.everyTick = w.supervise
				w.start(w.tempDir())
				check(w)
			})
		})
	}

	t.Run("a cluster", func(t *testing.T) {
		three := clusterSetup{setup: s, founders: 3, latency: 2 * time.Millisecond}
		inCluster(t, ports.Consecutive(t, clusterPorts), 2, three, func(c *simCluster) { check(c.world) })
	})
}
