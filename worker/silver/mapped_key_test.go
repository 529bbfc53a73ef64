package silver_test

import (
	"strings"
	"testing"

	"sluice.io/sluice/worker/silver"
)

func TestKeyThatDoesNotFitAMappedTypeIsADeadLetter(t *testing.T) {
	t.Parallel()
	x := newWatched(t, "silver.keys=price", "silver.columns.types=type(numeric):decimal(10,1)")
	events := []pgEvent{pg("c", 1, 1, nineAndAHalf, numericField), pg("c", 2, 2, manyDigits, numericField)}
	x.play(events[0])

	// Without a place for dead letters, the merge fails with the reason of the first.
	_, err := x.m.Merge(t.Context(), []silver.Batch{{ProgressKey: "bronze/t", Version: x.version, Changes: x.decode(events[1])}})
	if err == nil || !strings.Contains(err.Error(), `key column "price" is decimal(10,1)`) {
		t.Fatalf("the error is %v", err)
	}

	if !strings.Contains(err.Error(), "silver.columns.types=...,price:string") {
		t.Fatalf("the advice is %v", err)
	}

	x.set("silver.keys=price", "silver.columns.types=type(numeric):decimal(10,1),price:string") // as the request to rebuild stores it
	x.rebuild(x.decode(events...))
	x.want(`{"id":1,"price":"9.5"}`, `{"id":2,"price":"0.1234567890123456789"}`)
}
