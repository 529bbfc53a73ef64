package config

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

func pairs(text string) map[string]string {
	m := map[string]string{}
	for word := range strings.FieldsSeq(text) {
		k, v, _ := strings.Cut(word, "=")
		m[k] = v
	}
	return m
}

func sinkWith(text string) map[string]string {
	props := pairs("name=c connector.class=LakehouseSink topics=t lake.url=s3://lake")
	maps.Copy(props, pairs(text))
	return props
}

func TestOwnCredentialsStayAtHome(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "token"), []byte("hush"), 0o600); err != nil {
		t.Fatal(err)
	}

	const (
		plain  = "security.protocol=SASL_SSL sasl.mechanism=PLAIN sasl.username=u sasl.password=hush"
		oauth  = "security.protocol=SASL_SSL sasl.mechanism=OAUTHBEARER sasl.oauthbearer.client.secret=hush "
		mutual = "security.protocol=SSL ssl.keystore.location=DIR/token ssl.keystore.password=hush"
		file   = "security.protocol=SASL_SSL sasl.mechanism=OAUTHBEARER sasl.oauthbearer.token.endpoint.url=file://DIR/token"
		away   = "C.bootstrap.servers=other.test:9092 "
	)

	for _, c := range []struct{ node, connector, refused string }{
		{plain, "C.fetch.min.bytes=2", ""},
		{plain, "C.bootstrap.servers=SASL_SSL://Own.test:9092", ""},
		{plain, "C.bootstrap.servers=b1.listed.test:1,exact.test:2", ""},
		{plain, away, "add other.test:9092 to access.credentials.hosts"},
		{plain, "C.bootstrap.servers=own.test:9093", "own.test:9093"},
		{plain, "C.bootstrap.servers=exact.test:3,unlisted.test:1", "exact.test:3,unlisted.test:1"},
		{plain, "producer.override.bootstrap.servers=own.test:9092,other.test:1", "its own producer.override.sasl.password"},
		{plain, "admin.override.bootstrap.servers=other.test:1 C.sasl.password=mine", "admin.override"},
		{plain, away + "C.sasl.username=me", "sasl.password"},
		{plain, away + "C.sasl.password=mine", ""},
		{plain, away + "C.sasl.jaas.config=mine", ""},
		{plain, away, "set consumer.override.security.protocol to PLAINTEXT or SSL)"},
		{plain, away + "C.security.protocol=PLAINTEXT", ""},
		{plain, away + "C.security.protocol=SSL", ""},
		{plain, away + "C.sasl.password=${env:SLUICE_KAFKA_SASL_PASSWORD}", "a credential of the node"},
		{plain, away + "C.sasl.password= C.sasl.mechanism=aws_msk_iam", "identity at AWS"},
		{"", away, ""},
		{mutual, away, "ssl.keystore.location"},
		{mutual, away + "C.ssl.keystore.location=DIR/./token", "ssl.keystore.location"},
		{mutual, away + "C.security.protocol=PLAINTEXT", ""},
		{oauth, away + "C.sasl.oauthbearer.client.secret= C.sasl.login.callback.handler.class=software.amazon.Handler", "identity at AWS"},
		{mutual, away + "C.ssl.keystore.location=/mine", ""},
		{"security.protocol=SASL_SSL sasl.mechanism=GSSAPI sasl.kerberos.keytab=/k", away, "keytab"},
		{file, away, "token.endpoint.url"},
		{file, "C.client.id=${directory:DIR:token}", "a credential of the node"},
		{oauth + "sasl.oauthbearer.token.endpoint.url=https://id.test/a", "C.sasl.oauthbearer.token.endpoint.url=https://id.test:443/b", ""},
		{oauth, "C.sasl.oauthbearer.token.endpoint.url=https://other.test/b", "other.test:443"},
		{oauth, "C.sasl.jaas.config=mine", "client.secret"},
		{"", "V.schema.registry.url=http://registry.test:8081/other", ""},
		{"", "V.schema.registry.url=http://registry.test:8081'@other.test", "other.test:80"},
		{"", "V.proxy.host=other.test", "value.converter.basic.auth.user.info"},
		{"", "V.schema.registry.url=http://other.test V.basic.auth.user.info=me:mine", ""},
		{"", "value.converter=AvroConverter V.schema.registry.url=http://other.test", ""},
		{"", "value.converter=" + GlueAvro + " V.endpoint=http://other.test", "identity at AWS"},
	} {
		spell := strings.NewReplacer("DIR", dir, "C.", "consumer.override.", "V.", "value.converter.").Replace
		d := Defaults{
			ValueConverter: Converter{AvroConverter, pairs("schema.registry.url=http://registry.test:8081 basic.auth.user.info=u:hush")},
			Secrets: Secrets{
				Lookup: func(string) (string, bool) { return "hush", true },
				Own:    &Own{Kafka: pairs("bootstrap.servers=own.test:9092 " + spell(c.node)), Hosts: []string{"*.listed.test", "exact.test:2"}},
			},
		}

		props := sinkWith(spell(c.connector))
		_, err := Parse(props, d)
		if got := fmt.Sprint(err); (err == nil) != (c.refused == "") || !strings.Contains(got, c.refused) || strings.Contains(got, "hush") {
			t.Errorf("%s with %s: %v; want %q", c.node, c.connector, err, c.refused)
		}
		if _, err := Parse(props, d.ForTasks()); err != nil {
			t.Errorf("an existing connector with %s stops: %v", c.connector, err)
		}

		for _, s := range Strays(props, d) { // the way out works
			d.Secrets.Own.Hosts = append(d.Secrets.Own.Hosts, s.Hosts...)
			if _, err := Parse(props, d); err != nil {
				t.Errorf("%s after %s: %v", c.connector, s.WayOut(), err)
			}
		}
	}
}

