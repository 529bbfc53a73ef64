package bench

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"hash/maphash"
	"io"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/demo/ordertable"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/stores"
	"sluice.io/sluice/internal/testkit/ports"
	"sluice.io/sluice/internal/testkit/proc"
)

// servedNode is a process of any release that loads one workload. It is observed from outside.
type servedNode struct {
	*proc.Process
	b        *testing.B
	workload workload
	dir, url string
	lake     objstore.Bucket
	tables   map[string]*delta.Table
}

// cpuCost names the figure that is compared with delta-rs.
const cpuCost = "CPU µs for an event until silver"

// loadTimeout leaves time for the compaction that follows a load of 25 million rows.
const loadTimeout = 20 * time.Minute

func serve(b *testing.B, binary, broker string, w workload) *servedNode {
	return serveLake(b, binary, broker, w, "")
}

// serveLake starts a node with further environment variables. If lakeURL is empty, the lake is a new directory.
func serveLake(b *testing.B, binary, broker string, w workload, lakeURL string, env ...string) *servedNode {
	address := ports.Address(b)
	n := &servedNode{b: b, workload: w, dir: b.TempDir(), url: "http://" + address, tables: map[string]*delta.Table{}}
	lakeURL = cmp.Or(lakeURL, "file://"+filepath.Join(n.dir, "lake"))
	n.Process = proc.Start(b, "node", env, binary, "serve", "--node-id", "bench", "--data-dir", filepath.Join(n.dir, "data"),
		"--lake-url", lakeURL, "--kafka-bootstrap-servers", broker, "--rest-listen", address, "--peer-listen", ports.Address(b))

	proc.Eventually(b, time.Minute, "the node answers", func() (bool, string) {
		_, err := n.get("/connectors")
		return err == nil, fmt.Sprint(err)
	})

	var err error
	n.lake, err = stores.Open(b.Context(), lakeURL)
	check(b, err)
	return n
}

func (n *servedNode) get(path string) ([]byte, error) {
	client := http.Client{Timeout: time.Minute}
	response, err := client.Get(n.url + path)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()

	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s: %s", path, response.Status)
	}
	return io.ReadAll(response.Body)
}

func (n *servedNode) configure(config map[string]string) {
	check(n.b, put(n.b.Context(), n.url+"/connectors/bench/config", config))
}

// measure loads the backlog. With untilRest, it also waits for the compactions, and returns the notices.
func (n *servedNode) measure(figures *samples, untilRest bool) (notices []string) {
	w := n.workload
	config := map[string]string{"connector.class": "LakehouseSink", "topics": w.topic()}
	if !w.hasBronze() {
		config["cdc.format"] = "append"
		config["bronze.enabled"] = "false"
	}

	if w.history {
		config["silver.scd.type"] = "2"
	}

	if w.converter != "" {
		config["value.converter"] = w.converter
		config["value.converter.schema.registry.url"] = serveViewSchemas(n.b)
	}

	if w.form != nil {
		maps.Copy(config, w.form.Properties())
	}

	if w.form != nil && w.form.Encoding == formatAvro {
		url, stop, err := serveSchemas(eventColumnsOf(*w.form))
		check(n.b, err)
		defer stop()
		config["value.converter"] = "io.confluent.connect.avro.AvroConverter"
		config["value.converter.schema.registry.url"] = url
	}

	before := n.cpuSeconds()
	began := time.Now()
	n.configure(config)
	n.awaitSilver()
	elapsed, used := time.Since(began).Seconds(), n.cpuSeconds()-before

	events := float64(w.events)
	figures.add(cpuCost, 1e6*used/events)
	figures.add("events per CPU second until silver", events/used)
	figures.add("MB per CPU second until silver", float64(w.bytes)/1e6/used)
	figures.add("events a second until silver", events/elapsed)
	figures.add("MB a second until silver", float64(w.bytes)/1e6/elapsed)
	figures.add("peak memory in MB until silver", n.megabytes("VmHWM"))
	if !untilRest {
		return nil
	}

	n.awaitIdle(time.Second)
	notices = n.notices() // A new configuration may end some.
	if w.hasBronze() {
		n.awaitRest(config)
		n.measureBronze(figures)
	}

	figures.add("silver's bytes for an event at rest", float64(n.newest("silver").SizeBytes())/events)
	figures.add("events per CPU second until rest", events/(n.cpuSeconds()-before))
	figures.add("peak memory in MB until rest", n.megabytes("VmHWM"))
	return notices
}

