package erase

import (
	"testing"

	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/worker/backup"
)

func TestTheNextBackupLosesErasedRows(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		ids := w.smallLake()
		copied := &world{t: t, lake: mem.New("backup")}
		backUp := func() {
			_, err := backup.Run(t.Context(), w.lake, copied.lake, nil)
			w.check(err)
		}

		backUp()
		copied.wantSecretIn("bronze/", "silver/")
		w.at("erase-fenced", backUp)
		w.erase("silver/db", "id=7")
		backUp()
		copied.wantSmallLakeErased(ids)
		copied.wantNoSecret()
	})
}
