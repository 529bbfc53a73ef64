//go:build real

package e2e

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/internal/testkit/expect"
)

// This file has the clients of BenchmarkOldStore.

const bankClients = 16

// sendOnce sends a request with one more header to any node.
func (s *oldStore) sendOnce(method, path, body, header, value string) (answer []byte, position string, err error) {
	req := expect.Must(http.NewRequest(method, s.nodes[rand.IntN(len(s.nodes))].rest+path, strings.NewReader(body)))
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set(header, value)

	resp, err := s.http.Do(req)
	if err != nil {
		return nil, "", err
	}
	defer resp.Body.Close()

	answer, err = io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", resp.Status, answer)
	}
	return answer, resp.Header.Get("Sluice-Position"), err
}

// request repeats a request to a store under one idempotency key until it succeeds.
func (s *oldStore) request(method, path, body string) (answer []byte, position string) {
	key := strconv.FormatUint(rand.Uint64(), 36)
	for began := time.Now(); ; time.Sleep(20 * time.Millisecond) {
		answer, position, err := s.sendOnce(method, "/sluice/v1/events/"+path, body, "Idempotency-Key", key)
		if err == nil {
			return answer, position
		}
		if time.Since(began) > 20*time.Minute || s.b.Failed() {
			s.b.Errorf("%s %s: %v", method, path, err)
			return nil, ""
		}
	}
}

// command sends a command that leads to one event.
func (s *oldStore) command(store, id, name string) (position string) {
	if store == "bank" {
		s.stored.Add(1)
	}

	_, position = s.request("POST", store+"/account/"+id+"/commands/"+name, fmt.Sprintf(`{"amount":%d}`, 1+rand.IntN(256)))
	return position
}

// inParallel lets the clients share count jobs, and returns the duration of each.
func (s *oldStore) inParallel(count int, job func(i int)) []time.Duration {
	times := make([]time.Duration, count)
	var next atomic.Int64
	var clients sync.WaitGroup
	for range bankClients {
		clients.Go(func() {
			for i := int(next.Add(1)) - 1; i < count && !s.b.Failed(); i = int(next.Add(1)) - 1 {
				began := time.Now()
				job(i)
				times[i] = time.Since(began)
			}
		})
	}

	clients.Wait()
	return times
}

// during runs step while the clients send up to 80 commands a second to some accounts, and returns how long each command has waited.
// They slow down with each minute, so that they do not dominate the cost of a long step.
func (s *oldStore) during(command string, accounts []string, step func()) (waits []time.Duration) {
	var clients sync.WaitGroup
	defer clients.Wait()
	ctx, stop := context.WithCancel(s.b.Context())
	defer stop()

	var mu sync.Mutex
	start := time.Now()
	for range bankClients {
		clients.Go(func() {
			for delay.Sleep(ctx, rand.N(400*time.Millisecond+time.Since(start).Truncate(time.Minute)/60)) {
				began := time.Now()
				s.command("bank", accounts[rand.IntN(len(accounts))], command)

				mu.Lock()
				waits = append(waits, time.Since(began))
				mu.Unlock()
			}
		})
	}

	step()
	stop()
	clients.Wait()
	return waits
}

// take returns random old accounts that nobody has asked for yet.
func (s *oldStore) take(count int) []string {
	rand.Shuffle(len(s.unused), func(i, j int) { s.unused[i], s.unused[j] = s.unused[j], s.unused[i] })
	taken := s.unused[:count]
	s.unused = s.unused[count:]
	s.used = append(s.used, taken...)
	return taken
}

func describeWaits(times []time.Duration) string {
	at := func(q float64) time.Duration { return quantile(times, q).Round(100 * time.Microsecond) }
	return fmt.Sprintf("p50 %v, p99 %v, longest %v of %d", at(.5), at(.99), at(1), len(times))
}
