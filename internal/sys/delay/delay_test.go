package delay

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestABackoffDoublesUpToItsLimitAndEndsWithItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()

		began := time.Now()
		var lastWoke time.Duration
		for pause := time.Second; Sleep(ctx, pause); pause = Double(pause, 5*time.Second) {
			lastWoke = time.Since(began)
		}

		if want := (1 + 2 + 4 + 5 + 5) * time.Second; lastWoke != want {
			t.Errorf("the last whole pause ended after %s, want %s", lastWoke, want)
		}
		if took := time.Since(began); took != 20*time.Second {
			t.Errorf("the loop ended after %s, and not with its context", took)
		}
	})
}
