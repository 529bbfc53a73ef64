package kafka

import (
	"encoding/binary"
	"io"
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice.io/sluice/internal/sys/guard"
	"sluice.io/sluice/internal/testkit/expect"
)

func responseWith(p *kmsg.FetchResponseTopicPartition) *kmsg.FetchResponse {
	return &kmsg.FetchResponse{Topics: []kmsg.FetchResponseTopic{{Topic: "a", Partitions: []kmsg.FetchResponseTopicPartition{*p}}}}
}

// linkAnswering returns a link in memory, on which one request is read into req and gets an answer. Its version must have no tagged fields.
func linkAnswering(t *testing.T, req kmsg.Request, resp kmsg.Response) *link {
	ours, theirs := net.Pipe()
	t.Cleanup(func() { expect.NoError(t, ours.Close()) })

	go func() {
		frame := make([]byte, 4096)
		n, err := theirs.Read(frame)
		if err != nil { // No request was sent.
			return
		}

		// A request begins with its size, key, version, correlation ID and a null client ID.
		correlation, body := frame[8:12], frame[14:n]
		expect.Error(t, req.ReadFrom(body), "")

		resp.SetVersion(req.GetVersion())
		answer := resp.AppendTo(slices.Clone(correlation))
		expect.Must(theirs.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(answer))), answer...)))
	}()

	versions := map[int16]sarama.ApiVersionsResponseKey{req.Key(): {MaxVersion: req.GetVersion()}}
	return &link{conn: ours, format: kmsg.NewRequestFormatter(), versions: versions, timeout: time.Minute}
}

// fetchRound runs one round of a fetcher, and returns its request and the time that it has taken.
func fetchRound(t *testing.T, f *fetcher, resp *kmsg.FetchResponse) (*kmsg.FetchRequest, time.Duration) {
	req, began := &kmsg.FetchRequest{Version: 11}, time.Now()
	expect.Must(f.fetchOnce(t.Context(), linkAnswering(t, req, resp)))
	return req, time.Since(began)
}

func TestWhatAFetcherRequests(t *testing.T) {
	withReader(t, func(t *testing.T, r *Reader) {
		f := placed(r)
		placed(r.client.Read("b", 2, 0, ""))

		req, _ := fetchRound(t, f, responseWith(answerWith(20, 20, entry{first: 10, values: texts(1, partitionBytes)})))
		expect.Equal(t, []int32{req.MinBytes, req.MaxBytes, req.MaxWaitMillis}, []int32{3, 2 * partitionBytes, 1000})
		expect.Equal(t, []any{req.IsolationLevel, req.Rack, req.Topics[0].Partitions[0].CurrentLeaderEpoch}, []any{int8(1), "east", int32(5)})

		for maxWait, want := range map[time.Duration]int32{time.Second: 30, time.Millisecond: 1} {
			r.client.settings.fetchMaxWait = maxWait
			req, _ = fetchRound(t, f, &kmsg.FetchResponse{})
			expect.Equal(t, []int32{req.MaxBytes, req.MaxWaitMillis}, []int32{partitionBytes, want}, "one Reader is full")
		}

		for throttle, want := range map[int32]time.Duration{0: 0, 2000: 2 * time.Second, 99_000: 30 * time.Second} {
			_, took := fetchRound(t, f, &kmsg.FetchResponse{ThrottleMillis: throttle})
			expect.Equal(t, took, want+fetchPause, throttle)
		}
	})
}

func TestAResponseTakesAnEighthOfTheBudget(t *testing.T) {
	for budget, want := range map[int64]int32{1 << 20: minResponseBytes, 8 << 20: 1 << 20} {
		synctest.Test(t, func(t *testing.T) {
			c := unconnected()
			c.budget = NewBudget(budget)
			c.settings.partitionMaxBytes = 4 << 20

			req, _ := fetchRound(t, placed(c.Read("a", 2, 0, "")), &kmsg.FetchResponse{})
			expect.Equal(t, req.MaxBytes, want, budget)
		})
	}
}

