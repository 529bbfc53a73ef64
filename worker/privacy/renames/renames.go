// Package renames records in a lake which topics hold the same source table under different names. Sources write the records, and erasures
// read them. They never expire, since the tables with the former names do not.
package renames

import (
	"context"
	"fmt"
	"strings"

	"sluice.io/sluice/internal/lake/lakejson"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lakeformat"
)

const (
	folder = lakeformat.Renames
)

// Former is the topic of a name that a table had, or may have had.
type Former struct {
	Topic string `json:"topic"`
	// Certain means that it was this table, and that no other table has used the topic since.
	Certain bool `json:"certain,omitempty"`
	// Parent means that it is another table, of which this one is or was a partition. So each topic may have rows of the other.
	Parent bool `json:"parent,omitempty"`
}

type record struct {
	Version int      `json:"version"`
	Former  []Former `json:"former"`
}

// Save replaces the former topics of a topic.
func Save(ctx context.Context, lake objstore.Bucket, topic string, former []Former) error {
	return lakejson.FormerTopics.Write(ctx, lake, folder+topic+".json", record{lakejson.FormerTopics.Version, former})
}

// Load returns the former topics of all topics that have any.
func Load(ctx context.Context, lake objstore.Bucket) (map[string][]Former, error) {
	all := map[string][]Former{}
	for info, err := range lake.List(ctx, folder, "") {
		if err != nil {
			return nil, fmt.Errorf("list %s: %w", folder, err)
		}
		topic, ok := strings.CutSuffix(strings.TrimPrefix(info.Key, folder), ".json")
		if !ok {
			continue
		}

		r, err := lakejson.Read[record](ctx, lakejson.FormerTopics, lake, info.Key)
		if err != nil {
			return nil, err
		}
		all[topic] = r.Former
	}

	return all, nil
}
