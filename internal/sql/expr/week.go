package expr

import "time"

// weekOf returns the week of a day and the year that this week belongs to, in one of the eight modes of MySQL's week().
// In odd modes weeks begin on Monday, in even ones on Sunday. In modes 0, 1, 4 and 5 a day stays in its own year, whose
// first days can be week 0. Mode 3 is ISO 8601.
func weekOf(t time.Time, mode int64) (year, week int) {
	intoWeek := (int(t.Weekday()) + 7 - int(mode&1)) % 7
	// One day of each week decides about its year: the first, or the fourth if the year must have most of its days.
	decides := -intoWeek
	if mode == 1 || mode == 3 || mode == 4 || mode == 6 {
		decides += 3
	}
	if mode&2 == 0 {
		return t.Year(), (t.YearDay() + decides + 6) / 7
	}

	t = t.AddDate(0, 0, decides)
	return t.Year(), (t.YearDay() + 6) / 7
}
