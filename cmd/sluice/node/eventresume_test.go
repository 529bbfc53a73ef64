package node

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"

	"connectrpc.com/connect"

	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/expect"
	eventsv1 "sluice.io/sluice/proto/events/v1"
)

// subscriber opens a stream, and returns its header and a function that returns the next position, or "" at the end.
type subscriber func(after []string, follow bool) (header string, next func() string)

func (n *testNode) subscribeByREST(after []string, follow bool) (string, func() string) {
	lines, header, _ := n.listen(url.Values{"after": after, "follow": {fmt.Sprint(follow)}}.Encode())
	return header, func() string {
		var e struct{ Position string }
		if lines.Scan() {
			expect.NoError(n.tb, json.Unmarshal(lines.Bytes(), &e))
		}
		return e.Position
	}
}

func (n *testNode) subscribeByGRPC(after []string, follow bool) (string, func() string) {
	transport := &http.Transport{Protocols: new(http.Protocols)}
	transport.Protocols.SetUnencryptedHTTP2(true)
	client := connect.NewClient[eventsv1.SubscribeRequest, eventsv1.Event](&http.Client{Transport: transport},
		n.URL()+"/sluice.events.v1.EventStore/Subscribe", connect.WithGRPC())

	ctx, cancel := context.WithCancel(n.tb.Context())
	request := connect.NewRequest(&eventsv1.SubscribeRequest{Store: "crm", After: after, UntilNow: !follow})
	s := expect.Must(client.CallServerStream(ctx, request))
	n.tb.Cleanup(func() { cancel(); _ = s.Close(); transport.CloseIdleConnections() })

	return s.ResponseHeader().Get("Sluice-Position"), func() string {
		if !s.Receive() {
			return ""
		}
		return s.Msg().GetPosition()
	}
}

// This follows the steps in docs/event-sourcing.md.
func TestASubscriberThatBeganNowResumesInAllPartitions(t *testing.T) {
	t.Parallel()
	n := startNode(t, broker.Start(t).Servers(), nil)
	n.call("PUT", "/connectors/crm/config", object("connector.class", "EventStore", "events.partitions", "5"), 201)
	write := func(count int) (positions []string) {
		for i := range count {
			positions = append(positions, n.post(fmt.Sprintf("crm/line/%d/events", i), `{"event_type": "Noted"}`, 200))
		}
		return positions
	}
	write(7)

	for name, subscribe := range map[string]subscriber{"REST": n.subscribeByREST, "gRPC": n.subscribeByGRPC} {
		saved := map[string]string{}
		save := func(position string) {
			partition, _, _ := strings.Cut(position, "@")
			saved[partition] = position
		}

		header, next := subscribe([]string{"now"}, true)
		for position := range strings.SplitSeq(header, ", ") {
			save(position)
		}
		write(1)
		save(next())

		want := write(20)
		_, next = subscribe(slices.Collect(maps.Values(saved)), false)
		var got []string
		for position := next(); position != ""; position = next() {
			got = append(got, position)
		}

		slices.Sort(got)
		slices.Sort(want)
		expect.Equal(t, got, want, name)
	}
}
