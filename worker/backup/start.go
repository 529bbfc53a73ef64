package backup

import (
	"context"
	"errors"
	"fmt"
	"time"

	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/sys/delay"
)

// Exists reports whether a lake is a backup whose restore has not ended. It sends one request.
func Exists(ctx context.Context, lake objstore.Bucket) (bool, error) {
	_, err := lake.Stat(ctx, manifestKey)
	if errors.Is(err, objstore.ErrNotFound) {
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("read the lake %s: %w", lake.URL(), err)
	}
	return true, nil
}

// Origin returns the URL of the lake that a backup contains, however often it was copied. It is empty for any other lake.
func Origin(ctx context.Context, lake objstore.Bucket) (string, error) {
	m, err := readManifest(ctx, lake)
	if m == nil {
		return "", err
	}
	return m.origin(), nil
}

// BeginRestore prepares a backup for a node that starts on it, and returns when it was taken. It waits for a run that is in progress,
// completes an interrupted one, and makes later runs refuse the destination. The time is zero if the lake is not a backup.
func BeginRestore(ctx context.Context, lake objstore.Bucket) (taken time.Time, err error) {
	for {
		m, err := readManifest(ctx, lake)
		if err != nil || m == nil {
			return time.Time{}, err
		}
		if m.Started {
			return m.Time, nil
		}

		err = locked(ctx, lake, func(ctx context.Context, _ *lock) error { return markStarted(ctx, lake) })
		if errors.Is(err, errBusy) && delay.Sleep(ctx, renewEvery) {
			continue
		}
		if err != nil {
			return time.Time{}, err
		}
	}
}

func markStarted(ctx context.Context, lake objstore.Bucket) error {
	m, err := readManifest(ctx, lake)
	if err != nil || m == nil || m.Started {
		return err
	}
	if err := m.checkTaken(lake); err != nil {
		return err
	}
	if err := publish(ctx, lake, m, &meter{}); err != nil {
		return err
	}

	m.Started = true
	return m.write(ctx, lake)
}

// EndRestore removes the last difference between a backup and any other lake. It follows BeginRestore.
func EndRestore(ctx context.Context, lake objstore.Bucket) error {
	return lake.Delete(ctx, manifestKey)
}
