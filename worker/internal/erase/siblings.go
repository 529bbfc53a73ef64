package erase

import (
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/silver/admin"
)

// describeSiblings names the tables that get other events of the same topics and have the column of an erasure by value, such as those
// for other types of events. They may be about the same person. The erasure was not ordered for them, so it is complete without them.
func (j *job) describeSiblings(sc *scope, f *found) {
	if f.Selection == nil {
		return
	}
	for _, t := range sc.siblings {
		if admin.HasColumn(t.Cached(), &f.Selection.Column) {
			command := notice.Command("sluice", "table", "erase", t.Path(), "--where", j.receipt.Where+"=VALUE", "--yes")
			j.cannotReach("%s, which has other events of the same topic, and may have the same values in %s. Unless you have erased them "+
				"there already, replace VALUE and run: %s", t.Path(), j.receipt.Where, command)
		}
	}
}
