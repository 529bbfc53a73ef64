package kafka

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/IBM/sarama"

	"sluice.io/sluice/internal/auth/reload"
	"sluice.io/sluice/internal/text/spelling"
)

// Properties are client properties with the names of the Java client (bootstrap.servers, security.protocol,
// sasl.jaas.config and so on). Names of librdkafka for the same properties (sasl.username, ssl.ca.location) also work.
type Properties map[string]string

// settings are the parsed Properties.
type settings struct {
	brokers  []string
	clientID string

	fetchMaxBytes     int32 // limit for a response
	partitionMaxBytes int32 // limit for a partition in a response
	fetchMinBytes     int32
	fetchMaxWait      time.Duration
	metadataMaxAge    time.Duration
	requestTimeout    time.Duration
	isolation         sarama.IsolationLevel
	reset             string        // where to start a partition that was never read
	resetAge          time.Duration // of the first record to read, with resetByDuration
	rack              string
	linger            time.Duration
	writerCompression compression // of a Writer, whose default differs from that of other producers

	conf  *sarama.Config
	tls   *reload.Value[*tls.Config] // nil without TLS
	login *login                     // nil without SASL
	// unusedSASL is true if there are sasl.* properties, and security.protocol does not ask for SASL.
	unusedSASL bool
}

// Values of auto.offset.reset.
const (
	resetEarliest = "earliest"
	resetLatest   = "latest"
	resetNone     = "none"
	// resetByDuration is followed by a duration.
	resetByDuration = "by_duration:"
)

// Defaults of the properties that are read.
const (
	defaultFetchMaxBytes     = 16 << 20
	defaultPartitionMaxBytes = 2 << 20
	defaultMaxWait           = 500 * time.Millisecond
	defaultMetadataMaxAge    = 60 * time.Second
	defaultRequestTimeout    = 30 * time.Second
)

// quiet are properties of the Java client that are accepted without a warning: they have no meaning here, or Sluice
// decides about them itself.
var quiet = []string{
	"group.id", "group.instance.id", "enable.auto.commit", "auto.commit.interval.ms", "max.poll.records", "max.poll.interval.ms",
	"session.timeout.ms", "heartbeat.interval.ms", "partition.assignment.strategy", "key.deserializer", "value.deserializer",
	"exclude.internal.topics", "allow.auto.create.topics", "check.crcs", "connections.max.idle.ms", "default.api.timeout.ms",
	"interceptor.classes", "reconnect.backoff.ms", "reconnect.backoff.max.ms", "retry.backoff.ms", "retry.backoff.max.ms",
	"receive.buffer.bytes", "send.buffer.bytes", "client.dns.lookup", "ssl.protocol", "ssl.enabled.protocols", "ssl.provider",
	"group.protocol", "key.serializer", "value.serializer", "batch.size", "buffer.memory", "delivery.timeout.ms", "enable.idempotence",
	"max.block.ms", "max.in.flight.requests.per.connection", "partitioner.class", "retries", "transactional.id",
	"sasl.login.refresh.window.factor", "sasl.login.refresh.window.jitter", "sasl.login.refresh.min.period.seconds",
	"sasl.login.refresh.buffer.seconds", "sasl.login.retry.backoff.ms", "sasl.login.retry.backoff.max.ms", "sasl.login.connect.timeout.ms",
	"sasl.oauthbearer.scope.claim.name", "sasl.oauthbearer.sub.claim.name", "sasl.kerberos.kinit.cmd", "sasl.kerberos.min.time.before.relogin",
	"sasl.kerberos.ticket.renew.jitter", "sasl.kerberos.ticket.renew.window.factor",
}

// ofConsumer and ofProducer are the known properties that matter only for reading, or only for writing.
var (
	ofConsumer = []string{
		"client.rack", "isolation.level", "auto.offset.reset", "fetch.max.bytes", "max.partition.fetch.bytes", "fetch.min.bytes",
		"fetch.max.wait.ms",
	}
	ofProducer = []string{"acks", "compression.type", "linger.ms", "max.request.size"}
)

// NoEffect returns why a property has no effect in a client of this kind (consumer, producer or admin), or "".
func NoEffect(client, property string) string {
	_, known := knownProperties[property]
	switch {
	case client == "consumer" && property == "group.id": // it applies to the mirrored offsets
		return ""
	case !known && slices.Contains(quiet, property):
		return "It has no effect: Sluice sets this itself, or does not use it."
	case !known:
		if m := Meant(property); m != "" {
			return "It has no effect: no such property is known; did you mean " + m + "?"
		}
		return "It has no effect: no such property is known."
	case client != "consumer" && slices.Contains(ofConsumer, property), client != "producer" && slices.Contains(ofProducer, property):
		return "It has no effect on " + client + "s."
	}

	return ""
}

// With returns the properties with those of over added or replaced.
func (p Properties) With(over map[string]string) Properties {
	out := make(Properties, len(p)+len(over))
	maps.Copy(out, p)
	maps.Copy(out, over)
	return out
}

