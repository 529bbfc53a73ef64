package kafka

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/snappy/xerial"
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"
	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice.io/sluice/internal/sys/memshare"
)

func lz4With(options ...lz4.Option) func([]byte) []byte {
	return func(b []byte) []byte {
		var out bytes.Buffer
		w := lz4.NewWriter(&out)
		_ = w.Apply(options...)
		_, _ = w.Write(b)
		_ = w.Close()
		return out.Bytes()
	}
}

// codecs has an empty entry for each way in which producers compress.
var codecs = map[string]entry{
	"none":                     {},
	"gzip":                     {attributes: 1, compress: gzipped},
	"snappy":                   {attributes: 2, compress: func(b []byte) []byte { return s2.EncodeSnappy(nil, b) }},
	"snappy in blocks":         {attributes: 2, compress: func(b []byte) []byte { return xerial.Encode(nil, b) }},
	"lz4":                      {attributes: 3, compress: lz4With(lz4.BlockSizeOption(lz4.Block64Kb))},
	"lz4 with block checksums": {attributes: 3, compress: lz4With(lz4.BlockChecksumOption(true))},
	"zstd":                     {attributes: 4, compress: func(b []byte) []byte { return zstd.EncodeTo(nil, b) }},
}

// logOf returns consecutive batches with the codec of e.
func logOf(e entry, batches ...[]string) (log []byte) {
	for _, values := range batches {
		e.values = values
		log = append(log, e.bytes()...)
		e.first += int64(len(values))
	}
	return log
}

// texts returns n different values. A record has its value as its key too, so it takes twice the size.
func texts(n, size int) (values []string) {
	for i := range n {
		values = append(values, fmt.Sprint(i, strings.Repeat("x", size)))
	}
	return values
}

// fetched returns a Reader that has received a log in one response.
func fetched(t *testing.T, budget *Budget, log []byte, from int64) *Reader {
	c := &Client{settings: &settings{}, budget: budget, readers: map[*Reader]struct{}{}, unassigned: map[*Reader]struct{}{}}
	r := c.Read("a", 0, from, "")
	t.Cleanup(r.Close)
	p := kmsg.NewFetchResponseTopicPartition()
	p.RecordBatches = bytes.Clone(log)
	kept, _ := r.deliver(&p, 0, time.Now())
	budget.Add(kept)
	clear(p.RecordBatches) // the fetcher reuses it
	return r
}

func TestBatchesAreLimitedByTheirDecompressedSize(t *testing.T) {
	t.Parallel()
	noise := make([]byte, 100_000)
	rand.NewChaCha8([32]byte{}).Read(noise)
	large := slices.Concat(texts(200, 5000), texts(1, 300_000), texts(200, 5000))
	batches := slices.Concat([][]string{texts(3, 10), {string(noise)}, large}, slices.Repeat([][]string{texts(10, 5000)}, 20))

	want := slices.Concat(batches...)
	for name, codec := range codecs {
		t.Run(name, func(t *testing.T) {
			budget := NewFetchBudget(64 << 20)
			next := int64(1)
			r := fetched(t, budget, logOf(codec, batches...), next)
			for _, limit := range []int64{2, 100, 500, int64(len(want))} {
				r.SetLimit(limit)
				for next < limit {
					b, err := r.Next(context10(t))
					if err != nil || b.Next > limit || b.Next != next+int64(len(b.Records)) || b.Bytes > 1100<<10 {
						t.Fatalf("from offset %d: %d records of %d bytes up to %d, %v", next, len(b.Records), b.Bytes, b.Next, err)
					}

					for _, record := range b.Records {
						if record.Offset != next || string(record.Value) != want[next] {
							t.Fatalf("offset %d has record %d, %.20q", next, record.Offset, record.Value)
						}
						next++
					}

					b.Release()
				}
			}

			if budget.Used() != 0 {
				t.Errorf("%d bytes were not returned to the budget", budget.Used())
			}
		})
	}
}

