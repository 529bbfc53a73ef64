package memo

import (
	"encoding/json"
	"strconv"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/worker/silver/table/mergestate"
)

// A *memo* is a fact that a silver table remembers across restarts. Its state stores each as a mergestate.Finding, under a *kind* and a
// *subject*, such as Hold and the name of a held column. The Go type of a kind says how its content is put into the finding's fields, so
// that its readers and writers cannot disagree.

// Kind is any kind of this package.
type Kind interface {
	Flag | Text | List | TimedList | JSON | Types
}

// Has reports whether a kind is stored for a subject.
func Has[K Kind](l mergestate.Findings, kind K, subject string) bool {
	_, found := l.Get(string(kind), subject)
	return found
}

// Remove removes what is stored for a subject, and reports whether that is a change.
func Remove[K Kind](l *mergestate.Findings, kind K, subject string) bool {
	return l.Remove(string(kind), subject)
}

// Subjects returns the subjects for which a kind is stored.
func Subjects[K Kind](l mergestate.Findings, kind K) (subjects []string) {
	for _, f := range l {
		if f.Kind == string(kind) {
			subjects = append(subjects, f.Subject)
		}
	}
	return subjects
}

// Flag is a kind that has no content.
type Flag string

// Set sets the flag, and reports whether that is a change.
func (k Flag) Set(l *mergestate.Findings, subject string) bool {
	return l.Put(mergestate.Finding{Kind: string(k), Subject: subject})
}

// Text is a kind that has one string.
type Text string

// Get returns the string, and reports whether there is one.
func (k Text) Get(l mergestate.Findings, subject string) (string, bool) {
	f, found := l.Get(string(k), subject)
	return f.Text, found
}

// Put stores the string, and reports whether that is a change.
func (k Text) Put(l *mergestate.Findings, subject, text string) bool {
	return l.Put(mergestate.Finding{Kind: string(k), Subject: subject, Text: text})
}

// List is a kind that has several strings.
type List string

// Get returns the strings, which the caller must not change.
func (k List) Get(l mergestate.Findings, subject string) []string {
	f, _ := l.Get(string(k), subject)
	return f.Values
}

// Put stores the strings, and reports whether that is a change.
func (k List) Put(l *mergestate.Findings, subject string, values []string) bool {
	return l.Put(mergestate.Finding{Kind: string(k), Subject: subject, Values: values})
}

// TimedList is a kind without subjects that has several strings, and a time in microseconds since 1970.
type TimedList string

// Get returns the strings and their time, and reports whether there are any.
func (k TimedList) Get(l mergestate.Findings) (values []string, us int64, found bool) {
	f, found := l.Get(string(k), "")
	us, _ = strconv.ParseInt(f.Text, 10, 64) // The state has a checksum, and a missing time is 0.
	return f.Values, us, found
}

// Put stores the strings and their time, and reports whether that is a change.
func (k TimedList) Put(l *mergestate.Findings, values []string, us int64) bool {
	return l.Put(mergestate.Finding{Kind: string(k), Text: strconv.FormatInt(us, 10), Values: values})
}

// Types is a kind without subjects that has a schema, and the form of each of its columns.
// A form says how the source encodes values when it sends no schema, such as the scale of a decimal.
type Types string

// Get returns the schema and the forms. It fails if there are none.
func (k Types) Get(l mergestate.Findings) (s schema.Schema, forms []string, err error) {
	f, _ := l.Get(string(k), "")
	s, err = schema.Parse(f.Text)
	return s, f.Values, err
}

// Put stores the schema and the forms, and reports whether that is a change.
func (k Types) Put(l *mergestate.Findings, s schema.Schema, forms []string) bool {
	return l.Put(mergestate.Finding{Kind: string(k), Text: s.String(), Values: forms})
}

// JSON is a kind that has a struct of plain data.
type JSON string

// Put stores a value, and reports whether that is a change.
func (k JSON) Put(l *mergestate.Findings, subject string, value any) bool {
	text, _ := json.Marshal(value) // Plain data cannot fail.
	return Text(k).Put(l, subject, string(text))
}

// Decode returns the value of a subject, or the zero value if there is none.
func Decode[T any](l mergestate.Findings, kind JSON, subject string) (value T) {
	if text, found := Text(kind).Get(l, subject); found {
		_ = json.Unmarshal([]byte(text), &value) // The state has a checksum.
	}
	return value
}

// Cache remembers the decoded value of a kind without subjects, for code that asks for it in every merge.
type Cache[T any] struct {
	text  string
	value T
}

// Get is like Decode. The caller must not change the slices and maps of the result.
func (c *Cache[T]) Get(l mergestate.Findings, kind JSON) T {
	if text, _ := Text(kind).Get(l, ""); text != c.text {
		*c = Cache[T]{text, Decode[T](l, kind, "")}
	}
	return c.value
}
