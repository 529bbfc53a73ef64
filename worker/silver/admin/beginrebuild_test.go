package admin

import (
	"context"
	"errors"
	"testing"

	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lake/objstore/storetest"
)

func TestNoRebuildResumesInAPartlyDeletedFolder(t *testing.T) {
	ctx, lake := t.Context(), mem.New("lake")
	first, err := BeginRebuild(ctx, lake, "t", nil)
	if err := errors.Join(err, lake.Put(ctx, "t/"+first+"/part-1.parquet", nil)); err != nil {
		t.Fatal(err)
	}

	losesAnswers := storetest.Wrap(lake).Around(storetest.Delete, func(_ context.Context, _ storetest.Request, do func() error) error {
		return errors.Join(do(), objstore.ErrUnknownOutcome)
	})
	if _, err := BeginRebuild(ctx, losesAnswers, "t", nil); !errors.Is(err, objstore.ErrUnknownOutcome) {
		t.Fatalf("the second request has ended with %v", err)
	}
	if folder, _, err := ReadRebuild(ctx, lake, "t"); err != nil || folder == first || folder == "" {
		t.Errorf("the rebuild continues in %q, and the first one was in %q: %v", folder, first, err)
	}
}
