package jsontext

// The functions in this file only find where values begin and end. They follow quotes and brackets, and accept any word as a scalar, any
// bytes in a string and any depth. Erasure relies on that, since MongoDB's documents contain NaN and dead letters may contain anything.

// Span is the place of a value in a text.
type Span struct {
	// Name is the name of an object's member, in its quotes. Other values have none.
	Name string
	// Start is the index of the value, and End the index after it. End is -1 if the value is missing or is not closed.
	Start, End int
	// Depth is the deepest nesting of objects and arrays in the value. It is 0 for a scalar.
	Depth int
}

// In returns the text of the value.
func (v Span) In(s string) string { return s[v.Start:v.End] }

// ValueAt returns the value that begins at i.
func ValueAt(s string, i int) Span {
	v := Span{Start: i, End: -1}
	switch {
	case i >= len(s):
	case s[i] == '"':
		v.End = endOfString(s, i)
	case s[i] == '{' || s[i] == '[':
		v.End, v.Depth = endOfContainer(s, i)
	default:
		v.End = endOfWord(s, i)
	}

	return v
}

func endOfString(s string, i int) int {
	if end, _ := String(s, i); end >= 0 { // This is faster, but accepts only valid strings.
		return end
	}

	for i++; i < len(s); i++ {
		switch s[i] {
		case '\\':
			i++
		case '"':
			return i + 1
		}
	}
	return -1
}

func endOfWord(s string, i int) int {
	end := i
	for end < len(s) && !endsWord[s[end]] {
		end++
	}
	if end == i {
		return -1
	}
	return end
}

var endsWord = [256]bool{',': true, ':': true, '{': true, '}': true, '[': true, ']': true, '"': true, ' ': true, '\t': true, '\n': true,
	'\r': true}

func endOfContainer(s string, i int) (end, deepest int) {
	for depth := 0; i >= 0 && i < len(s); {
		switch s[i] {
		case '"':
			i = endOfString(s, i)
			continue
		case '{', '[':
			depth++
			deepest = max(deepest, depth)
		case '}', ']':
			depth--
		}

		i++
		if depth == 0 {
			return i, deepest
		}
	}

	return -1, deepest
}

// Walk calls visit with each member of the object, or each element of the array, that begins at i. It returns the index after the closing
// bracket. It returns -1 if there is no such value at i, if its structure is broken, or if visit returns false.
func Walk(s string, i int, visit func(Span) bool) int {
	if i >= len(s) || (s[i] != '{' && s[i] != '[') {
		return -1
	}
	isObject := s[i] == '{'

	for i = Space(s, i+1); i < len(s); {
		if s[i] == '}' || s[i] == ']' {
			return i + 1
		}

		name := ""
		if isObject {
			name, i = nameAt(s, i)
			if i < 0 {
				return -1
			}
		}

		v := ValueAt(s, i)
		v.Name = name
		if v.End < 0 || !visit(v) {
			return -1
		}

		i = Space(s, v.End)
		if i < len(s) && s[i] == ',' {
			i = Space(s, i+1)
		}
	}

	return -1
}

// nameAt returns the name of the member at i in its quotes, and the index of its value or -1.
func nameAt(s string, i int) (name string, next int) {
	end := endOfString(s, i)
	if s[i] != '"' || end < 0 {
		return "", -1
	}
	return s[i:end], colon(s, end)
}
