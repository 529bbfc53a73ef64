package kafka

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/IBM/sarama"

	"sluice.io/sluice/internal/notice/phrase"
)

var (
	// ErrRetentionLoss means that the broker has deleted records before they were read: its log starts after the
	// requested offset.
	ErrRetentionLoss = errors.New("the broker has deleted records that were not read yet")
	// ErrEndBelow means that the partition ends before the offset that was already reached: records were lost, or the
	// topic was created again.
	ErrEndBelow = errors.New("the partition ends before the offset that was already reached")
	// ErrTruncated means that the broker has lost records that were already read, and has others at their offsets.
	ErrTruncated = errors.New("the broker has lost records that were already read, and has others in their place")
	// ErrCorrupt means that a batch of records cannot be read, even after several requests.
	ErrCorrupt = errors.New("a batch of records is corrupt")
	// ErrNoOffset means that the partition was never read, and auto.offset.reset=none forbids choosing a start.
	ErrNoOffset = errors.New("there is no offset to begin from")
	// ErrTopicRecreated means that the topic has the same name but a different id, so its records are not the same.
	ErrTopicRecreated = errors.New("the topic " + phrase.Recreated)
	// ErrUnknownTopic means that the broker does not have the topic.
	ErrUnknownTopic = errors.New("the broker has no such topic")
	// ErrAuthorization means that the broker refuses access with these credentials.
	ErrAuthorization = errors.New("the broker refuses access")
	// ErrUnreachable means that no broker in bootstrap.servers has answered in time.
	ErrUnreachable = errors.New("no broker answers")
	// ErrClosed means that the Client or Reader is closed.
	ErrClosed = errors.New("closed")
)

// PartitionError is the error for a partition that cannot be read any further.
type PartitionError struct {
	Topic     string
	Partition int32
	// Offset is the next wanted offset. Start and End are the limits of the broker's log, or -1. For ErrTruncated End
	// is the offset at which the log differs from what was read, and for ErrCorrupt the offset after the batch.
	Offset, Start, End int64
	Err                error
}

// Error implements error. The text appears in the trace of a task's status, so it says what to do.
func (e *PartitionError) Error() string {
	where := fmt.Sprintf("%s-%d at offset %d", e.Topic, e.Partition, e.Offset)
	switch {
	case errors.Is(e.Err, ErrRetentionLoss):
		return fmt.Sprintf("%s: %v: the log starts at %d, so %d offsets are missing; move the task's offset forward through the REST API to "+
			"accept the gap", where, e.Err, e.Start, e.Start-e.Offset)
	case errors.Is(e.Err, ErrEndBelow):
		return fmt.Sprintf("%s: %v: the log ends at %d; was the topic recreated, or the broker restored from an older state? nothing is read "+
			"until the connector is pointed at another table or the topic is restored", where, e.Err, e.End)
	case errors.Is(e.Err, ErrTruncated):
		return fmt.Sprintf("%s: %v, from offset %d on: a replica without these records was elected (unclean.leader.election.enable). The table "+
			"keeps the lost records. Restart the task to continue without the %d offsets that were written again, or start a new table to include "+
			"them",
			where, e.Err, e.End, e.Offset-e.End)
	case errors.Is(e.Err, ErrCorrupt):
		way := "move the partition's offset past it through the REST API to skip it"
		if e.End > e.Offset {
			way = fmt.Sprintf("move the partition's offset to %d through the REST API to skip it", e.End)
		}
		return fmt.Sprintf("%s: %v; restore the log from another replica, or %s", where, e.Err, way)
	case errors.Is(e.Err, ErrNoOffset):
		return fmt.Sprintf("%s-%d: %v: the table has no progress for this partition, and auto.offset.reset=none. Set the partition's offset "+
			"through the REST API, or set consumer.override.auto.offset.reset to earliest or latest", e.Topic, e.Partition, e.Err)
	}

	return fmt.Sprintf("%s: %v", where, e.Err)
}

// Unwrap returns the cause.
func (e *PartitionError) Unwrap() error { return e.Err }

// ConfigError is the error for a Kafka property. It has the value and what would be valid.
type ConfigError struct {
	Key, Value string
	// Problem explains the error and the way out.
	Problem string
}

// Error implements error. Values of secret keys are not shown.
func (e *ConfigError) Error() string {
	if e.Value == "" {
		return fmt.Sprintf("%s is not set: %s", e.Key, e.Problem)
	}
	return fmt.Sprintf("%s is %q: %s", e.Key, shown(e.Key, e.Value), e.Problem)
}

// shown returns the value for messages, without secrets.
func shown(key, value string) string {
	for _, secret := range []string{"password", "jaas", "keystore.key", "ssl.key.pem"} {
		if strings.Contains(key, secret) {
			return "[hidden]"
		}
	}
	return value
}

// retriable reports whether a later attempt may succeed.
func retriable(err error) bool {
	if k, ok := errors.AsType[sarama.KError](err); ok {
		switch k {
		case sarama.ErrTopicAuthorizationFailed, sarama.ErrGroupAuthorizationFailed, sarama.ErrClusterAuthorizationFailed,
			sarama.ErrSASLAuthenticationFailed, sarama.ErrUnsupportedSASLMechanism, sarama.ErrInvalidTopic,
			sarama.ErrUnsupportedVersion, sarama.ErrInvalidRequest:
			return false
		}
	}

	return true
}

// isAuthorizationError reports whether the broker refused the credentials.
func isAuthorizationError(err error) bool {
	// errors.As does not find the code, because of the way in which Sarama wraps it.
	return slices.ContainsFunc([]error{
		sarama.ErrTopicAuthorizationFailed, sarama.ErrGroupAuthorizationFailed, sarama.ErrClusterAuthorizationFailed,
		sarama.ErrSASLAuthenticationFailed, sarama.ErrUnsupportedSASLMechanism,
	}, func(refused error) bool { return errors.Is(err, refused) })
}

// needs is like unknownTopic, and names the right on the topic if the broker refuses access to it.
func needs(right string, err error) error {
	if errors.Is(err, sarama.ErrTopicAuthorizationFailed) {
		return fmt.Errorf("%w: the user needs the %s permission on the topic: %w%s", ErrAuthorization, right, err, requiredACLs)
	}
	return unknownTopic(err)
}
