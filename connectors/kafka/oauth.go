package kafka

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/IBM/sarama"

	"sluice.io/sluice/internal/auth/oauth"
)

const (
	tokenURLKey      = "sasl.oauthbearer.token.endpoint.url"
	loginHandlerKey  = "sasl.login.callback.handler.class"
	clientHandlerKey = "sasl.client.callback.handler.class"
	retrieverKey     = "sasl.oauthbearer.jwt.retriever.class"
)

// oauthClasses are the classes of Java whose work this package does, without their packages.
var oauthClasses = map[string][]string{
	loginHandlerKey:  {"OAuthBearerLoginCallbackHandler", "JaasClientOauthLoginCallbackHandler"}, // the second is Strimzi's
	clientHandlerKey: {"OAuthBearerSaslClientCallbackHandler"},
	retrieverKey:     {"DefaultJwtRetriever", "ClientCredentialsJwtRetriever", "FileJwtRetriever"},
}

// oauth configures OAUTHBEARER with the names of Java's client, of librdkafka and of Strimzi.
func (r *propertyReader) oauth(options map[string]string) *login {
	for _, key := range []string{loginHandlerKey, clientHandlerKey, retrieverKey} {
		if class, _ := r.first(key); class != "" && !slices.Contains(oauthClasses[key], class[strings.LastIndexByte(class, '.')+1:]) {
			r.fail(key, "Sluice cannot run this class; remove the property, and set %s to a token endpoint or to a file with a token", tokenURLKey)
		}
	}

	r.oneOf("sasl.oauthbearer.method", "oidc", "oidc")
	const prefix = "sasl.oauthbearer."
	c := oauth.Config{
		Audience:  options["oauth.audience"],
		URLEncode: r.oneOf(prefix+"header.urlencode", "false", "true", "false") == "true",
		Timeout:   time.Duration(r.number("sasl.login.read.timeout.ms", 10_000, 100, 600_000)) * time.Millisecond,
	}

	c.URL, c.URLKey = r.option([]string{tokenURLKey}, options, "oauth.token.endpoint.uri")
	if c.URLKey != tokenURLKey && oauth.File(c.URL) != "" { // the limits for the files of connectors apply to the property
		r.fail(jaasKey, "specify a token file in the property %s", tokenURLKey)
	}

	c.ClientID, c.IDKey = r.option([]string{prefix + "client.credentials.client.id", prefix + "client.id"}, options,
		"clientId", "oauth.client.id")
	c.Secret, c.SecretKey = r.option([]string{prefix + "client.credentials.client.secret", prefix + "client.secret"}, options,
		"clientSecret", "oauth.client.secret")
	c.Scope, _ = r.option([]string{prefix + "scope"}, options, "scope", "oauth.scope")
	ssl := Properties{}
	for name, v := range options {
		name = strings.TrimPrefix(name, "oauth.")
		if strings.HasPrefix(name, "ssl.") {
			ssl[name] = v
		}
	}

	var err error
	c.TLS, err = TLS(ssl)
	if err != nil {
		r.fail(jaasKey, "its option %v", err)
	}

	extensions := r.extensions(options)
	source, wrong := oauth.New(c)
	if wrong != nil {
		if option, ok := strings.CutSuffix(wrong.Key, " in "+jaasKey); ok {
			r.fail(jaasKey, "its option %s: %s", option, wrong.Problem)
		} else {
			r.fail(wrong.Key, "%s", wrong.Problem)
		}
		return nil
	}

	return &login{
		token: func(ctx context.Context) (*sarama.AccessToken, error) {
			token, err := source.Token(ctx)
			if err != nil {
				if strings.Contains(err.Error(), "x509:") {
					err = fmt.Errorf(`%w; specify its CA with the option ssl.truststore.location="…" in %s`, err, jaasKey)
				}
				return nil, &loginError{err, errors.Is(err, oauth.ErrRefused)}
			}
			return &sarama.AccessToken{Token: token, Extensions: extensions}, nil
		},
		refused: func() string {
			source.Forget()
			return source.Origin() + " must have the issuer, audience and scope that the broker expects (sasl.oauthbearer.scope)"
		},
	}
}

// extension is the syntax of name=value in RFC 7628, section 3.1.
var extension = regexp.MustCompile(`^[A-Za-z]+=[ -~]+$`)

// extensions returns what is sent with the token, such as the cluster and the identity pool for Confluent Cloud.
func (r *propertyReader) extensions(options map[string]string) map[string]string {
	out := map[string]string{}
	add := func(key, name, value string) {
		if name == "auth" || !extension.MatchString(name+"="+value) {
			r.fail(key, "the extension %q must have a name of letters other than auth, and a value in ASCII", name)
		}
		out[name] = value
	}

	for option, value := range options {
		for _, prefix := range []string{"extension_", "oauth.sasl.extension."} {
			if name, ok := strings.CutPrefix(option, prefix); ok {
				add(jaasKey, name, value)
			}
		}
	}

	if list, key := r.first("sasl.oauthbearer.extensions"); list != "" {
		for pair := range strings.SplitSeq(list, ",") {
			name, value, _ := strings.Cut(strings.TrimSpace(pair), "=")
			add(key, name, value)
		}
	}
	return out
}
