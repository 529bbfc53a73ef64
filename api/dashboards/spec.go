package dashboards

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"sluice.io/sluice/internal/sql"
)

// Dashboard is a declared dashboard, as YAML or JSON.
type Dashboard struct {
	Title string `json:"title"`
	// Range is the time range that the page begins with, such as 24h. The default is all.
	Range string `json:"range,omitempty" yaml:",omitempty"`
	Tiles []Tile `json:"tiles"`
}

// Tile is a SELECT and how it is drawn.
type Tile struct {
	Title string `json:"title"`
	Chart string `json:"chart"`
	// Width is in twelfths of the page. With 0 the page chooses it.
	Width int `json:"width,omitempty" yaml:",omitempty"`
	// X, Y and By name columns for line, area and bar: the axis, the measures with commas between them, and the column
	// with a line for each value. By default X is the first column, and all other numbers are measures.
	X    string `json:"x,omitempty" yaml:",omitempty"`
	Y    string `json:"y,omitempty" yaml:",omitempty"`
	By   string `json:"by,omitempty" yaml:",omitempty"`
	Unit string `json:"unit,omitempty" yaml:",omitempty"`
	// SQL is omitted for viewers.
	SQL string `json:"sql,omitempty" yaml:",omitempty"`
}

// Charts are the ways to draw a tile.
var Charts = []string{"number", "line", "area", "bar", "table"}

// Limits of a declaration, which each node keeps in memory.
const (
	maxTiles = 50
	maxBytes = 64 << 10
)

// fullWidth is the width of a tile that fills its row.
const fullWidth = 12

// Parse parses a dashboard. The error lists all mistakes, by line or by tile.
func Parse(text []byte) (*Dashboard, error) {
	if len(text) > maxBytes {
		return nil, fmt.Errorf("a dashboard may have at most %d KB", maxBytes>>10)
	}

	var doc yaml.Node // JSON is YAML, too
	in := yaml.NewDecoder(bytes.NewReader(text))
	if err := in.Decode(&doc); err != nil && !errors.Is(err, io.EOF) {
		return nil, errors.New(strings.TrimPrefix(err.Error(), "yaml: "))
	}
	if err := in.Decode(new(yaml.Node)); !errors.Is(err, io.EOF) {
		return nil, errors.New("there is text after the dashboard; use one file for each dashboard")
	}
	if len(doc.Content) == 0 {
		return nil, errors.New("the dashboard is empty; expected the fields title and tiles")
	}

	d := &Dashboard{}
	if err := members(doc.Content[0], "a dashboard", map[string]func(*yaml.Node) error{
		"title": scalar(&d.Title),
		"range": scalar(&d.Range),
		"tiles": func(n *yaml.Node) error {
			if n.Kind != yaml.SequenceNode {
				return fmt.Errorf("line %d: tiles must be a list", n.Line)
			}

			for _, e := range n.Content {
				t := Tile{}
				if err := members(e, "a tile", map[string]func(*yaml.Node) error{
					"title": scalar(&t.Title),
					"chart": scalar(&t.Chart),
					"sql":   scalar(&t.SQL),
					"x":     scalar(&t.X),
					"y":     list(&t.Y),
					"by":    scalar(&t.By),
					"unit":  scalar(&t.Unit),
					"width": width(&t.Width),
				}); err != nil {
					return err
				}

				d.Tiles = append(d.Tiles, t)
			}

			return nil
		},
	}); err != nil {
		return nil, err
	}

	return d, d.check()
}

// members passes the members of a mapping to their functions.
func members(n *yaml.Node, what string, known map[string]func(*yaml.Node) error) error {
	if n.Kind != yaml.MappingNode {
		return fmt.Errorf("line %d: %s must be a mapping (name: value)", n.Line, what)
	}

	seen := map[string]bool{}
	for i := 0; i < len(n.Content); i += 2 {
		key := n.Content[i]
		read := known[key.Value]
		switch {
		case read == nil:
			var names []string
			for k := range known {
				names = append(names, k)
			}
			slices.Sort(names)
			return fmt.Errorf("line %d: %s has no field %q; use one of: %s", key.Line, what, key.Value, strings.Join(names, ", "))
		case seen[key.Value]:
			return fmt.Errorf("line %d: %q appears twice", key.Line, key.Value)
		}

		seen[key.Value] = true
		if err := read(n.Content[i+1]); err != nil {
			return err
		}
	}

	return nil
}

func scalar(into *string) func(*yaml.Node) error {
	return func(n *yaml.Node) error {
		if n.Kind != yaml.ScalarNode {
			return fmt.Errorf("line %d: expected a string", n.Line)
		}
		if n.Tag != "!!null" {
			*into = n.Value
		}
		return nil
	}
}

// list reads a string, or a list of strings, which it joins with commas.
func list(into *string) func(*yaml.Node) error {
	return func(n *yaml.Node) error {
		if n.Kind != yaml.SequenceNode {
			return scalar(into)(n)
		}
		all := make([]string, len(n.Content))
		for i, e := range n.Content {
			if err := scalar(&all[i])(e); err != nil {
				return err
			}
		}

		*into = strings.Join(all, ", ")
		return nil
	}
}

func width(into *int) func(*yaml.Node) error {
	return func(n *yaml.Node) (err error) {
		*into, err = strconv.Atoi(n.Value)
		if err != nil || *into < 1 || *into > fullWidth {
			return fmt.Errorf("line %d: width is %q; use a number from 1 to %d, which is the full width of the page", n.Line, n.Value, fullWidth)
		}
		return nil
	}
}

// check validates everything that does not depend on the tables.
func (d *Dashboard) check() error {
	var errs []error
	if strings.TrimSpace(d.Title) == "" {
		errs = append(errs, errors.New("the dashboard has no title"))
	}
	if _, err := parseRange(d.Range); err != nil {
		errs = append(errs, err)
	}
	if len(d.Tiles) == 0 || len(d.Tiles) > maxTiles {
		errs = append(errs, fmt.Errorf("the dashboard has %d tiles; it must have from 1 to %d", len(d.Tiles), maxTiles))
	}

	for i, t := range d.Tiles {
		if err := t.check(); err != nil {
			errs = append(errs, t.fault(i, err))
		}
	}

	return errors.Join(errs...)
}

func (t Tile) check() error {
	if !slices.Contains(Charts, t.Chart) {
		return fmt.Errorf("chart is %q; use one of: %s", t.Chart, strings.Join(Charts, ", "))
	}
	if (t.Chart == "number" || t.Chart == "table") && t.X+t.Y+t.By != "" {
		return fmt.Errorf("x, y and by apply to line, area and bar, not to %s", t.Chart)
	}
	if t.SQL == "" {
		return errors.New("it has no sql")
	}

	_, err := sql.Reads(t.query(anyStart))
	return err
}

// fault adds the tile to an error.
func (t Tile) fault(i int, err error) error {
	if t.Title == "" {
		return fmt.Errorf("tile %d: %w", i+1, err)
	}
	return fmt.Errorf("tile %d (%s): %w", i+1, t.Title, err)
}

// text returns the form in which the cluster stores a dashboard.
func (d *Dashboard) text() (string, error) {
	b, err := json.Marshal(d)
	return string(b), err
}
