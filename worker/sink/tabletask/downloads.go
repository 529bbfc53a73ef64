package tabletask

import (
	"cmp"
	"context"

	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/sys/guard"
	"sluice.io/sluice/worker/sink/sinktask"
	"sluice.io/sluice/worker/tableio"
)

// maxDownloads is the number of versions that a run downloads at once.
const maxDownloads = 8

// downloads has the files of versions that are yet to be decoded. On object storage, a step downloads its versions together, and so waits
// for one round trip instead of one for each. A file takes less than half of the memory of its changes, so the files of the next step can
// arrive during a merge even if there is no room to decode them.
//
// This is only a shortcut, which neither waits for memory nor reports errors. A version that is missing here is read by itself.
// The files count towards the share that will decode them, so a task that has some never waits for memory (D9).
type downloads map[versionID]*listedVersion

// listedVersion is a version whose commit has been read.
type listedVersion struct {
	tableio.VersionFiles
	id versionID
	// reserved is the size of its files if they are in memory, and otherwise 0.
	reserved int64
}

// bytes returns the size of the files in memory.
func (d downloads) bytes() (n int64) {
	for _, version := range d {
		n += version.reserved
	}
	return n
}

// drop forgets a version, and frees its files.
func (d downloads) drop(id versionID, memory *sinktask.ColdShare) {
	if version := d[id]; version != nil {
		memory.Free(version.reserved)
		delete(d, id)
	}
}

// keepFrom drops all versions except first and the later ones of its table. With the zero value, it drops all.
func (d downloads) keepFrom(first versionID, memory *sinktask.ColdShare) {
	for id := range d {
		if id.table != first.table || id.version < first.version {
			d.drop(id, memory)
		}
	}
}

// download downloads the versions from first to last that are not in memory, until their changes are likely to take budget bytes. It does
// nothing if the first one has been downloaded.
func (run *tableRun) download(ctx context.Context, input *bronzeInput, first, last, budget int64, memory *sinktask.ColdShare) {
	if !objstore.Remote(run.lake) {
		return
	}
	if version := run.downloads[versionID{input.table, first}]; version != nil && version.reserved > 0 {
		return
	}

	budget -= memory.Estimate(run.downloads.bytes())

	var admitted []*listedVersion
	for _, version := range run.listVersions(ctx, input, first, last) {
		changes := memory.Estimate(version.Size())
		if budget <= 0 || changes > run.mergeBudget || !memory.Keep(version.Size()) {
			break
		}

		budget -= changes
		version.reserved = version.Size()
		admitted = append(admitted, version)
	}

	errs := guard.Each(admitted, maxDownloads, func(version *listedVersion) error { return version.Load(ctx, input.table) })
	for i, err := range errs {
		if err != nil {
			run.downloads.drop(admitted[i].id, memory)
		}
	}
}

// listVersions reads the commits of the next versions that are not in memory, and returns those before the first that is unreadable.
func (run *tableRun) listVersions(ctx context.Context, input *bronzeInput, first, last int64) (versions []*listedVersion) {
	for id := (versionID{input.table, first}); id.version <= last && len(versions) < maxDownloads; id.version++ {
		version := cmp.Or(run.downloads[id], &listedVersion{id: id})
		if _, isCached := input.cache.Cached(input.identity.id, id.version); !isCached && version.reserved == 0 {
			versions = append(versions, version)
		}
	}

	errs := guard.Each(versions, maxDownloads, func(version *listedVersion) (err error) {
		if run.downloads[version.id] == nil {
			version.Files, err = tableio.Appended(ctx, input.table, version.id.version)
		}
		return err
	})

	for i, version := range versions {
		if errs[i] != nil {
			return versions[:i]
		}
		run.downloads[version.id] = version
	}
	return versions
}
