package config

import (
	"cmp"
	"fmt"
	"maps"
	"net"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"sluice.io/sluice/internal/auth/oauth"
)

// Own describes the credentials of a node. Connectors inherit them, but may send them only to the addresses in the node's settings.
// Those of registries are in the converters of Defaults.
type Own struct {
	// Kafka has the node's client properties.
	Kafka map[string]string
	// Hosts are further places to which they may go: host, host:port or *.domain.
	Hosts []string
	// Lakes are the URLs of the lakes in the node's settings, whose endpoints may get its cloud credentials.
	Lakes []string
	// IdentityFiles are the files and directories with the node's cloud credentials and the tokens of its service account.
	IdentityFiles []string
	// DefaultPaths replace an empty Secrets.Paths for the secrets that a request adds.
	DefaultPaths []string
	// Declared are the configurations that a mirror's settings give to its connectors.
	Declared []map[string]string
}

// Stray is a key of a connector that sends credentials of the node to an address that is not the node's.
type Stray struct {
	Key string
	// Hosts are the addresses. It is empty if they cannot be shown or cannot be told.
	Hosts []string
	// Inherited are the keys that the connector must set to have credentials of its own. It is empty if that does not help.
	Inherited []string
	// What names the credentials.
	What string
}

// WayOut returns what makes the configuration acceptable.
func (s Stray) WayOut() string {
	text := "add " + cmp.Or(strings.Join(s.Hosts, ","), "its host") + " to access.credentials.hosts in the settings of the nodes"
	if len(s.Inherited) > 0 {
		text += ", or give the connector its own " + strings.Join(s.Inherited, " and ") + s.without()
	}
	return text
}

// without returns the advice for an address that asks for no credentials. A Kafka client refuses empty ones.
func (s Stray) without() string {
	kind, _, isKafka := strings.Cut(s.Key, ".override.")
	if !isKafka {
		return " (empty if it needs none)"
	}
	protocols := "PLAINTEXT or SSL"
	if slices.ContainsFunc(s.Inherited, func(k string) bool { return strings.HasPrefix(k, kind+".override.ssl.") }) {
		protocols = "PLAINTEXT" // SSL would use the node's key
	}
	return " (for a broker that asks for none, set " + kind + ".override.security.protocol to " + protocols + ")"
}

// Strays returns the keys for which a configuration would be refused if it were new.
func Strays(props map[string]string, d Defaults) []Stray {
	p := d.registry().Connector(props["connector.class"])
	if p == nil || d.Secrets.Own == nil {
		return nil
	}
	m := make(map[string]*string, len(props))
	for k, v := range props {
		m[k] = &v
	}
	return evaluate(p, m, d.ForTasks()).strays()
}

// keepOwn refuses a new configuration that would give away the node's credentials.
func (e *evaluation) keepOwn() {
	if e.defaults.Secrets.Own == nil || e.defaults.accepted {
		return
	}
	for _, s := range e.strays() {
		e.message(s.Key, s.Key+" would send "+s.What+" to an address that is not in the node's settings: "+s.WayOut())
	}

	for _, key := range slices.Sorted(maps.Keys(e.props)) {
		if e.props[key] == nil {
			continue
		}
		e.checkKeyFiles(key)

		for _, ref := range reference.FindAllStringSubmatch(*e.props[key], -1) {
			if e.refersToOwn(ref[1], ref[2]) {
				e.message(key, fmt.Sprintf("%s refers to %s, a credential of the node: keep the connector's secret in a separate variable or file",
					key, ref[0]))
			}
		}
	}
}

// refersToOwn reports whether a reference names a variable or a file from which the node takes a credential.
func (e *evaluation) refersToOwn(provider, arg string) bool {
	if provider == "env" {
		name := strings.ToLower(strings.ReplaceAll(arg, "_", "."))
		value, _ := e.defaults.Secrets.lookup(provider, arg)
		return slices.ContainsFunc([]string{"sluice.kafka.", "sluice.key.converter.", "sluice.value.converter."}, func(prefix string) bool {
			key, ok := strings.CutPrefix(name, prefix)
			return ok && isCredential(key, value)
		})
	}

	i := strings.LastIndexByte(arg, ':')
	if i < 0 {
		return false
	}
	if provider == "directory" {
		return e.ownFile(arg[:i] + "/" + arg[i+1:])
	}
	return e.ownFile(arg[:i])
}

