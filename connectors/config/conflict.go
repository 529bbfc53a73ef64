package config

import (
	"strings"

	"sluice.io/sluice/internal/cluster/lineage"
)

// Claims returns the bronze and silver tables of a sink. known are topics that exist, which matter with topics.regex.
func (s *Sink) Claims(known []string) []lineage.Claim {
	var out []lineage.Claim
	add := func(kind, path, topic string) {
		c := lineage.Claim{
			Lake: s.LakeURL,
			Path: path,
			Kind: kind,
			Key:  "topics",
			WayOut: "choose other topics, or give bronze.path and " +
				"silver.path other values (${connector} in a path keeps connectors apart)",
		}

		c.Patch = "silver.path=${connector}/" + s.SilverPath
		if kind == lineage.BronzeClaim {
			c.Patch = "bronze.path=${connector}/" + s.BronzePath
		}
		if s.topics != nil {
			c.Key = "topics.regex"
		}

		if key := s.overrideIn(kind+".path", topic); key != kind+".path" {
			c.Key = key
			c.WayOut = "give " + key + " another value"
			c.Patch = key + "=${connector}/" + s.For(topic).Raw[kind+".path"]
		}

		if strings.Contains(path, anyTopic) {
			c.Among = s.TopicsRegex
		}

		if parts := splitTemplate(path); strings.Contains(path, "${") {
			p := pattern{topic: func(name string) bool {
				if kind == lineage.BronzeClaim {
					return s.Reads(name) && s.HasBronze(name) && s.For(name).BronzePath == s.BronzePath
				}
				return s.Reads(name) && s.SilverTopic(name) == name && s.For(name).SilverEnabled && s.For(name).SilverPath == s.SilverPath
			}}

			// Names from rows can be anything. They do not keep other sinks out of a folder, since bronze and silver refuse tables that
			// are not theirs, nor anybody out of the whole lake.
			c.Covers = func(path, kind string) bool {
				p := p
				p.anyName = kind != lineage.BronzeClaim && kind != lineage.SilverClaim && (!parts[0].variable || parts[0].text == "topic")
				return p.matches(parts, path)
			}
		}

		out = append(out, c)
	}

	topics := s.Topics
	if s.topics != nil {
		topics = s.topicsAmong(known)
	}

	for _, t := range topics {
		if s.HasBronze(t) {
			add(lineage.BronzeClaim, s.BronzeTable(t), t)
		}
		if path := s.SilverTable(t); path != "" {
			add(lineage.SilverClaim, path, t)
		}
	}

	if s.topics != nil {
		open := func(template string) string { return strings.ReplaceAll(template, "${connector}", escapePath(s.Name)) }
		if s.HasBronze("") {
			add(lineage.BronzeClaim, open(s.BronzePath), "")
		}
		if s.SilverEnabled {
			add(lineage.SilverClaim, open(s.SilverPath), "")
		}
	}

	return out
}

// anyTopic stands for the topics of a regular expression in the path of a claim.
const anyTopic = "${topic}"

// pattern tells which values the variables of a path can have.
type pattern struct {
	topic   func(name string) bool
	anyName bool // for the variables that depend on rows; otherwise they only match themselves
}

// matches reports whether the parts of a template can become path.
func (p pattern) matches(parts []templatePart, path string) bool {
	if len(parts) == 0 {
		return path == ""
	}

	first, rest := parts[0], parts[1:]
	if isTopic := first.text == "topic"; !first.variable || (!isTopic && !p.anyName) {
		if first.variable {
			first.text = "${" + first.text + "}"
		}
		tail, ok := strings.CutPrefix(path, first.text)
		return ok && p.matches(rest, tail)
	}

	for i := 0; i < len(path) && path[i] != '/' && path[i] != '$'; i++ {
		if p.matches(rest, path[i+1:]) && (first.text != "topic" || p.topic(path[:i+1])) {
			return true
		}
	}
	if first.text == "topic" || len(rest) == 0 || rest[0].variable || !strings.Contains(separators, rest[0].text[:1]) {
		return false
	}
	return p.matches(append([]templatePart{{text: rest[0].text[1:]}}, rest[1:]...), path) // an empty name goes with its separator
}