func TestAFetcherSleepsUntilAReaderNeedsIt(t *testing.T) {
	withReader(t, func(t *testing.T, r *Reader) {
		f := placed(r)
		sleep := func() time.Duration {
			_, took := fetchRound(t, f, &kmsg.FetchResponse{})
			return took
		}

		receive(r, answerWith(20, 20))
		expect.Equal(t, sleep(), 0, "a new Reader")
		expect.Equal(t, sleep(), fetchPause, "a paused one")

		time.Sleep(time.Second)
		receive(r, answerWith(20, 20, entry{first: 10, values: texts(1, partitionBytes)}))
		receive(r, answerWith(20, 20, entry{first: 11, values: texts(1, partitionBytes)}))
		expect.Equal(t, sleep(), time.Minute, "a full one")

		read(t, r, 11)
		expect.Equal(t, sleep(), 0, "records were taken")

		time.AfterFunc(time.Second, r.Close)
		expect.Equal(t, sleep(), time.Second, "it is closed")
		synctest.Wait()

		sleep()
		expect.Equal(t, f.attach(r), false, "a fetcher without Readers has ended")
	})
}

func TestAFetcherThatEndsPassesOnAllItsReaders(t *testing.T) {
	for name, c := range map[string]struct {
		cause            error
		failure, trouble string
	}{
		"stopped": {nil, "", ""},
		"broken":  {io.EOF, "", "broker broker-1: EOF"},
		"refused": {sarama.ErrSASLAuthenticationFailed, ErrAuthorization.Error(), ""},
		"a bug":   {guard.Do(func() error { panic("bug") }), "bug", ""},
	} {
		client := unconnected()
		first, second := client.Read("a", 2, 10, ""), client.Read("b", 2, 10, "")
		placed(first)
		f := placed(second)

		f.end(c.cause)
		expect.Equal(t, []bool{f.attach(first), client.fetchers[f.lane] == f}, []bool{false, false}, name)

		for _, r := range []*Reader{first, second} {
			expect.Error(t, r.err, c.failure, name)
			expect.Equal(t, []any{r.Trouble(), isParked(r), r.backoff > 0}, []any{c.trouble, c.failure == "", c.cause != nil}, name)

			receive(r, answerWith(10, 10))
			expect.Equal(t, r.backoff == 0, c.failure == "", name, "an answer ends the backoff")
		}
	}
}

func TestOnlyReadersThatTheLeaderCannotCheckYetLeaveIt(t *testing.T) {
	for code, leave := range map[sarama.KError]bool{
		sarama.ErrNoError:                  false,
		sarama.ErrTopicAuthorizationFailed: false,
		sarama.ErrNotLeaderForPartition:    true,
	} {
		synctest.Test(t, func(t *testing.T) {
			c := unconnected()
			readers := []*Reader{c.Read("a", 1, 10, ""), c.Read("a", 2, 10, "")}
			topic := kmsg.OffsetForLeaderEpochResponseTopic{Topic: "a"}
			for _, r := range readers {
				receive(r, answerWith(20, 20, entry{first: 10, values: []string{"a"}}))
				placed(r)
				topic.Partitions = append(topic.Partitions,
					kmsg.OffsetForLeaderEpochResponseTopicPartition{Partition: r.partition, ErrorCode: int16(code), EndOffset: 11})
			}

			l := linkAnswering(t, &kmsg.OffsetForLeaderEpochRequest{Version: 3},
				&kmsg.OffsetForLeaderEpochResponse{Topics: []kmsg.OffsetForLeaderEpochResponseTopic{topic}})
			staying := expect.Must(readers[0].fetcher.validatePositions(l, slices.Clone(readers)))

			for _, r := range readers {
				expect.Equal(t, []bool{!slices.Contains(staying, r), isParked(r), r.Trouble() != ""}, []bool{leave, leave, leave}, code)
			}
		})
	}
}

func TestWhichVersionsOfFetchSuffice(t *testing.T) {
	f := &fetcher{client: unconnected()}
	for versions, want := range map[[2]int16]string{{0, 3}: "versions 4 to 12", {0, 4}: "", {12, 17}: "", {13, 17}: "versions 4 to 12"} {
		supported := sarama.ApiVersionsResponseKey{MinVersion: versions[0], MaxVersion: versions[1]}
		_, err := f.newRequest(&link{versions: map[int16]sarama.ApiVersionsResponseKey{fetchKey: supported}})
		expect.Error(t, err, want, versions)
	}
}
