package mirrorstate

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"sluice.io/sluice/internal/lake/lakejson"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lakeformat"
)

// Stage says how far an adoption has come.
type Stage string

// The stages of an adoption, in their order.
const (
	// Begun means that the mirror may no longer run. Nothing has run in a cluster, so any cluster may continue the adoption.
	Begun Stage = "begun"
	// Moved means that Kafka has the progress, which must not be copied again: some of the connectors may already run.
	Moved Stage = "moved"
	// Done means that the cluster has got all connectors and dashboards. From then on they may be changed and deleted there.
	Done Stage = "done"
)

// Adoption is the object _sluice/adopted/NAME.json, which records that a cluster takes over a mirror. It is not part of State, since a
// mirror that is still running overwrites that.
type Adoption struct {
	Version int `json:"version"`
	// Cluster is the id of the cluster.
	Cluster string `json:"cluster"`
	Stage   Stage  `json:"stage"`
}

func adoptionKey(mirror string) string { return lakeformat.Adopted + url.PathEscape(mirror) + ".json" }

// LoadAdoption returns the adoption of a mirror, or nil if none has begun.
func LoadAdoption(ctx context.Context, lake objstore.Bucket, mirror string) (*Adoption, error) {
	a, err := lakejson.Find[Adoption](ctx, lakejson.Adoption, lake, adoptionKey(mirror))
	if a != nil && !slices.Contains([]Stage{Begun, Moved, Done}, a.Stage) {
		return nil, lakejson.Adoption.Damaged(lake.URL()+"/"+adoptionKey(mirror), errors.New("it has an unknown stage"))
	}
	return a, err
}

// SaveAdoption records that a cluster has reached a stage.
func SaveAdoption(ctx context.Context, lake objstore.Bucket, mirror, cluster string, stage Stage) error {
	a := Adoption{Version: lakejson.Adoption.Version, Cluster: cluster, Stage: stage}
	return lakejson.Adoption.Write(ctx, lake, adoptionKey(mirror), a)
}

// ErrAdopted is in the error of CheckNotAdopted for a mirror that has moved.
var ErrAdopted = errors.New("a cluster has adopted the mirror")

// CheckNotAdopted returns an error if a mirror must not run or be changed, because a cluster has begun to adopt it.
func CheckNotAdopted(ctx context.Context, lake objstore.Bucket, mirror string) error {
	a, err := LoadAdoption(ctx, lake, mirror)
	switch {
	case err != nil || a == nil:
		return err
	case a.Stage != Done:
		return fmt.Errorf("%w %s in %s, but has not finished: run `sluice cluster adopt %[2]s` again", ErrAdopted, mirror, lake.URL())
	}
	return fmt.Errorf("%w %s in %s, and now reads its databases and writes its tables (cluster %s): manage the connectors there. A new "+
		"mirror needs a different name and a different lake", ErrAdopted, mirror, lake.URL(), a.Cluster)
}

// Names returns the sorted names of the mirrors that have saved their state in a lake.
func Names(ctx context.Context, lake objstore.Bucket) (names []string, err error) {
	for info, err := range lake.List(ctx, directory, "") {
		if err != nil {
			return nil, fmt.Errorf("list the mirrors in %s: %w", lake.URL(), err)
		}
		escaped, isJSON := strings.CutSuffix(strings.TrimPrefix(info.Key, directory), ".json")
		if name, err := url.PathUnescape(escaped); isJSON && err == nil {
			names = append(names, name)
		}
	}

	slices.Sort(names)
	return names, nil
}
