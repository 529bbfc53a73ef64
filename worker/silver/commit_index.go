package silver

import (
	"slices"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/worker/silver/index"
	"sluice.io/sluice/worker/silver/merge/decide"
	"sluice.io/sluice/worker/silver/merge/draft"
)

// The key index says in which file and row each key is stored, and knows a file by a number, its *ordinal*. After a commit, this file
// points the index to the merge's winners. A deleted key keeps a *tombstone*, so that an older event cannot bring its row back (D5).

// updateIndex makes the index agree with the table again after this merge's commit (D8). pending has the files of that commit. reread
// reports whether the rewritten files are still missing from the index, so that syncIndex must read them.
func (a *mergeAttempt) updateIndex(snap *delta.Snapshot, pending *draft.Draft) (reread bool) {
	m := a.merger
	a.DropRefs()
	a.unindexOldRows()
	a.indexNewRows(pending)
	reread = m.updateOldFiles(pending)
	m.Index.Version = snap.Version
	m.Snap = snap
	m.Columns.Sealed()
	return reread
}

// unindexOldRows removes the entries of the rows that no new row replaces, and enters the tombstones.
func (a *mergeAttempt) unindexOldRows() {
	keyIndex := a.merger.Index
	for _, e := range a.TruncatedEntries {
		keyIndex.Remove(e)
	}

	// Replayed has the keys that needed more than a lookup, and More their extra entries if the table had a key several times. If such an
	// entry is a tombstone (Gone), Raise frees it.
	for i := range a.Replayed {
		for _, e := range a.Replayed[i].More {
			if keyIndex.Remove(e) && e.Gone() {
				keyIndex.FreeTombstone(e)
			}
		}
	}

	for deletions := range slices.Chunk(a.Dels, decide.FetchAhead) {
		for i := range deletions {
			a.merger.Touched += keyIndex.Touch(deletions[i].Hash) // as in indexNewRows
		}
		for i := range deletions {
			a.AddTombstone(&deletions[i])
		}
	}
}

// indexNewRows adds the new files and their rows to the index.
func (a *mergeAttempt) indexNewRows(pending *draft.Draft) {
	m := a.merger
	keyIndex := m.Index
	from := 0
	for _, part := range pending.Parts {
		ordinal := keyIndex.AddFile(index.File{Path: part.Add.Path, Rows: part.Rows, Size: part.Add.Size})
		// An appended table without a key never looks up a row, so its index lists only the files.
		if m.Unindexed() {
			continue
		}

		for row := range part.Rows {
			// Loading the index slots of the next keys together hides the CPU's cache misses.
			if row%decide.FetchAhead == 0 {
				for k := row; k < min(row+decide.FetchAhead, part.Rows); k++ {
					m.Touched += keyIndex.Touch(a.Winners[pending.At(from+int(k))].Hash)
				}
			}

			winner := &a.Winners[pending.At(from+int(row))]

			// A history table also writes versions that have ended. Those are kept apart from the key's current row.
			if winner.Life != nil && winner.Life.Ended {
				m.Ended.Add(winner.Hash, index.SpotAt(winner.Stamp, ordinal, row))
			} else {
				m.PutEntry(index.At(winner.Hash, winner.Stamp, ordinal, row, winner.Carried), winner.Old, winner.Replaces)
			}
		}

		from += int(part.Rows)
	}
}

// updateOldFiles gives the files that lost rows their new deletion vectors in the index, or drops them. reread is
// as for updateIndex.
func (m *Merger) updateOldFiles(pending *draft.Draft) (reread bool) {
	keyIndex := m.Index
	// Next has all deleted rows of each file that loses some, and Moved the new places of the other rows if the file was rewritten. Their
	// entries cannot be moved if the file is cold, which means that they are not in memory.
	for ordinal := range pending.Next {
		reread = reread || (pending.Moved.From(ordinal) && m.Runs.Cold(ordinal))
	}
	if !reread && !pending.Moved.Place(keyIndex, m.Ended) {
		m.discardLoadedTable()
	}

	for ordinal, deleted := range pending.Next {
		file := keyIndex.File(ordinal)
		if int64(deleted.GetCardinality()) >= file.Rows || (pending.Moved.From(ordinal) && !reread) {
			keyIndex.DropFile(ordinal)
			continue
		}
		file.Deleted = deleted
	}

	return reread
}
