package bench

import (
	"bytes"
	"os"
	"strings"
	"testing"

	"sluice.io/sluice/internal/demo/ordertable"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestEachFormOfOrdersReachesSilver(t *testing.T) {
	var out bytes.Buffer
	o := Options{Figures: []string{"orders"}, Format: "all", Runs: 1, OrderEvents: 1000, Interval: 50, Dir: t.TempDir(), Out: &out}
	o.Readers = os.Getenv("READERS_HOME")
	if err := Run(t.Context(), o); err != nil {
		t.Fatalf("%v\n%s", err, out.String())
	}

	reports := strings.Split(out.String(), "orders as ")[1:]
	for i, form := range ordertable.Forms() {
		alive, generator := map[int64]bool{}, ordertable.New(form)
		for range o.OrderEvents {
			r := generator.Next()
			alive[r.ID] = true
			if bytes.Contains(r.Value, []byte(`op":"d"`)) {
				delete(alive, r.ID)
			}
		}

		expect.Prints(t, len(alive), string(between([]byte(reports[i]), "merges, ", " rows")), form.Name)
	}

	o.Format = "xml"
	expect.Contains(t, Run(t.Context(), o).Error(), `unknown format "xml"; use one of json, wide`)
}
