package storetest_test

import (
	"context"
	"net/url"
	"os"
	"strings"
	"testing"
	"uuid"

	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/blob"
	"sluice.io/sluice/internal/lake/objstore/file"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lake/objstore/stores"
	"sluice.io/sluice/internal/lake/objstore/storetest"
)

func TestFile(t *testing.T) {
	t.Parallel()
	storetest.Run(t, func(t *testing.T) objstore.Bucket {
		b, err := file.Open(t.TempDir() + "/made/by/the/first/write")
		if err != nil {
			t.Fatal(err)
		}
		return b
	}, storetest.Options{})
}

func TestMem(t *testing.T) {
	t.Parallel()
	storetest.Run(t, func(*testing.T) objstore.Bucket { return mem.New("t") }, storetest.Options{Large: 1 << 20})
}

func TestMemWithTinyPages(t *testing.T) {
	t.Parallel()
	storetest.InBothOrders(t, func(t *testing.T, order objstore.Order) {
		storetest.Run(t, func(*testing.T) objstore.Bucket {
			b := mem.New("t")
			b.SetListing(order, 2)
			return b
		}, storetest.Options{Large: 1 << 20})
	})
}

// TestRemote runs the suite on the store that SLUICE_TEST_STORE names (s3://bucket/prefix?endpoint=…).
func TestRemote(t *testing.T) {
	t.Parallel()
	at := os.Getenv("SLUICE_TEST_STORE")
	if at == "" {
		t.Skip("SKIPPED: SLUICE_TEST_STORE names no store (s3://bucket/prefix?endpoint=…)")
	}

	storetest.Run(t, func(t *testing.T) objstore.Bucket {
		u, err := url.Parse(at)
		if err != nil {
			t.Fatal(err)
		}

		u.Path = strings.TrimSuffix(u.Path, "/") + "/" + uuid.New().String()
		b, err := stores.Open(context.Background(), u.String())
		if err != nil {
			t.Fatal(err)
		}
		if err := blob.Probe(context.Background(), b, "probe"); err != nil {
			t.Fatal(err)
		}
		return b
	}, storetest.Options{})
}

// careless accepts the condition of a write and ignores it, as some S3-compatible stores do.
type careless struct{ objstore.Bucket }

func (c careless) PutIfAbsent(ctx context.Context, key string, data []byte) error {
	return c.Put(ctx, key, data)
}

// hangingUp loses the answer to its first conditional write.
type hangingUp struct {
	objstore.Bucket
	done bool
}

func (h *hangingUp) PutIfAbsent(ctx context.Context, key string, data []byte) error {
	err := h.Bucket.PutIfAbsent(ctx, key, data)
	if h.done {
		return err
	}
	h.done = true
	return objstore.ErrUnknownOutcome
}

// TestProbe: the probe detects a store that would lose commits, and leaves nothing behind.
func TestProbe(t *testing.T) {
	t.Parallel()
	ctx := context.Background()
	b := mem.New("t")
	if err := blob.Probe(ctx, b, "probe"); err != nil {
		t.Error(err)
	}
	if err := blob.Probe(ctx, &hangingUp{Bucket: b}, "probe"); err != nil {
		t.Errorf("a store that has closed a connection: %v", err)
	}
	if err := blob.Probe(ctx, careless{b}, "probe"); err == nil ||
		!strings.Contains(err.Error(), "overwrites objects although If-None-Match was sent") {
		t.Errorf("a careless store: %v", err)
	}

	for info, err := range b.List(ctx, "", "") {
		t.Errorf("left behind: %v %v", info.Key, err)
	}
}

func TestWrapKeepsTheContract(t *testing.T) {
	storetest.Run(t, func(*testing.T) objstore.Bucket { return storetest.Wrap(mem.New("lake")) }, storetest.Options{Large: 1 << 20})
}
