package feed

import (
	"context"
	"path/filepath"
	"testing"
	"time"

	"sluice.io/sluice/internal/demo/devbroker"
	"sluice.io/sluice/internal/demo/shop"
)

// TestContinuesAfterCrash interrupts a feed without saving its state. The next one must write exactly what is missing, so
// that the broker has the same records as after an uninterrupted run.
func TestContinuesAfterCrash(t *testing.T) {
	b, err := devbroker.Open(devbroker.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()

	o := Options{
		Brokers: []string{b.Addr()},
		State:   filepath.Join(t.TempDir(), "shop.json"),
		Shop:    shop.Options{Seed: 4, Customers: 20, Orders: 20, Mishaps: shop.Rough},
	}

	for range 3 {
		f, err := Open(ctx, o)
		if err != nil {
			t.Fatal(err)
		}
		if err := f.Write(ctx, 100); err != nil {
			t.Fatal(err)
		}
		f.Close() // and everything since the last save is lost
	}

	f, err := Open(ctx, o)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()

	have, err := f.ends(ctx)
	if err != nil {
		t.Fatal(err)
	}

	total := int64(0)
	for topic, ends := range f.Shop().Ends() {
		for p, end := range ends {
			total += end
			if have[topic][p] != end {
				t.Errorf("%s-%d: the broker ends at %d, the shop at %d", topic, p, have[topic][p], end)
			}
		}
	}

	if total < 300 {
		t.Errorf("only %d records", total)
	}
}

func TestExistingShopTakesNewMishaps(t *testing.T) {
	b, err := devbroker.Open(devbroker.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()

	state := filepath.Join(t.TempDir(), "shop.json")
	malformed := shop.Mishaps{Malformed: 500_000}
	for _, mishaps := range []shop.Mishaps{shop.Calm, malformed, shop.Calm} {
		f, err := Open(t.Context(), Options{
			Brokers: []string{b.Addr()},
			State:   state,
			Shop:    shop.Options{Seed: 4, Customers: 20, Orders: 20, Mishaps: mishaps},
		})
		if err != nil {
			t.Fatal(err)
		}

		before := len(f.Shop().DeadLetters())
		if err := f.Write(t.Context(), 50); err != nil {
			t.Fatal(err)
		}
		if sent := len(f.Shop().DeadLetters()) - before; sent > 0 != (mishaps == malformed) {
			t.Errorf("with %+v the shop has sent %d malformed events", mishaps, sent)
		}
		f.Close() // without saving, so that the next run repeats these steps
	}
}
