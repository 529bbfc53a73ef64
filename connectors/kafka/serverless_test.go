package kafka

import (
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice.io/sluice/internal/testkit/broker"
)

// TestSettingsThatTheProviderChooses has a controller that refuses some settings of topics, as MSK Serverless does.
func TestSettingsThatTheProviderChooses(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		refused []string
		// silent means that the refusal does not name the setting.
		silent bool
		want   string
	}{
		"all three":        {refused: providerSettings, want: "cleanup.policy"},
		"without a name":   {refused: []string{"segment.ms"}, silent: true, want: "cleanup.policy"},
		"only one":         {refused: []string{"segment.ms"}, want: "cleanup.policy min.insync.replicas"},
		"a needed setting": {refused: []string{"cleanup.policy"}},
	} {
		b := broker.Start(t)
		b.Topic("progress", 1) // the controller below only answers
		var created atomic.Value
		created.Store("")
		b.ControlKey(kmsg.CreateTopics.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
			b.KeepControl()
			topic := kmsg.CreateTopicsResponseTopic{Topic: "progress"}
			var names []string
			for _, c := range r.(*kmsg.CreateTopicsRequest).Topics[0].Configs {
				names = append(names, c.Name)
				if slices.Contains(test.refused, c.Name) {
					topic.ErrorCode = kerr.InvalidConfig.Code
					if !test.silent {
						topic.ErrorMessage = new("cannot set " + c.Name)
					}
				}
			}

			if topic.ErrorCode == 0 {
				slices.Sort(names)
				created.Store(strings.Join(names, " "))
			}
			resp := r.ResponseKind().(*kmsg.CreateTopicsResponse)
			resp.Topics = append(resp.Topics, topic)
			return resp, nil, true
		})

		err := dial(t, b).CreateProgress(t.Context(), "progress")
		if created.Load() != test.want || (err != nil) != (test.want == "") {
			t.Errorf("%s: the topic has %q, and the error is %v", name, created.Load(), err)
		}
	}
}

// max.compaction.lag.ms is not among the settings that a topic may have ("Configuration properties for MSK Serverless clusters" in the
// Amazon MSK Developer Guide).
func TestKeyTopicWithoutACompactionLag(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		refused, message string
		wantLag          bool
	}{{compactionLag, "cannot set " + compactionLag, false}, {compactionLag, "", false}, {"min.insync.replicas", "", true}} {
		b := broker.Start(t)
		var hasLag atomic.Bool
		b.ControlKey(kmsg.CreateTopics.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
			b.KeepControl()
			configs := r.(*kmsg.CreateTopicsRequest).Topics[0].Configs
			has := func(name string) bool {
				return slices.ContainsFunc(configs, func(c kmsg.CreateTopicsRequestTopicConfig) bool { return c.Name == name })
			}
			hasLag.Store(has(compactionLag))
			resp := r.ResponseKind().(*kmsg.CreateTopicsResponse)
			resp.Topics = []kmsg.CreateTopicsResponseTopic{{Topic: "keys", ErrorCode: kerr.InvalidConfig.Code, ErrorMessage: &test.message}}
			if has(test.refused) {
				return resp, nil, true
			}
			return nil, nil, false
		})

		c := dial(t, b)
		if err := c.CreateKeyed(t.Context(), "keys"); err != nil || hasLag.Load() != test.wantLag {
			t.Errorf("%+v: the topic has the lag: %t, %v", test, hasLag.Load(), err)
		}
	}
}

func TestALongCompactionLagIsAFaultOnlyIfItCanBeChanged(t *testing.T) {
	t.Parallel()
	b := broker.Start(t)
	b.Topic("keys", 1)
	b.ControlKey(kmsg.DescribeConfigs.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		b.KeepControl()
		resp := r.ResponseKind().(*kmsg.DescribeConfigsResponse)
		resp.Resources = []kmsg.DescribeConfigsResponseResource{{Configs: []kmsg.DescribeConfigsResponseResourceConfig{
			{Name: compactionLag, Value: new("9223372036854775807")}}}}
		return resp, nil, true
	})

	c := dial(t, b)
	for answer, want := range map[int16]int{0: 1, kerr.TopicAuthorizationFailed.Code: 1, kerr.PolicyViolation.Code: 0} {
		b.ControlKey(kmsg.IncrementalAlterConfigs.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
			if !r.(*kmsg.IncrementalAlterConfigsRequest).ValidateOnly {
				t.Error("the check changes the topic")
			}
			resp := r.ResponseKind().(*kmsg.IncrementalAlterConfigsResponse)
			resp.Resources = []kmsg.IncrementalAlterConfigsResponseResource{{ErrorCode: answer}}
			return resp, nil, true
		})

		if faults, err := c.CheckKeyed(t.Context(), "keys"); err != nil || len(faults) != want {
			t.Errorf("the broker answers %d: %q, %v", answer, faults, err)
		}
	}
}
