package objstore

import "context"

// Skim tells List that its caller only wants to know which directories contain objects. List may then return any one object of a
// directory instead of all of them.
//
// Object storage ignores it, since a caller can skip ahead there with a start key. A local disk returns the names of a directory in no
// order, so finding the first one means reading all of them.
type Skim struct {
	// Leaf is the name of directories that may be huge, and whose subdirectories are of no interest.
	Leaf string
	// OnlyLeaf also omits everything else in a directory whose Leaf contains an object.
	OnlyLeaf bool
}

type skimKey struct{}

// WithSkim returns a context in which List may skim. The context carries it so that it passes through buckets that wrap others.
func WithSkim(ctx context.Context, s Skim) context.Context {
	return context.WithValue(ctx, skimKey{}, s)
}

// SkimOf returns the Skim of a context, if it has one.
func SkimOf(ctx context.Context) (Skim, bool) {
	s, ok := ctx.Value(skimKey{}).(Skim)
	return s, ok
}
