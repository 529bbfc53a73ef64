package progress

import (
	"strconv"
	"strings"

	"sluice.io/sluice/internal/lakeformat"
)

const appendedMark = lakeformat.FeedAppended // #appended:<topic>:<partition>

// AppendedFeed returns the feed whose progress is the offset after the highest record of a partition that has ever become a row of an
// appended table. Unlike OffsetFeed it belongs to no bronze table, so it outlasts one that is replaced. Without bronze, it
// also moves past the records that have not become rows.
func AppendedFeed(topic string, partition int32) string {
	return appendedMark + topic + ":" + strconv.Itoa(int(partition))
}

// takeAppended adopts the appended offsets of another table.
func (p *Progress) takeAppended(from *Progress) {
	for feed, offset := range from.Merged {
		if isAppended(feed) {
			p.Merged[feed] = max(offset, p.At(feed))
		}
	}
}

func isAppended(feed string) bool { return strings.HasPrefix(feed, appendedMark) }

// Appended returns the progress of all feeds of AppendedFeed, by topic and partition.
func (p *Progress) Appended() map[string]map[int32]int64 {
	offsets := map[string]map[int32]int64{}
	for feed, next := range p.Merged {
		name, number, _ := strings.Cut(strings.TrimPrefix(feed, appendedMark), ":")
		partition, err := strconv.ParseInt(number, 10, 32)
		if !isAppended(feed) || err != nil {
			continue
		}

		if offsets[name] == nil {
			offsets[name] = map[int32]int64{}
		}
		offsets[name][int32(partition)] = next
	}

	return offsets
}

const identityMark = lakeformat.FeedAppendedID // #appended-id:<topic>:<base>

// IdentityFeed returns the feed whose progress is the number of the Kafka topic whose offsets a table without bronze counts from a base on.
func IdentityFeed(topic string, base int64) string {
	return identityMark + topic + ":" + strconv.FormatInt(base, 10)
}

// IsOfOtherTopic reports whether the appended offsets of a topic are not those of the Kafka topic with a number, counted from a base.
// bronze is the path of the topic's former bronze table.
func (p *Progress) IsOfOtherTopic(bronze, topic string, base, number int64) bool {
	hasIdentity := false
	for feed, stored := range p.Merged {
		text, ok := strings.CutPrefix(feed, identityMark+topic+":")
		storedBase, err := strconv.ParseInt(text, 10, 64)
		if !ok || err != nil {
			continue
		}

		hasIdentity = true
		if storedBase > base || (storedBase == base && stored != number) {
			return true
		}
	}

	return !hasIdentity && base == 0 && p.OtherTopics(bronze, []int64{number})
}

// RefetchedFeed returns the feed that counts the commits by which resets have added records of a topic to a table without bronze.
func RefetchedFeed(topic string) string { return lakeformat.FeedRefetched + topic }