// namesKeyFile reports whether a property is the path of a private key.
func namesKeyFile(key string) bool {
	return strings.HasSuffix(key, "keystore.location") || strings.HasSuffix(key, "key.location") || strings.HasSuffix(key, ".keytab")
}

var keyFileOption = regexp.MustCompile(`(?:keyTab|keystore\.location)\s*=\s*["']?(?:file:)?([^"';\s]+)`)

// keyFiles returns the files with keys or tokens that a property names.
func keyFiles(key, value string) (files []string) {
	switch {
	case namesKeyFile(key):
		files = append(files, strings.TrimPrefix(strings.TrimSpace(value), "file:"))
	case namesAddress(key):
		files = append(files, oauth.File(value))
	case key == jaasConfig:
		for _, option := range keyFileOption.FindAllStringSubmatch(value, -1) {
			files = append(files, option[1])
		}
	}

	return slices.DeleteFunc(files, func(path string) bool { return path == "" })
}

// ownFile reports whether the node's settings name a file with a key or a token.
func (e *evaluation) ownFile(path string) bool {
	var files []string
	for _, props := range []map[string]string{e.defaults.Secrets.Own.Kafka, e.defaults.key().Options, e.defaults.value().Options} {
		for k, v := range props {
			files = append(files, keyFiles(k, v)...)
		}
	}
	return Secrets{Closed: files}.closed(path)
}

// isCredential reports whether a property of a Kafka client or of a converter proves who the client is.
func isCredential(key, value string) bool {
	switch {
	case strings.TrimSpace(value) == "":
		return false
	case len(keyFiles(key, value)) > 0:
		return true
	case namesAddress(key):
		return strings.Contains(value, "@")
	case strings.HasSuffix(key, ".source"), strings.HasSuffix(key, ".id"), strings.Contains(key, "truststore"),
		strings.HasSuffix(key, "keystore.password"), strings.HasSuffix(key, "key.password"): // these are never sent, or are no secret
		return false
	}

	return SecretName(key)
}

func namesAddress(key string) bool {
	key = strings.ToLower(key)
	return key == "bootstrap.servers" || strings.HasSuffix(key, "url") || strings.HasSuffix(key, "endpoint") ||
		strings.HasSuffix(key, "proxy.host")
}

// hostsOf returns the addresses in a property, as host:port or host. One that cannot be parsed is "", which is nobody's.
func hostsOf(key, value string) (hosts []string) {
	if !namesAddress(key) || oauth.File(value) != "" {
		return nil
	}

	for part := range strings.SplitSeq(strings.ToLower(value), ",") {
		part = strings.TrimSpace(part)
		switch {
		case part == "":
		case key == "bootstrap.servers" || strings.HasSuffix(key, "proxy.host"):
			if _, rest, ok := strings.Cut(part, "://"); ok && key == "bootstrap.servers" { // PLAINTEXT://host:port
				part = rest
			}
			if strings.ContainsAny(part, "/@?#") {
				part = ""
			}
			hosts = append(hosts, part)
		default:
			u, err := url.Parse(part)
			if err != nil {
				u = &url.URL{}
			}
			if port := map[string]string{"http": "80", "https": "443"}[u.Scheme]; u.Port() == "" && u.Host != "" {
				u.Host += ":" + port
			}
			hosts = append(hosts, u.Host)
		}
	}

	return hosts
}

// allows reports whether Hosts has an address.
func (o *Own) allows(address string) bool {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		host = address
	}

	return address != "" && slices.ContainsFunc(o.Hosts, func(allowed string) bool {
		allowed = strings.ToLower(allowed)
		if domain, ok := strings.CutPrefix(allowed, "*"); ok {
			return (domain == "" || domain[0] == '.') && (strings.HasSuffix(host, domain) || strings.HasSuffix(address, domain))
		}
		return allowed == address || allowed == host
	})
}

// client is a Kafka client or a converter of a connector.
type client struct {
	prefix    string            // of its keys in the connector
	node, own map[string]string // properties of the node, and those that the connector puts over them
	inherits  bool
	// uses reports whether a credential has an effect with the other properties.
	uses func(key string) bool
	// aws is set if the client signs in with the node's identity at AWS, which needs no setting.
	aws bool
}

