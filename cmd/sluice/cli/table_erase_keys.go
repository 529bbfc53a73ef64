package cli

import (
	"context"
	"encoding/csv"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/text/spelling"
	"sluice.io/sluice/internal/text/textfile"
	"sluice.io/sluice/worker/silver/table"
)

// keyReader reads the keys of an erasure.
type keyReader struct {
	// columns returns the key columns of the table, or nil if they are not known. It is called only for CSV with a header.
	columns func() []string
	// warnings receives what the user should check before confirming.
	warnings io.Writer
}

// read returns the keys that --key and --keys name.
func (r keyReader) read(pairs []string, file string, input io.Reader) ([]map[string]any, error) {
	keys, ok := keysOfPairs(pairs)
	if !ok {
		return nil, usagef("--key takes column=value, as in --key id=7")
	}

	if file != "" {
		text, err := readKeyFile(file, input)
		if err != nil {
			return nil, fmt.Errorf("--keys: %w", err)
		}

		more, err := r.keysOfFile(text)
		if err == nil && len(more) == 0 {
			err = errors.New("there are no keys")
		}
		if err != nil {
			return nil, usagef("--keys %s: %v; write a key on each line, as in id=7, or CSV whose first line names the key columns", file, err)
		}
		keys = append(keys, more...)
	}

	if len(keys) == 0 {
		return nil, usagef("specify the rows with --key column=value, or with --keys FILE")
	}
	r.warnAboutPadding(keys)
	return keys, nil
}

// readKeyFile returns the text of a file, or that of the input if the name is "-".
func readKeyFile(name string, input io.Reader) (string, error) {
	var data []byte
	var err error
	if name == "-" {
		data, err = io.ReadAll(input)
	} else {
		data, err = os.ReadFile(name)
	}

	if err != nil {
		return "", err
	}
	return textfile.Decode(name, data)
}

// warnAboutPadding reports the places of keys with spaces around a value. They are not trimmed, because that could name another row.
func (r keyReader) warnAboutPadding(keys []map[string]any) {
	var places []string
	for i, key := range keys {
		for _, value := range key {
			if text, ok := value.(string); ok && text != strings.TrimSpace(text) {
				places = append(places, strconv.Itoa(i+1))
				break
			}
		}
	}

	if len(places) > 0 {
		fmt.Fprintf(r.warnings, "warning: spaces around a value count as part of it, so these keys may not be found (positions in the list): "+
			"%s\n",
			someOf(places))
	}
}

// keysOfPairs reads texts of the form column=value. A column that is named again begins the next key.
func keysOfPairs(pairs []string) (keys []map[string]any, ok bool) {
	for _, pair := range pairs {
		name, value, ok := strings.Cut(pair, "=")
		if !ok {
			return nil, false
		}
		if len(keys) == 0 || keys[len(keys)-1][name] != nil {
			keys = append(keys, map[string]any{})
		}
		keys[len(keys)-1][name] = value
	}

	return keys, true
}

// keysOfFile reads JSON objects, or CSV whose fields are column=value or whose first line names the columns.
func (r keyReader) keysOfFile(text string) (keys []map[string]any, err error) {
	if strings.HasPrefix(strings.TrimSpace(text), "{") {
		return keysOfJSON(text)
	}

	lines, err := readSpreadsheet(text)
	if err != nil || len(lines) == 0 {
		return nil, err
	}
	if !strings.Contains(lines[0][0], "=") {
		return r.keysOfRows(lines[0], lines[1:])
	}

	for i, line := range lines {
		some, ok := keysOfPairs(line)
		if !ok {
			return nil, fmt.Errorf("key %d is not column=value", i+1)
		}
		keys = append(keys, some...)
	}

	return keys, nil
}

func keysOfJSON(text string) (keys []map[string]any, err error) {
	dec := json.NewDecoder(strings.NewReader(text))
	dec.UseNumber()
	for dec.More() {
		var key map[string]any
		if err := dec.Decode(&key); err != nil {
			return nil, fmt.Errorf("key %d: %w", len(keys)+1, err)
		}
		keys = append(keys, key)
	}

	return keys, nil
}

