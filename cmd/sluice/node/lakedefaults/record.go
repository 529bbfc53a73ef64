package lakedefaults

import (
	"context"
	"errors"
	"slices"
	"strings"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/lakejson"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lakeformat"
)

const (
	// NewSince is the version of commands of release 0.10, which is the first to begin new lakes.
	NewSince = cluster.VersionCopies
	// maxSearched limits the search for a table among the objects of other programs.
	maxSearched = 10_000
)

// ErrDamaged is in the error for a record that is not valid JSON.
var ErrDamaged = lakejson.Defaults.Err

// Record is the content of lakeformat.Defaults. The zero value stands for a lake without that object. Fields are only added.
type Record struct {
	Version int `json:"version"`
	// VersionsMax is the default of versions.max, or 0 for none.
	VersionsMax int64 `json:"versions_max"`
	// BegunWith is the version of commands whose defaults the lake has. Releases before 0.10 omit it.
	BegunWith uint32 `json:"begun_with,omitempty"`
}

// IsNew reports whether this is the record of a new lake.
func (r Record) IsNew() bool { return r.BegunWith >= NewSince }

// Latest returns the record with which this release begins a lake.
func Latest(lake objstore.Bucket) Record {
	r := Record{Version: 1, BegunWith: NewSince}
	if strings.HasPrefix(lake.URL(), "file://") {
		r.VersionsMax = VersionLimit
	}
	return r
}

// Settle returns the record of a lake. If the lake has neither a record nor tables, it first stores proposed, unless that is zero. Several
// nodes may call it at once, provided that each creates tables only after its own call has succeeded.
func Settle(ctx context.Context, lake objstore.Bucket, proposed Record) (Record, error) {
	stored, err := load(ctx, lake)
	if err != nil {
		return Record{}, err
	}
	if stored != (Record{}) || proposed == (Record{}) {
		return stored, nil
	}

	isUsed, err := MayHaveTables(ctx, lake)
	if err != nil {
		return Record{}, err
	}

	if !isUsed {
		if err := lakejson.Defaults.Create(ctx, lake, lakeformat.Defaults, proposed); err != nil {
			return Record{}, err
		}
	}

	return load(ctx, lake) // Another node may have stored its record, and even tables, since the first read.
}

func load(ctx context.Context, lake objstore.Bucket) (Record, error) {
	return lakejson.Value[Record](ctx, lakejson.Defaults, lake, lakeformat.Defaults)
}

// MayHaveTables reports whether a lake contains a Delta table, or is too large or too restricted to rule that out.
func MayHaveTables(ctx context.Context, lake objstore.Bucket) (bool, error) {
	searched := 0
	for info, err := range lake.List(delta.SkimLogs(ctx), "", "") {
		if errors.Is(err, objstore.ErrPermission) { // Only root may read the directory lost+found of a new volume.
			tables, closed, err := delta.Find(ctx, lake, "")
			return len(tables) > 0 || slices.ContainsFunc(closed, func(dir string) bool { return dir != "lost+found" }), err
		}
		if err != nil {
			return false, err
		}

		searched++
		if searched > maxSearched || strings.Contains("/"+info.Key, "/_delta_log/") {
			return true, nil
		}
	}

	return false, nil
}
