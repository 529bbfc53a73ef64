package progress

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"sluice.io/sluice/internal/lake/delta"
)

// Bind binds a progress key to a bronze table, given the table's id, the numbers of its Kafka topics and its newest version. It reports
// whether its progress starts over because it belonged to another table, or to a newer copy of this one.
func (p *Progress) Bind(key, table string, topics []int64, newest int64) (restarted bool) {
	lap, mark := p.laps[key], key+fromMark+table
	at, known := p.Merged[mark]
	if known && at == lap && p.At(key) <= newest {
		return false
	}

	restarted = (lap > 0 && at != lap) || p.At(key) > newest
	if restarted {
		lap = max(lap, 1)
		old := func(f string, _ int64) bool {
			base, way := cutKey(f)
			return base == key && !isMark(way)
		}
		maps.DeleteFunc(p.Merged, old)
		maps.DeleteFunc(p.Durable, old)
	}

	lap++
	p.laps[key], p.Merged[mark] = lap, lap
	for _, topic := range topics {
		p.Merged[key+topicMark+strconv.FormatInt(topic, 10)] = lap
	}
	return restarted
}

// OtherTopics reports whether the progress key has recorded topics and none of them is in the non-empty list topics.
func (p *Progress) OtherTopics(key string, topics []int64) bool {
	known := false
	for f := range p.Merged {
		if number, ok := strings.CutPrefix(f, key+topicMark); ok {
			known = true
			if slices.ContainsFunc(topics, func(t int64) bool { return strconv.FormatInt(t, 10) == number }) {
				return false
			}
		}
	}

	return known && len(topics) > 0
}

// bronzeOf returns the id and the topics of a progress key's current bronze table.
func (p *Progress) bronzeOf(key string) (table string, topics []int64) {
	for f, lap := range p.Merged {
		if lap != p.laps[key] {
			continue
		}
		if id, ok := strings.CutPrefix(f, key+fromMark); ok {
			table = id
		}
		if number, ok := strings.CutPrefix(f, key+topicMark); ok {
			if n, err := strconv.ParseInt(number, 10, 64); err == nil {
				topics = append(topics, n)
			}
		}
	}

	return table, topics
}

// TakeOver adopts from, the progress of a table that will replace p's. It returns false if p is ahead in any bronze table.
func (p *Progress) TakeOver(from *Progress) bool {
	for key := range from.laps {
		table, topics := from.bronzeOf(key)
		same := p.laps[key] == 0 || p.Merged[key+fromMark+table] == p.laps[key]
		if same && p.At(key) > from.At(key) {
			return false
		}
		p.Bind(key, table, topics, from.At(key))
		p.Merged[key] = max(from.At(key), p.At(key))
		p.takeOffsets(from, key)
	}

	p.takeAppended(from)
	return true
}

// Hold makes c conditional on the committed progress that c does not itself advance.
func (p *Progress) Hold(c *delta.Commit) {
	for _, key := range slices.Sorted(maps.Keys(p.Merged)) {
		if v := p.Merged[key]; v <= p.DurableAt(key) {
			c.Expect(p.appID(key), v)
		}
	}
}
