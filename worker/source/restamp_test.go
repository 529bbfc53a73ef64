package source

import "testing"

// PostgreSQL's stamp names the table's entry in the publication, so the stamp from before Publish cannot show that it was replaced.
func TestTheStampOfANewTableIsTakenAfterItIsPublished(t *testing.T) {
	simulate(t, func(r *rig) {
		r.db.create("a", true, 5)
		r.start()
		r.await("the first cut", func() bool { return r.count("Cut") > 0 })
		r.expect("the polls after Publish", r.count("TablesAfterPublish"), 1)
	})
}