// notices names the connector's notices that need somebody to act. Their texts and counts depend on where batches end.
func (n *servedNode) notices() (names []string) {
	text, err := n.get("/sluice/v1/connectors/bench/notices?all=true")
	check(n.b, err)
	var notices []apitypes.Notice
	check(n.b, json.Unmarshal(text, &notices))

	for _, notice := range notices {
		if !notice.Information {
			names = append(names, notice.Kind+" "+notice.Table+" "+notice.Subject)
		}
	}
	slices.Sort(names)
	return names
}

func (n *servedNode) megabytes(field string) float64 {
	return n.number(string(between(n.procFile("status"), field+":", "kB"))) / 1024
}

var mergedEvents = regexp.MustCompile(`(?m)^sluice_silver_events_total\S* (\S+)$`)

// awaitSilver waits until silver shows all events. It watches the lake as long as it can, since metrics cost the node some CPU time.
func (n *servedNode) awaitSilver() {
	first := n.layers()[0]
	proc.Eventually(n.b, loadTimeout, first+" has all events", func() (bool, string) {
		s, err := n.snapshot(first)
		if err != nil {
			return false, err.Error()
		}
		count, _ := s.NumRecords()
		return count == int64(n.workload.events), fmt.Sprint(count, " rows")
	})

	if n.workload.hasBronze() {
		n.awaitMerges()
	}
}

// awaitMerges waits until silver has merged all events. It returns the events a second after the first merge, or 0 if that had them all.
func (n *servedNode) awaitMerges() float64 {
	var first, merged float64
	var firstAt time.Time
	proc.Eventually(n.b, loadTimeout, "silver has merged all events", func() (bool, string) {
		time.Sleep(80 * time.Millisecond)
		metrics, err := n.get("/metrics")
		check(n.b, err)
		if found := mergedEvents.FindStringSubmatch(string(metrics)); found != nil {
			merged = n.number(found[1])
		}

		if first == 0 {
			first, firstAt = merged, time.Now()
		}
		return merged >= float64(n.workload.events), fmt.Sprint(merged, " events")
	})

	return (merged - first) / time.Since(firstAt).Seconds()
}

// awaitRest waits until an idle node has compacted bronze. It pauses for many seconds between two compactions. A new configuration
// with a short interval ends that pause, and it turns silver off so that its key index is not loaded again.
func (n *servedNode) awaitRest(config map[string]string) {
	config["silver.enabled"] = "false"

	for round, version := 0, int64(-1); version != n.newest("bronze").Version; round++ {
		version = n.newest("bronze").Version
		config["commit.interval.ms"] = strconv.Itoa(5 + round%2)
		n.configure(config)
		n.awaitIdle(400 * time.Millisecond)
	}
}

// awaitIdle waits until the node has used hardly any CPU time for a while.
func (n *servedNode) awaitIdle(span time.Duration) {
	used, since := n.cpuSeconds(), time.Now()
	proc.Eventually(n.b, loadTimeout, "the node is idle", func() (bool, string) {
		if now := n.cpuSeconds(); now-used > span.Seconds()/16 {
			used, since = now, time.Now()
		}
		return time.Since(since) >= span, "it is busy"
	})
}

// measureBronze adds the size of bronze. Its newest files wait for more to be compacted with, and their share is a matter of chance.
func (n *servedNode) measureBronze(figures *samples) {
	s := n.newest("bronze")
	var size, count int64
	for f := range s.Files() {
		if strings.HasPrefix(f.Path, "part-") {
			records, _ := f.NumRecords()
			size += f.Size
			count += records
		}
	}

	figures.add("bronze's bytes for an event at rest", float64(s.SizeBytes())/float64(n.workload.events))
	figures.add("the same in compacted files", float64(size)/float64(max(count, 1)))
	figures.add("percent of events in compacted files", 100*float64(count)/float64(n.workload.events))
}

