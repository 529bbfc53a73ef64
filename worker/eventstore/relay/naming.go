package relay

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// Naming is what is known for finding the aggregate type in the name of a topic. Two types under one name would be one aggregate
// for good, so a name that is not clear gives no type.
type Naming struct {
	// Pattern matches the whole names of the outbox's topics, and Topics are those that it matches.
	Pattern string
	Topics  []string
	// Types are the aggregate types of the model, if there is one.
	Types []string
	// Whole keeps the fillers that - or _ join to a type, as in order-events. It is for a store whose events have such a type.
	Whole bool
}

var (
	// routersName matches the names that Debezium's router gives to topics by default.
	routersName = regexp.MustCompile(`(?:^|\.)outbox\.event\.([^.]+)$`)
	// filler matches parts of names that tell no type.
	filler = regexp.MustCompile(`^(?i:events?|v\d+)$`)
	// padded matches a part of a name. Its group is the part without the fillers around it.
	padded = regexp.MustCompile(`^(?i:(?:outbox|events?)[-_])*(.+?)(?i:[-_](?:outbox|events?|v\d+))*$`)
)

// typeOf returns the aggregate type of a topic. The first of these decides:
//
//   - the group (?<type>…) of the pattern;
//   - the router's default name, outbox.event.TYPE;
//   - with a model, the last part of the name that is one of its types, or else whose core ends with one;
//   - the core of the last part that is not a filler, unless something suggests that it is the same for several types.
func (n Naming) typeOf(topic string) (string, error) {
	pattern, err := n.compile()
	if err != nil {
		return "", err
	}
	for i, text := range pattern.FindStringSubmatch(topic) {
		if pattern.SubexpNames()[i] == "type" && text != "" {
			return text, nil
		}
	}

	if m := routersName.FindStringSubmatch(topic); m != nil {
		return m[1], nil
	}
	parts := strings.Split(topic, ".")
	for _, part := range slices.Backward(parts) {
		if slices.Contains(n.Types, part) {
			return part, nil
		}
	}

	if len(n.Types) > 0 {
		return n.inWords(parts)
	}

	at := telling(parts)
	name := n.core(parts[at])
	for _, other := range n.Topics {
		if theirs := strings.Split(other, "."); other != topic && n.core(theirs[telling(theirs)]) == name {
			return "", fmt.Errorf("the name of topic %s would give the same type, %s", other, name)
		}
	}

	fixed := !n.open(pattern, parts, at) && (at < len(parts)-1 || name != parts[at] || (at > 0 && n.open(pattern, parts, at-1)))
	if fixed || tellsNothing(name) {
		return "", errors.New("the topic name does not show which part of it is the aggregate type")
	}
	return name, nil
}

func (n Naming) compile() (*regexp.Regexp, error) { return regexp.Compile("^(?:" + n.Pattern + ")$") }

func tellsNothing(word string) bool {
	return filler.MatchString(word) || strings.EqualFold(word, "outbox")
}

// core returns a part of a name without the fillers that - or _ join to it.
func (n Naming) core(part string) string {
	if m := padded.FindStringSubmatch(part); m != nil && !n.Whole {
		return m[1]
	}
	return part
}

// inWords returns the longest type of the model with which the core of a part ends, as order in shop-order-events.
func (n Naming) inWords(parts []string) (string, error) {
	for _, part := range slices.Backward(parts) {
		name, best := n.core(part), ""
		for _, t := range n.Types {
			if len(t) > len(best) && (name == t || strings.HasSuffix(name, "-"+t) || strings.HasSuffix(name, "_"+t)) {
				best = t
			}
		}
		if best != "" {
			return best, nil
		}
	}

	return "", fmt.Errorf("no part of the topic's name is a type of the model (%s)", strings.Join(n.Types, ", "))
}

// open reports whether the pattern admits other words as the core of a part.
func (n Naming) open(pattern *regexp.Regexp, parts []string, i int) bool {
	other, name := slices.Clone(parts), n.core(parts[i])
	other[i] = strings.Replace(parts[i], name, name+name, 1)
	return pattern.MatchString(strings.Join(other, "."))
}

// Rivals returns the type that a topic has with Whole, and the one without, which may be empty. ok reports that they differ, and that
// stored events may have the first: it is the last part of the name.
func (n Naming) Rivals(topic string) (whole, core string, ok bool) {
	n.Whole = true
	whole, _ = n.typeOf(topic)
	n.Whole = false
	core, _ = n.typeOf(topic)
	return whole, core, whole != core && whole == topic[strings.LastIndexByte(topic, '.')+1:]
}

// suggestion returns a pattern that matches the same topics, and marks the likeliest type in the name of one.
func (n Naming) suggestion(topic string) string {
	parts := strings.Split(topic, ".")
	at := telling(parts)
	pattern, err := n.compile()
	for i, part := range slices.Backward(parts) {
		shared := slices.ContainsFunc(n.Topics, func(o string) bool { return o != topic && slices.Contains(strings.Split(o, "."), part) })
		if err == nil && !shared && !tellsNothing(n.core(part)) && n.open(pattern, parts, i) {
			at = i
			break
		}
	}

	name := n.core(parts[at])
	for i := range parts {
		parts[i] = regexp.QuoteMeta(parts[i])
	}

	parts[at] = strings.Replace(parts[at], name, "(?<type>"+name+")", 1)
	marked := strings.Join(parts, `\.`)
	if n.Pattern == topic || n.Pattern == regexp.QuoteMeta(topic) {
		return marked
	}
	return marked + "|" + n.Pattern
}

// telling returns the index of the last part that is not a filler, or 0.
func telling(parts []string) int {
	at := len(parts) - 1
	for at > 0 && filler.MatchString(parts[at]) {
		at--
	}
	return at
}
