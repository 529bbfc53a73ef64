package connectors

import (
	"math"
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

func TestMillis(t *testing.T) {
	t.Parallel()
	for in, want := range map[int64]int64{
		1766300000123:       1766300000123,
		1766300000:          1766300000000,
		1766300000123456:    1766300000123,
		1766300000123456789: 1766300000123,
		0:                   0,
		1000:                1000,
		-1:                  -1,
		-5:                  -1,
		math.MaxInt64:       -1,
		253402300799999:     253402300799999,
	} {
		if got := Millis(in); got != want {
			t.Errorf("Millis(%d) is %d, want %d", in, got, want)
		}
		if again := Millis(Millis(in)); again != want {
			t.Errorf("Millis of Millis(%d) is %d", in, again)
		}
	}
}

func TestAnOwnRecordKeepsItsPlaceAndItsKey(t *testing.T) {
	record := &Record{Topic: "a", Partition: 1, Offset: 2, TimestampMs: 3, Key: []byte("k")}
	expect.Equal(t, record.Own(), record)
}
