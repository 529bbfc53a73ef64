package export

import (
	"context"
	"testing"

	"sluice.io/sluice/internal/lake/iceberg/catalog"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestCopiesAreHandedToARestoredLakeAsTheNoticeAdvises(t *testing.T) {
	t.Parallel()

	inWorld(t, setup{}, func(w *world) {
		const restored = "s3://restored/silver/rows"
		w.insert(2).publish()
		w.to.Root = "s3://restored"
		w.to.IsGone = func(context.Context, string) bool { return false }
		w.restart()
		expect.Error(t, w.try(), "sluice.location to "+restored)

		w.edit(settingOf(object{"sluice.location": restored}))
		w.insert(1).publish()
		properties := w.metadata().Properties
		expect.Equal(t, properties[catalog.CopyProperty], restored)
		expect.Equal(t, properties[catalog.LocationProperty]+properties[catalog.DataPathProperty], "")
		expect.Equal(t, w.uploads.Load(), 3)

		w.to.Root = root
		w.restart()
		expect.ErrorIs(t, w.try(), catalog.ErrCopy)
	})
}