// Check returns everything that is wrong with p, sorted by key, as *ConfigErrors. It does not connect.
func Check(p Properties) []error {
	_, err := p.parse()
	if err == nil {
		return nil
	}
	if joined, ok := err.(interface{ Unwrap() []error }); ok {
		return joined.Unwrap()
	}
	return []error{err}
}

// Unknown returns the properties that this package neither uses nor knows to be harmless, sorted.
func (p Properties) Unknown() []string {
	var out []string
	for _, k := range slices.Sorted(maps.Keys(p)) {
		if _, known := knownProperties[k]; !known && !slices.Contains(quiet, k) {
			out = append(out, k)
		}
	}
	return out
}

// Meant returns the property that an unknown one probably stands for, or "".
func Meant(unknown string) string {
	return spelling.Nearest(unknown, slices.Sorted(maps.Keys(knownProperties)), 2)
}

// Key returns a text that is the same for equal properties, so that Clients can be shared. It contains secrets and must
// not be printed.
func (p Properties) Key() string {
	var b strings.Builder
	for _, k := range slices.Sorted(maps.Keys(p)) {
		b.WriteString(strconv.Quote(k))
		b.WriteString(strconv.Quote(p[k]))
	}
	return b.String()
}

var knownProperties = map[string]struct{}{}

func init() {
	for _, k := range []string{
		"bootstrap.servers", "client.id", "client.rack", "security.protocol", "isolation.level", "auto.offset.reset",
		"fetch.max.bytes", "max.partition.fetch.bytes", "fetch.min.bytes", "fetch.max.wait.ms", "metadata.max.age.ms",
		"request.timeout.ms", "socket.connection.setup.timeout.ms", "acks", "compression.type", "linger.ms", "max.request.size",
		"sasl.mechanism", "sasl.mechanisms", "sasl.jaas.config", "sasl.username", "sasl.password",
		loginHandlerKey, clientHandlerKey, retrieverKey, tokenURLKey, "sasl.login.read.timeout.ms", "sasl.oauthbearer.method",
		"sasl.oauthbearer.client.credentials.client.id", "sasl.oauthbearer.client.credentials.client.secret", "sasl.oauthbearer.client.id",
		"sasl.oauthbearer.client.secret", "sasl.oauthbearer.scope", "sasl.oauthbearer.extensions", "sasl.oauthbearer.header.urlencode",
		"sasl.kerberos.service.name", "sasl.kerberos.keytab", "sasl.kerberos.principal", krb5Key,
		"ssl.truststore.location", "ssl.truststore.type", "ssl.truststore.certificates", "ssl.truststore.password",
		"ssl.keystore.location", "ssl.keystore.type", "ssl.keystore.certificate.chain", "ssl.keystore.key", "ssl.keystore.password",
		"ssl.key.password", "ssl.ca.location", "ssl.ca.pem", "ssl.certificate.location", "ssl.certificate.pem", "ssl.key.location", "ssl.key.pem",
		"ssl.endpoint.identification.algorithm", "enable.ssl.certificate.verification",
	} {
		knownProperties[k] = struct{}{}
	}
}

// propertyReader collects all errors, so that an operator sees them at once.
type propertyReader struct {
	p    Properties
	errs []error
}

func (r *propertyReader) fail(key, format string, args ...any) {
	value := r.p[key]
	if value != "" && (strings.Contains(key, "secret") || (key == tokenURLKey && strings.ContainsAny(value, "@?"))) {
		value = "[hidden]"
	}
	r.errs = append(r.errs, &ConfigError{Key: key, Value: value, Problem: fmt.Sprintf(format, args...)})
}

// first returns the value and the name of the first of these properties that is set.
func (r *propertyReader) first(keys ...string) (value, key string) {
	for _, k := range keys {
		if v := strings.TrimSpace(r.p[k]); v != "" {
			return v, k
		}
	}
	return "", keys[0]
}

func (r *propertyReader) number(key string, def, least, most int64) int64 {
	v := strings.TrimSpace(r.p[key])
	if v == "" {
		return def
	}

	n, err := strconv.ParseInt(v, 10, 64)
	if err != nil || n < least || n > most {
		r.fail(key, "it must be a whole number from %d to %d", least, most)
		return def
	}
	return n
}

func (r *propertyReader) oneOf(key, def string, choices ...string) string {
	v := strings.TrimSpace(r.p[key])
	if v == "" {
		return def
	}
	for _, c := range choices {
		if strings.EqualFold(c, v) {
			return c
		}
	}

	r.fail(key, "it must be one of %s", strings.Join(choices, ", "))
	return def
}

