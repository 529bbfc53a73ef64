package sinktask

import "testing"

func TestUnreadOffsets(t *testing.T) {
	s := newStatistics(nil)
	read := func(topic string, partition int32, committed, end int64) {
		s.Partition("c", topic, partition).Follow(func() int64 { return committed }, func() int64 { return end })
	}
	read("t", 0, 100, 130)
	read("t", 1, -1, 5000) // It is not known yet where the reader starts.
	read("t", 2, 100, 900) // The partition has moved to another node, and the table has merged all of it since.
	s.Partition("c", "t", 2).Show(950)
	read("other", 0, 0, 7000)
	if got := s.Unread("c", []string{"t"}); got != 30 {
		t.Errorf("%d unread offsets, want 30", got)
	}
}