func (n *servedNode) layers() []string {
	if n.workload.hasBronze() {
		return []string{"bronze", "silver"}
	}
	return []string{"silver"}
}

func (n *servedNode) snapshot(layer string) (*delta.Snapshot, error) {
	if n.tables[layer] == nil {
		table, err := delta.Open(n.b.Context(), n.lake, layer+"/"+n.workload.topic())
		if err != nil {
			return nil, err
		}
		n.tables[layer] = table
	}

	return n.tables[layer].Snapshot(n.b.Context())
}

func (n *servedNode) newest(layer string) *delta.Snapshot {
	s, err := n.snapshot(layer)
	check(n.b, err)
	return s
}

var digestSeed = maphash.MakeSeed()

// varyingColumns returns the columns that differ between two runs of one build.
func (w workload) varyingColumns() []string {
	switch {
	case w.view != nil, w.form != nil && (w.form.Envelope == ordertable.Plain || w.form.Envelope == ordertable.MongoDB):
		// The positions of appended events and documents number the partitions in the order of their arrival.
		return []string{"processed_at", "_cdc_sequence"}
	case w.name == "mysql": // In release 0.7, a row can name either record of an event that was sent twice.
		return []string{"processed_at", "_event_id", "_cdc_sequence"}
	}
	return []string{"processed_at"}
}

// columns describes the names and types of the columns of all tables.
func (n *servedNode) columns() string {
	var count, sum uint64
	for _, layer := range n.layers() {
		for _, f := range n.newest(layer).Schema().Fields {
			sum += maphash.String(digestSeed, fmt.Sprintln(layer, f.Name, f.Type.String(), f.Nullable))
			count++
		}
	}
	return fmt.Sprintf("%d columns (%016x)", count, sum)
}

// digestOf describes the rows of some tables, whatever their order is. The order of the columns does not count either, since a column comes
// later if it is NULL in the first event that arrives.
func (n *servedNode) digestOf(layers ...string) string {
	varying := n.workload.varyingColumns()
	var tables []string

	for _, layer := range layers {
		var count, sum uint64
		for batch, err := range rows.Scan(n.b.Context(), n.newest(layer), rows.Options{}) {
			check(n.b, err)
			for row := range int(batch.Record.NumRows()) {
				var cells uint64
				for i, column := range batch.Record.Columns() {
					if name := batch.Record.ColumnName(i); !slices.Contains(varying, name) {
						cells += maphash.Comparable(digestSeed, [2]string{name, column.ValueStr(row)})
					}
				}

				sum += maphash.Comparable(digestSeed, cells)
				count++
			}
		}

		tables = append(tables, fmt.Sprintf("%d rows in %s (%016x)", count, layer, sum))
	}

	return strings.Join(tables, " and ")
}

// profile writes CPU profiles of a few seconds each, until end is called.
func (n *servedNode) profile(prefix string) (end func()) {
	var ended atomic.Bool
	var running sync.WaitGroup
	running.Go(func() {
		for i := 0; !ended.Load(); i++ {
			data, err := n.get("/debug/pprof/profile?seconds=2")
			if err := errors.Join(err, os.WriteFile(fmt.Sprintf("%s-%d.prof", prefix, i), data, 0o600)); err != nil {
				n.b.Error(err)
				return
			}
		}
	})

	end = func() {
		ended.Store(true)
		running.Wait()
	}
	n.b.Cleanup(end)
	return end
}

func (n *servedNode) procFile(name string) []byte {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/%s", n.Pid(), name))
	check(n.b, err)
	return text
}

func (n *servedNode) cpuSeconds() float64 {
	const userTicks, systemTicks, ticksPerSecond = 11, 12, 100
	fields := strings.Fields(string(between(n.procFile("stat"), ") ", "\n")))
	return (n.number(fields[userTicks]) + n.number(fields[systemTicks])) / ticksPerSecond
}

func (n *servedNode) number(text string) float64 {
	value, err := strconv.ParseFloat(strings.TrimSpace(text), 64)
	check(n.b, err)
	return value
}
