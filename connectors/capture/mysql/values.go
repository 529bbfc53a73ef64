package mysql

import (
	"encoding/hex"
	"math"
	"net/netip"
	"strconv"
	"time"
)

// This file prints the values of the log as the server prints those of a query.

// print returns the text of a stored value: either a part of raw, or appended to buf. Text is still in the column's character set.
func (f *field) print(buf, raw []byte) ([]byte, error) {
	if f.compressed && len(raw) > 0 {
		var err error
		if raw[0] == 0 {
			raw = raw[1:]
		} else {
			raw, err = inflate(raw)
			if err != nil {
				return nil, err
			}
		}
	}

	if len(raw) < f.padded { // the log leaves out trailing zeros
		raw = append(raw[:len(raw):len(raw)], make([]byte, f.padded-len(raw))...)
	}

	switch f.kind {
	case kindInteger:
		if f.unsigned {
			return strconv.AppendUint(buf, littleEndian(raw), 10), nil
		}
		return strconv.AppendInt(buf, signed(raw), 10), nil
	case kindDecimal:
		return appendDecimal(buf, raw, f.size, f.scale), nil
	case kindFloat:
		return strconv.AppendFloat(buf, float64(math.Float32frombits(uint32(littleEndian(raw)))), 'e', -1, 64), nil
	case kindDouble:
		return strconv.AppendFloat(buf, math.Float64frombits(littleEndian(raw)), 'e', -1, 64), nil
	case kindYear:
		if raw[0] == 0 {
			return append(buf, '0'), nil
		}
		return strconv.AppendUint(buf, 1900+uint64(raw[0]), 10), nil
	case kindDate:
		n := littleEndian(raw)
		return appendDate(buf, n>>9, n>>5&15, n&31), nil
	case kindTime:
		return appendTime(buf, packedTime(raw, 3)), nil
	case kindDatetime:
		return appendDatetime(buf, packedTime(raw, 5)), nil
	case kindTimestamp:
		return appendTimestamp(buf, raw), nil
	case kindEnum:
		if n := littleEndian(raw); n > 0 && n <= uint64(len(f.labels)) { // 0 is the invalid value, whose text is empty
			buf = append(buf, f.labels[n-1]...)
		}
		return buf, nil
	case kindSet:
		return appendSet(buf, f.labels, littleEndian(raw)), nil
	case kindJSON:
		return appendDocument(buf, raw)
	case kindUUID:
		for _, n := range [...]int{4, 2, 2, 2} {
			buf, raw = append(hex.AppendEncode(buf, raw[:n]), '-'), raw[n:]
		}
		return hex.AppendEncode(buf, raw), nil
	case kindInet:
		return appendInet(buf, raw), nil
	}

	return raw, nil
}

func signed(raw []byte) int64 {
	unused := 64 - 8*len(raw)
	return int64(littleEndian(raw)<<unused) >> unused
}

// appendDigits appends n with leading zeros up to width.
func appendDigits(buf []byte, n uint64, width int) []byte {
	for limit := uint64(10); width > 1; width, limit = width-1, limit*10 {
		if n < limit {
			buf = append(buf, '0')
		}
	}
	return strconv.AppendUint(buf, n, 10)
}

// A decimal is stored in big-endian groups of nine digits, with a shorter group at each end. The first bit is inverted, and in a negative
// number so are all bits.
var groupBytes = [10]int{0, 1, 1, 2, 2, 3, 3, 4, 4, 4}

func decimalLen(precision, scale int) int {
	whole := precision - scale
	return whole/9*4 + groupBytes[whole%9] + scale/9*4 + groupBytes[scale%9]
}

func appendDecimal(buf, raw []byte, precision, scale int) []byte {
	mask, at := byte(0), 0
	if raw[0] < 0x80 {
		buf, mask = append(buf, '-'), 0xFF
	}

	group := func(digits int) (n uint64) {
		for end := at + groupBytes[digits]; at < end; at++ {
			b := raw[at] ^ mask
			if at == 0 {
				b ^= 0x80
			}
			n = n<<8 | uint64(b)
		}
		return n
	}

	start := len(buf)
	for left := precision - scale; left > 0; {
		digits := (left-1)%9 + 1
		if n := group(digits); len(buf) > start {
			buf = appendDigits(buf, n, digits)
		} else if n > 0 {
			buf = strconv.AppendUint(buf, n, 10)
		}
		left -= digits
	}

	if len(buf) == start {
		buf = append(buf, '0')
	}
	if scale > 0 {
		buf = append(buf, '.')
	}

	for left := scale; left > 0; left -= 9 {
		buf = appendDigits(buf, group(min(left, 9)), min(left, 9))
	}
	return buf
}

