package class

import (
	"context"

	"sluice.io/sluice/connectors/config"
)

// Adoptee is a source that can move from a mirror, which keeps its progress in the lake, to a cluster, which keeps it in Kafka. Both
// methods can be repeated until the source has run in the cluster.
type Adoptee interface {
	// PrepareAdoption creates the source's topics, and returns an error if Adopt would refuse. The mirror can still run afterwards. It
	// reports whether the lake or Kafka has progress of the source.
	PrepareAdoption(ctx context.Context, n Node, a Adoption) (hasProgress bool, err error)
	// Adopt fences the mirror's source, and copies its progress to Kafka.
	Adopt(ctx context.Context, n Node, a Adoption) (Adopted, error)
}

// Adoption describes the mirror of an Adoptee.
type Adoption struct {
	// LakeURL is the lake that has the progress.
	LakeURL string
	// To completes the sentence "The source has moved to".
	To string
	// Sinks are the mirror's sinks that use no Kafka cluster of their own.
	Sinks []*config.Sink
}

// Adopted is the outcome of Adopt.
type Adopted struct {
	// Topics are those whose bronze tables must begin a generation.
	Topics []string
	// Remarks are sentences for the operator.
	Remarks []string
}
