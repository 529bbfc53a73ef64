package rebuildlog

import (
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/lakeformat"
)

// deferredProperty has the Changes that a table without bronze gets only when its rebuild replaces it. Release 0.8 wrote it.
const deferredProperty = lakeformat.PropDeferred

// Change is the value of a connector's property before and after a request. Nil means that it is not set.
type Change struct {
	Before *string `json:"before"`
	After  *string `json:"after"`
}

// Changes has a Change by the name of its property.
type Changes map[string]Change

// InForce returns the changes whose result a connector's configuration still has.
func (c Changes) InForce(props map[string]string) Changes {
	inForce := Changes{}
	for name, change := range c {
		if hasValue(props, name, change.After) {
			inForce[name] = change
		}
	}
	return inForce
}

func hasValue(props map[string]string, name string, want *string) bool {
	value, isSet := props[name]
	if want == nil {
		return !isSet
	}
	return isSet && value == *want
}

// Add adds what a patch changes in a configuration. A property that is changed again keeps its first Before.
func (c Changes) Add(props map[string]string, patch apitypes.ConfigPatch) {
	for name, after := range patch {
		change, isRepeated := c[name]
		if before, isSet := props[name]; isSet && !isRepeated {
			change.Before = &before
		}
		change.After = after
		c[name] = change
	}
}

// Revert returns the patch that takes the changes back.
func (c Changes) Revert() apitypes.ConfigPatch {
	patch := apitypes.ConfigPatch{}
	for name, change := range c {
		patch[name] = change.Before
	}
	return patch
}

// Deferred returns the changes that wait for the replacement of the table.
func (p Properties) Deferred() Changes {
	var c Changes
	if !p.get(deferredProperty, &c) {
		return nil
	}
	return c
}

// SetDeferred replaces those changes.
func (p Properties) SetDeferred(c Changes) {
	delete(p, deferredProperty)
	if len(c) > 0 {
		p.set(deferredProperty, c)
	}
}