// microsPerUnit is the unit of a fraction of a second, by its number of bytes.
var microsPerUnit = [4]uint64{0, 10000, 100, 1}

// packedTime returns a time or datetime as the server computes with it: the fields, then 24 bits of microseconds, all negated for a
// negative time. The stored form is one big-endian number with an offset, whose fraction follows the first whole bytes.
func packedTime(raw []byte, whole int) int64 {
	n, sign := int64(bigEndian(raw)-1<<(8*len(raw)-1)), int64(1)
	if n < 0 {
		n, sign = -n, -1
	}
	fraction := len(raw) - whole
	return sign * (n>>(8*fraction)<<24 + n&(1<<(8*fraction)-1)*int64(microsPerUnit[fraction]))
}

func appendDate(buf []byte, year, month, day uint64) []byte {
	return appendDigits(append(appendDigits(append(appendDigits(buf, year, 4), '-'), month, 2), '-'), day, 2)
}

func appendTime(buf []byte, packed int64) []byte {
	if packed < 0 {
		buf, packed = append(buf, '-'), -packed
	}
	n := uint64(packed)
	buf = append(appendDigits(append(appendDigits(buf, n>>36, 2), ':'), n>>30&63, 2), ':')
	return appendDigits(append(appendDigits(buf, n>>24&63, 2), '.'), n&(1<<24-1), 6)
}

const clockBits = 41

func appendPackedDate(buf []byte, packed int64) []byte {
	n := uint64(packed) >> clockBits
	return appendDate(buf, n>>5/13, n>>5%13, n&31)
}

func appendDatetime(buf []byte, packed int64) []byte {
	return appendTime(append(appendPackedDate(buf, packed), ' '), packed&(1<<clockBits-1))
}

func appendTimestamp(buf, raw []byte) []byte {
	seconds, micros := bigEndian(raw[:4]), bigEndian(raw[4:])*microsPerUnit[len(raw)-4]
	if seconds == 0 && micros == 0 {
		return append(buf, "0000-00-00 00:00:00"...)
	}
	year, month, day := time.Unix(int64(seconds), 0).UTC().Date()
	buf = append(appendDate(buf, uint64(year), uint64(month), uint64(day)), ' ')
	return appendTime(buf, int64(seconds/3600%24<<36|seconds/60%60<<30|seconds%60<<24|micros))
}

func appendSet(buf []byte, labels []string, members uint64) []byte {
	start := len(buf)
	for i, label := range labels {
		if members>>i&1 == 0 {
			continue
		}
		if len(buf) > start {
			buf = append(buf, ',')
		}
		buf = append(buf, label...)
	}

	return buf
}

// appendInet appends an address as MariaDB prints it. Unlike RFC 5952 it also shortens a single group of zeros.
func appendInet(buf, raw []byte) []byte {
	if len(raw) == 4 {
		return netip.AddrFrom4([4]byte(raw)).AppendTo(buf)
	}

	group := func(i int) uint64 { return bigEndian(raw[2*i : 2*i+2]) }
	gap, gapLen := -1, 0
	for i, run := 0, 0; i < 8; i++ {
		run++
		if group(i) != 0 {
			run = 0
		} else if run > gapLen {
			gap, gapLen = i+1-run, run
		}
	}

	for i := 0; i < 8; i++ {
		switch {
		case i == gap:
			if i == 0 {
				buf = append(buf, ':')
			}
			buf, i = append(buf, ':'), i+gapLen-1
		case i == 6 && gap == 0 && (gapLen == 6 || (gapLen == 5 && group(5) == 0xFFFF)):
			return appendInet(buf, raw[12:])
		default:
			buf = strconv.AppendUint(buf, group(i), 16)
			if i < 7 {
				buf = append(buf, ':')
			}
		}
	}

	return buf
}
