package mergestate

import (
	"slices"
	"strings"
)

// Finding is something that a merge has found out about the rows of its table. It is committed with these rows and lasts as long as
// they do: a rebuilt or new table has only its own findings.
type Finding struct {
	// Kind and Subject identify it. Text and Values mean what its kind says.
	Kind, Subject string
	Text          string
	Values        []string
}

// Findings is a list that is never changed in place.
type Findings []Finding

func (l Findings) index(kind, subject string) int {
	return slices.IndexFunc(l, func(f Finding) bool { return f.Kind == kind && f.Subject == subject })
}

// Get returns a finding, and reports whether the list has it.
func (l Findings) Get(kind, subject string) (Finding, bool) {
	if i := l.index(kind, subject); i >= 0 {
		return l[i], true
	}
	return Finding{}, false
}

// Put adds or replaces a finding, and reports whether that is a change.
func (l *Findings) Put(f Finding) bool {
	if old, ok := l.Get(f.Kind, f.Subject); ok && old.Text == f.Text && slices.Equal(old.Values, f.Values) {
		return false
	}
	f.Subject, f.Values = strings.Clone(f.Subject), slices.Clone(f.Values)
	l.Remove(f.Kind, f.Subject)
	*l = append(slices.Clip(*l), f)
	return true
}

// Remove removes a finding, and reports whether the list had it.
func (l *Findings) Remove(kind, subject string) bool {
	i := l.index(kind, subject)
	if i >= 0 {
		*l = slices.Concat((*l)[:i], (*l)[i+1:])
	}
	return i >= 0
}

func (l Findings) encode(e *enc) {
	for _, f := range l {
		e.str(f.Kind)
		e.str(f.Subject)
		e.str(f.Text)
		e.u(uint64(len(f.Values)))
		for _, v := range f.Values {
			e.str(v)
		}
	}
}

func decodeFinding(d *dec) Finding {
	f := Finding{Kind: d.str(), Subject: d.str(), Text: d.str()}
	for n := d.u(); n > 0 && d.err == nil; n-- {
		f.Values = append(f.Values, d.str())
	}
	return f
}
