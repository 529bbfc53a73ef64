package ask

import "testing"

// The numbers are those of Kafka's own tests of Utils.murmur2, made positive and taken modulo a large prime.
func TestPartitionOfMatchesJavaClients(t *testing.T) {
	const prime = 1_000_003
	for key, hash := range map[string]int32{
		"21":                         -973932308,
		"foobar":                     -790332482,
		"a-little-bit-long-string":   -985981536,
		"a-little-bit-longer-string": -1486304829,
		"lkjh234lh9fiuh90y23oiuhsafujhadof229phr9h19h89h8": -58897971,
		"abc": 479470107,
	} {
		if got, want := PartitionOf(key, prime), (hash&0x7fffffff)%prime; got != want {
			t.Errorf("%q: %d, want %d", key, got, want)
		}
	}
}
