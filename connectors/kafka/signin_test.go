package kafka

import (
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/internal/testkit/iam"
	"sluice.io/sluice/internal/testkit/idp"
)

const (
	oauthModule = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required"
	iamModule   = "software.amazon.msk.auth.iam.IAMLoginModule required"
)

// bearerBroker starts a broker that lets check decide about the token and the extensions of OAUTHBEARER.
func bearerBroker(t *testing.T, session time.Duration, check func(token, extensions string) error) (*broker.Broker, Properties) {
	b := broker.Start(t)
	b.ControlKey(int16(kmsg.SASLHandshake), func(req kmsg.Request) (kmsg.Response, error, bool) {
		b.KeepControl()
		resp := req.ResponseKind().(*kmsg.SASLHandshakeResponse)
		if req.(*kmsg.SASLHandshakeRequest).Mechanism != "OAUTHBEARER" {
			resp.ErrorCode = int16(sarama.ErrUnsupportedSASLMechanism)
		}
		return resp, nil, true
	})

	b.ControlKey(int16(kmsg.SASLAuthenticate), func(req kmsg.Request) (kmsg.Response, error, bool) {
		b.KeepControl()
		resp := req.ResponseKind().(*kmsg.SASLAuthenticateResponse)
		resp.SessionLifetimeMillis = session.Milliseconds()
		message := string(req.(*kmsg.SASLAuthenticateRequest).SASLAuthBytes)
		token, rest, _ := strings.Cut(strings.TrimPrefix(message, "n,,\x01auth=Bearer "), "\x01")
		if err := check(token, strings.Trim(rest, "\x01")); err != nil {
			resp.ErrorCode, resp.ErrorMessage = int16(sarama.ErrSASLAuthenticationFailed), new(err.Error())
		}
		return resp, nil, true
	})
	return b, Properties{"bootstrap.servers": b.Servers(), "security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "OAUTHBEARER"}
}

// dialError returns the error of Dial.
func dialError(t *testing.T, p Properties) error {
	t.Helper()
	c, err := Dial(t.Context(), p, Options{})
	if err == nil {
		c.Close()
	}
	if unknown := p.Unknown(); unknown != nil {
		t.Errorf("unknown properties: %q", unknown)
	}
	return err
}

func refusedWith(t *testing.T, err error, want ...string) {
	t.Helper()
	says(t, err, want...)
	if !errors.Is(err, ErrAuthorization) {
		t.Errorf("%v is no ErrAuthorization", err)
	}
}

func TestThrottledLoginsAreRetried(t *testing.T) {
	iam.Start(t)
	var throttled atomic.Int64
	b, base := bearerBroker(t, time.Hour, func(string, string) error {
		if throttled.Add(-1) >= 0 {
			return errors.New("[c4c1210b]: Too many connects")
		}
		return nil
	})
	b.Topic("a", 1)

	throttled.Store(2)
	client, err := Dial(t.Context(), base.With(Properties{"sasl.mechanism": "AWS_MSK_IAM"}), Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()

	throttled.Store(2)
	expect.NoError(t, client.Produce(t.Context(), []connectors.Record{{Topic: "a", Value: []byte("v")}}))

	throttled.Store(2)
	read(t, client.Read("a", 0, 0, ""), 1)
	expect.Equal(t, throttled.Load() < 0, true)
}

func TestOAuth(t *testing.T) {
	t.Parallel()
	provider := idp.Start(t, time.Hour)
	_, base := bearerBroker(t, 0, func(token, extensions string) error {
		if token != provider.Last.Load() || extensions != "pool=a" {
			return errors.New("invalid token")
		}
		return nil
	})

	java := func(secret string) string {
		return fmt.Sprintf("%s\n  clientId=%q\n  clientSecret=%q\n  extension_pool=a;", oauthModule, idp.Client, secret)
	}

	for _, p := range []Properties{
		{
			tokenURLKey:     provider.URL,
			jaasKey:         java(idp.Secret),
			loginHandlerKey: "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginCallbackHandler",
		},
		{
			tokenURLKey: provider.URL,
			"sasl.oauthbearer.client.credentials.client.id": idp.Client,
			jaasKey: java("old"),
			"sasl.oauthbearer.client.credentials.client.secret": idp.Secret,
		},
		{
			tokenURLKey:                      provider.URL,
			"sasl.oauthbearer.method":        "oidc",
			"sasl.oauthbearer.client.id":     idp.Client,
			"sasl.oauthbearer.client.secret": idp.Secret,
			"sasl.oauthbearer.extensions":    "pool=a",
		},
		{jaasKey: fmt.Sprintf("%s oauth.client.id=%q oauth.client.secret=%q oauth.token.endpoint.uri=%q oauth.sasl.extension.pool=a;",
			oauthModule, idp.Client, idp.Secret, provider.URL)},
	} {
		if err := dialError(t, base.With(p)); err != nil {
			t.Errorf("%v: %v", p, err)
		}
	}

	at := func(url, jaas string) error {
		return dialError(t, base.With(Properties{tokenURLKey: url, jaasKey: jaas}))
	}
	if err := at("file://"+write(t, provider.Last.Load().(string)+"\n"), oauthModule+" extension_pool=a;"); err != nil {
		t.Error(err)
	}

	refusedWith(t, at(provider.URL, java("planted")), "invalid_client", "clientSecret in sasl.jaas.config")
	refusedWith(t, at(provider.URL+"s", java(idp.Secret)), "404", tokenURLKey)
	refusedWith(t, at("file:"+write(t, provider.Token("kafka", -time.Minute)), ""), "expired at", tokenURLKey)
	refusedWith(t, at("file:"+write(t, "password: planted"), ""), "one token", tokenURLKey)
	refusedWith(t, at("file:"+write(t, "planted"), ""), "invalid token", tokenURLKey)
	says(t, at("https://u:planted@idp/token", java(idp.Secret)), tokenURLKey, "[hidden]")
	says(t, at(provider.URL, oauthModule+" clientId=a;"), "client.secret is not set")
	says(t, dialError(t, base.With(Properties{loginHandlerKey: "com.example.Own"})), loginHandlerKey, "cannot run")
	refusedWith(t, dialError(t, base.With(Properties{"sasl.mechanism": "PLAIN", "sasl.username": "u", "sasl.password": "p"})),
		"set sasl.mechanism")
}

// A link does not send its requests through Sarama, which renews sessions.
func TestLinkRenewsItsSession(t *testing.T) {
	t.Parallel()
	var logins atomic.Int64
	for _, session := range []time.Duration{time.Hour, 50 * time.Millisecond} {
		_, p := bearerBroker(t, session, func(string, string) error { logins.Add(1); return nil })
		c, err := Dial(t.Context(), p.With(Properties{tokenURLKey: "file:" + write(t, "token")}), Options{})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()

		l, err := c.link(p["bootstrap.servers"])
		if err != nil {
			t.Fatal(err)
		}
		defer l.close()

		if l.renewAt.IsZero() {
			t.Error("Sarama's time of renewal was not found")
		}
		before := logins.Load()
		time.Sleep(60 * time.Millisecond)
		if _, err := l.ask(kmsg.NewPtrMetadataRequest(), 0); err != nil || (logins.Load() > before) != (session < time.Second) {
			t.Errorf("a session of %s: %d renewals, %v", session, logins.Load()-before, err)
		}
	}
}

func TestIAM(t *testing.T) {
	iam.Start(t)
	var signer atomic.Value
	b, base := bearerBroker(t, time.Hour, func(token, _ string) error {
		address, _ := base64.RawURLEncoding.DecodeString(token)
		req, err := http.NewRequest(http.MethodGet, string(address), nil) // it is never sent
		if err != nil {
			return err
		}

		query := req.URL.Query()
		query.Del("User-Agent") // is added after signing
		req.URL.RawQuery = query.Encode()
		key, err := iam.Signer(req, "kafka-cluster")
		signer.Store(key)
		if err != nil || query.Get("Action") != "kafka-cluster:Connect" {
			return errors.New("Access denied")
		}
		return nil
	})

	with := func(options string) Properties {
		return base.With(Properties{"sasl.mechanism": "AWS_MSK_IAM", jaasKey: iamModule + " " + options + ";"})
	}
	t.Setenv("AWS_CONFIG_FILE", write(t, "[profile msk]\nrole_arn = "+iam.Role+"\ncredential_source = Environment\n"))
	b.Topic("a", 1)

	for i, c := range []struct {
		p   Properties
		key string
	}{
		{with(""), iam.UserKey},
		{with(`awsRoleArn="` + iam.Role + `"`), iam.RoleKey},
		{with(`awsProfileName="msk"`), iam.RoleKey},
		{base.With(Properties{loginHandlerKey: mskPackage + "IAMOAuthBearerLoginCallbackHandler"}), iam.UserKey},
	} {
		client, err := Dial(t.Context(), c.p, Options{})
		if err != nil {
			t.Fatal(err)
		}
		if err := client.Produce(t.Context(), []connectors.Record{{Topic: "a", Value: []byte("v")}}); err != nil {
			t.Error(err)
		}

		read(t, client.Read("a", 0, 0, ""), int64(i+1))
		client.Close()
		if signer.Load() != c.key {
			t.Errorf("%v: signed by %v", c.p, signer.Load())
		}
	}

	refusedWith(t, dialError(t, with(`awsRoleArn="`+iam.Role+`2"`)), "sts:AssumeRole", "awsRoleArn")
	says(t, dialError(t, with(`awsRoleARN="x"`)), "no option awsRoleARN", "awsRoleArn")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "planted")
	refusedWith(t, dialError(t, with("")), "Access denied", "AWS_SECRET_ACCESS_KEY", "kafka-cluster:Connect")
	t.Setenv("AWS_REGION", "")
	refusedWith(t, dialError(t, with("")), "AWS_REGION")
}

func TestRegionOfBrokers(t *testing.T) {
	t.Parallel()
	for host, want := range map[string]string{
		"b-1.shop.a1b2c3.c2.kafka.eu-central-1.amazonaws.com:9098":   "eu-central-1",
		"boot-a1b2.c1.kafka-serverless.us-east-2.amazonaws.com:9098": "us-east-2",
		"b-2.shop.a1b2c3.c2.kafka.cn-north-1.amazonaws.com.cn:9098":  "cn-north-1",
	} {
		if m := mskHost.FindStringSubmatch(host); m == nil || m[1] != want {
			t.Errorf("%s: %q", host, m)
		}
	}
}

func TestRefusedTopicsNameAllRights(t *testing.T) {
	t.Parallel()
	refusal := sarama.ErrTopicAuthorizationFailed
	for _, err := range []error{denied(refusal, "Describe", "a"), needs("Write", refusal), unknownTopic(refusal)} {
		refusedWith(t, err, "permission on", "Read, Write, DescribeConfigs and Create", "docs/kafka-authentication.md#acls")
	}
}

func TestHintsForTLSListeners(t *testing.T) {
	t.Parallel()
	s, err := Properties{"bootstrap.servers": "127.0.0.1:1", "security.protocol": "SSL", "sasl.mechanism": "PLAIN"}.parse()
	if err != nil {
		t.Fatal(err)
	}

	for err, want := range map[error]string{
		io.EOF: "SASL_SSL",
		errors.New("remote error: tls: bad certificate"):      "ssl.keystore.location",
		errors.New("remote error: tls: certificate required"): "ssl.keystore.location",
	} {
		if got := hint(err, s); !strings.Contains(got, want) {
			t.Errorf("%v: %q", err, got)
		}
	}
}

func TestOnlyRefusalsCountAsErrorsOfAuthorization(t *testing.T) {
	t.Parallel()

	for cause, want := range map[error]bool{sarama.ErrSASLAuthenticationFailed: true, io.EOF: false} {
		expect.Equal(t, errors.Is(denied(cause, "Read", "a"), ErrAuthorization), want, cause)
		expect.Equal(t, errors.Is(unknownTopic(cause), ErrAuthorization), want, cause)
		expect.Equal(t, temporaryForProduce(sarama.Wrap(cause)), !want, cause)
	}
	expect.Equal(t, temporaryForProduce(ErrClosed), false)
}

func TestErrorsAboutPropertiesHideSecrets(t *testing.T) {
	t.Parallel()

	for _, c := range []struct{ key, value, want string }{
		{"sasl.oauthbearer.client.secret", "hush", "[hidden]"},
		{tokenURLKey, "https://id:hush@idp", "[hidden]"},
		{tokenURLKey, "https://idp", "https://idp"},
		{"client.id", "ann@shop", "ann@shop"},
	} {
		r := propertyReader{p: Properties{c.key: c.value}}
		r.fail(c.key, "it is wrong")
		expect.Equal(t, r.errs, []error{&ConfigError{Key: c.key, Value: c.want, Problem: "it is wrong"}})
	}
}

func TestARefusedCreationNamesThePermission(t *testing.T) {
	b := broker.Start(t)
	b.ControlKey(kmsg.CreateTopics.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
		expect.Equal(t, req.(*kmsg.CreateTopicsRequest).TimeoutMillis, 9000)
		resp := req.ResponseKind().(*kmsg.CreateTopicsResponse)
		resp.Topics = []kmsg.CreateTopicsResponseTopic{{Topic: "a", ErrorCode: int16(sarama.ErrTopicAuthorizationFailed)}}
		return resp, nil, true
	})

	refusedWith(t, dial(t, b, "request.timeout.ms", "9000").CreateTopic(context10(t), "a", 1, 1), "the Create permission")
}

func TestARefusedTopicIsNotTakenForAMissingOne(t *testing.T) {
	refused := &sarama.MetadataResponse{Topics: []*sarama.TopicMetadata{{Name: "a", Err: sarama.ErrTopicAuthorizationFailed}}}
	_, err := unconnected().topicsOf(refused)
	refusedWith(t, err, "the Describe permission on the topic a")
}
