package smt

import (
	"maps"
	"slices"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lakeformat/pgcolumn"
	"sluice.io/sluice/internal/text/spelling"
)

// copyShape returns a copy of s, to be changed.
func copyShape(s *connectors.Shape) *connectors.Shape {
	return &connectors.Shape{
		Names:    slices.Clone(s.Names),
		Types:    slices.Clone(s.Types),
		Forms:    slices.Clone(s.Forms),
		Declared: maps.Clone(s.Declared),
		Record:   s.Record,
	}
}

// take appends column i of another shape to s, under a name.
func take(s, from *connectors.Shape, i int, name string) {
	s.Names = append(s.Names, name)
	if from.Types != nil {
		s.Types = append(s.Types, from.Types[i])
	}
	if from.Forms != nil {
		s.Forms = append(s.Forms, from.Forms[i])
	}
	if d, ok := from.Declared[from.Names[i]]; ok {
		declare(s, name, d)
	}
}

// declare sets the declaration of a column of s.
func declare(s *connectors.Shape, name string, d connectors.Declaration) {
	if s.Declared == nil {
		s.Declared = map[string]connectors.Declaration{}
	}
	s.Declared[name] = d
}

// lists reports whether the names of a setting have column i of s, or one of its former names.
func lists(names []string, s *connectors.Shape, i int) bool {
	return slices.ContainsFunc(names, func(name string) bool { return means(name, s, i) })
}

func means(name string, s *connectors.Shape, i int) bool {
	former := func(alias string) bool { return spelling.Matches(name, alias) }
	return spelling.Lists([]string{name}, s.Names[i], s.Names) ||
		(slices.ContainsFunc(s.Declared[s.Names[i]].Aliases, former) && s.Index(name) < 0)
}

// put adds a column that a step makes to s, or gives the one of its name another type, and returns its index.
func put(s *connectors.Shape, name string, t schema.Type) int {
	at := s.Index(name)
	if at < 0 {
		at = len(s.Names)
		s.Names = append(s.Names, name)
		if s.Types != nil {
			s.Types = append(s.Types, t)
		}
		if s.Forms != nil {
			s.Forms = append(s.Forms, "")
		}
		return at
	}

	if d, ok := s.Declared[name]; ok {
		s.Declared[name] = connectors.Declaration{
			Aliases:       d.Aliases,
			Required:      d.Required,
			Lifted:        d.Lifted,
			TypedMemberOf: d.TypedMemberOf,
			Members:       d.Members,
			MaskedType:    d.MaskedType,
			MaskedForm:    d.MaskedForm,
			Postgres:      pgcolumn.Retyped(d.Postgres),
		}
	}

	if s.Types != nil {
		s.Types[at] = t
	}
	if s.Forms != nil {
		s.Forms[at] = "" // no longer as the source sent it
	}
	return at
}
