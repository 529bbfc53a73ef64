package correction

import (
	"slices"

	"github.com/RoaringBitmap/roaring/v2"

	"sluice.io/sluice/connectors"
)

// omissions finds the rows that a filter rejects for a time, and whose later updates omit unchanged values. A replacement has NULL there,
// while a table that has never rejected them still has the values.
type omissions struct {
	// rejected has the keys that have had no whole row since the filter rejected them. lacking has those of them that have a row again.
	rejected, lacking roaring.Bitmap
}

// add notes the next change of a key.
func (o *omissions) add(key uint32, event *connectors.Change) {
	isUnavailable := func(v connectors.Value) bool { return v.State == connectors.Unavailable }
	mayOmit := event.Op == connectors.Update && event.Omitted == connectors.OmittedUnchanged

	switch {
	case event.Filtered:
		o.rejected.Add(key)
		o.lacking.Remove(key)
	case !o.rejected.Contains(key):
	case event.Op != connectors.Delete && (mayOmit || slices.ContainsFunc(event.After.Values, isUnavailable)):
		o.lacking.Add(key)
	default:
		o.rejected.Remove(key)
		o.lacking.Remove(key)
	}
}
