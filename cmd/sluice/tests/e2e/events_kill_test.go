package e2e

import (
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"sluice.io/sluice/internal/testkit/proc"
)

// eventClients append to a few aggregates of an event store through any node, each with the version that it knows, and
// remember the answers.
type eventClients struct {
	c    *cluster
	http http.Client
	wg   sync.WaitGroup
	stop chan struct{}

	mu       sync.Mutex
	kept     map[string]bool // events that an answer has reported as stored, or as not stored
	inDoubt  int
	versions map[string]int // the latest version that a client knows
}

const eventAggregates = 12

func (e *eventClients) append(rnd *rand.Rand, id, name string) (status, version int) {
	e.mu.Lock()
	known := e.versions[id]
	e.mu.Unlock()

	for try := 0; ; try++ {
		body := fmt.Sprintf(`[{"event_type":"Sent","event_data":{"name":%q,"part":1}},{"event_type":"Sent","event_data":{"name":%q,"part":2}}]`,
			name, name)
		req, err := http.NewRequest("POST", e.c.nodes[rnd.IntN(len(e.c.nodes))].rest+"/sluice/v1/events/crm/customer/"+id+"/events",
			strings.NewReader(body))
		if err != nil {
			panic(err)
		}

		req.Header.Set("Content-Type", "application/json")
		req.Header.Set("Idempotency-Key", name)
		req.Header.Set("If-Match", strconv.Quote(strconv.Itoa(known)))
		if known == 0 {
			req.Header.Del("If-Match")
			req.Header.Set("If-None-Match", "*")
		}

		resp, err := e.http.Do(req)
		if err == nil {
			text, rerr := io.ReadAll(resp.Body)
			resp.Body.Close()
			var said struct{ Version int }
			if err = rerr; err == nil && resp.StatusCode == http.StatusOK {
				err = json.Unmarshal(text, &said)
			}
			if err == nil && resp.StatusCode == http.StatusPreconditionFailed {
				said.Version, _ = strconv.Atoi(strings.Trim(resp.Header.Get("ETag"), `"`))
			}
			if err == nil && (resp.StatusCode == http.StatusOK || resp.StatusCode == http.StatusPreconditionFailed) {
				return resp.StatusCode, said.Version
			}
		}

		if try == 100 {
			return 0, known
		}
		time.Sleep(20 * time.Millisecond)
	}
}

// run lets some clients write until end.
func (e *eventClients) run(clients int, seed uint64) {
	for client := range clients {
		e.wg.Go(func() {
			rnd := rand.New(rand.NewPCG(seed, uint64(client)))
			for i := 0; ; i++ {
				select {
				case <-e.stop:
					return
				default:
				}

				id, name := strconv.Itoa(rnd.IntN(eventAggregates)), fmt.Sprintf("%d-%d", client, i)
				status, version := e.append(rnd, id, name)
				e.mu.Lock()
				e.versions[id] = max(e.versions[id], version)

				if status == 0 {
					e.inDoubt++
				} else {
					e.kept[name] = status == http.StatusOK
				}
				e.mu.Unlock()
			}
		})
	}
}

// sentEvent is an event of the clients, two of which are a request.
type sentEvent struct {
	Version int `json:"event_version"`
	Data    struct {
		Name string
		Part int
	} `json:"event_data"`
}

// TestEventsKill repeatedly kills the owner of a partition while clients write to its event store. At the end every
// event that was reported as stored must be there once and complete, refused ones must not, and versions must have no
// gaps.
func TestEventsKill(t *testing.T) {
	t.Parallel()
	killOwners(t, envInt(t, "SLUICE_CLUSTER_KILLS", 3), os.Getenv("SLUICE_REAL") != "")
}

func killOwners(t testing.TB, kills int, kafka bool) {
	seed := envSeed(t, "SLUICE_KILL_SEED", 1)
	rnd := rand.New(rand.NewPCG(seed, 23))
	c := prepare(t, 3, stack{kafka: kafka})
	c.startAll(t, []int{0, 1, 2})
	c.whole(t)
	c.nodes[0].put(t, "crm", map[string]string{"connector.class": "EventStore", "events.partitions": "3"})
	owner := func(topicPartition int32) int {
		_, body := c.nodes[rnd.IntN(3)].call(t, "GET", "/sluice/v1/connectors/crm/tasks", nil)
		var tasks []struct {
			Partitions  []int32
			Node, State string
		}

		_ = json.Unmarshal([]byte(body), &tasks) // a killed node does not answer
		for _, task := range tasks {
			if slices.Equal(task.Partitions, []int32{topicPartition}) && task.State == "RUNNING" {
				return slices.IndexFunc(c.nodes, func(n *node) bool { return n.id == task.Node })
			}
		}

		return -1
	}

	e := &eventClients{
		c:        c,
		http:     http.Client{Timeout: 15 * time.Second},
		stop:     make(chan struct{}),
		kept:     map[string]bool{},
		versions: map[string]int{},
	}

	e.run(6, seed)
	var took []time.Duration
	for i := range kills {
		victim := -1
		proc.Eventually(t, time.Minute, "a partition has an owner", func() (bool, string) {
			victim = owner(int32(i % 3))
			return victim >= 0, "none yet"
		})

		time.Sleep(time.Duration(200+rnd.IntN(500)) * time.Millisecond)
		began := time.Now()
		c.nodes[victim].Kill()
		var all sync.WaitGroup
		for id := range eventAggregates { // they are in different partitions
			all.Go(func() {
				rnd := rand.New(rand.NewPCG(seed, uint64(100+id)))
				if status, _ := e.append(rnd, strconv.Itoa(id), fmt.Sprintf("kill-%d-%d", i, id)); status == 0 {
					t.Errorf("kill %d: nobody answers for aggregate %d", i+1, id)
				}
			})
		}

		all.Wait()
		took = append(took, time.Since(began))
		c.nodes[victim].start(t)
		c.nodes[victim].ready(t)
		c.whole(t)
	}

	close(e.stop)
	e.wg.Wait()
	there := map[string]int{}
	for id := range eventAggregates {
		var list []sentEvent
		for more := true; more; {
			status, text := c.nodes[0].call(t, "GET", fmt.Sprintf("/sluice/v1/events/crm/customer/%d/events?limit=1000&from=%d", id, len(list)+1),
				nil)
			var page []sentEvent
			if err := json.Unmarshal([]byte(text), &page); status != http.StatusOK || err != nil {
				t.Fatalf("the events of %d: %d, %v in %.200s", id, status, err, text)
			}
			list, more = append(list, page...), len(page) == 1000
		}

		for i, event := range list {
			if event.Version != i+1 || event.Data.Part != i%2+1 || (i%2 == 1 && event.Data.Name != list[i-1].Data.Name) {
				t.Fatalf("event %d of %d is %+v", i+1, id, event)
			}
			there[event.Data.Name]++
		}
	}

	kept := 0
	for name, is := range e.kept {
		if want := map[bool]int{true: 2}[is]; there[name] != want {
			t.Errorf("of the request %s %d events are there, and it was kept: %v", name, there[name], is)
		}
		if is {
			kept++
		}
	}

	if kept == 0 {
		t.Error("no request was kept")
	}
	t.Logf("FIGURE owner killed → all partitions take events again p50: %s, slowest: %s, over %d kills; %d requests kept, %d refused, "+
		"%d in doubt (machine: %s)",
		quantile(took, .5).Round(time.Millisecond), quantile(took, 1).Round(time.Millisecond),
		len(took), kept, len(e.kept)-kept, e.inDoubt, loadAverage())
}
