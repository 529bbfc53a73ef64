// Package notice defines notices: what an operator must know about a connector although its tasks run.
//
// One rule holds for all kinds. A notice lowers health only while rows may be wrong or stale, or while something will break unless a
// person acts, and whoever raises it clears it when its cause is gone. Every other notice is information.
package notice

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"
)

// Key identifies a notice within its connector.
type Key struct {
	// Kind names the cause in a few words with hyphens, such as "sweep-waits". Every kind is registered in kinds.go.
	Kind string
	// Table says what the notice is about, and so which tables need attention while it is open:
	//
	//   - the path of a table in the connector's lake, such as "bronze/orders", without the lake and without slashes at its ends;
	//   - the name of a topic that the connector reads or writes;
	//   - nothing, for all that the connector writes.
	//
	// Everything that is made of that table or topic needs attention, too (see package lineage). Raise the notice on the connector that
	// writes the table. On a connector that only reads it, the notice affects only what that connector makes of it.
	//
	// When the tasks of a connector change, the cluster ends its notices about paths that none of its table tasks writes, which include
	// those of bronze tables. Raise such a notice again in each run, or set Reopens.
	Table string
	// Subject tells several notices of one kind and table apart, for example by the name of a column. It may be empty.
	Subject string
}

// Compare orders keys by table, kind and subject.
func (k Key) Compare(o Key) int {
	return cmp.Or(strings.Compare(k.Table, o.Table), strings.Compare(k.Kind, o.Kind), strings.Compare(k.Subject, o.Subject))
}

// InformationLifetime is how long information is listed after it was last raised. Then the cluster dismisses it.
const InformationLifetime = 24 * time.Hour

// Notice is one thing that an operator should know.
type Notice struct {
	Key
	// Text says in at most two sentences what is wrong and what follows from it. It has no values of rows: every caller who may read the
	// status sees it.
	Text string
	// Repair is what ends the cause, as something to paste: commands, statements or settings, one on each line. Advice follows as comments.
	Repair string
	// Count is how often it has happened. Raise takes 0 for 1.
	Count int64
	// EndsWithConfig makes a new configuration of the connector end the notice. It is only for causes that are raised again at once,
	// without a further record, and never for damage in a table.
	EndsWithConfig bool
	// Standing is for a state that each run finds again: raising it with the text and repair that it has already changes nothing. It
	// is not stored. Sync sets it.
	Standing bool
	// Reopens is for a notice about single events: the next one undoes a dismissal. Other notices stay dismissed until their
	// cause has ended.
	Reopens bool
	// Information marks a harmless case of a kind that otherwise lowers health.
	Information bool

	// FirstMs and LastMs are when it was raised, in milliseconds since 1970. The Reporter sets them.
	FirstMs, LastMs int64
	// Dismissed reports whether an operator has dismissed it, or it has expired.
	Dismissed bool
}

// Effect returns whose health the notice lowers while it is open.
func (n Notice) Effect() Effect {
	if n.Information {
		return Information
	}
	return kindOf(n.Kind).Effect
}

// NeedsAttention reports whether the notice lowers the health of its connector.
func (n Notice) NeedsAttention() bool { return !n.Dismissed && n.Effect() != Information }

// Expired reports whether the notice is information that has been listed for long enough.
func (n Notice) Expired(now time.Time) bool {
	return !n.Dismissed && n.Effect() == Information && now.Sub(time.UnixMilli(n.LastMs)) >= InformationLifetime
}

// Add returns the notice after it was raised again as more. The zero Notice has not been raised.
func (n Notice) Add(more Notice) Notice {
	if n.Dismissed && more.Reopens {
		n = Notice{}
	}
	more.Count, more.Dismissed = n.Count+max(more.Count, 1), n.Dismissed
	more.FirstMs = cmp.Or(n.FirstMs, more.FirstMs)
	return more
}

// Repeats reports whether raising n adds nothing to old.
func (n Notice) Repeats(old Notice) bool {
	return n.Standing && n.Text == old.Text && n.Repair == old.Repair && n.Information == old.Information
}

// Reporter takes the notices of one connector. Its methods are safe for concurrent use and never wait. They take a lock, so
// callers use them once for a batch, not for each record.
type Reporter interface {
	// Raise adds a notice, or adds to the count of the one with its key and replaces its text and repair.
	Raise(n Notice)
	// Clear ends a notice because its cause has ended, also one that an earlier run or another node has raised. It costs
	// nothing if there is none.
	Clear(k Key)
	// Keys returns the keys of the notices of a kind, including dismissed ones, in no order.
	Keys(kind string) []Key
}

// ClearIf clears the notices of a kind whose cause has ended.
func ClearIf(b Reporter, kind string, ended func(Key) bool) {
	for _, k := range b.Keys(kind) {
		if ended(k) {
			b.Clear(k)
		}
	}
}

// Discard is a Reporter for callers that only read or validate.
var Discard Reporter = discard{}

type discard struct{}

func (discard) Raise(Notice)      {}
func (discard) Clear(Key)         {}
func (discard) Keys(string) []Key { return nil }

// Or returns b, or Discard if b is nil.
func Or(b Reporter) Reporter {
	if b == nil {
		return Discard
	}
	return b
}

// List is a Reporter in memory. The zero value is empty.
type List struct {
	mu   sync.Mutex
	open map[Key]Notice
}

// Raise implements Reporter.
func (l *List) Raise(n Notice) {
	l.mu.Lock()
	defer l.mu.Unlock()

	if l.open == nil {
		l.open = map[Key]Notice{}
	}
	if old, ok := l.open[n.Key]; ok && n.Repeats(old) {
		return
	}
	n.FirstMs = time.Now().UnixMilli()
	n.LastMs = n.FirstMs
	l.open[n.Key] = l.open[n.Key].Add(n)
}

// Clear implements Reporter.
func (l *List) Clear(k Key) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.open, k)
}

// Keys implements Reporter.
func (l *List) Keys(kind string) (out []Key) {
	for _, n := range l.All() {
		if n.Kind == kind {
			out = append(out, n.Key)
		}
	}
	return out
}

// All returns the notices that have not been cleared, in the order of their keys.
func (l *List) All() []Notice {
	l.mu.Lock()
	defer l.mu.Unlock()
	out := make([]Notice, 0, len(l.open))
	for _, n := range l.open {
		out = append(out, n)
	}
	slices.SortFunc(out, func(a, b Notice) int { return a.Compare(b.Key) })
	return out
}

var plainWord = regexp.MustCompile(`^[\w@%+=:,./-]+$`)

// Command returns a line for a repair that a POSIX shell reads as exactly these words.
func Command(words ...string) string {
	quoted := make([]string, len(words))
	for i, w := range words {
		quoted[i] = w
		if !plainWord.MatchString(w) {
			quoted[i] = "'" + strings.ReplaceAll(w, "'", `'\''`) + "'"
		}
	}
	return strings.Join(quoted, " ")
}

// Rebuild returns the line of a repair that rebuilds the table at a path of the lake with the given URL.
func Rebuild(lake, path, connector string) string {
	lake, query, ok := strings.Cut(lake, "?")
	url := strings.TrimSuffix(lake, "/") + "/" + path
	if ok {
		url += "?" + query
	}
	return Command("sluice", "table", "rebuild", url, "--connector", connector, "--yes")
}
