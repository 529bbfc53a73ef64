package kafka

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/IBM/sarama"

	"sluice.io/sluice/internal/auth/awsid"
)

// mskPackage has the classes of AWS's library for Java.
const mskPackage = "software.amazon.msk.auth.iam."

// mskHost matches the address of a broker of Amazon MSK, and captures its region.
var mskHost = regexp.MustCompile(`(?i)\.kafka(?:-[a-z]+)?\.([a-z0-9-]+)\.(?:amazonaws\.com(?:\.cn)?|api\.aws)\.?:\d+$`)

// iam configures signing in to Amazon MSK, with the options of AWS's library for Java.
func (r *propertyReader) iam(options map[string]string, brokers []string) *login {
	c := awsid.Config{RoleKey: "awsRoleArn in " + jaasKey}
	var unused, defaults string
	known := map[string]*string{
		"awsProfileName":         &c.Profile,
		"awsRoleArn":             &c.Role,
		"awsRoleSessionName":     &c.Session,
		"awsRoleExternalId":      &c.ExternalID,
		"awsStsRegion":           &c.STSRegion,
		"awsRoleAccessKeyId":     &c.AccessKey,
		"awsRoleSecretAccessKey": &c.SecretKey,
		"awsRoleSessionToken":    &c.SessionToken,
		"awsAddDefaultProviders": &defaults,
		"awsDebugCreds":          &unused,
		"awsMaxRetries":          &unused,
		"awsMaxBackOffTimeMs":    &unused,
	}

	for _, name := range slices.Sorted(maps.Keys(options)) {
		if known[name] == nil { // a misspelled role would sign in as somebody else
			r.fail(jaasKey, "IAM has no option %s; the supported options are %s", name, strings.Join(slices.Sorted(maps.Keys(known)), ", "))
			continue
		}
		*known[name] = options[name]
	}

	if c.Role == "" && c.AccessKey+c.SecretKey+c.ExternalID != "" {
		r.fail(jaasKey, "its role options require awsRoleArn")
	} else if (c.AccessKey == "") != (c.SecretKey == "") {
		r.fail(jaasKey, "set both awsRoleAccessKeyId and awsRoleSecretAccessKey")
	}

	if strings.EqualFold(defaults, "false") && c.Profile == "" && c.Role == "" {
		r.fail(jaasKey, "awsAddDefaultProviders=false leaves no credentials: set awsProfileName or awsRoleArn, or remove the option")
	}
	for _, b := range brokers {
		if m := mskHost.FindStringSubmatch(b); m != nil {
			c.Region = strings.ToLower(m[1])
		}
	}

	id := awsid.New(c)
	return &login{
		token: func(ctx context.Context) (*sarama.AccessToken, error) {
			switch token, err := id.KafkaToken(ctx); {
			case errors.Is(err, awsid.ErrNoRegion):
				return nil, &loginError{fmt.Errorf("%w, since bootstrap.servers contains no MSK host name; set AWS_REGION for the node", err), true}
			case err != nil:
				return nil, &loginError{err, errors.Is(err, awsid.ErrRefused)}
			default:
				return &sarama.AccessToken{Token: token}, nil
			}
		},
		refused: func() string {
			return id.Origin() + " must be valid, and be allowed kafka-cluster:Connect on the cluster"
		},
	}
}
