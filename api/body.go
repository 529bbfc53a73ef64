package api

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"

	"sluice.io/sluice/api/internal/upload"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/text/textfile"
)

// maxBody limits the body of a request. In Kafka Connect the limit is the broker's largest record.
const maxBody = 16 << 20

// readBody reads the body of a request.
func readBody(r *http.Request) ([]byte, error) {
	b, err := io.ReadAll(http.MaxBytesReader(nil, r.Body, maxBody))
	if _, ok := errors.AsType[*http.MaxBytesError](err); ok {
		return nil, fail(http.StatusRequestEntityTooLarge, "the request body exceeds %d bytes", maxBody)
	}
	if err != nil {
		status, message := upload.Failure(err)
		return nil, fail(status, "%s", message)
	}

	text, err := textfile.Decode("", b) // encoding/json would replace invalid UTF-8 by U+FFFD
	if at, ok := errors.AsType[*textfile.Error](err); ok {
		return nil, fail(http.StatusBadRequest, "Malformed JSON at line %d, column %d: %s", at.Line, at.Column, at.Problem)
	}
	b = []byte(text)
	if len(bytes.TrimSpace(b)) == 0 {
		return nil, fail(http.StatusBadRequest, "The request has no body; a JSON document is expected")
	}
	return b, nil
}

// member parses a member of a document that has been read. Errors call it by name.
func member(raw json.RawMessage, name string, into any) error {
	err := json.Unmarshal(raw, into)
	if kind, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		where := name
		if kind.Field != "" {
			where += "." + kind.Field
		}
		return fail(http.StatusBadRequest, "Unexpected JSON %s in %s", kind.Value, where)
	}

	if err != nil {
		return fail(http.StatusBadRequest, "Malformed JSON in %s: %v", name, err)
	}
	return nil
}

// decode parses a single JSON document. For invalid JSON Connect answers 500; we answer 400.
func decode(b []byte, into any) error {
	err := json.Unmarshal(b, into)
	var syntax *json.SyntaxError
	var kind *json.UnmarshalTypeError
	switch {
	case err == nil:
		return nil
	case errors.As(err, &syntax):
		line, column := place(b, syntax.Offset)
		return fail(http.StatusBadRequest, "Malformed JSON at line %d, column %d: %v", line, column, syntax)
	case errors.As(err, &kind):
		line, column := place(b, kind.Offset)
		where := ""
		if kind.Field != "" {
			where = " in " + kind.Field
		}
		return fail(http.StatusBadRequest, "Unexpected JSON %s%s at line %d, column %d", kind.Value, where, line, column)
	}

	return fail(http.StatusBadRequest, "Malformed JSON: %v", err)
}

func place(b []byte, offset int64) (line, column int) {
	before := b[:min(int64(len(b)), max(offset, 0))]
	line = bytes.Count(before, []byte("\n")) + 1
	return line, len(before) - (bytes.LastIndexByte(before, '\n') + 1)
}

// readObject reads a JSON object, member by member.
func readObject(r *http.Request) (map[string]json.RawMessage, error) {
	b, err := readBody(r)
	if err != nil {
		return nil, err
	}

	var out map[string]json.RawMessage
	if err := decode(b, &out); err != nil {
		return nil, err
	}
	if out == nil {
		return nil, fail(http.StatusBadRequest, "A JSON object is expected, not null")
	}
	return out, nil
}

// scalar parses a value that must be a string. Numbers and booleans keep their spelling, so 1.50 becomes "1.50". nil is
// a null.
func scalar(name string, raw json.RawMessage) (*string, error) {
	raw = bytes.TrimSpace(raw)
	switch raw[0] {
	case 'n':
		return nil, nil
	case '"':
		var s string
		if err := json.Unmarshal(raw, &s); err != nil {
			return nil, fail(http.StatusBadRequest, "Malformed JSON in %s: %v", name, err)
		}
		return &s, nil
	case '{', '[':
		if name == "config" && raw[0] == '{' { // the body of POST /connectors, sent to /connectors/{name}/config
			return nil, fail(http.StatusBadRequest, "Cannot deserialize value of type `java.lang.String` from Object value: send the "+
				"configuration alone, as it appears inside \"config\"")
		}

		kind, token := "Object", "START_OBJECT"
		if raw[0] == '[' {
			kind, token = "Array", "START_ARRAY"
		}
		return nil, fail(http.StatusBadRequest, "Cannot deserialize value of type `java.lang.String` from %s value (token `JsonToken.%s`): "+
			"the value of %q must be a string, a number or a boolean; lists are written as one string with commas", kind, token, name)
	}

	s := string(raw)
	return &s, nil
}

// configMap reads a configuration. A nil value is a null.
func configMap(in map[string]json.RawMessage) (map[string]*string, error) {
	out := make(map[string]*string, len(in))
	for _, k := range slices.Sorted(maps.Keys(in)) {
		v, err := scalar(k, in[k])
		if err != nil {
			return nil, err
		}
		out[k] = v
	}
	return out, nil
}

// createRequest is the body of POST /connectors.
type createRequest struct {
	name    string
	config  map[string]*string
	initial cluster.TargetState
}

func readCreate(r *http.Request) (createRequest, error) {
	var c createRequest
	in, err := readObject(r)
	if err != nil {
		return c, err
	}

	for _, k := range slices.Sorted(maps.Keys(in)) {
		if k != "name" && k != "config" && k != "initial_state" {
			return c, fail(http.StatusBadRequest, "Unrecognized field %q (class CreateConnectorRequest), not marked as ignorable (3 known "+
				"properties: \"config\", \"name\", \"initial_state\")", k)
		}
	}

	if raw, ok := in["name"]; ok {
		name, err := scalar("name", raw)
		if err != nil {
			return c, err
		}
		if name != nil {
			c.name = strings.TrimSpace(*name)
		}
	}

	raw, ok := in["config"]
	if !ok || string(bytes.TrimSpace(raw)) == "null" {
		return c, fail(http.StatusBadRequest, "The request has no field \"config\"; the connector's configuration is expected there")
	}

	var members map[string]json.RawMessage
	if err := decode(raw, &members); err != nil {
		return c, fail(http.StatusBadRequest, "the field \"config\" must be a JSON object of strings")
	}
	c.config, err = configMap(members)
	if err != nil {
		return c, err
	}

	c.initial = cluster.TargetRunning
	if raw, ok := in["initial_state"]; ok {
		s, err := scalar("initial_state", raw)
		if err != nil {
			return c, err
		}
		if s != nil {
			c.initial = cluster.TargetState(strings.ToUpper(*s))
		}
		if c.initial != cluster.TargetRunning && c.initial != cluster.TargetPaused && c.initial != cluster.TargetStopped {
			return c, fail(http.StatusBadRequest, "initial_state must be RUNNING, PAUSED or STOPPED, not %q", *s)
		}
	}

	return c, nil
}

// printConfig formats a configuration for a message, like a Java map, without anything that looks like a secret.
func printConfig(m map[string]*string) string {
	var parts []string
	for _, k := range slices.Sorted(maps.Keys(m)) {
		v := "null"
		switch {
		case config.SecretName(k):
			v = hidden
		case m[k] != nil:
			v = config.Hide(k, *m[k])
		}
		parts = append(parts, fmt.Sprintf("%s=%s", k, v))
	}

	return "{" + strings.Join(parts, ", ") + "}"
}