func TestReadersWaitForMemoryBeforeTheyDecompress(t *testing.T) {
	large := logOf(codecs["lz4"], texts(100, 5000))
	small := logOf(codecs["lz4"], texts(5, 5000))
	synctest.Test(t, func(t *testing.T) {
		budget := NewFetchBudget(64 << 20)
		start := func(log []byte) (*Reader, chan error) {
			r, result := fetched(t, budget, log, 0), make(chan error, 1)
			go func() {
				_, err := r.Next(t.Context())
				result <- err
			}()
			synctest.Wait()
			return r, result
		}

		first, firstResult := start(large)
		second, secondResult := start(large)
		third, thirdResult := start(large)
		_, smallResult := start(small)
		if err := errors.Join(<-firstResult, <-smallResult); err != nil || len(secondResult)+len(thirdResult) > 0 {
			t.Fatalf("%d readers did not wait: %v", len(secondResult)+len(thirdResult), err)
		}
		if !second.LacksMemory() || first.LacksMemory() {
			t.Error("only a reader that waits for memory should say so")
		}

		second.Close()
		if err := <-secondResult; !errors.Is(err, ErrClosed) {
			t.Fatalf("a closed reader: %v", err)
		}
		go func() { _, _ = first.Next(t.Context()) }() // an idle reader holds no memory
		if err := <-thirdResult; err != nil {
			t.Fatal(err)
		}

		_, lastResult := start(large)
		third.Close()
		if err := <-lastResult; err != nil {
			t.Fatal(err)
		}
	})
}

func TestARecordThatCannotFitEndsTheReaderAndIsNotLost(t *testing.T) {
	t.Parallel()
	log := logOf(codecs["lz4"], []string{"before", strings.Repeat("x", 7<<19), "after"})
	r := fetched(t, NewFetchBudget(64<<20), log, 0)
	read(t, r, 1)
	_, err := r.Next(context10(t))
	if text := fmt.Sprint(err); !strings.Contains(text, "a-0 at offset 1") || !strings.Contains(text, "memory.limit to at least 432MiB") {
		t.Fatalf("got %v", err)
	}
	if got := read(t, fetched(t, NewFetchBudget(432<<20), log, 1), 3); len(got) != 2 || len(got[0].Value) != 7<<19 {
		t.Errorf("%d records with the limit that the error suggests", len(got))
	}
	if got := read(t, fetched(t, NewFetchBudget(64<<20), log, 2), 3); len(got) != 1 || string(got[0].Value) != "after" {
		t.Errorf("%d records after skipping it", len(got))
	}
}

func TestASnappyBlockThatClaimsAGigabyteIsRefused(t *testing.T) {
	t.Parallel()
	codec := entry{attributes: 2, compress: func([]byte) []byte { return []byte{0x80, 0x80, 0x80, 0x80, 4} }}
	_, err := fetched(t, NewFetchBudget(64<<20), logOf(codec, texts(1, 1)), 0).Next(context10(t))
	if _, ok := errors.AsType[*memshare.RecordError](err); !ok {
		t.Errorf("got %v", err)
	}
}

func TestDamagedCompressionWithAValidChecksum(t *testing.T) {
	t.Parallel()
	for name, codec := range codecs {
		damaged := codec
		damaged.first = 2
		damaged.compress = func(b []byte) []byte {
			if codec.compress != nil {
				b = codec.compress(b)
			}
			return b[:len(b)/2]
		}

		r := fetched(t, NewFetchBudget(64<<20), append(logOf(codec, texts(2, 100)), logOf(damaged, texts(3, 100))...), 0)
		read(t, r, 2)
		_, err := r.Next(context10(t))
		if at, ok := errors.AsType[*PartitionError](err); !ok || !errors.Is(err, ErrCorrupt) || at.Offset != 2 || at.End != 5 {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestStalledReadersDoNotStopTheOthers(t *testing.T) {
	log := logOf(codecs["lz4"], texts(600, 5000))
	synctest.Test(t, func(t *testing.T) {
		budget := NewFetchBudget(64 << 20)
		stalled := fetched(t, budget, log, 0)
		before := len(read(t, stalled, 1))
		read(t, fetched(t, budget, log, 0), 1)
		if n := len(read(t, fetched(t, budget, log, 0), 600)); n != 600 {
			t.Errorf("%d records beside two stalled readers", n)
		}
		if n := before + len(read(t, stalled, 600)); n != 600 {
			t.Errorf("%d records of a reader that has resumed", n)
		}
	})
}
