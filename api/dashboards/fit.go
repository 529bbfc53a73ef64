package dashboards

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"sluice.io/sluice/connectors/cdc/serde"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/sql"
)

// column is a column in the rows of a tile. Kind is number, time, or text for everything else.
type column struct {
	Name string `json:"name"`
	Kind string `json:"kind"`
}

func columnsOf(s schema.Schema) []column {
	out := make([]column, 0, len(s.Fields))
	for _, f := range s.Fields {
		kind := "text"
		switch f.Type.Kind {
		case schema.Byte, schema.Short, schema.Integer, schema.Long, schema.Float, schema.Double, schema.Decimal:
			kind = "number"
		case schema.Date, schema.Timestamp, schema.TimestampNTZ:
			kind = "time"
		}

		if sql.HasNumbers(f) {
			kind = "number"
		}
		out = append(out, column{f.Name, kind})
	}

	return out
}

// drawing names the columns that a chart draws.
type drawing struct {
	X string `json:"x,omitempty"`
	// Y is the first of Measures.
	Y        string   `json:"y,omitempty"`
	Measures []string `json:"measures,omitempty"`
	By       string   `json:"by,omitempty"`
}

// fit returns the columns that a tile draws, or why these columns can't be drawn.
func (t Tile) fit(cols []column) (drawing, error) {
	if t.Chart == "number" || t.Chart == "table" {
		return drawing{}, nil
	}
	if t.X == "" && len(cols) > 0 {
		t.X = cols[0].Name
	}

	x, err := find(cols, "x", t.X)
	if err != nil {
		return drawing{}, err
	}

	by := column{}
	if t.By != "" {
		by, err = find(cols, "by", t.By)
		if err != nil {
			return drawing{}, err
		}
	}

	measures, err := measuresOf(cols, t.Y)
	if err != nil {
		return drawing{}, err
	}
	for _, c := range cols {
		if t.Y == "" && c.Kind == "number" && c.Name != x.Name && c.Name != by.Name {
			measures = append(measures, c.Name)
		}
	}

	switch {
	case len(measures) == 0:
		return drawing{}, errors.New("the query has no numeric column for the y axis; select one with y")
	case x.Kind == "text" && t.Chart != "bar":
		return drawing{}, fmt.Errorf("x is %s, which is neither a time nor a number: set chart to bar", x.Name)
	}
	return drawing{X: x.Name, Y: measures[0], Measures: measures, By: by.Name}, nil
}

func find(cols []column, role, name string) (column, error) {
	var names []string
	for _, c := range cols {
		if strings.EqualFold(c.Name, name) {
			return c, nil
		}
		names = append(names, c.Name)
	}
	return column{}, fmt.Errorf("%s is %q, but the query has the columns %s", role, name, strings.Join(names, ", "))
}

// measuresOf returns the columns that y names. A name may have commas itself, as round(x, 2) has, so the longest one that fits counts.
func measuresOf(cols []column, y string) ([]string, error) {
	commas := 0
	for _, c := range cols {
		commas = max(commas, strings.Count(c.Name, ","))
	}

	var out []string
	for parts := strings.Split(y, ","); y != "" && len(parts) > 0; {
		n := min(len(parts), commas+1)
		c, err := find(cols, "y", strings.Join(parts[:n], ","))
		for err != nil && n > 1 {
			n--
			c, err = find(cols, "y", strings.Join(parts[:n], ","))
		}

		switch {
		case err != nil:
			return nil, err
		case c.Kind != "number":
			return nil, fmt.Errorf("y is %s, which is not a number", c.Name)
		}

		if !slices.Contains(out, c.Name) {
			out = append(out, c.Name)
		}
		parts = parts[n:]
		if len(parts) > 0 {
			parts[0] = strings.TrimSpace(parts[0])
		}
	}

	return out, nil
}

// bind checks whether a tile fits its tables, as far as they can be opened: one that does not exist yet may come. The warning says so.
func (t Tile) bind(ctx context.Context, c sql.Catalog) (warning string, err error) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()

	q, err := sql.Prepare(ctx, t.query(anyStart), c, sql.Options{Now: time.Now(), NewViewer: serde.NewViewer})
	var away *sql.SourceError
	switch {
	case errors.As(err, &away), err != nil && !sql.AtFault(err):
		return err.Error(), nil
	case err != nil:
		return "", err
	}

	_, err = t.fit(columnsOf(q.Schema()))
	return "", err
}
