package admin

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/silver/table/progress"
)

// A transform config is Unsure if some of its rows may be older than its properties.

// PropTransformConfigs is the property in which an appended table stores its transform configs, as JSON.
const PropTransformConfigs = lakeformat.PropTransformConfigs

const (
	transformConfigsVersion = 1
	// maxTransformConfigs limits both the eras and the earlier transform configs of a table, so that the property cannot grow without bound
	// (D9).
	maxTransformConfigs = 16
)

// TransformConfigs says with which properties each row of an appended table was made, so that a rebuild from the rows repeats no step.
//
// Suppose that email was masked when partition 0 had reached offset 500. The table then has two eras, of which the first ends there. A
// rebuild masks the email of row 499, even if it looks like a hash, and leaves that of row 500 as it is.
type TransformConfigs struct {
	Version int `json:"version"`
	// Eras is never empty. The last one has not ended.
	Eras []Era `json:"eras"`
	// Imported is the transform config of the rows that no record has brought, because silver.continue took them from another writer's table.
	Imported smt.TransformConfig `json:"imported"`
	// Earlier has transform configs that unknown rows were made with before that of their era, and whose losses remain.
	Earlier []smt.TransformConfig `json:"earlier,omitempty"`
}

// Era is a period in which the properties of a table did not change.
type Era struct {
	smt.TransformConfig
	// Until has the offsets that were reached at its end, by TOPIC:PARTITION.
	Until map[string]int64 `json:"until,omitempty"`
	// Late is how many merges had, by its end, appended records below the offsets already reached, as after a reset. If that number has
	// risen since, some rows below Until belong to later eras.
	Late int64 `json:"late,omitempty"`
}

// NewTransformConfigs returns the transform configs of a table that is created with a transform config.
func NewTransformConfigs(first smt.TransformConfig) TransformConfigs {
	// Another writer's rows have had none of the steps. But they are not dropped by the filter that the table began with.
	imported := smt.TransformConfig{Filter: first.Filter}
	return TransformConfigs{Version: transformConfigsVersion, Eras: []Era{{TransformConfig: first}}, Imported: imported}
}

// TransformConfigsOf returns the transform configs of a table. One of release 0.6 has none, and is assumed to have had the present
// transform config.
func TransformConfigsOf(s *delta.Snapshot, present smt.TransformConfig) (TransformConfigs, error) {
	text, ok := s.Property(PropTransformConfigs)
	if !ok {
		present.Unsure = true
		return NewTransformConfigs(present), nil
	}

	var r TransformConfigs
	if json.Unmarshal([]byte(text), &r) != nil || r.Version != transformConfigsVersion || len(r.Eras) == 0 {
		return TransformConfigs{}, fmt.Errorf("this release does not understand the property %s of %s: upgrade the node, or remove the property",
			PropTransformConfigs, s.Table().URL())
	}
	return r, nil
}

// String returns the value of PropTransformConfigs.
func (r TransformConfigs) String() string { return toJSON(r) }

func toJSON(v any) string {
	text, _ := json.Marshal(v) // plain data cannot fail
	return string(text)
}

// NextTransformConfigs returns the value that PropTransformConfigs must have before rows with a transform config are added to a table.
func NextTransformConfigs(s *delta.Snapshot, present smt.TransformConfig) (string, error) {
	r, err := TransformConfigsOf(s, present)
	if err != nil {
		return "", err
	}

	last := &r.Eras[len(r.Eras)-1]
	previous := last.TransformConfig
	previous.Unsure = false
	if toJSON(previous) == toJSON(present) {
		return r.String(), nil
	}

	merged := progress.Of(s, "")
	last.Until = merged.Reached()
	last.Late = merged.LateMerges()
	if n := len(r.Eras); n > 1 && maps.Equal(r.Eras[n-2].Until, last.Until) && r.Eras[n-2].Late == last.Late {
		r.Eras = r.Eras[:n-1] // It has no rows.
	}
	r.Eras = append(r.Eras, Era{TransformConfig: present})

	// The rows of the oldest era join the next one, whose transform config is then no longer certain for all of its rows.
	if len(r.Eras) > maxTransformConfigs {
		r.remember(r.Eras[0].TransformConfig)
		r.Eras = r.Eras[1:]
		r.Eras[0].Unsure = true
	}
	return r.String(), nil
}

// remember adds a transform config to Earlier.
func (r *TransformConfigs) remember(transforms smt.TransformConfig) {
	isKnown := slices.ContainsFunc(r.Earlier, func(other smt.TransformConfig) bool { return toJSON(other) == toJSON(transforms) })
	if !isKnown {
		r.Earlier = append(r.Earlier, transforms)
		r.Earlier = r.Earlier[max(0, len(r.Earlier)-maxTransformConfigs):]
	}
}

// RecordTransformConfigs stores the transform configs of a table of release 0.6, so that its present transform config is still known when
// that has been changed.
func RecordTransformConfigs(ctx context.Context, t *delta.Table, present smt.TransformConfig) error {
	return editProperties(ctx, t, func(s *delta.Snapshot, properties map[string]string) error {
		r, err := TransformConfigsOf(s, present)
		properties[PropTransformConfigs] = r.String()
		return err
	})
}

// transformConfigsAfterCopy returns the value of PropTransformConfigs for a table that was made of the rows of an old one.
func transformConfigsAfterCopy(next, old *delta.Snapshot) (string, error) {
	if _, isRecorded := next.Property(PropTransformConfigs); !isRecorded { // Some nodes are not upgraded yet.
		return "", nil
	}

	r, err := TransformConfigsOf(next, smt.TransformConfig{})
	if err != nil {
		return "", err
	}
	present := r.Eras[0].TransformConfig
	before, err := TransformConfigsOf(old, present)
	if err != nil {
		return "", err
	}

	// The copy has given imported rows the present transform config too, except for Decoding: the transforms, which only records can go
	// through.
	r.Imported = present
	r.Imported.Decoding = ""
	for _, era := range before.Eras {
		before.Earlier = append(before.Earlier, era.TransformConfig)
	}

	// A copy cannot undo a loss. If an earlier transform config has excluded email, the copied rows still lack it, so that transform config is
	// remembered.
	for _, transforms := range before.Earlier {
		if len(transforms.MissingInputs(present)) > 0 {
			r.remember(transforms)
		}
	}

	return r.String(), nil
}

// maxEditAttempts limits how often a change of properties starts over because other writers have committed.
const maxEditAttempts = 20

// editProperties commits what edit changes in the properties of the newest version of a table.
func editProperties(ctx context.Context, t *delta.Table, edit func(*delta.Snapshot, map[string]string) error) error {
	for attempt := 1; ; attempt++ {
		s, err := t.Snapshot(ctx)
		if err != nil {
			return err
		}

		metadata := s.Metadata.Clone()
		if err := edit(s, metadata.Configuration); err != nil {
			return err
		}
		if maps.Equal(metadata.Configuration, s.Metadata.Configuration) {
			return nil
		}

		c := t.NewCommit(s)
		c.SetMetadata(metadata)
		c.Rearrange() // so that it does not lose to appends
		c.Info(delta.CommitInfo{Operation: "SET TBLPROPERTIES"})
		outcome := c.Do(ctx)
		if outcome.Kind == delta.Committed {
			return nil
		}
		if !errors.Is(outcome.Err, delta.ErrConflict) || attempt == maxEditAttempts {
			return fmt.Errorf("change the properties of %s: %w", t.URL(), outcome.Err)
		}
	}
}
