package schemaregistry

import (
	"fmt"
	"net/http"
	"strings"

	"sluice.io/sluice/internal/auth/oauth"
)

// bearer parses the options for tokens. It needs o.tls, which applies to the identity provider too.
func (o *options) bearer(get func(...string) string) error {
	c := oauth.Config{TLS: o.tls, Timeout: o.timeout}
	if o.apicurio {
		option := func(name string) string { return get(name, strings.Replace(name, ".auth.", ".registry.auth.", 1)) } // of version 3
		c.URLKey = "apicurio.auth.service.token.endpoint"
		c.IDKey = "apicurio.auth.client.id"
		c.SecretKey = "apicurio.auth.client.secret"
		c.URL = option(c.URLKey)
		c.ClientID = option(c.IDKey)
		c.Secret = option(c.SecretKey)
		c.Scope = option("apicurio.auth.client.scope")
		if c.URL == "" { // without it the other options have no effect
			return nil
		}
		return o.tokensFrom(c)
	}

	option := func(name string) string { return get(name, "schema.registry."+name) }
	o.cluster, o.pool = option("bearer.auth.logical.cluster"), option("bearer.auth.identity.pool.id")
	c.URLKey = "bearer.auth.issuer.endpoint.url"
	c.IDKey = "bearer.auth.client.id"
	c.SecretKey = "bearer.auth.client.secret"
	c.URL = option(c.URLKey)
	c.ClientID = option(c.IDKey)
	c.Secret = option(c.SecretKey)
	c.Scope = option("bearer.auth.scope")

	const source = "bearer.auth.credentials.source"
	switch strings.ToUpper(option(source)) {
	case "", "STATIC_TOKEN":
		o.token = option("bearer.auth.token")
		return nil
	case "OAUTHBEARER":
		return o.tokensFrom(c)
	}

	return wrong(source, "set it to OAUTHBEARER with %s, or to STATIC_TOKEN with bearer.auth.token", c.URLKey)
}

func (o *options) tokensFrom(c oauth.Config) error {
	var bad *oauth.SettingError
	o.tokens, bad = oauth.New(c)
	if bad != nil {
		return wrong(bad.Key, "%s", bad.Problem)
	}
	return nil
}

// authorize adds the credentials to a request.
func (o *options) authorize(req *http.Request) (err error) {
	token := o.token
	if o.tokens != nil {
		token, err = o.tokens.Token(req.Context())
		if err != nil {
			return err
		}
	}

	if token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	} else if o.user != "" {
		req.SetBasicAuth(o.user, o.password)
	}

	if o.cluster != "" {
		req.Header.Set("Target-Sr-Cluster", o.cluster)
	}
	if o.pool != "" {
		req.Header.Set("Confluent-Identity-Pool-Id", o.pool)
	}
	return nil
}

// tokenRefused returns the error for an answer that refuses a token of the identity provider, or nil.
func (o *options) tokenRefused(base string, resp *http.Response) error {
	switch {
	case o.tokens == nil:
	case resp.StatusCode == http.StatusUnauthorized:
		o.tokens.Forget()
		return fmt.Errorf("%s answers %s; %s must have the issuer, audience and scope that the registry expects", base, resp.Status,
			o.tokens.Origin())
	case resp.StatusCode == http.StatusForbidden:
		o.tokens.Forget() // rights may be part of the token
		return fmt.Errorf("%s answers %s; %s needs permission to read schemas", base, resp.Status, o.tokens.Origin())
	}

	return nil
}
