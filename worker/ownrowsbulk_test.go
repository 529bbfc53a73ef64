package worker

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// These tables do not fit into one merge, so their later rows take the shortcut of the copy. The last event makes a member a double.
func TestManyOwnRowsGiveTheSameTableAsTheirRecords(t *testing.T) {
	t.Parallel()
	var events []string
	for n := range 3000 {
		events = append(events, fmt.Sprintf(`{"n":%d,"email":"%d@a.org","user":{"id":1}}`, n%7, n))
	}
	events = append(events, `{"n":"none","user":{"id":1.5}}`)

	for _, settings := range []string{"silver.partition.by=n", "silver.json.nested=struct"} {
		var contents []string
		for _, hasRecords := range []bool{true, false} {
			withEventRig(t, func(r eventRig) {
				r.memoryLimit = 64 << 20
				r.add("", events...)
				if !hasRecords {
					r.expire(int64(len(events)))
				}
				pass(time.Second) // Files are copied in the order of their times.
				r.importRow(3, "imported")

				r.rebuild(settings)
				r.add(settings, `{"n":1}`)
				contents = append(contents, r.content())
			})
		}

		copied := strings.Split(contents[1], "\n")
		for i, want := range strings.Split(contents[0], "\n") {
			if copied[i] != want {
				t.Fatalf("%s: the copy has\n%s\nand the table from bronze\n%s", settings, copied[i], want)
			}
		}
	}
}
