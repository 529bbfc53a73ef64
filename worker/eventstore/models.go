package eventstore

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/eventmodel"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/class"
)

// recordModel adds the model of a store to its log in the lake, and returns a model that knows the former ones.
//
// The owners of all partitions write the same bytes. If a late owner overwrites the entry of a newer model, the next call adds it again,
// at the latest before that model is replaced.
func recordModel(ctx context.Context, lake objstore.Bucket, s *config.EventStore) (*eventmodel.Model, error) {
	key := s.Path + "/" + lakeformat.Models
	stored, err := lake.Get(ctx, key)
	if err != nil && !errors.Is(err, objstore.ErrNotFound) {
		return nil, fmt.Errorf("read the former models in %s: %w", key, err)
	}

	model, log, err := s.Model.After(stored)
	if err != nil {
		return nil, fmt.Errorf("read the former models in %s: %w; restore that object, or delete it if the current model is right", key, err)
	}
	if bytes.Equal(log, stored) {
		return model, nil
	}

	if err := lake.Put(ctx, key, log); err != nil {
		return nil, fmt.Errorf("record the model in %s: %w", key, err)
	}
	return model, nil
}

// recordReplaced records the running model if another one may replace it. Its tasks have usually done that, but not if the store has been
// paused since an upgrade.
func recordReplaced(ctx context.Context, n class.Node, from, to *storeConfig) []config.Problem {
	if from == nil || from.model == to.model || from.LakeURL != to.LakeURL {
		return nil
	}

	lake, err := n.Lake(ctx, from.LakeURL)
	if err == nil {
		_, err = recordModel(ctx, lake, from.EventStore)
	}
	if err != nil {
		return []config.Problem{{Key: "events.model", Reason: "the model cannot be changed now: " + err.Error()}}
	}
	return nil
}
