package progress

import (
	"strconv"
	"strings"

	"sluice.io/sluice/internal/lakeformat"
)

// The rebuild of an appended table begins by copying the rows whose records bronze does not have. The new table stores these progress keys
// for it. They are not passed on when it replaces the old one.
const (
	// CopyInputKey has a digest of what the copy depends on besides rows, and CopyFilesKey one of the old table's final files.
	CopyInputKey = lakeformat.ProgressCopyInput
	CopyFilesKey = lakeformat.ProgressCopyFiles
	// CopyPositionKey has the position of the next row in those files. The batches with rows have this progress key.
	CopyPositionKey = lakeformat.ProgressCopyPosition
	// CopyRowsKey counts the rows that were taken from the old table.
	CopyRowsKey = lakeformat.ProgressCopyRows
)

const lateMark = lakeformat.ProgressLate // #late:<topic>:<partition>

// LateKey returns the progress key that counts the merges which have appended a record of a partition below its AppendedKey.
func LateKey(topic string, partition int32) string {
	return lateMark + topic + ":" + strconv.Itoa(int(partition))
}

// LateMerges returns the sum of all LateFeeds.
func (p *Progress) LateMerges() (n int64) {
	for key, count := range p.Merged {
		if strings.HasPrefix(key, lateMark) {
			n += count
		}
	}
	return n
}

// Reached returns the offsets below which a table has merged the records of its partitions, by TOPIC:PARTITION.
func (p *Progress) Reached() map[string]int64 {
	offsets := map[string]int64{}
	for key, offset := range p.Merged {
		for _, mark := range []string{appendedMark, offsetMark, passedMark} {
			if _, partition, ok := strings.Cut(key, mark); ok {
				offsets[partition] = max(offsets[partition], offset)
			}
		}
	}

	return offsets
}