func TestSchemaFilesHaveTheLimitsOfReferences(t *testing.T) {
	t.Parallel()
	d := Defaults{Secrets: Secrets{Paths: []string{"/srv"}, Closed: []string{"/srv/node"}}}
	for file, refused := range map[string]string{
		"/srv/a.avsc":        "",
		"/srv/node/users":    "belongs to the node",
		"/srv/../opt/a.avsc": "put it in /srv",
	} {
		props := sinkWith("value.converter=AvroConverter value.converter.schema.file=" + file)
		if _, err := Parse(props, d); (err == nil) != (refused == "") || (err != nil && !strings.Contains(err.Error(), refused)) {
			t.Errorf("%s: %v", file, err)
		}
		if _, err := Parse(props, d.ForTasks()); err != nil {
			t.Errorf("an existing connector stops: %v", err)
		}
	}
}

func TestTheKeyOfASourceMustBeInTheDefaultPaths(t *testing.T) {
	t.Parallel()
	d := Defaults{LakeURL: "mem://lake", Secrets: Secrets{Own: &Own{DefaultPaths: []string{"/keys"}}}}
	const source = "name=s connector.class=PostgresSource topic.prefix=s database.hostname=db database.user=u database.dbname=d " +
		"database.sslrootcert=/other/ca.pem database.sslcert=/other/shop.pem database.sslkey="

	_, err := ParseSource(pairs(source+"/other/shop.key"), d)
	expect.Error(t, err, "config.providers.file.paths")
	expect.Must(ParseSource(pairs(source+"/keys/shop.key"), d))
}

func TestKeyStoresHaveTheLimitsOfReferences(t *testing.T) {
	t.Parallel()
	keys, closed := []string{"/keys"}, []string{"/keys/peer.pem"}
	byDefault, bySetting := Secrets{Own: &Own{DefaultPaths: keys}, Closed: closed}, Secrets{Own: &Own{}, Paths: keys, Closed: closed}

	for _, secrets := range []Secrets{byDefault, bySetting} {
		for path, refused := range map[string]string{
			"/keys/shop.pem":  "",
			"/keys/peer.pem":  "belongs to the node",
			"/other/shop.pem": "config.providers.file.paths",
		} {
			d := Defaults{LakeURL: "mem://lake", Secrets: secrets}
			props := map[string]string{"name": "c", "connector.class": LakehouseClass, "topics": "t"}
			props["consumer.override.ssl.keystore.location"] = path
			if _, err := Parse(props, d); refused == "" {
				expect.NoError(t, err)
			} else {
				expect.Error(t, err, refused)
			}

			d.Current = props
			expect.Must(Parse(props, d))
		}
	}
}
