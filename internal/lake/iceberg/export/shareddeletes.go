package export

import (
	"cmp"
	"context"
	"path"
	"slices"
	"strings"
)

// A merge changes the deletion vectors of many small files, and a delete file for each would be most of a publication's cost. So in format
// version 2, the smallest vectors of a partition share one delete file, which is replaced whenever one of them changes.

const (
	maxSharedRows    = 1 << 16
	maxSharedVectors = 64
	// sharedKind begins the name of such a file in a fileSet, with which its key ends.
	sharedKind = "shared"
)

// sharesDeletes reports whether the table gets shared delete files. An appended one does not, since its steps need each vector by itself.
func (a *attempt) sharesDeletes() bool {
	return !a.exporter.isVersion3() && !isAppended(a.exporter.snapshot)
}

// shareDeletes sets sharers and deletesID in those of the snapshot's files that share a delete file.
func shareDeletes(files []dataFile) {
	partitions := map[string][]*dataFile{}
	for i := range files {
		if f := &files[i]; f.DeletionVector != nil {
			key := f.PartitionValues.Key()
			partitions[key] = append(partitions[key], f)
		}
	}

	for _, all := range partitions {
		sharers := withSmallestVectors(all)
		if len(sharers) < 2 {
			continue
		}

		var names []string
		for _, f := range sharers {
			names = append(names, f.Path, f.DVID())
		}
		id := sharedKind + digest(names...)
		for _, f := range sharers {
			f.sharers = sharers
			f.deletesID = id
		}
	}
}

func withSmallestVectors(files []*dataFile) []*dataFile {
	slices.SortFunc(files, func(f, g *dataFile) int {
		return cmp.Or(cmp.Compare(f.DeletionVector.Cardinality, g.DeletionVector.Cardinality), cmp.Compare(f.Path, g.Path))
	})

	var rows int64
	for i, f := range files {
		rows += f.DeletionVector.Cardinality
		if rows > maxSharedRows || i == maxSharedVectors {
			return files[:i]
		}
	}
	return files
}

// nameOfDeletes returns the name in a fileSet for the delete file at a URL.
func nameOfDeletes(url string) string {
	if _, rest, isShared := strings.Cut(path.Base(url), "-"+sharedKind); isShared {
		return sharedKind + strings.TrimSuffix(rest, ".parquet")
	}
	return url
}

// putSharedDeletes writes the delete file that f shares with others.
func (ex *exporter) putSharedDeletes(ctx context.Context, f *dataFile) error {
	file, err := ex.encodeDeletes(ctx, slices.SortedFunc(slices.Values(f.sharers), byURL))
	if err != nil {
		return err
	}

	f.deletesURL = ex.target.url(f.deletesKey)
	f.deletesSize = int64(len(file))
	return ex.target.Put(ctx, f.deletesKey, file)
}

// addSharedDeletes adds the delete file that f shares with others.
func (m *manifest) addSharedDeletes(f *dataFile) error {
	listed := listedFile{url: f.deletesURL, size: f.deletesSize}
	for _, sharer := range f.sharers {
		listed.records += sharer.DeletionVector.Cardinality
	}

	m.addBounds(filePathID, slices.MinFunc(f.sharers, byURL).url, slices.MaxFunc(f.sharers, byURL).url)
	return m.add(f.Add, f.deletesID, listed)
}

func byURL(f, g *dataFile) int { return cmp.Compare(f.url, g.url) }
