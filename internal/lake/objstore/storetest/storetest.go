// Package storetest checks the contract of objstore.Bucket. Every store must pass it. Wrap lets other tests watch and disturb a store.
package storetest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"sluice.io/sluice/internal/lake/objstore"
)

// Options adapt the suite to a store.
type Options struct {
	// Large is the size of the large object in bytes. The default is 24 MiB, which makes several parts in a multi-part
	// upload.
	Large int
	// Racers is the number of writers that compete for each of Rounds keys. The defaults are 8 and 20.
	Racers, Rounds int
}

// Run runs the suite. open must return an empty bucket at each call.
func Run(t *testing.T, open func(t *testing.T) objstore.Bucket, o Options) {
	if o.Large == 0 {
		o.Large = 24 << 20
	}
	if o.Racers == 0 {
		o.Racers = 8
	}
	if o.Rounds == 0 {
		o.Rounds = 20
	}

	for name, f := range map[string]func(*testing.T, objstore.Bucket, Options){
		"PutGet":          putGet,
		"NotFound":        notFound,
		"PutIfAbsentRace": race,
		"ListOrder":       listOrder,
		"Ranges":          ranges,
		"Create":          create,
		"CreateAbandoned": abandoned,
		"Large":           large,
		"Cancel":          cancelled,
		"Keys":            keys,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := open(t)
			t.Cleanup(func() {
				if err := b.Close(); err != nil {
					t.Error(err)
				}
			})
			f(t, b, o)
		})
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func putGet(t *testing.T, b objstore.Bucket, _ Options) {
	ctx := t.Context()
	before := time.Now().Add(-time.Minute)
	for _, data := range [][]byte{[]byte("one"), []byte("a longer two"), {}} {
		must(t, b.Put(ctx, "a/b/c", data))
		got, err := b.Get(ctx, "a/b/c")
		must(t, err)
		if !bytes.Equal(got, data) {
			t.Errorf("got %q, put %q", got, data)
		}

		info, err := b.Stat(ctx, "a/b/c")
		must(t, err)
		if info.Key != "a/b/c" || info.Size != int64(len(data)) || info.ModTime.Before(before) {
			t.Errorf("%+v", info)
		}
	}

	must(t, b.PutIfAbsent(ctx, "x", []byte("first")))
	for _, key := range []string{"x", "a/b/c"} {
		if won, err := compete(ctx, b, key, []byte("second")); won || err != nil {
			t.Errorf("put of the taken key %s: won %t, %v", key, won, err)
		}
	}

	if got, err := b.Get(ctx, "x"); err != nil || string(got) != "first" {
		t.Errorf("%q, %v", got, err)
	}
	must(t, b.Delete(ctx, "x"))
	must(t, b.Delete(ctx, "x"))
	if won, err := compete(ctx, b, "x", []byte("third")); !won || err != nil {
		t.Errorf("put of a deleted key: won %t, %v", won, err)
	}
}

func notFound(t *testing.T, b objstore.Bucket, _ Options) {
	ctx := t.Context()
	must(t, b.Put(ctx, "folder/object", []byte("x")))

	for _, key := range []string{"none", "no/such/object", "folder"} {
		_, errGet := b.Get(ctx, key)
		_, errRange := b.ReadRange(ctx, key, 0, 1)
		_, errStat := b.Stat(ctx, key)
		for _, err := range []error{errGet, errRange, errStat} {
			if !errors.Is(err, objstore.ErrNotFound) {
				t.Errorf("%s: %v", key, err)
			}
		}
	}

	must(t, b.Delete(ctx, "none"))
	must(t, b.Delete(ctx, "no/such/object"))
	for info, err := range b.List(ctx, "no/such/", "") {
		t.Errorf("listed %v, %v", info, err)
	}
}

// race tests that one of several concurrent writers wins each key, and that readers get what the winner wrote.
func race(t *testing.T, b objstore.Bucket, o Options) {
	ctx := t.Context()
	for round := range o.Rounds {
		key := fmt.Sprintf("log/%020d.json", round)
		var mu sync.Mutex
		var winners []string

		var wg sync.WaitGroup
		for r := range o.Racers {
			wg.Go(func() {
				data := bytes.Repeat([]byte{byte('a' + r)}, 1000+r)
				won, err := compete(ctx, b, key, data)
				if err != nil {
					t.Error(err)
				}

				if won {
					mu.Lock()
					winners = append(winners, string(data))
					mu.Unlock()
				}
			})
		}

		wg.Wait()
		got, err := b.Get(ctx, key)
		must(t, err)
		if len(winners) != 1 || string(got) != winners[0] {
			t.Fatalf("%s: %d winners", key, len(winners))
		}
	}
}

