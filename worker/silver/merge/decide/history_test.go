package decide

import (
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver/merge/fold"
)

func TestWhichValuesOfATrackedColumnAgree(t *testing.T) {
	t.Parallel()

	row := func(v connectors.Value, rescued string) *fold.Image {
		return &fold.Image{Vals: []connectors.Value{connectors.Text("same"), v}, Rescue: map[int]string{1: rescued}}
	}
	text, null := connectors.Text("a"), connectors.NullValue()
	for name, c := range map[string]struct {
		a, b *fold.Image
		want bool
	}{
		"equal values":       {row(text, ""), row(text, ""), true},
		"a value and NULL":   {row(text, ""), row(null, ""), false},
		"no value and NULL":  {row(connectors.Value{}, ""), row(null, ""), true},
		"two rescued values": {row(null, "1"), row(null, "2"), false},
	} {
		expect.Equal(t, agree(c.a, c.b, []int{0, 1}, false), c.want, name)
		expect.Equal(t, agree(c.b, c.a, []int{0, 1}, false), c.want, name)
	}
}

func TestVersionsDifferIfAnyPartOfTheirPeriodsDoes(t *testing.T) {
	t.Parallel()

	image := &fold.Image{}
	versions := []*fold.Version{
		{Image: image},
		{Image: image, FromUs: 1},
		{Image: image, Ended: true},
		{Image: image, Ended: true, EndUs: 1},
		{Image: image, Ended: true, End: fold.Stamp{Off: 1}},
	}

	for i, a := range versions {
		for k, b := range versions {
			expect.Equal(t, sameVersion(a, b), i == k, i, k)
		}
	}
}
