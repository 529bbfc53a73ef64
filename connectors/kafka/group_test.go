package kafka

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/expect"
)

// TestCoordinatorThatMoves checks that errors of a coordinator that has moved or is still loading are retried, both
// when offsets are read and when they are written.
func TestCoordinatorThatMoves(t *testing.T) {
	b := broker.Start(t)
	b.Topic("a", 1)
	c := dial(t, b)
	ctx := context10(t)
	if at, err := c.GroupOffset(ctx, "g", "a", 0, "this"); err != nil || at != -1 {
		t.Errorf("a group that does not exist is at %d, %v", at, err)
	}

	var refuse atomic.Int32
	passing := []sarama.KError{sarama.ErrNotCoordinatorForConsumer, sarama.ErrOffsetsLoadInProgress, sarama.ErrConsumerCoordinatorNotAvailable}
	next := func() int16 {
		if n := refuse.Add(-1); n >= 0 {
			return int16(passing[n])
		}
		return 0
	}

	b.ControlKey(8, func(req kmsg.Request) (kmsg.Response, error, bool) {
		b.KeepControl()
		code := next()
		if code == 0 {
			return nil, nil, false
		}

		resp := req.ResponseKind().(*kmsg.OffsetCommitResponse)
		for _, t := range req.(*kmsg.OffsetCommitRequest).Topics {
			rt := kmsg.NewOffsetCommitResponseTopic()
			rt.Topic, rt.Partitions = t.Topic, []kmsg.OffsetCommitResponseTopicPartition{{Partition: 0, ErrorCode: code}}
			resp.Topics = append(resp.Topics, rt)
		}

		return resp, nil, true
	})

	b.ControlKey(9, func(req kmsg.Request) (kmsg.Response, error, bool) {
		b.KeepControl()
		code := next()
		if code == 0 {
			return nil, nil, false
		}

		resp := req.ResponseKind().(*kmsg.OffsetFetchResponse)
		resp.ErrorCode = code
		for _, g := range req.(*kmsg.OffsetFetchRequest).Groups {
			resp.Groups = append(resp.Groups, kmsg.OffsetFetchResponseGroup{Group: g.Group, ErrorCode: code})
		}
		return resp, nil, true
	})

	refuse.Store(int32(len(passing)))
	if err := c.SetGroupOffset(ctx, "g", "a", 0, 7, "this"); err != nil {
		t.Fatal(err)
	}

	for _, x := range []struct {
		purpose string
		want    int64
	}{{"this", 7}, {"that", -1}, {"", -1}} {
		refuse.Store(int32(len(passing)))
		if at, err := c.GroupOffset(ctx, "g", "a", 0, x.purpose); err != nil || at != x.want {
			t.Errorf("the offset for %q is %d, %v; want %d", x.purpose, at, err, x.want)
		}
	}

	if err := c.MirrorOffsets(ctx, "g", map[string]map[int32]int64{"a": {0: 5}}); err != nil {
		t.Fatal(err)
	}
	if at, err := c.GroupOffset(ctx, "g", "a", 0, "this"); err != nil || at != 5 {
		t.Errorf("an offset for anything is %d, %v", at, err)
	}
}

// A commit that was cancelled goes on in the background, and is sent again if its connection closes. It must not read the caller's map
// by then, since a concurrent change of that map would end the process.
func TestACancelledCommitLeavesTheOffsetsToItsCaller(t *testing.T) {
	b := broker.Start(t)
	b.Topic("a", 1)
	ctx, cancel := context.WithCancel(context10(t))
	defer cancel()

	changed := make(chan struct{})
	b.ControlKey(int16(kmsg.OffsetCommit), func(kmsg.Request) (kmsg.Response, error, bool) {
		cancel()
		<-changed
		return nil, errors.New("the connection closes"), true
	})

	c := dial(t, b)
	next := map[string]map[int32]int64{"a": {0: 10}}
	err := c.MirrorOffsets(ctx, "g", next)
	next["a"][0] = 99
	close(changed)
	if !errors.Is(err, context.Canceled) {
		t.Fatalf("the cancelled commit returned %v", err)
	}

	// This request waits for the commit, because they share a connection.
	stored, err := c.GroupOffset(context10(t), "g", "a", 0, "")
	if err != nil {
		t.Fatal(err)
	}
	if stored != 10 {
		t.Errorf("the group has the offset %d, want 10", stored)
	}
}

func TestTheOffsetsOfAnotherWritersGroup(t *testing.T) {
	b := broker.Start(t)
	b.Topic("a", 3)
	c, ctx := dial(t, b), context10(t)

	commit := kmsg.NewPtrOffsetCommitRequest()
	commit.Group = "g"
	commit.Topics = []kmsg.OffsetCommitRequestTopic{{
		Topic:      "a",
		TopicID:    b.TopicInfo("a").TopicID,
		Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Partition: 0, Offset: 0}, {Partition: 2, Offset: 7}},
	}}
	expect.Must(commit.RequestWith(ctx, b.Client()))
	expect.Equal(t, expect.Must(c.CommittedOffsets(ctx, "g", "a")), map[int32]int64{0: 0, 2: 7})

	expect.NoError(t, c.MirrorOffsets(ctx, "g", map[string]map[int32]int64{"a": {1: 5}}))
	_, err := c.CommittedOffsets(ctx, "g", "a")
	expect.Error(t, err, ErrMirrored.Error())
}

func TestTheMembersOfAGroup(t *testing.T) {
	b := broker.Start(t)
	groups := map[string]kmsg.DescribeGroupsResponseGroup{
		"busy":    {Members: []kmsg.DescribeGroupsResponseGroupMember{{MemberID: "a"}, {MemberID: "b"}}},
		"unknown": {ErrorCode: int16(sarama.ErrGroupIDNotFound)},
		"secret":  {ErrorCode: int16(sarama.ErrGroupAuthorizationFailed)},
	}

	b.ControlKey(kmsg.DescribeGroups.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
		b.KeepControl()
		resp := req.ResponseKind().(*kmsg.DescribeGroupsResponse)
		resp.Groups = append(resp.Groups, groups[req.(*kmsg.DescribeGroupsRequest).Groups[0]])
		return resp, nil, true
	})

	c := dial(t, b)
	for name, group := range groups {
		got, err := c.GroupMembers(context10(t), name)
		expect.Equal(t, []any{got, err != nil}, []any{len(group.Members), name == "secret"}, name, err)
	}
}
