package storetest_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/testkit/expect"
)

// Tests that count requests, or expect none, would pass in vain if some were not recorded.
func TestAWrapperRecordsEachRequestAndFailsTheSelectedOnes(t *testing.T) {
	t.Parallel()

	ctx, broken := t.Context(), errors.New("broken")
	b := storetest.Wrap(mem.New("lake")).Fail(storetest.Any, "bad/", broken)
	errorOf := func(_ any, err error) error { return err }

	errs := []error{errorOf(b.Get(ctx, "bad/1")), errorOf(b.ReadRange(ctx, "bad/2", 0, 1)), errorOf(b.Stat(ctx, "bad/4"))}
	for _, err := range b.List(ctx, "bad/8", "") {
		errs = append(errs, err)
	}
	errs = append(errs, b.Put(ctx, "bad/16", nil), b.PutIfAbsent(ctx, "bad/32", nil))
	errs = append(errs, errorOf(b.Create(ctx, "bad/64")), b.Delete(ctx, "bad/128"))

	expect.Equal(t, errs, slices.Repeat([]error{broken}, 8))
	expect.Equal(t, []int{b.Count(storetest.Read), b.Count(storetest.Write), b.Count(storetest.Any)}, []int{2, 3, 8})
	for _, r := range b.TakeRequests() {
		expect.Equal(t, r.Key, fmt.Sprint("bad/", r.Op), "each key has the number of its operation")
	}

	expect.NoError(t, b.Put(ctx, "good", nil))
	b.Unhook()
	expect.NoError(t, b.Put(ctx, "bad/16", nil))
	expect.Equal(t, b.Count(storetest.Any), 2)
	expect.Equal(t, b.WithURL("s3://lake").URL(), "s3://lake")
}
