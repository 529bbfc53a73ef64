package activitylog

import (
	"slices"
	"time"

	"sluice.io/sluice/internal/cluster/activity"
	"sluice.io/sluice/internal/sys/delay"
)

const (
	retention = 30 * 24 * time.Hour
	// kindBytes is each kind's share of a stored list, apart from open lines. kindWaiting is its number of lines that wait in memory.
	kindBytes   = 128 << 10
	kindWaiting = 200
	// namesKept is the number of names that a line keeps once nothing can join it.
	namesKept  = 10
	causesKept = 3
	// recentNames limits the names that all newer lines keep beyond that.
	recentNames = 10_000

	// Like events in a row share a line if they are at most eventWindow apart.
	eventWindow = 10 * time.Minute
	// After this many like events within flapWindow, further ones share a line even if other events come between them.
	frequent = 3
	// The conditions of several tables share a line if they begin within joinWindow, and those of one if it returns within flapWindow.
	joinWindow = time.Minute
	flapWindow = time.Hour
	// What returns within shortGap is no repetition. A restarted task, for example, needs a moment to raise its notices again.
	shortGap = 10 * time.Second
)

// line stands for like events or conditions. Its lists are sorted, and are replaced rather than changed, so copies may share them.
type line struct {
	activity.Event
	By string `json:"by,omitempty"`
	// Until is the last time at which something began or ended. Gaps is the time between the repetitions.
	Until time.Time     `json:"until"`
	Count int           `json:"count"`
	Gaps  time.Duration `json:"gaps,omitempty"`
	// MoreNames counts those that were removed from Names.
	MoreNames int `json:"more_names,omitempty"`

	IsCondition bool `json:"condition,omitempty"`
	// Joined is when the condition last began for a name.
	Joined time.Time `json:"joined,omitzero"`
	// Open has the names for which the condition still holds.
	Open   []string `json:"open,omitempty"`
	Causes []string `json:"causes,omitempty"`
	// IsHalted means that the condition ended while the connector was not running, which is no recovery.
	IsHalted bool `json:"halted,omitempty"`
}

// lines is a list with the oldest line first.
type lines []line

// add adds an event. It joins the last line with its text if both happened together, if no other line lies between them, or if it is
// frequent. Changes of the configuration or the state never share a line.
func (all *lines) add(e line) {
	last, recent := -1, 0
	for i, old := range *all {
		isLike := old.subject() == e.subject() && old.By == e.By
		if isLike && e.Time.Sub(old.Until) <= flapWindow && old.Time.Sub(e.Until) <= shortGap {
			last = i
			recent += old.Count
		}
	}

	if last >= 0 && e.Kind != activity.Changed && e.Kind != activity.Target {
		gap := e.Time.Sub((*all)[last].Until)
		followsDirectly := last == len(*all)-1 && gap <= eventWindow
		if gap <= shortGap || followsDirectly || recent >= frequent {
			(*all)[last].absorb(e)
			return
		}
	}

	*all = append(*all, e)
}

func (l *line) subject() subject { return subject{l.Kind, l.Level, l.Text} }

// absorb adds a like event. That is a repetition if it follows the others, and is not merely about further names.
func (l *line) absorb(e line) {
	names := union(l.Names, e.Names)
	isAboutSame := len(names) == 0 || len(names) < len(l.Names)+len(e.Names) || e.Kind == activity.Outage
	gap := e.Time.Sub(l.Until)
	if isAboutSame && (gap > shortGap || e.By != "" || e.Kind == activity.Restarted) {
		l.Count += e.Count
		l.Gaps += gap + e.Gaps
	} else {
		l.Count = max(l.Count, e.Count)
	}

	l.Names = names
	l.Time = earlier(l.Time, e.Time)
	l.Until = delay.Later(l.Until, e.Until)
}

