// Package mirrorstate reads and writes the object _sluice/mirrors/NAME.json, in which a mirror keeps its connectors and dashboards. With
// it, the lake is enough to start the mirror on another machine, or to move it into a cluster.
//
// More people can read a lake than a configuration, so the object contains secrets only as references. Each literal secret is replaced
// by NotSaved. Package clusterstate saves the connectors of a cluster in the same form.
package mirrorstate

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/lakejson"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lakeformat"
)

// NotSaved replaces a literal secret. It is a reference that cannot be resolved, so a connector that is resumed without its secret fails,
// instead of masking columns with a wrong salt, for example.
const NotSaved = "${env:SLUICE_SECRET_WAS_NOT_SAVED}"

// State is what a mirror has saved.
type State struct {
	// Writer identifies the data directory of the mirror that saved the state. A directory with another id is out of date.
	Writer     string      `json:"writer"`
	Connectors []Connector `json:"connectors"`
	Dashboards []Dashboard `json:"dashboards"`
	// VersionsMax is the versions.max of the connectors that do not set it, or 0 if the mirror has no such default.
	VersionsMax int64 `json:"versions_max,omitempty"`
}

// Connector is a saved connector of any class.
type Connector struct {
	Name   string              `json:"name"`
	Target cluster.TargetState `json:"target"`
	Config map[string]string   `json:"config"`
	// Declared are the properties that the mirror set when it last started. The others were set through its node.
	Declared []string `json:"declared,omitempty"`
	// Defaults are the properties that the mirror chose because it is a single process, with their values.
	Defaults map[string]string `json:"defaults,omitempty"`
	// Hidden has the values of those declared properties that list hidden columns.
	Hidden map[string]string `json:"hidden,omitempty"`
	// Origin is set if it comes from a file in connectors.dir. Earlier releases omit it.
	Origin cluster.Origin `json:"origin,omitzero"`
	// SlotDropped means that the mirror has dropped the replication slot of this source, and has not started since.
	SlotDropped bool `json:"slot_dropped,omitempty"`
}

// Dashboard is a saved dashboard.
type Dashboard struct {
	Name string `json:"name"`
	// Spec is the declaration as JSON.
	Spec string `json:"spec"`
}

type document struct {
	Version int `json:"version"`
	State
}

const directory = lakeformat.Mirrors

// Key returns the key of a mirror's object in its lake.
func Key(mirror string) string { return directory + url.PathEscape(mirror) + ".json" }

// Load returns the state of a mirror. The error wraps objstore.ErrNotFound if the lake has none.
func Load(ctx context.Context, lake objstore.Bucket, mirror string) (*State, error) {
	d, err := lakejson.Read[document](ctx, lakejson.Mirror, lake, Key(mirror))
	if err != nil {
		return nil, err
	}
	if err := d.check(); err != nil {
		return nil, lakejson.Mirror.Damaged(lake.URL()+"/"+Key(mirror), err)
	}
	return &d.State, nil
}

func (d *document) check() error {
	if d.Version < 1 {
		return errors.New("it has no version")
	}
	for _, c := range d.Connectors {
		if err := c.Check(); err != nil {
			return err
		}
	}
	return nil
}

// Check returns an error if a connector that was read is incomplete.
func (c Connector) Check() error {
	targets := []cluster.TargetState{cluster.TargetRunning, cluster.TargetPaused, cluster.TargetStopped}
	if c.Name == "" || len(c.Config) == 0 || !slices.Contains(targets, c.Target) {
		return fmt.Errorf("the connector %q is incomplete", c.Name)
	}
	return nil
}

// Save replaces the state of a mirror. It leaves out literal secrets.
func Save(ctx context.Context, lake objstore.Bucket, mirror string, s State) error {
	d := document{Version: lakejson.Mirror.Version, Writer: s.Writer, Connectors: []Connector{}, Dashboards: []Dashboard{}}
	d.VersionsMax = s.VersionsMax
	for _, c := range s.Connectors {
		c.Config = WithoutSecrets(c.Config)
		d.Connectors = append(d.Connectors, c)
	}

	d.Dashboards = append(d.Dashboards, s.Dashboards...)
	text, err := json.MarshalIndent(d, "", "  ")
	if err == nil {
		err = lake.Put(ctx, Key(mirror), append(text, '\n'))
	}
	if err != nil {
		return fmt.Errorf("save the mirror's connectors to %s/%s: %w", lake.URL(), Key(mirror), err)
	}
	return nil
}

// WithoutSecrets returns a configuration in which NotSaved replaces each literal secret.
func WithoutSecrets(props map[string]string) map[string]string {
	out := maps.Clone(props)
	for key, value := range props {
		name := key
		if value == "" || describesSecret(key) {
			name = "" // only credentials in URLs are hidden
		}
		if shown := config.Hide(name, value); shown != value {
			out[key] = strings.ReplaceAll(shown, "[hidden]", NotSaved)
		}
	}

	return out
}

// describesSecret reports whether a property says where a secret comes from, as basic.auth.credentials.source does, and is not one.
func describesSecret(key string) bool {
	return strings.HasSuffix(key, ".source") || strings.HasSuffix(key, ".url") || strings.HasSuffix(key, ".endpoint")
}

// Missing returns the sorted properties of a configuration whose secrets were not saved.
func Missing(props map[string]string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(props)), func(key string) bool { return !strings.Contains(props[key], NotSaved) })
}

// Connector returns the connector with a name, or nil. s may be nil.
func (s *State) Connector(name string) *Connector {
	if s == nil {
		return nil
	}
	i := slices.IndexFunc(s.Connectors, func(c Connector) bool { return c.Name == name })
	if i < 0 {
		return nil
	}
	return &s.Connectors[i]
}

// Restored returns the connector to create. Secrets that were not saved are taken from known, which may be nil. If one is still missing,
// the connector is stopped.
func (c Connector) Restored(known map[string]string) cluster.Connector {
	out := cluster.Connector{Name: c.Name, Target: c.Target, Config: maps.Clone(c.Config), Origin: c.Origin}
	for _, key := range Missing(c.Config) {
		value, ok := known[key]
		if !ok {
			out.Target = cluster.TargetStopped
			continue
		}
		out.Config[key] = value
	}

	return out
}

// keptInCluster has the defaults of a mirror that keep its tables right, and do not depend on the number of nodes.
var keptInCluster = []string{config.FollowKey, config.VerifyIntervalKey, config.TransactionsSourceKey}

// ForCluster is Restored(nil) without the other Defaults that still have the value that the mirror chose.
func (c Connector) ForCluster() cluster.Connector {
	out := c.Restored(nil)
	for key, value := range c.Defaults {
		if out.Config[key] == value && !slices.Contains(keptInCluster, key) {
			delete(out.Config, key)
		}
	}
	return out
}
