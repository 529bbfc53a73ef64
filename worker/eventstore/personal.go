package eventstore

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/worker/privacy/eventkeys"
)

// personalProblems returns the members that stored events have encrypted, and that the new model does not call personal.
func (c *change) personalProblems() (out []config.Problem) {
	sealed, has := maps.Clone(c.sealed), "has"
	if !c.complete && c.from != nil {
		has = "may have"
		for _, t := range c.from.Model.Personal() {
			for _, path := range c.from.Model.PersonalPaths(t) {
				sealed[[2]string{t, path}] = true
			}
		}
	}

	dropped := map[string][]string{}
	for member := range sealed {
		if t, path := member[0], member[1]; !c.to.Model.Encrypts(t, path) && (c.from == nil || c.from.Model.Encrypts(t, path)) {
			dropped[t] = append(dropped[t], path)
		}
	}

	for _, t := range slices.Sorted(maps.Keys(dropped)) {
		slices.Sort(dropped[t])
		out = append(out, config.Problem{
			Key: "events.model",
			Reason: fmt.Sprintf("topic %s %s events of %s with encrypted data that the model "+
				"does not mark as personal, so later events would store it unencrypted, and it could not be erased: keep %s under %s.personal",
				c.to.Topic, has, t, strings.Join(dropped[t], ", "), t),
		})
	}

	return out
}

// newRing returns a Ring that has read nothing yet.
func newRing(cl *kafka.Client, topic string, masters []string) *eventkeys.Ring {
	return eventkeys.New(eventkeys.Options{
		Topic:   topic,
		Masters: masters,
		Client:  func(context.Context) (*kafka.Client, func(), error) { return cl, func() {}, nil },
	})
}

// keysTime limits the reading of keys for one validation. Master keys are accepted if it is too short.
const keysTime = time.Second

// checkMasters refuses master keys that cannot decrypt stored keys which those before can. A store that is created must be able to
// decrypt some.
func checkMasters(ctx context.Context, cl *kafka.Client, from, to *storeConfig) []config.Problem {
	if from != nil && slices.Equal(from.Keys.Masters, to.Keys.Masters) {
		return nil
	}

	count := func(masters []string) (readable, foreign int, err error) {
		ctx, cancel := context.WithTimeout(ctx, keysTime)
		defer cancel()
		ring := newRing(cl, to.Keys.Topic, masters)
		defer ring.Close()

		err = ring.Look(ctx)
		readable, foreign = ring.Count()
		return readable, foreign, err
	}

	readable, foreign, err := count(to.Keys.Masters)
	if err != nil || foreign == 0 {
		return nil
	}

	wrong := readable == 0
	if from != nil && len(from.Keys.Masters) > 0 {
		_, before, err := count(from.Keys.Masters)
		wrong = err == nil && foreign > before
	}
	if !wrong {
		return nil
	}

	return []config.Problem{{
		Key: "events.personal.secret",
		Reason: fmt.Sprintf("topic %s contains keys that were encrypted with a "+
			"different master key, so personal data could not be read: append that master key after a comma, as in NEW,OLD", to.Keys.Topic),
	}}
}