// parse returns the settings, or everything that is wrong with p.
func (p Properties) parse() (*settings, error) {
	r := &propertyReader{p: p}
	s := &settings{clientID: "sluice"}
	r.brokers(s)
	if id, _ := r.first("client.id"); id != "" {
		s.clientID = id
	}

	s.rack, _ = r.first("client.rack")
	s.fetchMaxBytes = int32(r.number("fetch.max.bytes", defaultFetchMaxBytes, 1, 1<<30))
	s.partitionMaxBytes = int32(r.number("max.partition.fetch.bytes", defaultPartitionMaxBytes, 1, 1<<30))
	s.fetchMinBytes = int32(r.number("fetch.min.bytes", 1, 0, 1<<30))
	s.fetchMaxWait = time.Duration(r.number("fetch.max.wait.ms", defaultMaxWait.Milliseconds(), 1, 60_000)) * time.Millisecond
	s.metadataMaxAge = time.Duration(r.number("metadata.max.age.ms", defaultMetadataMaxAge.Milliseconds(), 100, 3_600_000)) * time.Millisecond
	s.requestTimeout = time.Duration(r.number("request.timeout.ms", defaultRequestTimeout.Milliseconds(), 100, 600_000)) * time.Millisecond
	dial := time.Duration(r.number("socket.connection.setup.timeout.ms", 10_000, 100, 600_000)) * time.Millisecond
	s.isolation = sarama.ReadCommitted
	if r.oneOf("isolation.level", "read_committed", "read_committed", "read_uncommitted") == "read_uncommitted" {
		s.isolation = sarama.ReadUncommitted
	}
	r.offsetReset(s)

	c := sarama.NewConfig()
	c.ClientID = s.clientID
	c.RackID = s.rack
	c.Version = sarama.V2_8_0_0 // the highest version that Sarama uses; each broker is asked what it supports
	c.Net.DialTimeout = dial
	c.Net.ReadTimeout = s.requestTimeout
	c.Net.WriteTimeout = s.requestTimeout
	c.Net.MaxOpenRequests = 5
	c.Consumer.IsolationLevel = s.isolation
	r.producer(c)

	// Only a Writer collects records. The caller of Produce waits for its batch, which like a flush in Kafka's clients ends the lingering.
	s.linger = time.Duration(r.number("linger.ms", defaultLinger.Milliseconds(), 0, 60_000)) * time.Millisecond
	s.writerCompression = compressionZstd
	if name, _ := r.first("compression.type"); name != "" {
		s.writerCompression = compressions[strings.ToLower(name)] // producer has checked it
	}

	r.security(c, s)
	s.unusedSASL = s.login == nil && slices.ContainsFunc(keys(p), func(k string) bool { return strings.HasPrefix(k, "sasl.") })
	if len(r.errs) > 0 {
		return nil, errors.Join(r.errs...)
	}

	s.conf = c
	s.bind(context.Background()) // Dial has a better one
	if err := c.Validate(); err != nil {
		return nil, fmt.Errorf("kafka properties: %w", err)
	}
	return s, nil
}

// producer configures the writing of dead letters.
func (r *propertyReader) producer(c *sarama.Config) {
	c.Producer.RequiredAcks = map[string]sarama.RequiredAcks{
		"all": sarama.WaitForAll,
		"-1":  sarama.WaitForAll,
		"1":   sarama.WaitForLocal,
		"0":   sarama.NoResponse,
	}[r.oneOf("acks", "all", "all", "-1", "1", "0")]

	c.Producer.Compression = map[string]sarama.CompressionCodec{
		"none":   sarama.CompressionNone,
		"gzip":   sarama.CompressionGZIP,
		"snappy": sarama.CompressionSnappy,
		"lz4":    sarama.CompressionLZ4,
		"zstd":   sarama.CompressionZSTD,
	}[r.oneOf("compression.type", "none", "none", "gzip", "snappy", "lz4", "zstd")]

	// A dead letter is as large as its record, so the limit of the broker decides.
	c.Producer.MaxMessageBytes = int(r.number("max.request.size", 64<<20, 1, 1<<30))
}

func (r *propertyReader) offsetReset(s *settings) {
	value, key := r.first("auto.offset.reset")
	text, byDuration := strings.CutPrefix(strings.ToLower(value), resetByDuration)
	if !byDuration {
		s.reset = r.oneOf(key, resetEarliest, resetEarliest, resetLatest, resetNone, resetByDuration+"DURATION")
		return
	}

	age, ok := parseISODuration(text)
	if !ok {
		r.fail(key, "the duration must have the form PnDTnHnMnS, as in by_duration:P7D or by_duration:PT90M")
	}
	s.reset, s.resetAge = resetByDuration, age
}

func (r *propertyReader) brokers(s *settings) {
	v, key := r.first("bootstrap.servers")
	if v == "" {
		var problem strings.Builder
		problem.WriteString("list the brokers as host:port, separated by commas")
		for _, k := range r.p.Unknown() {
			if Meant(k) == key {
				problem.WriteString("; " + k + " is set, did you mean this one?")
			}
		}
		r.fail(key, "%s", problem.String())
		return
	}

	for part := range strings.SplitSeq(v, ",") {
		part = strings.TrimSpace(part)
		if _, after, ok := strings.Cut(part, "://"); ok { // PLAINTEXT://host:port, as in listener settings
			part = after
		}
		if part == "" {
			continue
		}

		host, port, ok := strings.CutLast(part, ":")
		n, err := strconv.Atoi(port)
		if !ok || host == "" || err != nil || n < 1 || n > 65535 {
			r.fail(key, "%q is not host:port", part)
			return
		}
		s.brokers = append(s.brokers, part)
	}

	if len(s.brokers) == 0 {
		r.fail(key, "list the brokers as host:port, separated by commas")
	}
}
