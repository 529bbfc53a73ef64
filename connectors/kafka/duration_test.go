package kafka

import (
	"math"
	"testing"
	"time"

	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestResetByDuration(t *testing.T) {
	const invalid = -1
	for text, want := range map[string]time.Duration{
		"P7D":          7 * 24 * time.Hour,
		"PT90M":        90 * time.Minute,
		"P1DT2H3M4.5S": 26*time.Hour + 3*time.Minute + 4500*time.Millisecond,
		"pt0s":         0,
		"P999999999D":  math.MaxInt64,
		"":             invalid,
		"P":            invalid,
		"P1DT":         invalid,
		"P1M":          invalid,
		"-PT1H":        invalid,
		"1h":           invalid,
	} {
		s, err := Properties{"bootstrap.servers": "localhost:9092", "auto.offset.reset": "by_duration:" + text}.parse()
		if (err != nil) != (want == invalid) || (err == nil && s.resetAge != want) {
			t.Errorf("%q: got %v, %v, want %v", text, s, err, want)
		}
	}
}

func TestWhichResetsBeginLate(t *testing.T) {
	for reset, want := range map[string]bool{"earliest": false, "latest": true, "by_duration:PT1H": true} {
		c := &Client{settings: expect.Must(Properties{"bootstrap.servers": "broker:9092", "auto.offset.reset": reset}.parse())}
		expect.Equal(t, c.BeginsLate(), want, reset)
	}
}

func TestTheOffsetAtATime(t *testing.T) {
	b := broker.Start(t)
	b.Topic("a", 2)
	for _, ms := range []int64{1000, 2000} {
		record := broker.Rec("a", 1, "k", "v")
		record.Timestamp = time.UnixMilli(ms)
		b.Put(record)
	}

	c := dial(t, b)
	for ms, want := range map[int64]int64{-1: 0, 2000: 1, 2001: 2} {
		expect.Equal(t, expect.Must(c.OffsetAt(context10(t), "a", 1, time.UnixMilli(ms))), want, ms)
	}
}
