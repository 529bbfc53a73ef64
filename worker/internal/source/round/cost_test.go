package round

import (
	"testing"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestARoundPaysTheHigherOfItsUsualAndItsRealCost(t *testing.T) {
	t.Parallel()
	writePerSecond := &config.Sink{CommitCostLimit: 24 * 60 * 60}
	var b Budget
	expect.Equal(t, b.Spacing(&config.Sink{}, 1, 0, 100), 0, "without a limit")

	for _, step := range []struct {
		name            string
		tables, vectors int
		written         int64
		want            time.Duration
	}{
		{"earlier writes are free", 1, 0, 100, 7 * time.Second},
		{"the usual writes", 1, 0, 106, 7 * time.Second},
		{"many writes", 1, 0, 152, 40 * time.Second},
		{"no writes", 1, 0, 152, 7 * time.Second},
		{"no writes again", 1, 0, 152, 7 * time.Second},
		{"only one round is paid ahead, and vectors cost extra", 1, 3, 178, 23 * time.Second},
		{"more tables", 3, 0, 187, 19 * time.Second},
		{"too many writes", 1, 0, 9000, MaxSpacing},
	} {
		if got := b.Spacing(writePerSecond, step.tables, step.vectors, step.written); got != step.want {
			t.Errorf("%s: the spacing is %v, want %v", step.name, got, step.want)
		}
	}
}