func (c client) get(key string) string {
	if v, ok := c.own[key]; ok || !c.inherits {
		return strings.TrimSpace(v)
	}
	return strings.TrimSpace(c.node[key])
}

const jaasConfig = "sasl.jaas.config"

func (e *evaluation) strays() (out []Stray) {
	for _, kind := range []string{"consumer", "producer", "admin"} {
		c := client{prefix: kind + ".override.", node: e.defaults.Secrets.Own.Kafka, own: e.under(kind + ".override."), inherits: true}
		protocol := strings.ToUpper(c.get("security.protocol"))
		sasl := strings.HasPrefix(protocol, "SASL")
		c.uses = func(key string) bool {
			return (strings.HasPrefix(key, "ssl.") && strings.HasSuffix(protocol, "SSL")) ||
				(strings.HasPrefix(key, "sasl.") && sasl && (key != "sasl.password" || c.get(jaasConfig) == ""))
		}

		mechanism := strings.ToUpper(cmp.Or(c.get("sasl.mechanism"), c.get("sasl.mechanisms")))
		handlers := c.get("sasl.login.callback.handler.class") + c.get("sasl.client.callback.handler.class")
		c.aws = sasl && (mechanism == "AWS_MSK_IAM" || (mechanism == "OAUTHBEARER" && strings.Contains(handlers, "amazon")))
		out = append(out, e.straysOf(c)...)

		// Without the property the token endpoint is an option of sasl.jaas.config, and gets the secret of the node's client.
		secrets := slices.DeleteFunc(e.inherited(c), func(k string) bool { return !strings.HasSuffix(k, "client.secret") })
		if len(secrets) > 0 && c.own[jaasConfig] != "" && c.get("sasl.oauthbearer.token.endpoint.url") == "" &&
			!slices.Contains(e.defaults.Secrets.Own.Hosts, "*") {
			out = append(out, Stray{Key: c.prefix + jaasConfig, Hosts: []string{"*"}, Inherited: secrets, What: "the node's own credentials"})
		}
	}

	for name, node := range map[string]Converter{"key.converter": e.defaults.key(), "value.converter": e.defaults.value()} {
		out = append(out, e.straysOf(client{
			prefix:   name + ".",
			node:     node.Options,
			own:      e.under(name + "."),
			inherits: e.props[name] == nil,
			uses:     func(string) bool { return true },
			aws:      e.converterOf(name, KindConverter, node).Class == GlueAvro,
		})...)
	}

	out = append(out, e.catalogStrays()...)
	slices.SortFunc(out, func(a, b Stray) int { return strings.Compare(a.Key, b.Key) })
	return out
}

// inherited returns the keys through which a client has credentials of the node: those that the connector does not set, and those
// in which it names a file of the node.
func (e *evaluation) inherited(c client) (keys []string) {
	for k, v := range c.node {
		if _, set := c.own[k]; c.inherits && !set && isCredential(k, v) && c.uses(k) {
			keys = append(keys, c.prefix+k)
		}
	}

	for k, v := range c.own {
		if c.uses(k) && slices.ContainsFunc(keyFiles(k, v), e.ownFile) {
			keys = append(keys, c.prefix+k)
		}
	}
	slices.Sort(keys)
	return keys
}

func (e *evaluation) straysOf(c client) (out []Stray) {
	s := Stray{Inherited: e.inherited(c), What: "the node's own credentials"}
	if c.aws {
		s = Stray{What: "a signature of the node's identity at AWS"}
	} else if len(s.Inherited) == 0 {
		return nil
	}

	var known []string
	for _, props := range []map[string]string{c.node, e.defaults.key().Options, e.defaults.value().Options} {
		for k, v := range props {
			known = append(known, hostsOf(k, v)...)
		}
	}

	for k, v := range c.own {
		s.Key = c.prefix + k
		s.Hosts = slices.DeleteFunc(hostsOf(k, v), func(h string) bool {
			return (h != "" && slices.Contains(known, h)) || e.defaults.Secrets.Own.allows(h)
		})
		if len(s.Hosts) == 0 {
			continue
		}
		if HasReference(*e.props[s.Key]) || slices.Contains(s.Hosts, "") {
			s.Hosts = nil
		}
		out = append(out, s)
	}

	return out
}
