package tabletask

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/worker/sink/sinktest"
)

// account is a row of the law's source table.
type account struct {
	org   string
	id, n int
}

func (a account) members() string { return fmt.Sprintf(`"id":%d,"org":%q,"n":%d`, a.id, a.org, a.n) }

// story is a source table and the properties of its sink, which change at random. It is also the model of the silver table.
type story struct {
	*rand.Rand
	source
	accounts []account
	// keyColumns is 0 without a key, 1 for (id), and 2 for (org, id).
	keyColumns      int
	factor, minimum int
	isRenamed       bool
}

func (s *story) keyOf(a account) string {
	return [...]string{"", fmt.Sprintf(`"id":%d`, a.id), fmt.Sprintf(`"org":%q,"id":%d`, a.org, a.id)}[s.keyColumns]
}

// change inserts, updates or deletes a row, and returns its event.
func (s *story) change() string {
	next := account{org: string(rune('a' + s.IntN(3))), id: 1 + s.IntN(6), n: s.IntN(10)}
	i := slices.IndexFunc(s.accounts, func(a account) bool { return a.id == next.id && (s.keyColumns < 2 || a.org == next.org) })
	if i < 0 {
		s.accounts = append(s.accounts, next)
		return s.event("c", s.keyOf(next), "", next.members())
	}

	old := s.accounts[i]
	if s.IntN(3) == 0 {
		s.accounts = slices.Delete(s.accounts, i, i+1)
		return s.event("d", s.keyOf(old), old.members(), "")
	}
	if s.keyColumns == 1 { // A table is left to the operator if such an update has changed a column of its later key.
		next.org = old.org
	}

	s.accounts[i] = next
	return s.event("u", s.keyOf(next), old.members(), next.members())
}

func (s *story) column() string {
	if s.isRenamed {
		return "m"
	}
	return "n"
}

func (s *story) settings() string {
	settings := fmt.Sprintf("silver.columns.computed={'gross':after.%s*%d}", s.column(), s.factor)
	if s.minimum > 0 && s.keyColumns > 0 {
		settings += fmt.Sprintf(" silver.filter=after.%s>=%d", s.column(), s.minimum)
	}
	if s.isRenamed {
		settings += " silver.columns.renames=n:m"
	}
	return settings
}

// rows returns what a new sink would store.
func (s *story) rows() string {
	rows := map[string]bool{}
	for _, a := range s.accounts {
		if a.n >= s.minimum || s.keyColumns == 0 {
			rows[fmt.Sprintf("%s:%d:%d:%d", a.org, a.id, a.n, a.n*s.factor)] = true
		}
	}
	return strings.Join(slices.Sorted(maps.Keys(rows)), " ")
}

// crashSoon restarts the task, and lets all its requests fail after some have succeeded.
func (s *story) crashSoon(r *rig) {
	r.stop()
	left := make(chan struct{}, 150)
	for range s.IntN(cap(left)) {
		left <- struct{}{}
	}

	r.owner.Requests.Before(storetest.Any, func(context.Context, storetest.Request) error {
		select {
		case <-left:
			return nil
		default:
			return errLake
		}
	})

	r.start(s.settings())
	sinktest.Pass(time.Second)
	r.crash()
}

// Whatever happens to the key, the properties and the task, a table ends as a new sink would build it, and nobody repairs it.
func TestATableCorrectsItself(t *testing.T) {
	seeds := 60
	if testing.Short() {
		seeds = 8
	}

	for seed := range uint64(seeds) {
		simulateCase(t, fmt.Sprint(seed), []string{oneTable, manyTables}[seed%2], func(_ *testing.T, r *rig) {
			s := &story{Rand: rand.New(rand.NewPCG(seed, 0)), factor: 1}
			s.keyColumns = s.IntN(2)
			r.start(s.settings())

			for range 20 {
				switch s.IntN(8) {
				case 0:
					s.keyColumns = min(2, s.keyColumns+1)
				case 1:
					s.factor = 1 + s.IntN(3)
				case 2:
					s.minimum = s.IntN(3) * 3
				case 3:
					s.isRenamed = !s.isRenamed
				case 4:
					s.crashSoon(r)
				}

				r.start(s.settings())
				var words string
				for range 1 + s.IntN(6) {
					words += s.change()
				}
				r.send("t", 0, words)
				sinktest.Pass(time.Duration(s.IntN(3)) * time.Second)
			}

			r.mergeAll(s.settings())
			r.WantRows("s/a", s.rows(), "org", "id", s.column(), "gross")
			r.WantOpenLetters("")
			r.WantNotices("")
		})
	}
}
