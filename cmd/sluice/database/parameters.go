package database

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/config"
)

// The properties that a URL sets.
const (
	hostKey           = "database.hostname"
	portKey           = "database.port"
	nameKey           = "database.dbname"
	userKey           = "database.user"
	passwordKey       = "database.password"
	rootCertKey       = "database.sslrootcert"
	certKey           = "database.sslcert"
	privateKeyKey     = "database.sslkey"
	channelBindingKey = "database.channelBinding"
	requireAuthKey    = "database.requireAuth"
)

// interpreter applies the parameters of a URL to a source. Each parameter is honored, ignored with a remark, or refused by name. One
// that asks for security is never ignored.
type interpreter struct {
	*Source
	home string // the user's directory, or empty
	url  *connection
	tls  tlsRequest
	// hosts and ports have an entry for each parameter that names servers.
	hosts, ports []string
	passwordFile string
	ignored      []string
}

// canonical returns the name of a parameter without what differs between drivers: sslMode, ssl-mode and ssl_mode are all sslmode.
func canonical(name string) string {
	return strings.NewReplacer("_", "", "-", "", ".", "").Replace(strings.ToLower(name))
}

var (
	// commonProperties are set by the parameters of both databases, and postgresProperties by those of PostgreSQL.
	commonProperties = map[string]string{
		"user":          userKey,
		"username":      userKey,
		"password":      passwordKey,
		"passwd":        passwordKey,
		"dbname":        nameKey,
		"database":      nameKey,
		"sslrootcert":   rootCertKey,
		"sslca":         rootCertKey,
		"serversslcert": rootCertKey,
		"sslcert":       certKey,
		"sslkey":        privateKeyKey,
	}
	postgresProperties = map[string]string{
		"channelbinding": channelBindingKey,
		"requireauth":    requireAuthKey,
		"sslpassword":    "database.sslpassword",
	}

	// aboutSecurity matches the parameters that are refused unless they are known. It also catches most misspellings of the known ones.
	aboutSecurity = regexp.MustCompile(`ssl|tls|cert|auth|crypt|secur|secret|verif|trust|gss|krb|kerberos|key|pass|pwd|token|cipher|` +
		`channel|binding|requir|peer|role|credential|identity|iam|plugin|mode$`)

	// harmless has the values with which such a parameter asks for nothing that a source does not do. An empty list allows any value.
	harmless = map[string][]string{
		"allowpublickeyretrieval":  {"true", "1"},
		"allownativepasswords":     {"true", "1"},
		"allowcleartextpasswords":  {},
		"allowoldpasswords":        {},
		"allowfallbacktoplaintext": {},
		"authplugin":               {"mysql_native_password", "caching_sha2_password"},
		"secureauth":               {},
		"gssencmode":               {"disable", "prefer", "allow"},
		"gsslib":                   {},
		"krbsrvname":               {},
		"gssdelegation":            {"0"},
		"sslcompression":           {},
		"sslsni":                   {"1"},
		"sslcertmode":              {"allow"},
		"sslminprotocolversion":    {"tlsv1", "tlsv1.1", "tlsv1.2"},
		"sslmaxprotocolversion":    {"tlsv1.3"},
		"enabledtlsprotocols":      tls12,
		"tlsversions":              tls12,
		"tlsversion":               tls12,
		"sqlmode":                  {},
		"poolmode":                 {},
		"preferquerymode":          {},
		"defaultqueryexecmode":     {},
		"readonlymode":             {},
		"escapesyntaxcallmode":     {},
		"foreignkeychecks":         {},
		"passivemode":              {},
		// These select a server or a user, so ignoring them would connect to another one.
		"service":            {""},
		"servicefile":        {""},
		"socketfactory":      {""},
		"cloudsqlinstance":   {""},
		"targetsessionattrs": {"any", "read-write", "primary", "prefer-standby"},
		"targetservertype":   {"any", "primary", "master", "preferprimary", "prefersecondary", "preferslave"},
	}
	tls12 = []string{"tlsv1.2", "tlsv1.2,tlsv1.3", "tlsv1.3,tlsv1.2", "tlsv1,tlsv1.1,tlsv1.2"}

	plainName = regexp.MustCompile(`^[\w.\[\]-]{1,64}$`)
)

func (r *interpreter) interpret() error {
	for _, p := range r.url.parameters {
		if err := r.apply(p); err != nil {
			return err
		}
	}

	if len(r.ignored) > 0 {
		r.remark("these parameters of the URL are ignored, because Sluice sets up its own sessions: %s", strings.Join(r.ignored, ", "))
	}
	r.resolveTLS()
	return r.resolveServers()
}

// value returns the value of a parameter by its canonical name, and whether the URL has it.
func (r *interpreter) value(name string) (string, bool) {
	for _, p := range r.url.parameters {
		if canonical(p.name) == name {
			return p.value, true
		}
	}
	return "", false
}

