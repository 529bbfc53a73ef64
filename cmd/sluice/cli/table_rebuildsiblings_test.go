package cli

import (
	"strings"
	"testing"
)

const undoOthers = "table rebuild silver/others --undo --yes"

// newRoutedVisits returns a shop whose topic feeds silver/visits and silver/others without bronze.
func newRoutedVisits(t *testing.T) *shop {
	s := newVisits(t, "bronze.enabled=false format.append.table.field=kind silver.path=silver/${table} silver.columns.mask.salt=pepper")
	s.awaitRows("silver/visits", 9)
	s.awaitRows("silver/others", 3)

	// The offsets table lists the tables a moment after their rows.
	s.until("table rebuild silver/visits --dry-run topic.override.visits.silver.filter=true", "also apply to silver/others")
	return s
}

func TestRebuildsOfSiblingsAreUndoneOneAfterTheOther(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		setting        string
		isSiblingFirst bool
	}{
		"a mask":                        {"columns.mask=ok", false},
		"a type":                        {"columns.types=zip:long", false},
		"partitions":                    {"partition.by=day(at)", false},
		"partitions, the sibling first": {"partition.by=day(at)", true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newRoutedVisits(t)
			s.run(0, rebuildVisits+"topic.override.visits.silver."+c.setting)
			s.run(0, "table rebuild silver/others --yes", "can be undone")
			s.sendVisits(13, 24)
			s.awaitRows("silver/visits", 18)
			s.awaitRows("silver/others", 6)

			changesValues := strings.HasPrefix(c.setting, "columns.")
			if changesValues {
				s.run(1, undoOthers, "`sluice table rebuild silver/visits --undo --yes` first")
			}

			if c.isSiblingFirst {
				s.run(0, undoOthers, "undo the rebuild of silver/visits", "!connector put")
				s.until("connector notices visits", "(?s)rebuild-needed.*silver/others")
				s.run(0, undoVisits+"--yes", "!until you have also", "!undo the rebuild of")
			} else {
				s.run(0, undoVisits+"--yes", "undo the rebuild of silver/others", "!also rebuilt")
				s.run(1, "table rebuild silver/others --yes", "`sluice "+undoOthers+"` first")
				if !changesValues {
					s.until("connector notices visits", "silver/others.* --connector visits --yes --undo")
				}
				s.run(0, undoOthers, "undone: 6 rows", "are not fetched again", "!undo the rebuild of")
				s.run(0, "table rebuild silver/others --dry-run")
			}

			s.sendVisits(25, 36)
			s.wantVisits("visits", 27)
			s.wantVisits("others", 9)
		})
	}
}

func TestUndoPromisesNothingForTheRowsOfSiblings(t *testing.T) {
	t.Parallel()
	s := newRoutedVisits(t)
	s.run(0, rebuildVisits+"topic.override.visits.silver.columns.mask=ok", "Neither --undo nor --cancel restores the values")
	s.run(0, undoVisits+"--dry-run", "silver/others.*keep their hashes", "!rebuild those tables")

	s.run(0, "table rebuild silver/others --yes")
	s.run(0, undoVisits+"--yes")
	s.run(0, "connector put visits --patch silver.columns.exclude=zip")
	s.run(1, undoOthers, "properties have changed")
}