// observe closes the conditions that have ended, and opens the new ones.
func (all *lines) observe(o observation) {
	isOpen := map[conditionKey]bool{}
	for i := range *all {
		l := &(*all)[i]
		var remaining []string
		for _, name := range l.Open {
			key := conditionKey{l.subject(), name}
			if c, holds := o.conditions[key]; holds {
				isOpen[key] = true
				remaining = append(remaining, name)
				l.addCause(c.cause)
			}
		}

		if len(remaining) < len(l.Open) {
			l.Until = delay.Later(l.Until, o.at)
			l.IsHalted = o.isHalted
		}
		l.Open = remaining
	}

	for _, key := range o.oldestFirst() {
		if !isOpen[key] && !o.conditions[key].onlyContinues {
			all.lineFor(key, o.conditions[key].since).open(key.name, o.conditions[key])
		}
	}
}

// addEnded adds the conditions whose beginning and end a former leader has observed. The others are left to its successor.
func (all *lines) addEnded(observations []observation) {
	var seen lines
	for _, o := range observations {
		seen.observe(o)
	}

	for _, l := range seen {
		covers := func(old line) bool { return old.subject() == l.subject() && old.Time.Equal(l.Time) }
		if len(l.Open) == 0 && !slices.ContainsFunc(*all, covers) {
			*all = append(*all, l)
		}
	}
}

// lineFor returns the line for a condition that has begun, which may be a new one.
func (all *lines) lineFor(key conditionKey, since time.Time) *line {
	for i, l := range slices.Backward(*all) {
		if l.subject() != key.subject || l.MoreNames > 0 {
			continue
		}

		returns := slices.Contains(l.Names, key.name) && since.Sub(l.Until) <= flapWindow
		if returns || since.Sub(l.Joined).Abs() <= joinWindow {
			return &(*all)[i]
		}
	}

	event := activity.Event{Kind: key.kind, Level: key.level, Text: key.text, Time: since}
	*all = append(*all, line{Event: event, Until: since, Count: 1, IsCondition: true})
	return &(*all)[len(*all)-1]
}

func (l *line) open(name string, c condition) {
	if gap := c.since.Sub(l.Until); len(l.Open) == 0 && gap > shortGap {
		l.Count++
		l.Gaps += gap
	}

	l.Names = union(l.Names, []string{name})
	l.Open = union(l.Open, []string{name})
	l.Until = delay.Later(l.Until, c.since)
	l.Joined = delay.Later(l.Joined, c.since)
	l.addCause(c.cause)
}

func (l *line) addCause(cause string) {
	if cause != "" && len(l.Causes) < causesKept {
		l.Causes = union(l.Causes, []string{cause})
	}
}

func (l *line) endedBefore(age time.Duration) bool {
	return len(l.Open) == 0 && time.Since(l.Until) > age
}

// trim sorts the lines, and removes what is too old or exceeds the share of its kind.
func (all *lines) trim() {
	slices.SortStableFunc(*all, func(a, b line) int { return a.Time.Compare(b.Time) })

	var kept lines
	names := 0
	used := map[activity.Kind]int{}
	for _, l := range slices.Backward(*all) {
		short := l
		short.Names = l.Names[:min(len(l.Names), namesKept)]
		short.MoreNames += len(l.Names) - len(short.Names)
		names += len(l.Names)
		if l.endedBefore(flapWindow) || (len(l.Open) == 0 && names > recentNames) {
			l = short
		}

		if len(l.Open) > 0 {
			kept = append(kept, l)
		} else if used[l.Kind] < kindBytes && !l.endedBefore(retention) {
			used[l.Kind] += len(encode(short))
			kept = append(kept, l)
		}
	}

	slices.Reverse(kept)
	*all = kept
}

// limitCount removes the oldest line of a kind that has too many. Unlike trim, it is cheap enough for a task to call.
func (all *lines) limitCount(kind activity.Kind) {
	count := 0
	for i, l := range slices.Backward(*all) {
		if l.Kind == kind {
			count++
		}
		if count > kindWaiting {
			*all = slices.Delete(*all, i, i+1)
			return
		}
	}
}

func union(a, b []string) []string {
	both := slices.Concat(a, b)
	slices.Sort(both)
	return slices.Compact(both)
}

func earlier(a, b time.Time) time.Time { return slices.MinFunc([]time.Time{a, b}, time.Time.Compare) }