// compete repeats PutIfAbsent until the store has decided. A store may close a connection at any time, as MinIO does when it refuses a
// write, so after an unknown outcome it reads the object, like any caller (D3).
func compete(ctx context.Context, b objstore.Bucket, key string, data []byte) (won bool, err error) {
	const maxFailures = 100 // S3 fails a write that meets another one
	unsure, failures := false, 0
	for ctx.Err() == nil {
		switch err := b.PutIfAbsent(ctx, key, data); {
		case err == nil:
			return true, nil
		case errors.Is(err, objstore.ErrExists) && unsure:
			stored, err := b.Get(ctx, key)
			return bytes.Equal(stored, data), err
		case errors.Is(err, objstore.ErrExists):
			return false, nil
		case errors.Is(err, objstore.ErrUnknownOutcome):
			unsure = true
		default:
			failures++
			if failures == maxFailures {
				return false, err
			}
		}
	}

	return false, ctx.Err()
}

func listOrder(t *testing.T, b objstore.Bucket, _ Options) {
	ctx := t.Context()
	want := []string{"a", "a-b", "a-b/c", "a.txt", "a/b", "a/b/c", "a/c", "a0", "b/00", "b/1", "ä/é", "log/00000000000000000001.json",
		"log/00000000000000000001.checkpoint.parquet", "log/00000000000000000010.json", "log/_last_checkpoint", "log/_side/x"}

	// A file system cannot have both "a" and "a/b".
	want = want[1:]
	slices.Sort(want)
	want = slices.DeleteFunc(want, func(k string) bool { return k == "a-b" || k == "a/b" })
	for _, k := range slices.Backward(want) {
		must(t, b.Put(ctx, k, []byte(k)))
	}

	list := func(prefix, after string) []string {
		t.Helper()
		var out []string
		for info, err := range b.List(ctx, prefix, after) {
			must(t, err)
			if info.Size != int64(len(info.Key)) {
				t.Errorf("%+v", info)
			}
			out = append(out, info.Key)
		}

		return out
	}

	order := objstore.ByteOrder
	if !slices.IsSorted(list("", "")) {
		order = objstore.DirectoryOrder
	}
	slices.SortFunc(want, order.Compare)

	for _, prefix := range []string{"", "a", "a/", "a-", "log/", "log/0", "log/00000000000000000001", "b/0", "ä", "zzz"} {
		for _, after := range append([]string{"", "a/", "a/~", "a-b/~", "log/00000000000000000001", "log/_", "zzz"}, want...) {
			expected := slices.DeleteFunc(slices.Clone(want), func(k string) bool {
				return !strings.HasPrefix(k, prefix) || order.Compare(k, after) <= 0
			})
			got := slices.DeleteFunc(list(prefix, after), func(k string) bool { // These may be listed or not.
				return strings.HasPrefix(k, prefix) && order.Compare(k, after) <= 0 && objstore.MayFollow(k, after)
			})
			if !slices.Equal(got, expected) {
				t.Errorf("List(%q, %q) = %q, want %q", prefix, after, got, expected)
			}
		}
	}

	for range b.List(ctx, "", "") { // the consumer may stop early
		break
	}

	// A new object must be listed at once.
	for i := range 5 {
		k := fmt.Sprintf("log/%020d.json", 20+i)
		must(t, b.PutIfAbsent(ctx, k, []byte(k)))
		if got := list("log/", fmt.Sprintf("log/%020d", 20+i)); len(got) == 0 || got[0] != k {
			t.Errorf("%s is not listed: %q", k, got)
		}
	}

	must(t, b.Delete(ctx, "log/_side/x"))
	if got := list("log/_side/", ""); len(got) != 0 {
		t.Errorf("a deleted object is listed: %q", got)
	}
}

func ranges(t *testing.T, b objstore.Bucket, _ Options) {
	ctx := t.Context()
	data := make([]byte, 5000)
	for i := range data {
		data[i] = byte(i * 7)
	}
	must(t, b.Put(ctx, "k", data))

	for _, r := range [][2]int64{{0, 5000}, {0, 1}, {4999, 1}, {100, 2000}, {0, -1}, {4000, -1}, {5000, -1}, {10, 0}, {5000, 0}} {
		got, err := b.ReadRange(ctx, "k", r[0], r[1])
		end := r[0] + r[1]
		if r[1] < 0 {
			end = 5000
		}
		if err != nil || !bytes.Equal(got, data[r[0]:end]) {
			t.Errorf("range %v: %d bytes, %v", r, len(got), err)
		}
	}

	for _, r := range [][2]int64{{0, 5001}, {4999, 2}, {5000, 1}, {5001, -1}, {6000, 10}, {-1, 1}} {
		if got, err := b.ReadRange(ctx, "k", r[0], r[1]); err == nil {
			t.Errorf("range %v returns %d bytes and no error", r, len(got))
		}
	}
}