func (r *interpreter) apply(p parameter) error {
	name := canonical(p.name)
	postgres := r.Kind == config.Postgres
	if known, err := r.applyTLS(name, p); known {
		return err
	}

	switch {
	case commonProperties[name] != "":
		r.set(commonProperties[name], p.value)
	case postgres && postgresProperties[name] != "":
		r.set(postgresProperties[name], p.value)
	case name == "host", name == "socket", name == "unixsocket", name == "socketpath":
		r.hosts = append(r.hosts, p.value)
	case name == "port":
		r.ports = strings.Split(p.value, ",")
	case postgres && name == "hostaddr":
		if _, named := r.value("host"); named || r.url.hosts != "" {
			return refuse(p, "a source connects by host name; keep only one of the two parameters")
		}
		r.hosts = append(r.hosts, p.value)
	case postgres && name == "passfile":
		r.passwordFile = p.value
	case postgres && (name == "schema" || name == "currentschema" || name == "searchpath" || name == "schemasearchpath"):
		r.remark("the parameter %s of the URL is ignored, and the tables of all schemas are read: to read only some, add "+
			"schema.include.list=SCHEMA", p.name)
	case postgres && name == "options" && changesRole.MatchString(p.value):
		return refuse(p, "a source does not switch to another role; connect as that role")
	default:
		return r.ignore(name, p)
	}

	return nil
}

var changesRole = regexp.MustCompile(`(?i)(^|\W|-c)(role|session[_-]authorization)=`)

// ignore passes over a parameter that only concerns an application's driver, and refuses any other.
func (r *interpreter) ignore(name string, p parameter) error {
	if !plainName.MatchString(p.name) || (r.url.user == "" && strings.Contains(p.value, "@")) {
		return errors.New("the URL has a parameter that looks like part of a password: in a password write %3F for ?, %26 for &, and %2F for /")
	}

	values, known := harmless[name]
	switch {
	case known && len(values) > 0 && !slices.Contains(values, strings.ToLower(p.value)):
		return refuse(p, "sources do not support this option; remove it if you do not need it")
	case !known && (strings.Contains(name, "keystore") || strings.Contains(name, "truststore") || name == "sslidentity"):
		return refuse(p, "Java key stores are not supported; use PEM files in sslrootcert, sslcert and sslkey instead")
	case !known && aboutSecurity.MatchString(name):
		return refuse(p, "it may affect security, so it cannot be ignored; correct its name, or remove it if you do not need it")
	}

	r.ignored = append(r.ignored, p.name)
	return nil
}

// refuse names a parameter but not its value, which may be a secret.
func refuse(p parameter, why string) error {
	return fmt.Errorf("the parameter %s of the URL is not supported: %s", p.name, why)
}

// resolveServers sets the host and the port. Several servers become a list of HOST:PORT in database.hostname.
func (r *interpreter) resolveServers() error {
	hosts, ports, err := splitHosts(r.url.hosts)
	if err != nil {
		return err
	}

	if len(r.hosts) > 0 {
		inURL := ports[0]
		hosts, ports = nil, nil
		for entry := range strings.SplitSeq(strings.Join(r.hosts, ","), ",") {
			host, port, err := net.SplitHostPort(entry) // SQLAlchemy repeats host=HOST:PORT
			if err != nil || strings.HasPrefix(entry, "/") {
				host, port = entry, inURL
			}
			hosts = append(hosts, host)
			ports = append(ports, port)
		}
	}

	switch {
	case len(r.ports) == len(hosts):
		ports = r.ports
	case len(r.ports) == 1:
		ports = slices.Repeat(r.ports, len(hosts))
	case len(r.ports) > 0:
		return fmt.Errorf("the URL has %d hosts and %d ports: give one port, or one for each host", len(hosts), len(r.ports))
	}

	var list, escaped []string
	for i, host := range hosts {
		host = cmp.Or(host, "localhost")
		list = append(list, joinAddress(host, ports[i]))
		if strings.HasPrefix(host, "/") {
			host = escapeSocket(host)
		}
		escaped = append(escaped, joinAddress(host, ports[i]))
	}

	if len(hosts) == 1 {
		r.set(hostKey, hosts[0])
		r.set(portKey, ports[0])
	} else {
		r.set(hostKey, strings.Join(list, ","))
	}

	// What is shown to the user names the server and the database, even if only parameters did.
	if r.url.hosts == "" && len(r.hosts) > 0 {
		r.url.hosts = strings.Join(escaped, ",")
	}
	if r.url.path == "" {
		r.url.path = url.PathEscape(r.Config[nameKey])
	}
	return nil
}

func joinAddress(host, port string) string {
	return strings.TrimSuffix(net.JoinHostPort(host, port), ":")
}
