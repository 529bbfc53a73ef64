package erase

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/silver/lifecycle/rebuildlog"
)

func TestTheAdviceAboutOriginalsSparesASharedDirectory(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "old.parquet"), []byte("rows"), 0o600); err != nil {
		t.Fatal(err)
	}

	for isShared, want := range map[bool]string{false: "delete that directory", true: "but not the directory"} {
		j := &job{order: &order{Found: &found{}}}
		j.reportOriginals(t.Context(), "silver/t", &lakeformat.Takeover{Directory: "file://" + dir, IsShared: isShared})
		if got := strings.Join(j.receipt.NotReached, "\n"); !strings.Contains(got, want) {
			t.Errorf("the advice is %q, want %q", got, want)
		}
	}
}

func TestAnErasureIsIncompleteWhileTheOriginalsOfAnyTableExist(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		dir := t.TempDir()
		w.must(os.WriteFile(filepath.Join(dir, "old.parquet"), []byte("rows"), 0o600))
		w.sink("a")
		w.send(w.insert(7, secret), w.insert(1, "Ann"))
		w.must(rebuildlog.Edit(t.Context(), w.snapshot("silver/db").Table(), func(p rebuildlog.Properties) {
			p[lakeformat.PropContinued] = fmt.Sprintf(`{"version":1,"directory":%q}`, "file://"+dir)
		}))

		w.wantNotReached(w.await(w.request(w.rebuilt(), "id=7"), Incomplete), "the original files that silver/db has copied")
	})
}

func TestAnErasureIsIncompleteIfAnUnreachableLakeHasItsTopic(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		ids := w.smallLake()
		w.eraser.UnreachableReaders = func(_ context.Context, topics []string) []string { return []string{"of-" + topics[0]} }
		w.wantProblem(w.request("silver/db", "id=7"), Incomplete, "the lake of the connector of-db")
		w.wantSmallLakeErased(ids)
	})
}

func TestAnErasureReportsTheIcebergMetadataOfAnotherProgram(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		const key = "silver/db/metadata/v1.metadata.json"
		ids := w.smallLake()
		w.must(w.lake.Put(t.Context(), key, []byte("{}")))
		w.wantProblem(w.request("silver/db", "id=7"), Incomplete, "that another program has written in silver/db/metadata/")
		w.wantSmallLakeErased(ids)

		_, err := w.lake.Stat(t.Context(), key)
		w.must(err)
	})
}
