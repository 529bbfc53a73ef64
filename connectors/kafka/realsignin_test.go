package kafka

import (
	"context"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/internal/testkit/idp"
	"sluice.io/sluice/internal/testkit/proc"
)

// session is how long the real broker trusts a connection that has signed in.
const session = 4 * time.Second

// One broker with a listener each for OAuth, Kerberos and client certificates, and with ACLs.
func TestRealSignIn(t *testing.T) {
	kdc := proc.StartKDC(t)
	provider := idp.Start(t, 3*session)
	dir := t.TempDir()
	jwks := "file:" + write(t, string(provider.JWKS()))
	t.Setenv("JAVA_TOOL_OPTIONS", "-XX:TieredStopAtLevel=1 -Djava.security.krb5.conf="+kdc.Conf+
		" -Dorg.apache.kafka.sasl.oauthbearer.allowed.urls="+jwks)
	const bearer, kerberosModule = "listener.name.sasl_ssl.oauthbearer.", "com.sun.security.auth.module.Krb5LoginModule required"
	keytab := func(principal, path string) string {
		return fmt.Sprintf("%s useKeyTab=true storeKey=true keyTab=%q principal=%q;", kerberosModule, path, principal)
	}
	k, s := proc.StartSecureKafka(t, dir,
		fmt.Sprint("connections.max.reauth.ms=", session.Milliseconds()),
		"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:ANONYMOUS",
		"allow.everyone.if.no.acl.found=true",
		"listener.name.sasl_ssl.sasl.enabled.mechanisms=OAUTHBEARER,SCRAM-SHA-512", bearer+"sasl.jaas.config="+oauthModule+";",
		bearer+"sasl.server.callback.handler.class=org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallbackHandler",
		"sasl.oauthbearer.jwks.endpoint.url="+jwks, "sasl.oauthbearer.expected.audience="+idp.Audience,
		"sasl.oauthbearer.expected.issuer="+idp.Issuer,
		"listener.name.sasl_plaintext.sasl.enabled.mechanisms=GSSAPI", "sasl.kerberos.service.name=kafka",
		"listener.name.sasl_plaintext.gssapi.sasl.jaas.config="+keytab("kafka/127.0.0.1@"+proc.Realm, kdc.Keytab(t, "kafka/127.0.0.1")))

	run := func(program string, args ...string) {
		cmd := exec.Command(program, args...)
		cmd.Dir = dir
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", program, err, out)
		}
	}

	run("openssl", "pkcs12", "-export", "-inkey", s.ClientKey, "-in", s.ClientCert, "-passout", "pass:secret", "-out", "key.p12")
	run("openssl", "pkcs8", "-topk8", "-in", s.ClientKey, "-passout", "pass:secret", "-out", "key.pem")
	run("keytool", "-importkeystore", "-srckeystore", "key.p12", "-srcstorepass", "secret", "-destkeystore", "key.jks",
		"-deststoretype", "JKS", "-deststorepass", "secret")

	for _, kind := range []string{"JKS", "PKCS12"} {
		run("keytool", "-importcert", "-noprompt", "-file", s.CA, "-keystore", "trust."+kind, "-storetype", kind, "-storepass", "secret")
	}

	in := func(name string) string { return filepath.Join(dir, name) }
	ssl := Properties{
		"bootstrap.servers":       s.SSL,
		"security.protocol":       "SSL",
		"ssl.truststore.location": in("trust.JKS"),
		"ssl.truststore.password": "secret",
		"ssl.keystore.password":   "secret",
		"ssl.key.password":        "secret",
	}

	sasl := ssl.With(Properties{"bootstrap.servers": s.SASLSSL, "security.protocol": "SASL_SSL", "sasl.mechanism": "OAUTHBEARER"})
	oauth := sasl.With(Properties{
		tokenURLKey: provider.URL,
		jaasKey:     fmt.Sprintf("%s\n  clientId=%q\n  clientSecret=%q;", oauthModule, idp.Client, idp.Secret),
	})

	scram := sasl.With(Properties{"sasl.mechanism": "SCRAM-SHA-512", jaasKey: s.JAAS("scram.ScramLoginModule", s.Password)})
	stale := kdc.Keytab(t, "sluice")
	kerberos := Properties{
		"bootstrap.servers":          s.SASLPlaintext,
		"security.protocol":          "SASL_PLAINTEXT",
		"sasl.mechanism":             "GSSAPI",
		"sasl.kerberos.service.name": "kafka",
		krb5Key:                      kdc.Conf,
		jaasKey:                      keytab("sluice@"+proc.Realm, kdc.Keytab(t, "sluice")),
	}

	ways := map[string]Properties{
		"included": kerberos.With(Properties{krb5Key: write(t, "include "+kdc.Conf+"\n[libdefaults]\ndns_canonicalize_hostname = fallback\n")}),
		"oauth":    oauth,
		"file":     sasl.With(Properties{tokenURLKey: "file://" + rotating(t, provider)}),
		"scram":    scram,
		"kerberos": kerberos,
		"jks":      ssl.With(Properties{"ssl.keystore.location": in("key.jks")}),
		"pkcs12":   ssl.With(Properties{"ssl.keystore.location": in("key.p12"), "ssl.truststore.location": in("trust.PKCS12")}),
		"pem":      ssl.With(Properties{"ssl.key.location": in("key.pem"), "ssl.certificate.location": s.ClientCert}),
	}

	plain, err := kgo.NewClient(kgo.SeedBrokers(k.Addr))
	if err != nil {
		t.Fatal(err)
	}
	defer plain.Close()

	admin, topics := kadm.NewClient(plain), []string{"described", "hidden"}
	for name := range ways {
		topics = append(topics, name, name+"-log")
	}

	for _, acl := range []*kadm.ACLBuilder{
		kadm.NewACLs().Topics("described").Groups("described").Allow("User:" + idp.Client), kadm.NewACLs().Topics("hidden").Allow("User:other"),
	} {
		if _, err := admin.CreateACLs(t.Context(), acl.ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpDescribe)); err != nil {
			t.Fatal(err)
		}
	}

	if _, err := admin.CreateTopics(t.Context(), 1, 1, nil, topics...); err != nil {
		t.Fatal(err)
	}

	t.Run("under load", func(t *testing.T) {
		var all sync.WaitGroup
		for name, p := range ways {
			all.Go(func() {
				if err := load(t.Context(), p, name); err != nil {
					t.Errorf("%s: %v", name, err)
				}
			})
		}

		all.Wait()
		if n := provider.Issued.Load(); n < 2 {
			t.Errorf("%d tokens were issued", n)
		}
	})

	t.Run("wrong settings", func(t *testing.T) {
		refusedWith(t, dialError(t, oauth.With(Properties{"sasl.oauthbearer.client.credentials.client.secret": "planted"})), "client.secret")
		refusedWith(t, dialError(t, oauth.With(Properties{"sasl.oauthbearer.scope": "other"})), "audience", "sasl.oauthbearer.scope")
		refusedWith(t, dialError(t, scram.With(Properties{jaasKey: s.JAAS("scram.ScramLoginModule", "planted")})), "password in sasl.jaas.config")
		refusedWith(t, dialError(t, kerberos.With(Properties{jaasKey: keytab("sluice", stale)})), "current keys", "keyTab")
		refusedWith(t, dialError(t, kerberos.With(Properties{"sasl.kerberos.service.name": "other"})), "sasl.kerberos.service.name")
		says(t, dialError(t, kerberos.With(Properties{jaasKey: keytab("other", stale)})), "no key of other@", "sluice@"+proc.Realm)
	})

	t.Run("missing rights", func(t *testing.T) {
		c, err := Dial(t.Context(), oauth, Options{})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()

		ctx := t.Context()
		_, err = c.Topics(ctx, "hidden")
		refusedWith(t, err, "Describe", "topic hidden")
		_, err = c.CheckLog(ctx, "hidden")
		refusedWith(t, err, "DescribeConfigs and Create")
		_, err = c.Read("hidden", 0, 0, "").Next(context10(t))
		refusedWith(t, err, "Read permission on the topic hidden")
		_, err = c.Read("described", 0, 0, "").Next(context10(t))
		refusedWith(t, err, "Read permission on the topic described")
		refusedWith(t, c.Produce(ctx, []connectors.Record{{Topic: "described"}}), "Write permission on the topic described")
		refusedWith(t, c.ProduceEverywhere(ctx, []connectors.Record{{Topic: "described"}}), "Write permission on the topic described")
		refusedWith(t, c.MirrorOffsets(ctx, "described", map[string]map[int32]int64{"oauth": {0: 1}}), "Read permission on the group described")
		l := c.Log("described", 0, "id")
		defer l.Close()

		_, err = l.TakeOver(ctx)
		refusedWith(t, err, "Write permission", "described")
	})
}

