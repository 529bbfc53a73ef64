package bench

import (
	"context"
	"time"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore/stores"
	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/worker/bronze"
)

// awaitIdle waits until this process has hardly worked for a second, which shows that silver is compacted. It gives up after a minute.
func awaitIdle(ctx context.Context) {
	const idleCPUSeconds = 0.05
	for range 60 {
		before := cpuSeconds()
		if !delay.Sleep(ctx, time.Second) || cpuSeconds()-before < idleCPUSeconds {
			return
		}
	}
}

// compactBronze does the compactions that a node would spread over the next minutes.
func compactBronze(ctx context.Context, lakeURL, topic string) error {
	lake, err := stores.Open(ctx, lakeURL)
	if err != nil {
		return err
	}
	defer lake.Close()

	table, err := delta.Open(ctx, lake, "bronze/"+topic)
	if err != nil {
		return err
	}

	for {
		merged, err := bronze.Compact(ctx, table)
		if err != nil {
			return err
		}
		if !merged {
			return nil
		}
	}
}
