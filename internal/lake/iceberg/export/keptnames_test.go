package export

import (
	"fmt"
	"testing"

	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/testkit/expect"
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

func TestTheOldWritersNamesAreKeptDuringAndAfterATakeover(t *testing.T) {
	t.Parallel()

	const old, own = `{"field-id":1,"names":["a"]}`, `{"field-id":2,"names":["b"]}`
	previous := map[string]string{nameMappingKey: "[" + old + "]"}
	for continues, properties := range map[string]map[string]string{"entry": previous, "": {previousPropertiesKey: jsonText(previous)}} {
		a := newFixture(t).attempt()
		a.origin = &lakeformat.Takeover{Entry: continues}
		a.base.Properties = properties
		a.exporter.metadata.Properties = map[string]string{nameMappingKey: "[" + own + "]"}
		a.keepOldNames()
		expect.Equal(t, a.exporter.metadata.Properties[nameMappingKey], "["+old+","+own+"]", continues)
	}
}