func create(t *testing.T, b objstore.Bucket, _ Options) {
	ctx := t.Context()
	for i := range 2 { // the second replaces the first
		w, err := b.Create(ctx, "s/k")
		must(t, err)
		for range 10 {
			if n, err := fmt.Fprintf(w, "piece %d;", i); n != 8 || err != nil {
				t.Fatal(n, err)
			}
		}

		must(t, w.Close())
		got, err := b.Get(ctx, "s/k")
		must(t, err)
		if want := bytes.Repeat(fmt.Appendf(nil, "piece %d;", i), 10); !bytes.Equal(got, want) {
			t.Errorf("%q", got)
		}
	}

	w, err := b.Create(ctx, "s/empty")
	must(t, err)
	must(t, w.Close())
	if info, err := b.Stat(ctx, "s/empty"); err != nil || info.Size != 0 {
		t.Error(info, err)
	}
}

// abandoned tests that a cancelled writer leaves no object and nothing else.
func abandoned(t *testing.T, b objstore.Bucket, _ Options) {
	ctx, cancel := context.WithCancel(t.Context())
	w, err := b.Create(ctx, "s/k")
	must(t, err)
	_, _ = w.Write([]byte("half"))
	for info, err := range b.List(t.Context(), "", "") {
		t.Errorf("listed while it is written: %v, %v", info, err)
	}

	cancel()
	_, _ = w.Write([]byte("other half"))
	if err := w.Close(); err == nil {
		t.Error("Close after cancel returns no error")
	}
	if _, err := b.Stat(t.Context(), "s/k"); !errors.Is(err, objstore.ErrNotFound) {
		t.Errorf("the abandoned object: %v", err)
	}

	for info, err := range b.List(t.Context(), "", "") {
		t.Errorf("listed: %v, %v", info, err)
	}
}

func large(t *testing.T, b objstore.Bucket, o Options) {
	ctx := t.Context()
	data := make([]byte, o.Large)
	r := rand.NewChaCha8([32]byte{1})
	_, _ = r.Read(data)
	w, err := b.Create(ctx, "large")
	must(t, err)
	_, err = io.Copy(w, bytes.NewReader(data))
	must(t, err)
	must(t, w.Close())
	got, err := b.Get(ctx, "large")
	must(t, err)
	if !bytes.Equal(got, data) {
		t.Error("the large object differs")
	}

	at := int64(o.Large) - 1000
	got, err = b.ReadRange(ctx, "large", at, 1000)
	if err != nil || !bytes.Equal(got, data[at:]) {
		t.Errorf("its end: %v", err)
	}
	must(t, b.PutIfAbsent(ctx, "large2", data))
	if info, err := b.Stat(ctx, "large2"); err != nil || info.Size != int64(o.Large) {
		t.Error(info, err)
	}

	// A server that refuses before it has read everything (MinIO) may reset the connection, so that its answer is lost.
	if err := b.PutIfAbsent(ctx, "large2", data[:len(data)-1]); !errors.Is(err, objstore.ErrExists) &&
		!errors.Is(err, objstore.ErrUnknownOutcome) {
		t.Error(err)
	}
	if info, err := b.Stat(ctx, "large2"); err != nil || info.Size != int64(o.Large) {
		t.Error("a refused write took effect: ", info, err)
	}
}

func cancelled(t *testing.T, b objstore.Bucket, _ Options) {
	must(t, b.Put(t.Context(), "k", []byte("x")))
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_, errGet := b.Get(ctx, "k")
	_, errStat := b.Stat(ctx, "k")
	var errList error
	for _, err := range b.List(ctx, "", "") {
		errList = err
	}

	for name, err := range map[string]error{
		"Get":         errGet,
		"Stat":        errStat,
		"List":        errList,
		"Put":         b.Put(ctx, "n", nil),
		"PutIfAbsent": b.PutIfAbsent(ctx, "n", nil),
		"Delete":      b.Delete(ctx, "k"),
	} {
		if !errors.Is(err, context.Canceled) {
			t.Errorf("%s after cancel: %v", name, err)
		}
	}

	if _, err := b.Get(t.Context(), "k"); err != nil {
		t.Error(err)
	}
}

func keys(t *testing.T, b objstore.Bucket, _ Options) {
	ctx := t.Context()
	for _, key := range []string{"a b/c=d+e", "p=%2F%2520/x", "ümlaut/日本", "-._~!$&'()*,;=:@", "deep/a/b/c/d/e/f/g"} {
		must(t, b.PutIfAbsent(ctx, key, []byte(key)))
		got, err := b.Get(ctx, key)
		if err != nil || string(got) != key {
			t.Errorf("%q: %q, %v", key, got, err)
		}

		found := false
		for info, err := range b.List(ctx, key, "") {
			found = found || (err == nil && info.Key == key)
		}
		if !found {
			t.Errorf("%q is not listed", key)
		}
		must(t, b.Delete(ctx, key))
	}
}

// InBothOrders runs a test once for each order in which stores list keys.
func InBothOrders(t *testing.T, test func(t *testing.T, order objstore.Order)) {
	t.Helper()
	for _, order := range []objstore.Order{objstore.ByteOrder, objstore.DirectoryOrder} {
		t.Run(order.String(), func(t *testing.T) { test(t, order) })
	}
}
