package schemaregistry

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"strings"

	"sluice.io/sluice/connectors/cdc/serde"
)

// apicurioReference is a reference of a schema in Apicurio's API.
type apicurioReference struct {
	Group    string `json:"groupId"`
	Artifact string `json:"artifactId"`
	Version  string `json:"version"`
	Name     string `json:"name"`
}

// fetchApicurio requests a schema through Apicurio's own API, which has global ids and artifacts.
func (c *client) fetchApicurio(ctx context.Context, ref serde.Ref) (serde.Document, error) {
	path := ""
	switch ref.Kind {
	case serde.ByID, serde.ByLongID:
		path = "/ids/contentIds/"
		if c.o.global {
			path = "/ids/globalIds/"
		}
		path += fmt.Sprint(ref.ID)
	case serde.ByGlobalID:
		path = fmt.Sprint("/ids/globalIds/", ref.ID)
	case serde.ByContentID:
		path = fmt.Sprint("/ids/contentIds/", ref.ID)
	case serde.ByArtifact:
		path = c.artifact(ref.Group, ref.Artifact, ref.Version)
	default:
		return serde.Document{}, c.never(
			"it does not support 16-byte ids: use io.confluent.connect.avro.AvroConverter with schema.registry.url")
	}

	d := serde.Document{Type: c.o.language}
	body, h, _, err := c.ask(ctx, path+c.content(ref.Kind))
	if err != nil {
		return d, err
	}

	d.Schema = string(body)
	if t := h.Get("X-Registry-ArtifactType"); t != "" {
		d.Type = strings.ToUpper(t)
	}
	err = c.apicurioReferences(ctx, &d, path, map[string]bool{})
	return d, err
}

func (c *client) artifact(group, artifact, version string) string {
	if group == "" {
		group = "default"
	}
	return "/groups/" + url.PathEscape(group) + "/artifacts/" + url.PathEscape(artifact) + "/versions/" + url.PathEscape(version)
}

// content returns the suffix that version 3 of the API requires after the version of an artifact.
func (c *client) content(kind serde.Kind) string {
	if kind == serde.ByArtifact && strings.Contains(c.o.urls[0], "/v3") {
		return "/content"
	}
	return ""
}

func (c *client) apicurioReferences(ctx context.Context, d *serde.Document, path string, seen map[string]bool) error {
	body, _, _, err := c.ask(ctx, path+"/references")
	if _, ok := errors.AsType[*missing](err); ok { // older versions have no such route
		return nil
	}
	if err != nil {
		return err
	}

	var refs []apicurioReference
	if err := json.Unmarshal(body, &refs); err != nil {
		return fmt.Errorf("references of the schema: %w", err)
	}

	for _, r := range refs {
		if seen[r.Name] {
			continue
		}
		seen[r.Name] = true
		if len(seen) > maxReferences {
			return c.never(fmt.Sprintf("the schema refers to more than %d others", maxReferences))
		}

		at := c.artifact(r.Group, r.Artifact, r.Version)
		text, _, _, err := c.ask(ctx, at+c.content(serde.ByArtifact))
		if err != nil {
			return fmt.Errorf("%s, which the schema refers to: %w", r.Name, err)
		}
		if err := c.apicurioReferences(ctx, d, at, seen); err != nil {
			return err
		}
		d.References = append(d.References, serde.Reference{Name: r.Name, Schema: string(text)})
	}

	return nil
}
