package cache

import (
	"bytes"
	"context"
	"errors"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lake/objstore/storetest"
)

// put writes an object of random bytes.
func put(t *testing.T, b objstore.Bucket, size int, seed byte) []byte {
	t.Helper()
	data := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{seed}).Read(data)
	if err := b.Put(t.Context(), "a", data); err != nil {
		t.Fatal(err)
	}
	return data
}

// read checks the bytes of some ranges, and returns the number of requests for them.
func read(t *testing.T, b *storetest.Bucket, o *Object, want []byte, ranges ...Range) int64 {
	t.Helper()
	before := int64(b.Count(storetest.ReadRange))
	got, err := o.ReadRanges(t.Context(), ranges...)
	if err != nil {
		t.Fatal(err)
	}

	for i, r := range ranges {
		if !bytes.Equal(got[i], want[r.Offset:][:r.Length]) {
			t.Fatalf("range %v has other bytes", r)
		}
	}

	return int64(b.Count(storetest.ReadRange)) - before
}

func TestRangesAreJoinedAndKept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := storetest.Wrap(mem.New("lake")).WithURL("s3://lake").Before(storetest.ReadRange, func(context.Context, storetest.Request) error {
			time.Sleep(time.Second) // on the clock of a synctest
			return nil
		})

		o := &Object{Bucket: New(16 << 20).Wrap(b), Key: "a"}
		data, began := put(t, b, 1<<20, 1), time.Now()
		n := read(t, b, o, data, Range{900_000, 10}, Range{5000, 100}, Range{0, 10}, Range{5010, 5}, Range{7, 0}, Range{400_000, 1})
		if n != 3 || time.Since(began) != time.Second {
			t.Errorf("%d requests in %s, want 3 at the same time", n, time.Since(began))
		}
		if n := read(t, b, o, data, Range{20, 5000}, Range{900_000, 10}); n != 0 {
			t.Errorf("%d requests for what was read before", n)
		}

		for name, outdate := range map[string]func(){
			"another version": func() { o.Version.Modified++ },
			"forgotten":       func() { Forget(o.Bucket, "a") },
			"old":             func() { time.Sleep(maxAge) },
		} {
			data = put(t, b, 1000, byte(len(name)))
			outdate()
			if n := read(t, b, o, data, Range{0, 10}); n != 1 {
				t.Errorf("%s: %d requests, want 1", name, n)
			}
		}

		o.Key = "b"
		if _, err := o.ReadRanges(t.Context(), Range{0, 1}, Range{1 << 20, 1}); !errors.Is(err, objstore.ErrNotFound) {
			t.Errorf("a missing object: %v", err)
		}
	})
}

func TestCacheIsBounded(t *testing.T) {
	const limit = 64 << 10
	b, c := storetest.Wrap(mem.New("lake")).WithURL("s3://lake"), New(limit)
	o, data := &Object{Bucket: c.Wrap(b), Key: "a"}, put(t, b, 1<<20, 1)
	used := Range{0, 100}
	read(t, b, o, data, used)

	for i := range int64(200) {
		read(t, b, o, data, Range{i * 3000, 1 + i*50})
		if n := read(t, b, o, data, used); n != 0 || c.Stats().Bytes > limit {
			t.Fatalf("step %d: %d requests for the range in use, and %+v", i, n, c.Stats())
		}
	}

	if n := read(t, b, o, data, Range{3000, 51}); n != 1 {
		t.Errorf("%d requests for a range that was not used for long, want 1", n)
	}
	Forget(o.Bucket, "a")
	if c.Stats().Bytes != 0 || len(c.objects) != 0 {
		t.Errorf("left over: %+v", c.Stats())
	}
}

func TestBytesThatAreSetAsideAreNotUsed(t *testing.T) {
	const limit, part = 1 << 20, 32 << 10
	c := New(limit)
	o := &Object{Bucket: mem.New("lake"), Key: "a"}
	fill := func() int64 {
		for i := range int64(2 * limit / part) {
			c.put(o, i*part, make([]byte, part))
		}
		return c.Stats().Bytes
	}

	full := fill()
	c.SetAside(limit / 2)
	if now, later := c.Stats().Bytes, fill(); now > limit/2 || later > limit/2 {
		t.Errorf("the cache holds %d bytes, and later %d, although half of %d are set aside", now, later, limit)
	}

	c.SetAside(-limit / 2)
	if again := fill(); again != full {
		t.Errorf("the cache holds %d bytes instead of %d after it has got them back", again, full)
	}
}
