package export

import (
	"fmt"
	"testing"
)

func TestOldNameMappingComesFirst(t *testing.T) {
	entry := func(id int, name string, fields ...mapped) mapped { return mapped{id, []string{name}, fields} }
	old := []mapped{entry(1, "former"), entry(2, "dropped"), entry(3, "retyped"), entry(4, "s", entry(5, "a"))}
	own := []mapped{entry(1, "present"), entry(6, "retyped"), entry(4, "s", entry(5, "b"), entry(7, "c")), entry(8, "new")}

	const want = "[{1 [former present] []} {2 [dropped] []} {3 [retyped] []} {4 [s] [{5 [a b] []} {7 [c] []}]} {8 [new] []}]"
	if got := fmt.Sprint(mergeMappings(old, own)); got != want {
		t.Error(got)
	}
}
