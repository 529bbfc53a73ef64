package admin

import (
	"context"
	"errors"
	"testing"

	"sluice.io/sluice/connectors/store"
	"sluice.io/sluice/connectors/store/mem"
)

// failsAfterDelete is a lake whose connection breaks after each deletion.
type failsAfterDelete struct{ store.Bucket }

func (b failsAfterDelete) Delete(ctx context.Context, key string) error {
	return errors.Join(b.Bucket.Delete(ctx, key), store.ErrUnknownOutcome)
}

func TestNoRebuildResumesInAPartlyDeletedFolder(t *testing.T) {
	ctx, lake := t.Context(), mem.New("lake")
	first, err := RequestRebuild(ctx, lake, "t")
	if err := errors.Join(err, lake.Put(ctx, "t/"+first+"/part-1.parquet", nil)); err != nil {
		t.Fatal(err)
	}
	if _, err := RequestRebuild(ctx, failsAfterDelete{lake}, "t"); !errors.Is(err, store.ErrUnknownOutcome) {
		t.Fatalf("the second request has ended with %v", err)
	}
	if folder, _, err := ReadRebuild(ctx, lake, "t"); err != nil || folder == first || folder == "" {
		t.Errorf("the rebuild continues in %q, and the first one was in %q: %v", folder, first, err)
	}
}
