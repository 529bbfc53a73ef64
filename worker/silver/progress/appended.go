package progress

import (
	"strconv"
	"strings"
)

const appendedMark = "#appended:" // #appended:<topic>:<partition>

// AppendedFeed returns the feed whose progress is the offset after the highest record of a partition that has ever become a row of an
// appended table. Unlike OffsetFeed it belongs to no bronze table, so it outlasts one that is replaced.
func AppendedFeed(topic string, partition int32) string {
	return appendedMark + topic + ":" + strconv.Itoa(int(partition))
}

// takeAppended adopts the appended offsets of another table.
func (p *Progress) takeAppended(from *Progress) {
	for feed, offset := range from.Merged {
		if strings.HasPrefix(feed, appendedMark) {
			p.Merged[feed] = max(offset, p.At(feed))
		}
	}
}
