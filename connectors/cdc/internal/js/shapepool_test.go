package js

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

func TestBusyReadersShareOnlyEqualShapes(t *testing.T) {
	pooledShapes = shapePool{}
	var a, b Reader
	for i := range maxShapes + 1 {
		a.shape([]string{fmt.Sprint(i)})
		b.shape([]string{fmt.Sprint(i)})
	}

	record := []byte("x")
	first := a.shape([]string{Text(record)})
	record[0] = 'y'
	expect.Equal(t, b.shape([]string{"x"}) == first, true)

	const sameHash = 1
	a.sharedShape([]string{"a"}, sameHash, false)
	expect.Equal(t, b.sharedShape([]string{"b"}, sameHash, false).Names, []string{"b"})
}

func TestConcurrentReadersGetTheirOwnNamesFromABoundedPool(t *testing.T) {
	pooledShapes = shapePool{}
	long := strings.Repeat("x", 2000)

	var readers sync.WaitGroup
	for range 3 {
		readers.Go(func() {
			var r Reader
			for i := range 5000 {
				names := []string{long, fmt.Sprint(i)}
				expect.Equal(t, slices.Equal(r.shape(names).Names, names), true, i)
			}
		})
	}

	readers.Wait()
	expect.Equal(t, len(pooledShapes.shapes)*len(long) <= maxPoolBytes, true)
}
