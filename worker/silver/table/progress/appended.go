package progress

import (
	"strconv"
	"strings"

	"sluice.io/sluice/internal/lakeformat"
)

const appendedMark = lakeformat.ProgressAppended // #appended:<topic>:<partition>

// AppendedKey returns the progress key whose value is the offset after the highest record of a partition that has ever become a row of an
// appended table. Unlike OffsetKey it belongs to no bronze table, so it outlasts one that is replaced. Without bronze, it
// also moves past the records that have not become rows.
func AppendedKey(topic string, partition int32) string {
	return appendedMark + topic + ":" + strconv.Itoa(int(partition))
}

// takeAppended adopts the appended offsets of another table.
func (p *Progress) takeAppended(from *Progress) {
	for key, offset := range from.Merged {
		if isAppended(key) {
			p.Merged[key] = max(offset, p.At(key))
		}
	}
}

func isAppended(key string) bool { return strings.HasPrefix(key, appendedMark) }

// Appended returns the values of all keys that AppendedKey makes, by topic and partition.
func (p *Progress) Appended() map[string]map[int32]int64 {
	offsets := map[string]map[int32]int64{}
	for key, next := range p.Merged {
		name, number, _ := strings.Cut(strings.TrimPrefix(key, appendedMark), ":")
		partition, err := strconv.ParseInt(number, 10, 32)
		if !isAppended(key) || err != nil {
			continue
		}

		if offsets[name] == nil {
			offsets[name] = map[int32]int64{}
		}
		offsets[name][int32(partition)] = next
	}

	return offsets
}

const identityMark = lakeformat.ProgressAppendedID // #appended-id:<topic>:<base>

// IdentityKey returns the progress key whose value is the number of the Kafka topic whose offsets a table without bronze counts from a base
// on.
func IdentityKey(topic string, base int64) string {
	return identityMark + topic + ":" + strconv.FormatInt(base, 10)
}

// IsOfOtherTopic reports whether the appended offsets of a topic are not those of the Kafka topic with a number, counted from a base.
// bronze is the path of the topic's former bronze table.
func (p *Progress) IsOfOtherTopic(bronze, topic string, base, number int64) bool {
	hasIdentity := false
	for key, stored := range p.Merged {
		text, ok := strings.CutPrefix(key, identityMark+topic+":")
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

// RefetchedKey returns the progress key that counts the commits by which resets have added records of a topic to a table without bronze.
func RefetchedKey(topic string) string { return lakeformat.ProgressRefetched + topic }
