package schema

import "strconv"

// FloorDiv returns a/b rounded down, for b > 0. It converts a time to a coarser unit, also one before 1970.
func FloorDiv(a, b int64) int64 {
	if a%b < 0 {
		return a/b - 1
	}
	return a / b
}

// Civil returns the proleptic Gregorian date of a day since the epoch, for any year.
func Civil(days int64) (year int64, month, day int) {
	z := days + 719468
	era := FloorDiv(z, 146097)
	doe := z - era*146097
	yoe := (doe - doe/1460 + doe/36524 - doe/146096) / 365
	doy := doe - (365*yoe + yoe/4 - yoe/100)
	mp := (5*doy + 2) / 153
	day = int(doy - (153*mp+2)/5 + 1)
	month = int(mp) + 3
	if month > 12 {
		month -= 12
	}

	year = yoe + era*400
	if month <= 2 {
		year++
	}
	return year, month, day
}

// AppendDate appends YYYY-MM-DD; years outside 0000-9999 as +10000 or -0001.
func AppendDate(dst []byte, days int64) []byte {
	y, m, d := Civil(days)
	return append(AppendYear(dst, y), '-', byte('0'+m/10), byte('0'+m%10), '-', byte('0'+d/10), byte('0'+d%10))
}

// AppendYear appends a year as AppendDate does.
func AppendYear(dst []byte, y int64) []byte {
	switch {
	case y < 0:
		dst, y = append(dst, '-'), -y
	case y > 9999:
		dst = append(dst, '+')
	}

	for n := int64(1000); n > 1 && y < n; n /= 10 {
		dst = append(dst, '0')
	}
	return strconv.AppendInt(dst, y, 10)
}
