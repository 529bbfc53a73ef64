package decide

import (
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver/merge/fold"
)

func TestAVersionAbsorbsALateEventOfItsPeriodWithItsTrackedValues(t *testing.T) {
	t.Parallel()

	image := func(at int, value string) *fold.Image {
		return &fold.Image{Stamp: stampAt(at), Vals: []connectors.Value{connectors.Text(value)}}
	}
	versions := []fold.Version{{Image: image(20, "a"), FromUs: 10, Ended: true, End: stampAt(30)}, {Image: image(50, "b"), FromUs: 25}}

	for name, c := range map[string]struct {
		at    int
		value string
		want  bool
	}{
		"before the first version": {9, "a", false},
		"at its beginning":         {10, "a", true},
		"its own event":            {20, "a", false},
		"before it has ended":      {29, "b", false},
		"at its end":               {30, "b", true},
		"another value":            {40, "a", false},
		"after the last version":   {60, "b", false},
	} {
		e := &fold.Event{Op: connectors.Update, Stamp: stampAt(c.at), TsUs: int64(c.at), Image: image(c.at, c.value)}
		expect.Equal(t, absorbs(versions, e, []int{0}), c.want, name)
	}
}
