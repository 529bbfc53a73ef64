package events

import (
	_ "embed"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/eventmodel"
	"sluice.io/sluice/connectors/schema"
)

// plain describes a store without a model. What a model knows goes beside it.
//
//go:embed openapi.json
var plain []byte

type object = map[string]any

// describe answers with the store's resources as OpenAPI 3.1, with the commands and schemas of its model.
func (h *Handler) describe(w http.ResponseWriter, c *call) error {
	store := c.at["store"]
	m, err := h.o.Store.Model(c.Context(), store)
	if err != nil {
		return err
	}

	doc, err := openAPI(store, m)
	if err != nil {
		return err
	}
	write(w, http.StatusOK, doc)
	return nil
}

const (
	onAggregate = "/{type}/{id}"
	onEvents    = onAggregate + "/events"
	onCommand   = onAggregate + "/commands/{command}"
	onPersonal  = onAggregate + "/personal"
)

// unsafe are the signs that the names of components do not have.
var unsafe = regexp.MustCompile(`[^A-Za-z0-9._-]`)

func openAPI(store string, m *eventmodel.Model) (object, error) {
	var doc object
	if err := json.Unmarshal(plain, &doc); err != nil {
		return nil, fmt.Errorf("read the description of event stores: %w", err)
	}
	at(doc, "info")["title"] = "Event store " + store
	doc["servers"] = []any{object{"url": Prefix + url.PathEscape(store)}}
	paths, schemas := at(doc, "paths"), at(doc, "components", "schemas")
	samples := object{onPersonal: paths[onPersonal]}
	delete(paths, onPersonal) // only types with personal data have it

	if m != nil {
		samples[onAggregate] = paths[onAggregate]
		samples[onEvents] = paths[onEvents]
		samples[onCommand] = paths[onCommand]
		delete(paths, onAggregate)
		delete(paths, onEvents)
	}

	delete(paths, onCommand)
	for _, name := range m.Types() {
		d := m.Describe(name)
		// like returns the description of a path for this type.
		like := func(path string) object {
			item := inline(samples[path], "").(object)
			item["parameters"] = []any{object{"$ref": "#/components/parameters/Id"}}

			for method, op := range item {
				if op, ok := op.(object); ok {
					op["tags"], op["operationId"] = []any{name}, fmt.Sprintf("%s_%v", name, op["operationId"])
					if method == "get" && path == onAggregate {
						at(op, "responses", "200", "content", "application/json")["schema"] = object{"$ref": "#/components/schemas/" + name + ".state"}
					}
				}
			}

			return item
		}

		schemas[name+".state"] = object{"allOf": []any{object{"$ref": "#/components/schemas/State"},
			object{"properties": object{"state": object{"type": "object", "properties": columns(d.Columns)}}}}}
		paths["/"+name+"/{id}"] = like(onAggregate)
		onEvents := like(onEvents)
		at(onEvents, "post", "requestBody", "content", "application/json")["schema"] = object{
			"type": "array",
			"items": object{"allOf": []any{object{"$ref": "#/components/schemas/NewEvent"},
				object{"properties": object{"event_type": object{"enum": d.Events}}}}},
		}

		paths["/"+name+"/{id}/events"] = onEvents
		if slices.Contains(m.Personal(), name) {
			paths["/"+name+"/{id}/personal"] = like(onPersonal)
		}

		for _, c := range d.Commands {
			id := name + ".command." + unsafe.ReplaceAllString(c.Name, "_")
			schemas[id] = inline(c.Schema, "#/components/schemas/"+id)
			item := like(onCommand)
			post := at(item, "post")
			post["summary"], post["operationId"] = c.Name, name+"_"+unsafe.ReplaceAllString(c.Name, "_")
			at(post, "requestBody", "content", "application/json")["schema"] = object{"$ref": "#/components/schemas/" + id}
			paths["/"+name+"/{id}/commands/"+url.PathEscape(c.Name)] = item
		}
	}

	return doc, nil
}

// at returns the object at a path of names, all of which are there.
func at(o object, path ...string) object {
	for _, name := range path {
		o = o[name].(object)
	}
	return o
}

// inline returns a copy of a schema, whose references to itself hold at another place of another document.
func inline(s any, at string) any {
	switch x := s.(type) {
	case nil:
		return object{"type": "object"}
	case map[string]any:
		out := make(object, len(x))
		for k, v := range x {
			if to, ok := v.(string); ok && at != "" && k == "$ref" && strings.HasPrefix(to, "#") {
				out[k] = at + strings.TrimPrefix(to, "#")
				continue
			}
			out[k] = inline(v, at)
		}
		return out
	case []any:
		out := make([]any, len(x))
		for i := range x {
			out[i] = inline(x[i], at)
		}
		return out
	}

	return s
}

// columns returns the members of a state.
func columns(fields []schema.Field) object {
	out := object{}
	for _, f := range fields {
		switch f.Type.Kind {
		case schema.Boolean:
			out[f.Name] = object{"type": []string{"boolean", "null"}}
		case schema.Long:
			out[f.Name] = object{"type": []string{"integer", "null"}}
		case schema.Double:
			out[f.Name] = object{"type": []string{"number", "null"}}
		case schema.Timestamp:
			out[f.Name] = object{"type": []string{"string", "null"}, "format": "date-time"}
		case schema.String:
			out[f.Name] = object{"type": []string{"string", "null"}}
		default:
			out[f.Name] = object{}
		}
	}

	return out
}
