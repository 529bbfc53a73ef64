package schemaregistry

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"strings"
	"uuid"

	"sluice.io/sluice/connectors/cdc/serde"
	"sluice.io/sluice/internal/auth/awsid"
)

// glueName stands for the address of AWS Glue where the region decides about it.
const glueName = "AWS Glue"

// glueOptions parses the options of AWS's converter.
func (o *options) glueOptions(get func(...string) string) (err error) {
	o.glue = awsid.New(awsid.Config{
		Region:  get("region"),
		Role:    get("assumeRoleArn"),
		RoleKey: "assumeRoleArn",
		Session: get("assumeRoleSessionName"),
	})

	if proxy := get("proxyUrl"); proxy != "" {
		o.proxy, err = url.Parse(proxy)
		if err != nil || o.proxy.Host == "" {
			return wrong("proxyUrl", "write http://host:port")
		}
	}

	if endpoint := cmp.Or(get("endpoint"), os.Getenv("AWS_ENDPOINT_URL_GLUE"), os.Getenv("AWS_ENDPOINT_URL")); endpoint != "" {
		return o.addresses("endpoint", endpoint)
	}
	o.urls = []string{glueName}
	return nil
}

// fetchGlue calls GetSchemaVersion.
func (c *client) fetchGlue(ctx context.Context, ref serde.Ref) (d serde.Document, err error) {
	if ref.Kind != serde.ByGlue {
		return d, c.never("this id is not one of its own: use io.confluent.connect.avro.AvroConverter with schema.registry.url")
	}
	status, body, err := c.askGlue(ctx, fmt.Appendf(nil, `{"SchemaVersionId":%q}`, uuid.UUID(ref.GUID)))
	if err != nil {
		return d, err
	}

	var a struct {
		SchemaDefinition, DataFormat, Message string
		Type                                  string `json:"__type"`
	}

	_ = json.Unmarshal(body, &a) // what is missing is reported below
	kind := a.Type[strings.LastIndexByte(a.Type, '#')+1:]
	text := fmt.Sprintf("%s answers %d %s: %s", c.o.urls[0], status, kind, short(a.Message))
	switch {
	case kind == "EntityNotFoundException":
		return d, &missing{url: c.o.urls[0], text: short(a.Message) + " (check region and assumeRoleArn)"}
	case kind == "AccessDeniedException":
		return d, fmt.Errorf("%s; allow glue:GetSchemaVersion for %s", text, c.o.glue.Origin())
	case kind == "InvalidSignatureException", kind == "UnrecognizedClientException", kind == "ExpiredTokenException":
		// The message of a wrong signature repeats the request with its session token.
		return d, fmt.Errorf("%s answers %s; check region, the clock and %s", c.o.urls[0], kind, c.o.glue.Origin())
	case status != http.StatusOK:
		return d, errors.New(text)
	case a.SchemaDefinition == "":
		return d, fmt.Errorf("%s returned a response that is not a schema; is endpoint that of AWS Glue?", c.o.urls[0])
	case a.DataFormat != serde.Avro && a.DataFormat != serde.JSON:
		return d, c.never("the schema is " + a.DataFormat + ", and only AVRO and JSON can be read from this registry")
	}

	return serde.Document{Type: a.DataFormat, Schema: a.SchemaDefinition}, nil
}

func (c *client) askGlue(ctx context.Context, question []byte) (status int, body []byte, err error) {
	region, err := c.o.glue.Region(ctx)
	if errors.Is(err, awsid.ErrNoRegion) {
		return 0, nil, wrong("region", "set the AWS region of the registry")
	}
	if err != nil {
		return 0, nil, err
	}

	base := c.o.urls[0]
	if base == glueName {
		base = awsid.GlueURL(region)
	}

	req, err := http.NewRequestWithContext(ctx, http.MethodPost, base+"/", bytes.NewReader(question))
	if err != nil {
		return 0, nil, err
	}
	req.Header.Set("Content-Type", "application/x-amz-json-1.1")
	req.Header.Set("X-Amz-Target", "AWSGlue.GetSchemaVersion")
	if err := c.o.glue.Sign(req, question, "glue"); err != nil {
		return 0, nil, err
	}

	resp, err := c.http.Do(req)
	if err != nil {
		return 0, nil, fmt.Errorf("no answer from the schema registry: %w", err)
	}
	defer resp.Body.Close()

	body, err = io.ReadAll(io.LimitReader(resp.Body, maxAnswer))
	return resp.StatusCode, body, err
}
