package tabletask

import (
	"testing"

	"sluice.io/sluice/connectors/cdc/formats"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/sink/sinktask"
)

func (r *rig) preview(settings string) (sinktask.Previewed, error) {
	r.Delete("preview/")
	r.Configure(settings)
	return Preview(r.ctx, sinktask.PreviewOptions{
		Lake:    r.Lake,
		Table:   "s/a",
		Present: r.Snapshot("s/a"),
		Into:    "preview",
		Config:  r.Config,
		Topics:  r.Config.Topics,
		Formats: formats.Default(),
	})
}

func TestAPreviewHasTheMergedRecordsOfItsOwnTable(t *testing.T) {
	simulate(t, manyTables+"topics=t", func(t *testing.T, r *rig) {
		r.send("t", 0, `a1 a2 b3 { a"x"`)
		r.mergeAll("")
		r.send("t", 0, "a4")

		expect.Equal(t, expect.Must(r.preview("topic.override.t.silver.filter=after.id!=2")).Letters, 2)
		r.WantRows("preview", "1")

		r.Delete("bronze/t/")
		_, err := r.preview("")
		expect.Error(t, err, "there is no bronze table of t")
	})
}

func TestAPreviewFailsOnlyForARowWithoutARecord(t *testing.T) {
	simulate(t, appended, func(t *testing.T, r *rig) {
		r.send("t", 0, `a1,"zip":"07"`)
		r.mergeAll("")
		r.expire("t")
		r.send("t", 0, `a2,"n":1`)
		r.mergeAll("")

		expect.Equal(t, expect.Must(r.preview("silver.keys=zip")).Letters, 1)
		_, err := r.preview("silver.keys=n")
		expect.Error(t, err, "t-0-0")
	})
}
