package kafka

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/IBM/sarama"
	krb5 "github.com/jcmturner/gokrb5/v8/config"
	"github.com/jcmturner/gokrb5/v8/keytab"
	"github.com/jcmturner/gokrb5/v8/krberror"

	"sluice.io/sluice/connectors/kafka/internal/krb5conf"
	"sluice.io/sluice/internal/sys/guard"
)

// krb5Key is a system property in Java, and a property of the client here.
const krb5Key = "java.security.krb5.conf"

// kerberos configures GSSAPI with a keytab. Sarama reads the keytab and gets a ticket each time that it signs in, so
// there is nothing to renew.
func (r *propertyReader) kerberos(c *sarama.GSSAPIConfig, options map[string]string) *login {
	principal, principalKey := r.option([]string{"sasl.kerberos.principal"}, options, "principal")
	path, pathKey := r.option([]string{"sasl.kerberos.keytab"}, options, "keyTab")
	service, serviceKey := r.option([]string{"sasl.kerberos.service.name"}, options, "serviceName")
	if principal == "" || path == "" {
		r.fail(jaasKey, `GSSAPI needs a keytab: com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true keyTab="/path" `+
			`principal="name@REALM";`)
		return nil
	}

	conf, _ := r.first(krb5Key)
	*c = sarama.GSSAPIConfig{
		AuthType:           sarama.KRB5_KEYTAB_AUTH,
		KeyTabPath:         strings.TrimPrefix(path, "file:"),
		ServiceName:        cmp.Or(service, "kafka"),
		KerberosConfigPath: cmp.Or(conf, os.Getenv("KRB5_CONFIG"), "/etc/krb5.conf"),
		DisablePAFXFAST:    true, // Active Directory does not negotiate it
	}

	if _, err := os.Stat(c.KerberosConfigPath); err != nil {
		r.fail(krb5Key, "specify the krb5.conf that defines the realm and its KDC: %v", err)
		return nil
	}

	conf = c.KerberosConfigPath // Dial may replace it with a copy
	realms, err := krb5conf.Read(conf)
	if err != nil {
		r.fail(krb5Key, "%v; correct that, or specify another krb5.conf", err)
		return nil
	}

	c.Username, c.Realm, _ = strings.CutLast(principal, "@")
	c.Realm = cmp.Or(c.Realm, realms.LibDefaults.DefaultRealm)
	principal = c.Username + "@" + c.Realm
	if !realms.LibDefaults.DNSLookupKDC && !slices.ContainsFunc(realms.Realms, func(x krb5.Realm) bool { return x.Realm == c.Realm }) {
		r.fail(krb5Key, "%s has no KDC for the realm of %s (%s); add it under [realms]", c.KerberosConfigPath, principal, principalKey)
	}

	if err := checkKeytab(c.KeyTabPath, principal); err != nil {
		key := pathKey
		if r.p[key] == "" {
			key = jaasKey
		}
		r.fail(key, "the keytab %s %v", c.KeyTabPath, err)
	}

	return &login{
		open: func() (release func(), err error) {
			c.KerberosConfigPath, release, err = realms.File()
			if err != nil {
				return nil, fmt.Errorf("write a plain copy of %s: %w; set TMPDIR to a writable directory", conf, err)
			}
			return release, nil
		},
		refused: func() string {
			return fmt.Sprintf("the broker must have the current key of %s/HOST (%s), and a rule for %s", c.ServiceName, serviceKey, principal)
		},
		failed: func(err error) *loginError {
			if _, ok := errors.AsType[krberror.Krberror](err); !ok {
				return nil
			}
			way, final := fmt.Sprintf("the KDC that %s names must be reachable", conf), true
			says := func(texts ...string) bool {
				return slices.ContainsFunc(texts, func(t string) bool { return strings.Contains(err.Error(), t) })
			}

			switch {
			case says("KDC_ERR_S_PRINCIPAL_UNKNOWN"):
				way = fmt.Sprintf("the broker's principal is not %s/HOST, with the host that it advertises; correct %s", c.ServiceName, serviceKey)
			case says("KDC_ERR_C_PRINCIPAL_UNKNOWN", "KDC_ERR_CLIENT_REVOKED"):
				way = fmt.Sprintf("the KDC does not accept %s; correct %s", principal, principalKey)
			case says("KDC_ERR_PREAUTH_FAILED", "KDC_ERR_KEY_EXPIRED", krberror.DecryptingError, krberror.EncryptingError):
				way = fmt.Sprintf("export the current keys of %s to %s (%s)", principal, c.KeyTabPath, pathKey)
			case says("KRB_AP_ERR_SKEW", "clock skew"):
				way, final = "correct the clock of this machine or of the KDC", false
			default:
				final = false
			}

			return &loginError{fmt.Errorf("no Kerberos ticket: %w; %s", err, way), final}
		},
	}
}

// checkKeytab returns why a keytab is of no use for a principal.
func checkKeytab(path, principal string) error {
	b, err := os.ReadFile(path)
	if err != nil {
		return fmt.Errorf("cannot be read: %w", err)
	}
	table := keytab.New()
	if guard.Do(func() error { return table.Unmarshal(b) }) != nil { // errors quote the keys
		return errors.New("is damaged or is not a keytab; export it again with ktadd or ktpass")
	}

	var has []string
	for _, e := range table.Entries {
		has = append(has, strings.Join(e.Principal.Components, "/")+"@"+e.Principal.Realm)
	}
	if slices.Contains(has, principal) {
		return nil
	}
	slices.Sort(has)
	return fmt.Errorf("has no key of %s; set the principal to one of: %s", principal, strings.Join(slices.Compact(has), ", "))
}
