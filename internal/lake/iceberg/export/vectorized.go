package export

import (
	"context"
	"iter"
	"slices"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lakeformat"
)

// Spark reads Iceberg tables in batches, but before Iceberg 1.11 that reader fails on the encodings of Parquet 2. The property that turns
// it off applies to all snapshots, so each snapshot records whether it needs that.

const (
	vectorizedKey = "read.parquet.vectorization.enabled"
	// turnedOffKey is a property that is true while vectorizedKey is false because of Sluice, and not because of a user.
	turnedOffKey = lakeformat.EntryVectorizationOff
	// plainKey is the entry of a summary that says whether all files have only plain encodings. Release 0.7 does not write it.
	plainKey = lakeformat.SummaryPlain
)

func (s *snapshot) isPlain() bool { return s.Summary[plainKey] == "true" }

// areTaggedPlain reports whether the log says of some files that all are plain.
func areTaggedPlain(files iter.Seq[*delta.Add]) bool {
	for f := range files {
		if class, _ := lakeformat.TaggedEncodings(f.Tags); class != lakeformat.PlainEncodings {
			return false
		}
	}
	return true
}

// isPlain reports whether the version to publish has only plain files. A table that allows other encodings may get them with any commit,
// while a stream keeps the properties with which it has started.
func (a *attempt) isPlain(ctx context.Context) (bool, error) {
	if !a.exporter.snapshot.PlainIntegers() {
		return false, nil
	}
	// The table asks for plain encodings now, but its older files may still have others.
	return a.surveyed.ArePlain(ctx, a.exporter.snapshot)
}

// arePlain reports whether Sluice's snapshots in a history have only plain files. An append has all files of its parent, so it also
// answers for a parent that release 0.7 has written.
func arePlain(history []snapshot) bool {
	var coveredID int64
	for _, s := range slices.Backward(history) {
		if s.published() && !s.isPlain() && s.ID != coveredID {
			return false
		}
		if s.published() && s.Summary["operation"] == string(opAppend) {
			coveredID = s.ParentID
		}
	}

	return true
}

// hasOwnVectorization reports whether a user has set vectorizedKey. Release 0.7 always sets it to false, without turnedOffKey. r is the
// metadata of the table's entry, which is its Iceberg table in the user's catalog.
func (r *remote) hasOwnVectorization() bool {
	value := r.Properties[vectorizedKey]
	if value != "false" {
		return value != ""
	}

	current := r.current()
	isOfEarlierRelease := current != nil && current.published() && current.Summary[plainKey] == ""
	return r.Properties[turnedOffKey] == "" && !isOfEarlierRelease
}

// vectorizationUpdates returns the updates that an entry with some snapshots needs, which are usually none.
func (a *attempt) vectorizationUpdates(history []snapshot) []object {
	properties := a.base.Properties
	switch {
	case a.base.hasOwnVectorization():
		return a.base.removalOf(turnedOffKey)
	case arePlain(history):
		return a.base.removalOf(vectorizedKey, turnedOffKey)
	case properties[vectorizedKey] == "" || properties[turnedOffKey] == "":
		return []object{settingOf(object{vectorizedKey: "false", turnedOffKey: "true"})}
	}

	return nil
}