// readSpreadsheet returns the rows of CSV that are not empty.
func readSpreadsheet(text string) ([][]string, error) {
	text = withLineFeeds(text)
	first, rest, _ := strings.Cut(strings.TrimLeft(text, "\n"), "\n")
	separator := separatorOf(first)
	if named, ok := strings.CutPrefix(first, "sep="); ok && len(named) == 1 && strings.Contains(",;\t|", named) {
		separator, text = rune(named[0]), rest // Excel's convention for naming the separator
	}
	reader := csv.NewReader(strings.NewReader(text))
	reader.Comma = separator
	lines, err := reader.ReadAll()

	// A row of a single empty field was written with quotes, so it is meant.
	return slices.DeleteFunc(lines, func(line []string) bool { return len(line) > 1 && strings.Join(line, "") == "" }), err
}

// withLineFeeds returns CSV in which every line ends with LF instead of CR or CRLF. Quoted values stay as they are.
func withLineFeeds(text string) string {
	lineEnds := strings.NewReplacer("\r\n", "\n", "\r", "\n")
	parts := strings.Split(text, `"`)
	for i := 0; i < len(parts); i += 2 {
		parts[i] = lineEnds.Replace(parts[i])
	}
	return strings.Join(parts, `"`)
}

// separatorOf returns the separator that a header uses outside of quotes. Names contain commas more often than tabs or semicolons. Lines of
// the form column=value are always separated by commas, since their values may contain anything else.
func separatorOf(header string) rune {
	var unquoted strings.Builder
	for i, part := range strings.Split(header, `"`) {
		if i%2 == 0 {
			unquoted.WriteString(part)
		}
	}

	for _, separator := range "\t;" {
		if before, _, found := strings.Cut(unquoted.String(), string(separator)); found && !strings.Contains(before, "=") {
			return separator
		}
	}
	return ','
}

// keysOfRows takes the key columns from the rows below a header.
func (r keyReader) keysOfRows(header []string, lines [][]string) (keys []map[string]any, err error) {
	if len(lines) == 0 {
		return nil, nil
	}
	for i, name := range header {
		header[i] = strings.TrimSpace(name)
	}

	columns := r.columns()
	if len(columns) == 0 {
		columns = header // the node checks them
	}

	places := map[string]int{}
	ignored := slices.Clone(header)
	for _, column := range columns {
		at := spelling.Index(header, column)
		if at < 0 || slices.Contains(header[at+1:], header[at]) {
			return nil, fmt.Errorf("its first line must name the column %q once, since the table's key is (%s)", column,
				strings.Join(columns, ", "))
		}
		places[column] = at
		ignored[at] = ""
	}

	ignored = slices.DeleteFunc(ignored, func(name string) bool { return name == "" })
	if len(ignored) > 0 {
		fmt.Fprintf(r.warnings, "the table's key is (%s), so these columns are ignored: %q\n", strings.Join(columns, ", "), ignored)
	}

	for _, line := range lines {
		key := map[string]any{}
		for column, at := range places {
			key[column] = line[at]
		}
		keys = append(keys, key)
	}

	return keys, nil
}

// erasureColumns returns the key columns of a silver table, from the table itself or else from the node. It returns nil if neither answers,
// since the request for the erasure then reports the reason.
func (a *app) erasureColumns(ctx context.Context, target string) []string {
	var described delta.Description
	if isNodePath(target) {
		path := strings.TrimSuffix(target, "/")
		t, err := (&tableFinder{a: a}).find(ctx, path)
		if err != nil || t.Path != path {
			return nil
		}
		if err := a.get(ctx, pageRoute(t.Lake, path), &described); err != nil {
			return nil
		}
	} else {
		t, err := openTable(ctx, target)
		if err != nil {
			return nil
		}
		defer t.Bucket().Close()
		described = delta.Describe(t.Cached())
	}

	columns, _ := table.DecodeKeys(described.Configuration[table.PropKeys]) // other tables have none
	return columns
}
