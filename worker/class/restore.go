package class

import "context"

// Restorer is a Connector that can fill its topic from the lake.
type Restorer interface {
	// PlanRestore returns what Restore would do, and changes nothing.
	PlanRestore(ctx context.Context, n Node) (Restore, error)
	// Restore works for some seconds, and must be called again until the result is not Needed. It deletes a topic that has events only if
	// replace is set.
	Restore(ctx context.Context, n Node, replace bool) (Restore, error)
}

// Restore is the progress of filling a topic from the lake.
type Restore struct {
	Topic string `json:"topic"`
	// Needed reports whether the topic lacks something, and Why says what.
	Needed bool   `json:"needed"`
	Why    string `json:"why,omitempty"`
	// Replaces reports whether a topic with events must be deleted first.
	Replaces bool `json:"replaces"`
	// Written of Total records are in the new topic.
	Written int64 `json:"written"`
	Total   int64 `json:"total"`
	// Notes say what is not restored.
	Notes []string `json:"notes,omitempty"`
}
