package class

import (
	"context"
)

// Continuer begins a generation in each bronze table whose topic was replaced by another one of the same name.
type Continuer interface {
	Continue(ctx context.Context, n Node, o ContinueOptions) (Continued, error)
}

// ContinueOptions say what is known about the former topics.
type ContinueOptions struct {
	// Lossless means that bronze has all their records, so that there is no gap and no notice.
	Lossless bool
	// Topic, if it is not empty, is the only topic to continue on. The connector must read it.
	Topic string
}

// Continued is the outcome of Continue. Its lists are sorted.
type Continued struct {
	// Topics have begun a generation.
	Topics []string
	// Missing are the topics that have a bronze table, but that the broker does not have.
	Missing []string
}
