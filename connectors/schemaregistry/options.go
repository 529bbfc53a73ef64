package schemaregistry

import (
	"crypto/tls"
	"fmt"
	"net/url"
	"strings"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/internal/jaas"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/auth/awsid"
	"sluice.io/sluice/internal/auth/oauth"
	"sluice.io/sluice/internal/text/textfile"
)

// options are the addresses and credentials of a registry.
type options struct {
	urls []string
	// apicurio reports whether the URLs are of Apicurio's own API.
	apicurio bool
	// global reports whether the ids in records are Apicurio's global ids and not content ids.
	global bool
	// language is the language of schemas whose registry does not name it.
	language       string
	user, password string
	token          string
	tokens         *oauth.Source   // nil: token, if there is one
	cluster, pool  string          // of Confluent Cloud
	glue           *awsid.Identity // nil: the registry is not that of AWS Glue
	tls            *tls.Config
	proxy          *url.URL
	timeout        time.Duration
}

// ConfigError is the error for an option of a converter.
type ConfigError struct {
	Key     string // without key.converter. or value.converter.
	Problem string // explains the error and the way out, without secrets
}

// Error implements error.
func (e *ConfigError) Error() string { return e.Key + ": " + e.Problem }

func wrong(key, format string, args ...any) error {
	return &ConfigError{Key: key, Problem: fmt.Sprintf(format, args...)}
}

// optionsOf parses the options of a converter.
func optionsOf(c config.Converter) (*options, error) {
	get := func(keys ...string) string {
		for _, k := range keys {
			if v := strings.TrimSpace(c.Options[k]); v != "" {
				return v
			}
		}
		return ""
	}

	o := &options{apicurio: strings.HasPrefix(c.Class, "io.apicurio."), language: languageOf(c.Class), timeout: 10 * time.Second}
	if c.Class == config.GlueAvro {
		return o, o.glueOptions(get)
	}
	key := address(c.Class)
	if err := o.addresses(key, get(key)); err != nil {
		return nil, err
	}

	o.global = !strings.Contains(o.urls[0], "/v3")
	if c.Class != config.ApicurioJSON && get(config.ApicurioUseID) != "" {
		o.global = !strings.EqualFold(get(config.ApicurioUseID), "contentId")
	}
	if err := o.credentials(get); err != nil {
		return nil, err
	}

	ssl := kafka.Properties{}
	for k, v := range c.Options {
		for _, p := range []string{"schema.registry.ssl.", "ssl.", "apicurio.registry.tls.", "apicurio.registry.request.ssl."} {
			if tail, ok := strings.CutPrefix(k, p); ok && ssl["ssl."+tail] == "" {
				ssl["ssl."+tail] = v
			}
		}
	}

	var err error
	o.tls, err = kafka.TLS(ssl)
	if err != nil {
		return nil, fmt.Errorf("TLS of the schema registry: %w", err)
	}

	if host := get("proxy.host", "schema.registry.proxy.host"); host != "" {
		o.proxy, err = url.Parse("http://" + host + ":" + get("proxy.port", "schema.registry.proxy.port"))
		if err != nil {
			return nil, wrong("proxy.host", "the host and port of the proxy are not a valid address")
		}
	}

	return o, o.bearer(get)
}

// languageOf returns the language of the schemas that a converter writes.
func languageOf(class string) string {
	switch {
	case strings.Contains(class, "Protobuf"):
		return "PROTOBUF"
	case strings.Contains(class, "ExtJson"):
		return "KCONNECT"
	case strings.Contains(class, "Json"):
		return "JSON"
	}
	return "AVRO"
}

// addresses parses the URLs. A user and password in one of them are credentials and are never shown.
func (o *options) addresses(key, list string) error {
	if list == "" {
		return wrong(key, "set the URL of the schema registry")
	}

	for _, part := range textfile.List(list) {
		u, err := url.Parse(part)
		if err != nil || u.Host == "" || (u.Scheme != "http" && u.Scheme != "https") {
			shown := part
			if _, host, ok := strings.CutLast(part, "@"); ok {
				shown = "…@" + host
			}
			return wrong(key, "%q is not a URL of a registry: write http://host:port or https://host:port", shown)
		}

		if u.User != nil {
			o.user = u.User.Username()
			o.password, _ = u.User.Password()
			u.User = nil
		}
		o.urls = append(o.urls, strings.TrimRight(u.String(), "/"))
	}

	if len(o.urls) == 0 {
		return wrong(key, "set the URL of the schema registry")
	}
	return nil
}

func (o *options) credentials(get func(...string) string) error {
	if o.apicurio {
		o.user, o.password = get("apicurio.auth.username", "apicurio.registry.auth.username"),
			get("apicurio.auth.password", "apicurio.registry.auth.password")
		return nil
	}

	const basic = "basic.auth.credentials.source"
	source, info := get(basic, "schema.registry."+basic), get("basic.auth.user.info", "schema.registry.basic.auth.user.info")
	switch strings.ToUpper(source) {
	case "", "URL": // Kafka Connect ignores user.info without USER_INFO; whoever sets it wants it used
	case "USER_INFO":
		if info == "" {
			return wrong("basic.auth.user.info", "%s is USER_INFO: set user:password", basic)
		}
	case "SASL_INHERIT":
		return o.inheritSASL(get)
	default:
		return wrong(basic, "it must be one of URL, USER_INFO, SASL_INHERIT")
	}

	if info != "" {
		user, password, ok := strings.Cut(info, ":")
		if !ok {
			return wrong("basic.auth.user.info", "write user:password")
		}
		o.user, o.password = user, password
	}
	return nil
}

// inheritSASL takes the user and the password from the converter's options for SASL.
func (o *options) inheritSASL(get func(...string) string) error {
	const key = "sasl.jaas.config"
	o.user, o.password = get("sasl.username"), get("sasl.password")
	if text := get(key); text != "" && o.user+o.password == "" {
		entry, err := jaas.Parse(text)
		if err != nil {
			return wrong(key, "%v", err)
		}
		o.user, o.password = entry.Options["username"], entry.Options["password"]
	}

	if o.user+o.password == "" {
		return wrong("basic.auth.credentials.source", "SASL_INHERIT needs the converter's own %s with a username and a password, or its "+
			"sasl.username and sasl.password; or use USER_INFO with basic.auth.user.info", key)
	}
	return nil
}
