package access

import (
	"errors"
	"fmt"
	"strings"

	"go.yaml.in/yaml/v3"
)

// Rules say who has which role, who reads which tables, and who sends commands to which event stores.
//
//	roles:
//	  admin: [ops, cert:lake-admin]
//	  operator: [ana, group:data-engineering]
//	  reader: ["*"]
//	data:
//	  gold/*: ["*"]
//	  silver/shop.*: [ana, group:analysts]
//	commands:
//	  crm: [webshop]
type Rules struct {
	roles    [Admin + 1][]string
	data     []grant
	commands []grant
}

type grant struct {
	pattern string
	who     []string
}

// GrantAll returns the rules under which these callers may do everything, and others nothing.
func GrantAll(who ...string) *Rules {
	return &Rules{roles: [Admin + 1][]string{Admin: who}, data: []grant{{"*", who}}}
}

// ParseRules parses rules. Errors name the line and what is allowed there.
func ParseRules(text []byte) (*Rules, error) {
	var doc yaml.Node
	if err := yaml.Unmarshal(text, &doc); err != nil {
		return nil, fmt.Errorf("%s", strings.TrimPrefix(err.Error(), "yaml: "))
	}
	r := &Rules{}
	if len(doc.Content) == 0 {
		return nil, errors.New("line 1: the file is empty; expected the fields roles, data and commands")
	}

	err := members(doc.Content[0], func(key, value *yaml.Node) error {
		switch key.Value {
		case "roles":
			return members(value, func(role, who *yaml.Node) error {
				at, err := ParseRole(role.Value)
				if err != nil {
					return fmt.Errorf("line %d: %w", role.Line, err)
				}
				r.roles[at], err = names(who)
				return err
			})
		case "data":
			return members(value, func(pattern, who *yaml.Node) error {
				if strings.Contains(pattern.Value, "://") || strings.HasPrefix(pattern.Value, "/") {
					return fmt.Errorf("line %d: %q is not a table of the lake; use its path in the lake, such as gold/revenue or silver/*", pattern.Line,
						pattern.Value)
				}
				list, err := names(who)
				r.data = append(r.data, grant{pattern.Value, list})
				return err
			})
		case "commands":
			return members(value, func(pattern, who *yaml.Node) error {
				list, err := names(who)
				r.commands = append(r.commands, grant{pattern.Value, list})
				return err
			})
		}

		return fmt.Errorf("line %d: unknown key %q; the keys are roles, data and commands", key.Line, key.Value)
	})
	if err != nil {
		return nil, err
	}
	return r, nil
}

// members calls fn for each member of a mapping.
func members(n *yaml.Node, fn func(key, value *yaml.Node) error) error {
	if n.Kind == yaml.ScalarNode && n.Tag == "!!null" {
		return nil
	}
	if n.Kind != yaml.MappingNode {
		return fmt.Errorf("line %d: expected a mapping (name: value)", n.Line)
	}

	seen := map[string]bool{}
	for i := 0; i < len(n.Content); i += 2 {
		key := n.Content[i]
		if seen[key.Value] {
			return fmt.Errorf("line %d: %q appears twice", key.Line, key.Value)
		}
		seen[key.Value] = true
		if err := fn(key, n.Content[i+1]); err != nil {
			return err
		}
	}

	return nil
}

// names reads a list of callers, or one.
func names(n *yaml.Node) ([]string, error) {
	list := []*yaml.Node{n}
	if n.Kind == yaml.SequenceNode {
		list = n.Content
	}

	out := make([]string, 0, len(list))
	for _, e := range list {
		kind, rest, prefixed := strings.Cut(e.Value, ":")
		switch {
		case e.Kind != yaml.ScalarNode || strings.TrimSpace(e.Value) == "":
			return nil, fmt.Errorf("line %d: expected names, such as [ana, group:analysts]", e.Line)
		case prefixed && (rest == "" || (kind != "cert" && kind != "oidc" && kind != "group")):
			return nil, fmt.Errorf("line %d: %q is not a valid name: use NAME, cert:NAME, oidc:NAME, group:NAME, or \"*\" for all authenticated "+
				"callers",
				e.Line, e.Value)
		}

		out = append(out, e.Value)
	}

	return out, nil
}

// Role returns the highest role of a caller.
func (r *Rules) Role(c Caller) Role {
	for role := Admin; role > Nobody; role-- {
		if c.is(r.roles[role]) {
			return role
		}
	}
	return Nobody
}

// Reads reports whether a caller may read the rows of a table, given by its path in the lake: gold/revenue.
func (r *Rules) Reads(c Caller, table string) bool { return covers(r.data, c, table) }

// Commands reports whether a caller may send commands to an event store, and append events. Operators may: they could change its model.
func (r *Rules) Commands(c Caller, store string) bool {
	return r.Role(c) >= Operator || covers(r.commands, c, store)
}

func covers(grants []grant, c Caller, thing string) bool {
	for _, g := range grants {
		if matches(g.pattern, thing) && c.is(g.who) {
			return true
		}
	}
	return false
}
