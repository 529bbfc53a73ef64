package outage

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"testing"

	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/worker/task/lease"
)

// neverWaits is a Caller that expects no request to be repeated.
type neverWaits struct {
	Caller
	t *testing.T
}

func (c neverWaits) Failed(err error) { c.t.Fatalf("a request is repeated after: %v", err) }

func TestLastingErrorsAreNotRepeated(t *testing.T) {
	ctx := With(t.Context(), neverWaits{t: t})
	b := Wrap(storetest.Wrap(mem.New("lake")).Fail(storetest.Any, "secret", objstore.ErrPermission))
	if err := b.Put(ctx, "short", []byte("ab")); err != nil {
		t.Fatal(err)
	}

	for _, key := range []string{"short", "missing", "secret"} {
		if _, err := b.ReadRange(ctx, key, 1, 10); err == nil {
			t.Errorf("reading %s succeeds", key)
		}
	}
}

// onFailure is a Caller that acts between two attempts.
type onFailure func()

func (f onFailure) Failed(error) { f() }
func (onFailure) AwaitsNetwork() {}
func (onFailure) Recovered()     {}

func TestWriteIsRepeatedOnlyWhileTheTaskMayRun(t *testing.T) {
	for _, event := range []string{"nothing", "stop", "lost lease"} {
		lake := storetest.Wrap(mem.New("lake")).Fail(storetest.Any, "key", errors.New("no answer"))
		hasLease := true
		ctx, stop := context.WithCancel(lease.With(t.Context(), func() bool { return hasLease }))
		ctx = With(ctx, onFailure(func() {
			lake.Unhook()
			hasLease = event != "lost lease"
			if event == "stop" {
				stop()
			}
		}))

		err := Wrap(lake).Put(context.WithoutCancel(ctx), "key", nil)
		stop()
		if (err == nil) != (event == "nothing") {
			t.Errorf("%s: the write returns %v", event, err)
		}
	}
}

func TestUploadIsWholeOrAbsent(t *testing.T) {
	for _, size := range []int{3, maxHeld + 3<<20} {
		for _, isAborted := range []bool{false, true} {
			ctx, cancel := context.WithCancel(With(t.Context(), neverWaits{t: t}))
			b := Wrap(mem.New("lake"))
			w, err := b.Create(ctx, "key")
			if err != nil {
				t.Fatal(err)
			}

			want := bytes.Repeat([]byte("abc"), size/3)
			for piece := range slices.Chunk(want, 1<<20) {
				if _, err := w.Write(piece); err != nil {
					t.Fatal(err)
				}
			}

			if isAborted {
				cancel()
				want = nil
			}
			closeErr := w.Close()
			cancel()

			got, err := b.Get(t.Context(), "key")
			if !bytes.Equal(got, want) || (closeErr != nil) != isAborted || errors.Is(err, objstore.ErrNotFound) != isAborted {
				t.Errorf("%d bytes, aborted: %v: Close returns %v, and Get %d bytes and %v", size, isAborted, closeErr, len(got), err)
			}
		}
	}
}
