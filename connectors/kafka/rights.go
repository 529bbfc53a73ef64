package kafka

import (
	"errors"
	"fmt"

	"github.com/IBM/sarama"
)

// requiredACLs follows each refusal of a topic. A broker refuses one right at a time, and a Client does not know what the topic is for.
const requiredACLs = " (a sink or an outbox needs Read on its topics, and Write and Create on its dead letter topic if it has one; " +
	"an event store needs Read, Write, DescribeConfigs and Create, and Write on its transactional ids: " +
	"see docs/kafka-authentication.md#acls)"

// denied wraps the refusal of a broker with ErrAuthorization. If an ACL is missing, it names the operation that the
// request needs, and the topic or group. It returns other errors as they are.
func denied(err error, operation, name string) error {
	if !isAuthorizationError(err) {
		return err
	}
	if !errors.Is(err, ErrAuthorization) {
		err = fmt.Errorf("%w: %w", ErrAuthorization, err)
	}

	switch {
	case errors.Is(err, sarama.ErrTopicAuthorizationFailed):
		return fmt.Errorf("%w; the user needs the %s permission on the topic %s%s", err, operation, name, requiredACLs)
	case errors.Is(err, sarama.ErrGroupAuthorizationFailed):
		return fmt.Errorf("%w; the user needs the %s permission on the group %s", err, operation, name)
	}

	return err
}
