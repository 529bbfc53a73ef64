package progress

import (
	"strconv"
	"strings"

	"sluice.io/sluice/internal/lakeformat"
)

// The rebuild of an appended table begins by copying the rows whose records bronze does not have. The new table stores these feeds for it.
// They are not passed on when it replaces the old one.
const (
	// CopyInputFeed has a digest of what the copy depends on besides rows, and CopyFilesFeed one of the old table's final files.
	CopyInputFeed = lakeformat.FeedCopyInput
	CopyFilesFeed = lakeformat.FeedCopyFiles
	// CopyPositionFeed has the position of the next row in those files. The batches with rows have this feed.
	CopyPositionFeed = lakeformat.FeedCopyPosition
	// CopyRowsFeed counts the rows that were taken from the old table.
	CopyRowsFeed = lakeformat.FeedCopyRows
)

const lateMark = lakeformat.FeedLate // #late:<topic>:<partition>

// LateFeed returns the feed that counts the merges which have appended a record of a partition below its AppendedFeed.
func LateFeed(topic string, partition int32) string {
	return lateMark + topic + ":" + strconv.Itoa(int(partition))
}

// LateMerges returns the sum of all LateFeeds.
func (p *Progress) LateMerges() (n int64) {
	for feed, count := range p.Merged {
		if strings.HasPrefix(feed, lateMark) {
			n += count
		}
	}
	return n
}

// Reached returns the offsets below which a table has merged the records of its partitions, by TOPIC:PARTITION.
func (p *Progress) Reached() map[string]int64 {
	offsets := map[string]int64{}
	for feed, offset := range p.Merged {
		for _, mark := range []string{appendedMark, offsetMark, passedMark} {
			if _, partition, ok := strings.Cut(feed, mark); ok {
				offsets[partition] = max(offsets[partition], offset)
			}
		}
	}

	return offsets
}
