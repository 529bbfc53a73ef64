package rows

import (
	"context"
	"strings"
	"unicode/utf8"
)

// like reports whether text matches a pattern of Like.
func like(text, pattern string) bool {
	ok, _ := MatchLikeContext(context.Background(), text, pattern) // only the context can fail
	return ok
}

// MatchLikeContext is MatchLike, but ends with its context. The work can be the product of the two lengths.
func MatchLikeContext(ctx context.Context, text, pattern string) (bool, error) {
	if len(pattern) <= 64 && strings.IndexByte(pattern, '_') < 0 && strings.IndexByte(pattern, '\\') < 0 {
		return hasPieces(text, pattern), nil // a short pattern takes no time worth a look at the context
	}

	i, j, repeated := 0, 0, 0
	from, star := 0, -1 // index after the last %, and how far its match extends
	for i < len(text) {
		if j < len(pattern) {
			switch literal, next := patternByte(pattern, j); {
			case literal && pattern[next-1] == text[i]:
				i, j = i+1, next
				continue
			case !literal && pattern[j] == '%':
				from, star = i, j
				j++
				continue
			case !literal: // _
				_, n := utf8.DecodeRuneInString(text[i:])
				i, j = i+n, next
				continue
			}
		}

		if star < 0 {
			return false, nil
		}

		repeated += i - from
		if repeated > 1<<16 {
			repeated = 0
			if ctx.Err() != nil {
				return false, ctx.Err()
			}
		}

		_, n := utf8.DecodeRuneInString(text[from:])
		from += n
		i, j = from, star+1
	}

	return strings.Trim(pattern[j:], "%") == "", nil
}

// hasPieces matches a pattern whose only special character is %.
func hasPieces(text, pattern string) bool {
	piece, pattern, more := strings.Cut(pattern, "%")
	text, ok := strings.CutPrefix(text, piece)
	if !more {
		return ok && text == ""
	}

	for ok {
		piece, pattern, more = strings.Cut(pattern, "%")
		if !more {
			return strings.HasSuffix(text, piece)
		}
		_, text, ok = strings.Cut(text, piece)
	}

	return false
}

// patternByte reports whether the byte at j of a pattern stands for itself. That byte is the one before next.
func patternByte(pattern string, j int) (literal bool, next int) {
	switch pattern[j] {
	case '%', '_':
		return false, j + 1
	case '\\':
		return true, min(j+2, len(pattern))
	}
	return true, j + 1
}

// likePrefix returns the common prefix of all matching texts and the rest of the pattern.
func likePrefix(pattern string) (prefix, rest string) {
	var b strings.Builder
	j := 0
	for j < len(pattern) {
		literal, next := patternByte(pattern, j)
		if !literal {
			break
		}
		b.WriteByte(pattern[next-1])
		j = next
	}

	return b.String(), pattern[j:]
}

// likeWithin returns all results that matching a pattern may have for texts within bounds.
func likeWithin(pattern string, b *bounds) truths {
	if b.hasLo && b.hasHi && b.lo.Str == b.hi.Str {
		if like(b.lo.Str, pattern) {
			return yes
		}
		return no
	}
	prefix, rest := likePrefix(pattern)

	// Texts with a common prefix are adjacent.
	loHas, hiHas := b.hasLo && strings.HasPrefix(b.lo.Str, prefix), b.hasHi && strings.HasPrefix(b.hi.Str, prefix)
	switch {
	case b.hasHi && b.hi.Str < prefix, b.hasLo && b.lo.Str > prefix && !loHas:
		return no
	case rest == "%" && loHas && hiHas, rest == "%" && prefix == "":
		return yes
	}
	return yes | no
}
