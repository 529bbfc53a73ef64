package rows

import (
	"slices"
	"testing"
)

func TestCellsOfALine(t *testing.T) {
	t.Parallel()
	c := newCells([]string{"z", `a",`, "k", "m"}, []string{"k"})
	c.split([]byte(`{"a\",":"x\\","k":{"n":[1,2],"s":"},"},"m":[[1],[]],"z":null}`))
	var got []string
	for i := range c.members {
		got = append(got, c.value(i))
	}

	if want := []string{`"x\\"`, `{"n":[1,2],"s":"},"}`, `[[1],[]]`, "null"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	if key := string(c.keyText()); key != `{"k":{"n":[1,2],"s":"},"}}` {
		t.Errorf("key %s", key)
	}
}
