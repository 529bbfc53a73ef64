package config

import (
	"maps"
	"regexp"
	"slices"
	"strings"

	"sluice.io/sluice/internal/auth/oauth"
)

// GlueAvro is the converter for the schema registry of AWS Glue.
const GlueAvro = "com.amazonaws.services.schemaregistry.kafkaconnect.AWSKafkaAvroConverter"

func authOption(name string, t Type, doc string) Definition {
	return optional(name, t, Medium, nil, doc)
}

// confluentOAuth returns the options for OAuth at a registry with Confluent's API.
func confluentOAuth() []Definition {
	return []Definition{
		authOption("bearer.auth.issuer.endpoint.url", String, "For OAUTHBEARER: the token endpoint, or file:///path of a token."),
		authOption("bearer.auth.client.id", String, "Id of the client at the identity provider."),
		authOption("bearer.auth.client.secret", Password, "Secret of that client."),
		authOption("bearer.auth.scope", String, "Scope to request."),
		authOption("bearer.auth.logical.cluster", String, "Id of the registry in Confluent Cloud."),
		authOption("bearer.auth.identity.pool.id", String, "Identity pool in Confluent Cloud."),
	}
}

// apicurioOAuth returns the options for OAuth, with the names of versions 2 and 3.
func apicurioOAuth() (out []Definition) {
	for _, prefix := range []string{"apicurio.auth.", "apicurio.registry.auth."} {
		out = append(out,
			authOption(prefix+"service.token.endpoint", String, "For OAuth: the token endpoint, or file:///path of a token."),
			authOption(prefix+"client.id", String, "Id of the client at the identity provider."),
			authOption(prefix+"client.secret", Password, "Secret of that client."),
			authOption(prefix+"client.scope", String, "Scope to request."))
	}
	return out
}

var awsRegion = regexp.MustCompile(`^[a-z0-9-]*$`)

func glueOptions() []Definition {
	return []Definition{
		optional("region", String, High, nil, "AWS region of the registry. Empty: that of the node's environment.").checked(
			func(v value) string {
				if !awsRegion.MatchString(v.text) {
					return "use an AWS region, such as eu-central-1"
				}
				return ""
			}),
		authOption("endpoint", String, "URL of AWS Glue, if it is not that of the region.").checked(registryURLs),
		authOption("assumeRoleArn", String, "A role to assume for reading schemas."),
		authOption("assumeRoleSessionName", String, "Name of that role's session."),
		authOption("proxyUrl", String, "URL of the proxy to the registry."),
	}
}

// tokenFiles applies the limits of references to the files from which a connector takes tokens, since their content is
// sent to an address that the connector may choose.
func (e *evaluation) tokenFiles() {
	for _, key := range slices.Sorted(maps.Keys(e.resolved)) {
		if e.resolved[key] == nil || (!strings.HasSuffix(key, ".endpoint.url") && !strings.HasSuffix(key, ".token.endpoint")) {
			continue
		}

		switch path := oauth.File(*e.resolved[key]); {
		case path == "":
		case e.defaults.Secrets.closed(path):
			e.message(key, "The token file belongs to the node, and connectors may not read it: keep their tokens in a separate file.")
		case !e.defaults.Secrets.allowed(path):
			e.message(key, "The node's settings do not allow the token file to be read: put it in "+
				strings.Join(e.defaults.Secrets.Paths, " or ")+".")
		default:
			if err := e.checkSecretFile(*e.props[key], path); err != nil {
				e.fail(key, err.Error())
			}
		}
	}
}
