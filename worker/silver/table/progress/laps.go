package progress

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"sluice.io/sluice/internal/lake/delta"
)

// Turn binds a feed to a bronze table, given the table's id, the numbers of its Kafka topics and its newest version. It reports
// whether the feed's progress starts over because it belonged to another table, or to a newer copy of this one.
func (p *Progress) Turn(feed, table string, topics []int64, newest int64) (restarted bool) {
	lap, mark := p.laps[feed], feed+fromMark+table
	at, known := p.Merged[mark]
	if known && at == lap && p.At(feed) <= newest {
		return false
	}

	restarted = (lap > 0 && at != lap) || p.At(feed) > newest
	if restarted {
		lap = max(lap, 1)
		old := func(f string, _ int64) bool {
			base, way := cutFeed(f)
			return base == feed && !isMark(way)
		}
		maps.DeleteFunc(p.Merged, old)
		maps.DeleteFunc(p.Durable, old)
	}

	lap++
	p.laps[feed], p.Merged[mark] = lap, lap
	for _, topic := range topics {
		p.Merged[feed+topicMark+strconv.FormatInt(topic, 10)] = lap
	}
	return restarted
}

// OtherTopics reports whether the feed has recorded topics and none of them is in the non-empty list topics.
func (p *Progress) OtherTopics(feed string, topics []int64) bool {
	known := false
	for f := range p.Merged {
		if number, ok := strings.CutPrefix(f, feed+topicMark); ok {
			known = true
			if slices.ContainsFunc(topics, func(t int64) bool { return strconv.FormatInt(t, 10) == number }) {
				return false
			}
		}
	}

	return known && len(topics) > 0
}

// bronzeOf returns the id and the topics of a feed's current bronze table.
func (p *Progress) bronzeOf(feed string) (table string, topics []int64) {
	for f, lap := range p.Merged {
		if lap != p.laps[feed] {
			continue
		}
		if id, ok := strings.CutPrefix(f, feed+fromMark); ok {
			table = id
		}
		if number, ok := strings.CutPrefix(f, feed+topicMark); ok {
			if n, err := strconv.ParseInt(number, 10, 64); err == nil {
				topics = append(topics, n)
			}
		}
	}

	return table, topics
}

// TakeOver adopts from, the progress of a table that will replace p's. It returns false if p is ahead in any bronze table.
func (p *Progress) TakeOver(from *Progress) bool {
	for feed := range from.laps {
		table, topics := from.bronzeOf(feed)
		same := p.laps[feed] == 0 || p.Merged[feed+fromMark+table] == p.laps[feed]
		if same && p.At(feed) > from.At(feed) {
			return false
		}
		p.Turn(feed, table, topics, from.At(feed))
		p.Merged[feed] = max(from.At(feed), p.At(feed))
		p.takeOffsets(from, feed)
	}

	p.takeAppended(from)
	return true
}

// Hold makes c conditional on the committed progress that c does not itself advance.
func (p *Progress) Hold(c *delta.Commit) {
	for _, feed := range slices.Sorted(maps.Keys(p.Merged)) {
		if v := p.Merged[feed]; v <= p.DurableAt(feed) {
			c.Expect(p.appID(feed), v)
		}
	}
}