// rotating returns a file whose token is replaced before it expires.
func rotating(t *testing.T, provider *idp.Provider) string {
	path := write(t, provider.Token(idp.Audience, 3*session))
	var writer sync.WaitGroup
	t.Cleanup(writer.Wait)
	writer.Go(func() {
		for delay.Sleep(t.Context(), time.Second) {
			if os.WriteFile(path+".new", []byte(provider.Token(idp.Audience, 3*session)), 0o600) != nil || os.Rename(path+".new", path) != nil {
				t.Error("the token was not replaced")
			}
		}
	})
	return path
}

// load uses each kind of connection for several sessions. A broker closes those that do not sign in again.
func load(ctx context.Context, p Properties, topic string) error {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	c, err := Dial(ctx, p, Options{DialTimeout: time.Minute})
	if err != nil {
		return err
	}
	defer c.Close()
	r, l := c.Read(topic, 0, 0, ""), c.Log(topic+"-log", 0, topic)
	defer l.Close()

	barrier, err := l.TakeOver(ctx)
	if err != nil {
		return err
	}

	var end int64
	round := func() error {
		records := make([]connectors.Record, 50)
		for i := range records {
			records[i] = connectors.Record{Topic: topic, Value: fmt.Append(nil, end+int64(i))}
		}

		if err := c.Produce(ctx, records); err != nil {
			return err
		}
		if err := l.Append(ctx, barrier+1+end, records); err != nil {
			return err
		}

		for stop := end + int64(len(records)); end < stop; {
			b, err := r.Next(ctx)
			if err != nil {
				return fmt.Errorf("%w (%s)", err, r.Trouble())
			}

			for _, rec := range b.Records {
				if string(rec.Value) != fmt.Sprint(end) {
					return fmt.Errorf("record %d is %s", end, rec.Value)
				}
				end++
			}
		}

		_, err := c.Topics(ctx, topic)
		return err
	}
	if err := round(); err != nil {
		return err
	}

	c.dialer.mu.Lock()
	first := maps.Clone(c.dialer.open)
	c.dialer.mu.Unlock()
	for start := time.Now(); time.Since(start) < 4*session; time.Sleep(20 * time.Millisecond) {
		if err := round(); err != nil {
			return err
		}
	}

	c.dialer.mu.Lock()
	defer c.dialer.mu.Unlock()
	for conn := range c.dialer.open {
		if _, ok := first[conn]; !ok {
			return fmt.Errorf("a connection was replaced within %d records", end)
		}
	}
	return nil
}
